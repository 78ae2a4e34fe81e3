#ifndef FULMAR_BROKER_GROUPS_RETRY_ALARM_H_
#define FULMAR_BROKER_GROUPS_RETRY_ALARM_H_

#include <cstdint>

namespace fulmar::broker {

// When RetryTimes, which alone uses this, looks next at the invisible times of one queue.
//
// The alarm is only moved to earlier times, and is set again after it has rung. So the schedule of RetryTimes may have
// several times for a queue, of which only one counts.
class RetryAlarm {
 private:
  friend class RetryTimes;

  // Returns false if the alarm rings by then anyway.
  bool BringForwardTo(int64_t at_ms) {
    if (at_ms >= at_ms_) return false;
    at_ms_ = at_ms;
    return true;
  }
  // Returns whether this is the time that counts. The alarm is then off.
  bool Ring(int64_t at_ms) {
    if (at_ms != at_ms_) return false;
    at_ms_ = kOff;
    return true;
  }

  static constexpr int64_t kOff = INT64_MAX;
  int64_t at_ms_ = kOff;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUPS_RETRY_ALARM_H_
