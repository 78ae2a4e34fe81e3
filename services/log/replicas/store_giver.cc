#include "services/log/replicas/store_giver.h"

#include <utility>

#include "services/common/encoding/crc32c.h"
#include "services/common/monitoring/log.h"
#include "services/log/api/far_segments.h"

namespace fulmar::log {
namespace {

// Small enough for votes and heartbeats, which wait behind it, and large enough to be worth a question.
constexpr size_t kRowChunkBytes = 256 << 10;
constexpr absl::Duration kIdle = absl::Seconds(10);

}  // namespace

StoreGiver::StoreGiver(const ReplicatedLog::Env& env, StateMachine& machine, int64_t bytes_per_second, absl::AnyInvocable<void()> on_idle)
    : OwnedTasks(env.shard), env_(env), machine_(machine), bytes_per_second_(bytes_per_second), on_idle_(std::move(on_idle)) {}

void StoreGiver::OnAsk(const StoreChunk& ask, LogIndex applied) {
  auto found = copies_.find(ask.asked_by);
  if (found == copies_.end() || found->second.id != ask.copy) {
    if (ask.number != 1) return;  // of a copy that was forgotten here: its taker will notice
    std::shared_ptr<StoreReader> reader = ask.far_segments ? env_.far->segments->Give(ask.asked_by) : machine_.ReadStore();
    if (reader == nullptr) return;
    found = copies_.insert_or_assign(ask.asked_by, Copy{.id = ask.copy, .applied = applied, .reader = std::move(reader)}).first;
  }
  Copy& copy = found->second;
  copy.asked_at = env_.clock.Steady();
  if (copy.preparing) return;
  if (ask.number == copy.given.number) return Give(ask.asked_by, copy.given);
  if (ask.number != copy.given.number + 1 || copy.given.last) return;
  copy.preparing = true;
  ++reads_;
  // The reader comes back with its rows, so that it never ends on another thread than this.
  struct Result {
    std::shared_ptr<StoreReader> reader;
    ReadRows rows;
  };
  RunOn(
      ask.far_segments ? env_.far->executor : env_.reader,
      [reader = copy.reader]() mutable {
        ReadRows rows = reader->Next(kRowChunkBytes);
        return Result{std::move(reader), std::move(rows)};
      },
      [this, taker = ask.asked_by, id = ask.copy](Result result) {
        result.reader.reset();
        --reads_;
        OnRead(taker, id, std::move(result.rows));
        if (reads_ == 0) on_idle_();
      });
}

void StoreGiver::OnRead(uint64_t taker, uint64_t id, ReadRows rows) {
  const auto found = copies_.find(taker);
  if (found == copies_.end() || found->second.id != id) return;
  Copy& copy = found->second;
  if (!rows.ok()) {
    FULMAR_LOG(kError, "store_not_copied", {{"to", taker}, {"error", rows.status()}});
    copies_.erase(found);
    return;
  }
  copy.given = {.copy = id, .number = copy.given.number + 1, .applied = copy.applied, .last = rows->last, .checksum = common::Crc32c(rows->bytes)};
  const absl::Duration pause = absl::Seconds(static_cast<double>(rows->bytes.size()) / static_cast<double>(bytes_per_second_));
  copy.given.rows = common::SharedBytes(std::move(rows->bytes));
  env_.shard.After(pause, Guarded([this, taker, id] {
                     const auto now = copies_.find(taker);
                     if (now == copies_.end() || now->second.id != id) return;
                     now->second.preparing = false;
                     Give(taker, now->second.given);
                   }));
}

void StoreGiver::Give(uint64_t taker, const StoreChunk& chunk) { env_.transport->Send({.to = taker, .store_chunk = chunk}); }

void StoreGiver::ForgetIdle() {
  std::erase_if(copies_, [now = env_.clock.Steady()](const auto& copy) { return now - copy.second.asked_at > kIdle; });
}

}  // namespace fulmar::log
