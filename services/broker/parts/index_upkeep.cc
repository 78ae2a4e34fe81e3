#include "services/broker/parts/index_upkeep.h"

#include <algorithm>
#include <string_view>

#include "absl/strings/str_cat.h"
#include "services/broker/base/slices.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/common/base/status_fields.h"
#include "services/index/rows/clear_store.h"
#include "services/index/rows/store_copy.h"
#include "services/log/format/frame.h"
#include "services/log/format/segment_names.h"

namespace fulmar::broker {
namespace {

// Loading takes seconds with very many groups, so it follows the copy on the same thread.
class LoadingWriter final : public log::StoreWriter {
 public:
  LoadingWriter(index::KvStore& kv, std::shared_ptr<std::optional<ShardState>> loaded)
      : kv_(kv), writer_(index::WriteWholeStore(kv)), loaded_(std::move(loaded)) {}

  absl::Status Add(std::string_view rows) override { return writer_->Add(rows); }
  absl::Status Finish() override {
    FULMAR_RETURN_IF_ERROR(writer_->Finish());
    if (!loaded_->emplace(kv_).Load().ok()) loaded_->reset();  // the shard tries it again, and reports the damage
    return absl::OkStatus();
  }

 private:
  index::KvStore& kv_;
  const std::unique_ptr<log::StoreWriter> writer_;
  const std::shared_ptr<std::optional<ShardState>> loaded_;
};

}  // namespace

void IndexUpkeep::TrimToLog() {
  ShardState::TrimPlace at;
  while (context_.state.damage().ok()) {
    const absl::StatusOr<bool> done = context_.state.Trim(context_.log->Stats().begin, at, 1000, [](Queue&) {});
    if (!done.ok() || *done) break;
  }
}

bool IndexUpkeep::Apply(const log::AppliedEntry& entry, Changes& changes) {
  FULMAR_CHECK(!forgetting_, "an entry is applied to an index that is being emptied");
  const LogPosition before = context_.state.applied().position;
  context_.state.Apply(entry, changes);
  applied_ms_ = absl::ToUnixMillis(entry.time);
  if (!context_.state.damage().ok()) {
    CheckDamage();
    return false;
  }
  ScheduleFlush(static_cast<uint64_t>(std::max<int64_t>(0, entry.end.value - before.value)));
  return true;
}

void IndexUpkeep::CheckDamage() {
  if (context_.state.damage().ok() || phase_ == Phase::kDamaged || phase_.is_ending()) return;
  step_down_(Phase::kDamaged, absl::DataLossError(DamageText()));
}

// What an operator reads in health, log and metrics page.
std::string IndexUpkeep::DamageText() const {
  const std::string_view why = context_.state.damage().message();
  const std::optional<ShardState::UnreadableRecord>& record = context_.state.unreadable();
  if (!record) {
    return absl::StrCat("the index of shard '", context_.options.name, "' is damaged (", why,
                        "). Unless the server builds it again by itself, stop it and run `fulmar index rebuild`");
  }
  std::string file;
  for (const log::SegmentInfo& segment : context_.log->Segments()) {
    if (segment.base <= record->position && record->position < segment.end) {
      file = absl::StrCat(" in ", log::SegmentPath(context_.options.log.dir, segment.base), " near byte ",
                          static_cast<int64_t>(log::kSegmentHeaderBytes) + record->position.value - segment.base.value);
    }
  }
  return absl::StrCat("the log of shard '", context_.options.name, "' has a record of type ",
                      static_cast<int>(record->type), " at position ", record->position.value, file,
                      " that this version cannot read (", why,
                      "). Its checksum is right, so nothing is lost: start the newer version that wrote it; if there "
                      "was none, keep the folder and report this");
}

void IndexUpkeep::ScheduleFlush(uint64_t bytes) {
  unflushed_bytes_ += bytes;
  if (unflushed_bytes_ >= context_.options.index_flush_bytes) {
    unflushed_bytes_ = 0;
    context_.env.kv.FlushAsync();
  }
  if (flush_armed_) return;
  flush_armed_ = true;
  context_.After(context_.options.index_flush_interval, [this] {
    flush_armed_ = false;
    unflushed_bytes_ = 0;
    context_.env.kv.FlushAsync();
  });
}

// What the leader removed goes here, too, as soon as a crash could not bring it back into need.
void IndexUpkeep::OnLeaderBegin(LogPosition begin) {
  if (following_begin_ || phase_.is_ending() || phase_ == Phase::kDamaged) return;
  following_begin_ = true;
  if (index::ReadDurableApplied(context_.env.kv).position >= begin) {
    trim_place_ = {};
    return TrimBehindLeader(begin);
  }
  context_.env.kv.FlushAsync();
  context_.After(absl::Seconds(1), [this] { following_begin_ = false; });
}

// It may lead before the last slice, and then has consumers to move.
void IndexUpkeep::TrimBehindLeader(LogPosition begin) {
  const auto on_moved = [this](Queue& queue) { removals_.OnTrimmed(queue); };
  Slices::Run(context_, common::Work::kRetention, [this, begin, on_moved] {
    if (!forgetting_ && !phase_.is_ending()) {
      const absl::StatusOr<bool> done = context_.state.Trim(begin, trim_place_, kLookUpsPerSlice, on_moved);
      if (done.ok() && !*done) return false;
      if (done.ok() && context_.state.damage().ok()) context_.log->RemoveSegmentsBelow(begin);
    }
    following_begin_ = false;
    return true;
  });
}

void IndexUpkeep::Forget(absl::AnyInvocable<void() &&> done) {
  forgetting_ = true;
  index::ClearStore(context_.env.kv, context_.env.shard, [this, done = std::move(done)]() mutable {
    forgetting_ = false;
    LoadAnew();
    std::move(done)();
  });
}

void IndexUpkeep::LoadAnew(ShardState* loaded) {
  FULMAR_CHECK(!phase_.ServesGroups(), "the index is replaced while groups are served");
  context_.state.DiscardTables(context_.env.reader);
  context_.ForgetState();
  Load(loaded);
}

// A damaged index stays behind the log, which goes on: nobody may have a copy of it.
std::unique_ptr<log::StoreReader> IndexUpkeep::ReadStore() {
  return context_.state.damage().ok() ? index::ReadWholeStore(context_.env.kv) : nullptr;
}

std::unique_ptr<log::StoreWriter> IndexUpkeep::WriteStore() {
  loaded_copy_ = std::make_shared<std::optional<ShardState>>();
  return std::make_unique<LoadingWriter>(context_.env.kv, loaded_copy_);
}

void IndexUpkeep::OnStoreWritten(LogIndex applied) {
  const auto loaded = std::exchange(loaded_copy_, nullptr);
  LoadAnew(loaded != nullptr && loaded->has_value() ? &**loaded : nullptr);
  if (context_.state.applied().index != applied)
    context_.state.ReportDamage(absl::DataLossError("the copy of the leader's index is not what it says"));
  CheckDamage();
  // The copy may be of another leader than the one whose log this began with.
  const auto on_moved = [this](Queue& queue) { removals_.OnTrimmed(queue); };
  Slices::Run(context_, common::Work::kRetention,
              [this, on_moved, begin = context_.log->Stats().begin, at = ShardState::TrimPlace()]() mutable {
                if (forgetting_ || phase_.is_ending()) return true;
                return context_.state.Trim(begin, at, kLookUpsPerSlice, on_moved).value_or(true);
              });
}

absl::Status IndexUpkeep::TakesUserRecords() const {
  if (!context_.env.kv.crowded()) return absl::OkStatus();
  if (const index::KvStore::Stats stats = context_.env.kv.GetStats(); stats.is_short)
    return WithReason(errors::TooManyRequests(stats.problem), Reason::kShortage);
  return errors::TooManyRequests(absl::StrCat("no disk space for the index of shard '", context_.options.name, "'"));
}

bool IndexUpkeep::MayTidy() const {
  return !forgetting_ && phase_ != Phase::kDamaged && (phase_ == Phase::kServing || context_.log->Replicas().following);
}

// A replica that does not lead goes by the log's time: no later leader is behind it. While the log is replayed nothing
// expires: a topic whose window counts may come behind its messages, where retention wrote it again.
void IndexUpkeep::Tidy() {
  dedup_.Expire(phase_ == Phase::kServing ? absl::ToUnixMillis(context_.env.clock.Now()) : applied_ms_,
                [this] { return MayTidy(); });
  if (!context_.state.HasRowsOfDeletedTopics() || std::exchange(removes_rows_, true)) return;
  Slices::Run(context_, common::Work::kGroups, [this] {
    removes_rows_ = context_.state.HasRowsOfDeletedTopics() && MayTidy() && context_.state.damage().ok();
    if (removes_rows_) context_.state.ReportDamage(context_.state.RemoveSomeRowsOfDeletedTopics());
    return !removes_rows_;
  });
}

}  // namespace fulmar::broker
