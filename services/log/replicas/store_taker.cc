#include "services/log/replicas/store_taker.h"

#include <utility>

#include "services/common/encoding/crc32c.h"

namespace fulmar::log {
namespace {

constexpr absl::Duration kAskAgain = absl::Seconds(1);
constexpr absl::Duration kPatience = absl::Seconds(5);

}  // namespace

StoreTaker::StoreTaker(const ReplicatedLog::Env& env, uint64_t own_id, uint64_t leader, Wanted wanted, std::unique_ptr<StoreWriter> writer,
                       absl::AnyInvocable<void()> on_change)
    : OwnedTasks(env.shard),
      env_(env),
      own_id_(own_id),
      leader_(leader),
      id_(env.random.Next() | 1),
      wanted_(wanted),
      worker_(wanted == Wanted::kFarSegments ? env.far->executor : env.reader),
      writer_(std::move(writer)),
      on_change_(std::move(on_change)) {
  AskForNext();
}

void StoreTaker::AskForNext() {
  asked_since_ = env_.clock.Steady();
  Ask();
}

void StoreTaker::Ask() {
  asked_at_ = env_.clock.Steady();
  env_.transport->Send({.to = leader_, .store_chunk = {.copy = id_, .number = taken_ + 1, .asked_by = own_id_, .far_segments = wanted_ == Wanted::kFarSegments}});
}

void StoreTaker::Tick() {
  if (last_ != 0 || !failure_.ok() || taken_ > added_ + 1) return;  // nothing is asked for
  const absl::Duration now = env_.clock.Steady();
  if (now - asked_since_ > kPatience) {
    failure_ = absl::DeadlineExceededError("the leader does not answer");
    return on_change_();
  }
  if (now - asked_at_ > kAskAgain) Ask();
}

void StoreTaker::OnChunk(StoreChunk chunk) {
  if (chunk.copy != id_ || chunk.number != taken_ + 1 || last_ != 0 || !failure_.ok()) return;
  if (common::Crc32c(chunk.rows.view()) != chunk.checksum) return;  // as if it had been lost
  applied_ = chunk.applied;
  bytes_ += chunk.rows.size();
  if (chunk.last) last_ = chunk.number;
  taken_ = chunk.number;
  waiting_ = std::move(chunk.rows);
  if (!adding_) AddNext();
  on_change_();
}

// One chunk is being added and one more may wait: the next is on its way while this one goes to the disk.
void StoreTaker::AddNext() {
  adding_ = true;
  RunOn(
      worker_, [writer = writer_, rows = std::exchange(waiting_, {})] { return writer->Add(rows.view()); },
      [this](absl::Status status) {
        adding_ = false;
        ++added_;
        failure_.Update(status);
        if (failure_.ok() && added_ < taken_) AddNext();
        on_change_();
      });
  if (last_ == 0) AskForNext();
}

void StoreTaker::Finish(absl::AnyInvocable<void(absl::Status) &&> done) {
  RunOn(
      worker_, [writer = writer_] { return writer->Finish(); },
      [done = std::move(done)](absl::Status status) mutable { std::move(done)(std::move(status)); });
}

}  // namespace fulmar::log
