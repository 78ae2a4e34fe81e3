#ifndef FULMAR_LOG_REPLICAS_OWN_VITALS_H_
#define FULMAR_LOG_REPLICAS_OWN_VITALS_H_

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>

#include "absl/time/time.h"
#include "services/log/api/ailment.h"
#include "services/log/api/replicated_log.h"

namespace fulmar::log {

// Times the one write that a log has under way. The thread that does the write stops it, so a shard that is slow to
// hear of that does not make the disk look slow. Borrows: the clock. Threads: Stop() on any, the rest on the shard's.
class WriteTimer {
 public:
  explicit WriteTimer(const common::Clock& clock) : clock_(clock) {}
  void Start() {
    began_ = clock_.Steady();
    took_ns_.store(kRunning, std::memory_order_release);
  }
  void Stop() { took_ns_.store(absl::ToInt64Nanoseconds(clock_.Steady() - began_), std::memory_order_release); }

  // The time of the write under way, or zero.
  absl::Duration UnderWay() const { return took_ns_ == kRunning ? clock_.Steady() - began_ : absl::ZeroDuration(); }
  // After Stop().
  absl::Duration took() const { return absl::Nanoseconds(took_ns_.load()); }

 private:
  static constexpr int64_t kRunning = -1;
  const common::Clock& clock_;
  absl::Duration began_;
  std::atomic<int64_t> took_ns_ = 0;
};

// Measures the Vitals of one replica. It counts ticks and not time, so a process that was frozen blames neither its
// disk nor its network for that. Borrows: the options and the clock. Threads: the shard's.
class OwnVitals {
 public:
  OwnVitals(const LogOptions& options, const common::Clock& clock)
      : options_(options), timer_(std::make_shared<WriteTimer>(clock)), vitals_{.replica = options.node_id} {}

  const std::shared_ptr<WriteTimer>& timer() const { return timer_; }
  // The timer has been stopped.
  void OnWriteEnd();
  bool HadSlowWrite() const;
  void Set(Symptom symptom, bool is_present);
  void SetDamaged(bool is_damaged) { vitals_.damaged = is_damaged; }
  void SetShort(bool is_short) { vitals_.is_short = is_short; }
  // A write is slow only if it takes at least `slow_from`.
  void Tick(absl::Duration slow_from);

  // As of the last tick.
  const Vitals& vitals() const { return vitals_; }

 private:
  const LogOptions& options_;
  const std::shared_ptr<WriteTimer> timer_;
  Vitals vitals_;
  std::optional<absl::Duration> last_took_;  // of the last write that has ended since the last tick
  absl::Duration slowest_;                   // of the writes that have ended; it fades with each faster one
  int64_t slowness_ = 0;                     // it grows in ticks with a slow write, and shrinks in the others
  bool is_unreached_ = false;
};

}  // namespace fulmar::log

#endif  // FULMAR_LOG_REPLICAS_OWN_VITALS_H_
