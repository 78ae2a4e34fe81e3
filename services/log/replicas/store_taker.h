#ifndef FULMAR_LOG_STORE_TAKER_H_
#define FULMAR_LOG_STORE_TAKER_H_

#include <cstdint>
#include <memory>
#include <optional>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "services/log/api/replicated_log.h"
#include "services/log/storage/owned_tasks.h"

namespace fulmar::log {

// The other end: one copy of the leader's store on its way to this replica. Asks for a chunk as soon as there is room for it, again when no answer
// comes, and fails when none comes for long. Threads: the shard.
class StoreTaker : private OwnedTasks {
 public:
  enum class Wanted : uint8_t { kStore, kFarSegments };  // Of far segments, it takes only the references.
  // `on_change`: something below may have changed.
  StoreTaker(const ReplicatedLog::Env& env, uint64_t own_id, uint64_t leader, Wanted wanted, std::unique_ptr<StoreWriter> writer,
             absl::AnyInvocable<void()> on_change);

  void OnChunk(StoreChunk chunk);
  // To be called now and then.
  void Tick();

  uint64_t leader() const { return leader_; }
  // What the copy knows of the log; nothing until its first chunk is there.
  std::optional<LogIndex> applied() const { return applied_; }
  bool complete() const { return last_ != 0 && added_ == last_; }
  bool adding() const { return adding_; }
  const absl::Status& failure() const { return failure_; }
  uint64_t bytes() const { return bytes_; }

  // When it is complete: puts it into the store. OK: it is there, also after a crash. Nothing else writes to the store until `done`.
  void Finish(absl::AnyInvocable<void(absl::Status) &&> done);

 private:
  void AskForNext();
  void Ask();
  void AddNext();

  const ReplicatedLog::Env env_;
  const uint64_t own_id_, leader_, id_;
  const Wanted wanted_;
  common::Executor& worker_;
  const std::shared_ptr<StoreWriter> writer_;
  absl::AnyInvocable<void()> on_change_;
  std::optional<LogIndex> applied_;
  uint64_t taken_ = 0, added_ = 0, last_ = 0;  // numbers of chunks
  common::SharedBytes waiting_;                // chunk `taken_`, while the one before is being added
  bool adding_ = false;
  uint64_t bytes_ = 0;
  absl::Duration asked_since_, asked_at_;      // for the next chunk, and for the last time
  absl::Status failure_;
};

}  // namespace fulmar::log

#endif  // FULMAR_LOG_STORE_TAKER_H_
