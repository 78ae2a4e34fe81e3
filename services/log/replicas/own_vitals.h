#ifndef FULMAR_LOG_REPLICAS_OWN_VITALS_H_
#define FULMAR_LOG_REPLICAS_OWN_VITALS_H_

#include <cstdint>
#include <optional>

#include "absl/time/time.h"
#include "services/log/api/ailment.h"
#include "services/log/api/replicated_log.h"

namespace fulmar::log {

// Measures the Vitals of one replica. It counts ticks and not time, so a process that was frozen blames neither its
// disk nor its network for that. Borrows: the options. Threads: the shard's.
class OwnVitals {
 public:
  explicit OwnVitals(const LogOptions& options) : options_(options) { vitals_.replica = options.node_id; }

  // Times are steady. `at` is when the disk finished, however long the shard needed to hear of it.
  void OnWriteBegin(absl::Duration now) { write_began_ = now; }
  void OnWriteEnd(absl::Duration at);
  void Set(Symptom symptom, bool is_present);
  void SetDamaged(bool is_damaged) { vitals_.damaged = is_damaged; }
  void SetShort(bool is_short) { vitals_.is_short = is_short; }
  void Tick(absl::Duration now);

  // As of the last tick.
  const Vitals& vitals() const { return vitals_; }

 private:
  const LogOptions& options_;
  Vitals vitals_;
  std::optional<absl::Duration> write_began_;  // of the write under way
  std::optional<absl::Duration> last_took_;    // of the last write that has ended since the last tick
  absl::Duration slowest_;                     // of the writes that have ended; it fades with each faster one
  int64_t slowness_ = 0;                       // it grows in ticks with a slow write, and shrinks in the others
  bool is_unreached_ = false;
};

}  // namespace fulmar::log

#endif  // FULMAR_LOG_REPLICAS_OWN_VITALS_H_
