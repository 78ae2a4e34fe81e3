#ifndef FULMAR_TOOLS_BENCH_LEDGER_H_
#define FULMAR_TOOLS_BENCH_LEDGER_H_

#include <cstdint>
#include <vector>

namespace fulmar::bench {

// Which messages of a run were stored and which arrived, in two bits for each. They are numbered from 0. A message
// may arrive before its send is answered, or although its send has failed. Threads: one at a time.
class Ledger {
 public:
  struct Totals {
    uint64_t sent = 0;
    uint64_t missing = 0;   // sent, and not received so far
    uint64_t repeated = 0;  // arrivals after a message's first
  };

  // The server has confirmed these messages. Once for each.
  void Sent(uint64_t first, uint64_t count) {
    totals_.sent += count;
    for (uint64_t number = first; number < first + count; ++number) {
      Bits& bits = BitsOf(number);
      bits.sent |= MaskOf(number);
      if ((bits.received & MaskOf(number)) == 0) ++totals_.missing;
    }
  }

  void Received(uint64_t number) {
    Bits& bits = BitsOf(number);
    if ((bits.received & MaskOf(number)) != 0) {
      ++totals_.repeated;
    } else if ((bits.sent & MaskOf(number)) != 0) {
      --totals_.missing;
    }
    bits.received |= MaskOf(number);
  }

  const Totals& totals() const { return totals_; }

 private:
  struct Bits {
    uint64_t sent = 0, received = 0;
  };
  static uint64_t MaskOf(uint64_t number) { return uint64_t{1} << (number % 64); }
  Bits& BitsOf(uint64_t number) {
    if (number / 64 >= bits_.size()) bits_.resize(number / 64 + 1);
    return bits_[number / 64];
  }

  std::vector<Bits> bits_;
  Totals totals_;
};

}  // namespace fulmar::bench

#endif  // FULMAR_TOOLS_BENCH_LEDGER_H_
