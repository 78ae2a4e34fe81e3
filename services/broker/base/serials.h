#ifndef FULMAR_BROKER_BASE_SERIALS_H_
#define FULMAR_BROKER_BASE_SERIALS_H_

#include <cstdint>

namespace fulmar::broker {

// Numbers the deliveries of a term. Handles have room for 32 bits, which last 2.4 hours at 500,000 deliveries a second.
// So the count has 64 bits, a serial is its lower half, and serials are never compared by size.
class Serials {
 public:
  explicit Serials(uint64_t count = 0) : count_(count) {}

  // Never 0, which stands for a delivery of an earlier leader.
  uint32_t Next() {
    if (static_cast<uint32_t>(++count_) == 0) ++count_;
    return static_cast<uint32_t>(count_);
  }
  // Names this moment.
  uint64_t mark() const { return count_; }

  // Whether `serial` was last given out before `mark` was taken. A delivery that is a whole round old counts as a newer
  // one. That errs on the safe side: at worst, its message comes again.
  bool IsBefore(uint32_t serial, uint64_t mark) const {
    const uint32_t age = static_cast<uint32_t>(count_) - serial;
    return age <= count_ && count_ - age <= mark;
  }

 private:
  uint64_t count_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_BASE_SERIALS_H_
