#ifndef FULMAR_LOG_STORE_GIVER_H_
#define FULMAR_LOG_STORE_GIVER_H_

#include <cstdint>
#include <map>
#include <memory>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "services/log/api/replicated_log.h"
#include "services/log/storage/owned_tasks.h"

namespace fulmar::log {

// The leader's end of copies of its store, or of its far segments: reads the next chunk when its taker has asked for it, and gives the last one again when the answer was
// lost. A copy that nobody asks for any more is forgotten. Threads: the shard.
class StoreGiver : private OwnedTasks {
 public:
  // `on_idle`: busy() may have become false.
  StoreGiver(const ReplicatedLog::Env& env, StateMachine& machine, int64_t bytes_per_second, absl::AnyInvocable<void()> on_idle);

  // `applied`: up to where the store knows the log now.
  void OnAsk(const StoreChunk& ask, LogIndex applied);
  // To be called now and then.
  void ForgetIdle();
  void ForgetAll() { copies_.clear(); }
  // A store is being read, and must not go away.
  bool busy() const { return reads_ > 0; }

 private:
  struct Copy {
    uint64_t id = 0;
    LogIndex applied;
    std::shared_ptr<StoreReader> reader;
    StoreChunk given;  // the newest chunk, also when it waits for its time
    bool preparing = false;
    absl::Duration asked_at;
  };
  using ReadRows = absl::StatusOr<StoreReader::Rows>;
  void OnRead(uint64_t taker, uint64_t copy, ReadRows rows);
  void Give(uint64_t taker, const StoreChunk& chunk);

  const ReplicatedLog::Env env_;
  StateMachine& machine_;
  const int64_t bytes_per_second_;
  absl::AnyInvocable<void()> on_idle_;
  std::map<uint64_t, Copy> copies_;  // by taker
  int reads_ = 0;
};

}  // namespace fulmar::log

#endif  // FULMAR_LOG_STORE_GIVER_H_
