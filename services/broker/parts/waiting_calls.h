#ifndef FULMAR_BROKER_PARTS_WAITING_CALLS_H_
#define FULMAR_BROKER_PARTS_WAITING_CALLS_H_

#include <cstdint>
#include <deque>
#include <string>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/parts/shard_phase.h"
#include "services/broker/progress/history_check.h"

namespace fulmar::broker {

// What a call needs of the shard. Each need includes those above it.
enum class Need : uint8_t {
  kLead,   // The log takes appends.
  kStore,  // Messages may enter queues (HistoryCheck).
  kKnow,   // No other replica can lead, so the answer "there is no such thing" is true.
  kServe,  // The progress of the groups is claimed, too.
};

// The work of a call. It runs once, with OK or with the reason why its need was not met.
using Gated = absl::AnyInvocable<void(const absl::Status&) &&>;

// Whose progress a call needs.
struct ProgressOf {
  std::string group, topic;
  bool by_offset = false;
};

// Runs each call as soon as the shard is ready for it, or fails it when options.start_grace is over.
// Owns: the calls that wait. Borrows: everything given.
// Threads: any thread may call When() and WhenServed(); all else is for the shard's.
// Invariants: the calls wait in the order of their ids, and their number and bytes stay within the options' limits.
class WaitingCalls {
 public:
  struct Call {
    uint64_t id = 0;
    Need need;
    Gated task;
    uint64_t bytes = 0;      // that the task keeps in memory
    ProgressOf reader = {};  // empty: the call needs the progress of all groups
  };

  // `readers_wait` runs whenever calls of consumers may be left waiting, so that their groups can be served first.
  WaitingCalls(ShardContext& context, const ShardPhase& phase, const HistoryCheck& history,
               absl::AnyInvocable<void()> readers_wait)
      : context_(context), phase_(phase), history_(history), readers_wait_(std::move(readers_wait)) {}

  void When(Need need, Gated task, uint64_t bytes = 0);
  // The same for a call of a consumer, which need not wait for the progress of other groups. It calls `task(ready,
  // command)`.
  template <class Command, class Task>
  void WhenServed(Command command, Task task) {
    context_.Post([this, command = std::move(command), task = std::move(task)]() mutable {
      if (IsMet(Need::kServe)) return task(absl::OkStatus(), command);
      ProgressOf reader = ReaderOf(command);
      Gated later = [command = std::move(command), task = std::move(task)](const absl::Status& ready) mutable {
        task(ready, command);
      };
      Wait({.need = Need::kServe, .task = std::move(later), .reader = std::move(reader)});
      readers_wait_();
    });
  }
  // Gives the call its id. It fails at once if waiting cannot help, or if too many calls wait.
  void Wait(Call call);

  // Runs the calls whose need is met by now.
  void RunReady();
  void FailAll(const absl::Status& why);
  // The first call with this id or a higher one; null: there is none. Any change of the calls invalidates it.
  const Call* FirstFrom(uint64_t id) const;
  // Ends a call that waits, whether or not its need is met.
  void End(uint64_t id, const absl::Status& result);
  bool empty() const { return calls_.empty(); }
  // Whether some call could go on behind the mark of HistoryCheck.
  bool AnyWaitsForMark() const;

 private:
  template <class Command>
  static ProgressOf ReaderOf(const Command& command) {
    return {command.group, command.topic};
  }
  static ProgressOf ReaderOf(const ProgressOf& reader) { return reader; }
  static ProgressOf ReaderOf(const SettleCommand& command) { return ReaderOf(command.stream); }

  bool IsMet(Need need) const {
    if (need != Need::kLead && (phase_.lacks_names() || !history_.MayStore())) return false;
    if (need == Need::kServe) return phase_ == Phase::kServing && context_.MayDeliver();
    return (phase_ == Phase::kServing || phase_ == Phase::kClaiming) && (need != Need::kKnow || context_.MayServe());
  }
  // For a call that has been taken out of `calls_`.
  void Run(Call& call, const absl::Status& result);

  ShardContext& context_;
  const ShardPhase& phase_;
  const HistoryCheck& history_;
  absl::AnyInvocable<void()> readers_wait_;
  std::deque<Call> calls_;
  uint64_t bytes_ = 0;
  uint64_t last_id_ = 0;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_PARTS_WAITING_CALLS_H_
