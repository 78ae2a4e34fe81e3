#ifndef FULMAR_BROKER_SETTLE_LETTER_BATCH_H_
#define FULMAR_BROKER_SETTLE_LETTER_BATCH_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/btree_set.h"
#include "services/broker/api/dead_letter_calls.h"
#include "services/broker/base/lifetime.h"
#include "services/common/base/errors.h"

namespace fulmar::broker {

// One call of DeadLetterCalls::RetryDeadLetters(), while DeadLetterRetries works on it.
struct LetterBatch {
  // A batch ends after so much work, also if it has selected nothing.
  static constexpr int32_t kMaxLookedAt = 2000;
  static constexpr uint64_t kMaxBytesRead = 4 << 20;

  RetryLettersCommand command;  // its page moves on
  index::Done<RetriedLetters> done;
  Lifetime::Watch life;
  RetriedLetters answer;
  int32_t looked_at = 0;
  uint64_t bytes_read = 0;
  size_t unfinished = 0;
  // Of a redrive.
  size_t at = 0;                           // the result whose turn it is
  std::vector<uint32_t> holds;             // one for each result
  absl::btree_set<std::string> looked_up;  // topics

  bool is_full() const {
    return answer.results.size() >= command.max_messages || looked_at >= kMaxLookedAt || bytes_read >= kMaxBytesRead;
  }
  void End(const absl::Status& status) {
    if (!status.ok()) return std::move(done)(status);
    std::move(done)(std::move(answer));
  }
  void Interrupt() {
    End(errors::HaNotAvailable("the shard stopped serving while it sent dead letters again; repeat the command"));
  }
};

inline void RefuseLetter(RetriedLetter& result, std::string_view why) {
  result.outcome = RetriedLetter::Outcome::kRefused;
  result.error = why;
}

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_SETTLE_LETTER_BATCH_H_
