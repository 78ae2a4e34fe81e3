#ifndef FULMAR_OFFSET_CORE_LEADERSHIP_H_
#define FULMAR_OFFSET_CORE_LEADERSHIP_H_

#include <cstdint>
#include <functional>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "services/index/ports.h"
#include "services/offset/core/context.h"

namespace fulmar::offset {

// Decides whether this replica serves, and admits requests.
//
//   kStarting ── Begin() ──► kLeading ◄── Begin() ── kRefusing        Stop() and Break() end any phase for good.
//       │                        └────── Refuse() ──────► ▲
//       └────────── Refuse(), or after start_grace ───────┘
//
// Owns:    the phase, the requests that wait for a leader or its lease, and what tells this leadership from others.
// Borrows: the context. Threads: the shard executor, except for WhenLeading().
// Invariants: only a leader is healthy, and a service that has stopped or is broken never serves again.
class Leadership {
 public:
  // `on_refusing` runs whenever a phase begins in which requests are refused.
  Leadership(const Context& context, std::function<void()> on_refusing)
      : context_(context), on_refusing_(std::move(on_refusing)) {}

  // Any thread may call this. `run` gets OK on the shard executor once this replica leads and is sure of that, or the
  // reason why it does not.
  void WhenLeading(index::DoneStatus run);

  void StartGrace();
  void Begin();
  // Requests get Unavailable with the message of `why`.
  void Refuse(absl::Status why);
  void Stop();
  void Break(const absl::Status& why);

  void OnLease();
  // Another replica has sent a message, which may have said who leads.
  void OnMessage();
  void OnApplied(const log::AppliedEntry& entry);
  void OnIndexReplaced(LogPosition applied) { applied_ = applied; }

  bool leads() const { return phase_ == Phase::kLeading; }
  bool is_broken() const { return phase_ == Phase::kBroken; }
  bool is_over() const { return phase_ == Phase::kStopping || is_broken(); }
  // Both are OK exactly while this replica leads.
  const absl::Status& health() const { return health_; }
  absl::Status Refusal() const;
  // Each leadership draws its own.
  uint64_t id() const { return id_; }
  absl::Duration since() const { return since_; }  // by the steady clock
  LogPosition applied() const { return applied_; }
  // Returns the position that shards store of this log. Their sightings do not move it, or two idle logs would never
  // come to rest.
  LogPosition shown() const { return shown_; }

 private:
  enum class Phase : uint8_t { kStarting, kLeading, kRefusing, kStopping, kBroken };

  void Enter(Phase phase, absl::Status health);
  void AnswerWaiting();
  // Returns the other replica that is known to lead while this one does not, or 0.
  uint64_t LeaderElsewhere() const;

  const Context& context_;
  const std::function<void()> on_refusing_;
  Phase phase_ = Phase::kStarting;
  absl::Status health_ = absl::UnavailableError("the offset service is starting");
  std::vector<index::DoneStatus> waiting_;
  uint64_t id_ = 0;
  absl::Duration since_;
  LogPosition applied_, shown_;
};

}  // namespace fulmar::offset

#endif  // FULMAR_OFFSET_CORE_LEADERSHIP_H_
