#ifndef FULMAR_LOG_API_AILMENT_H_
#define FULMAR_LOG_API_AILMENT_H_

#include <cstdint>
#include <string_view>

#include "absl/time/time.h"

namespace fulmar::log {

// Why a replica would serve worse than the others (replicas/fitness.h).
enum class Ailment : uint8_t {
  kNone,
  kNetwork,   // large messages get lost between it and most gateways, or most other replicas
  kSlowDisk,  // its writes take several times as long as those of a majority
  kDamage,    // it has found damage in its log
  kNoRoom,    // its disk is nearly full, and those of a majority are not
  kClock,     // the others outvote its machine's clock
  kShortage,  // a write waits for file descriptors or memory
};

// The name in logs, in metrics and in the admin API. It is empty for kNone.
constexpr std::string_view NameOf(Ailment ailment) {
  switch (ailment) {
    case Ailment::kNone:
      return "";
    case Ailment::kNetwork:
      return "network";
    case Ailment::kSlowDisk:
      return "slow_disk";
    case Ailment::kDamage:
      return "damage";
    case Ailment::kNoRoom:
      return "no_room";
    case Ailment::kClock:
      return "clock";
    case Ailment::kShortage:
      return "shortage";
  }
  return "";
}

// What only the process around a log can notice.
enum class Symptom : uint8_t {
  kUnreached,  // its last large messages to most gateways, or to most other replicas, got no answer
  kWrongClock,
};

// What a replica has measured of itself. Version 0.4.0 says nothing, and counts as well.
struct Vitals {
  uint64_t replica = 0;            // 0: nothing is said
  absl::Duration write_time = {};  // of its slowest recent write
  bool writes_slowly = false;      // it has spent most of its recent writing on slow writes
  absl::Duration unreached = {};   // grows while it has Symptom::kUnreached, and shrinks as fast otherwise
  bool damaged = false;
  bool wrong_clock = false;
  bool is_short = false;  // a write waits for file descriptors or memory
  friend bool operator==(const Vitals&, const Vitals&) = default;
};

}  // namespace fulmar::log

#endif  // FULMAR_LOG_API_AILMENT_H_
