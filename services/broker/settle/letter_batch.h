#ifndef FULMAR_BROKER_SETTLE_LETTER_BATCH_H_
#define FULMAR_BROKER_SETTLE_LETTER_BATCH_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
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
  size_t unfinished = 0;  // reads or writes that it waits for
  // Of a redrive.
  size_t at = 0;                           // the result whose turn it is
  std::vector<uint32_t> holds;             // one for each result
  absl::btree_set<std::string> looked_up;  // topics
  std::optional<size_t> last;              // the first result that was refused for now, so that none may follow it
  bool goes_singly = false;                // a send of several letters was refused
  absl::Status failure;                    // the first error of reading or recalling a delayed message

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

// Answers a call that stores copies with the number of those before the first one that was not stored, or with the
// error of the first copy. The answers of the copies may come in any order.
class StoredCopies : public std::enable_shared_from_this<StoredCopies> {
 public:
  explicit StoredCopies(index::Done<size_t> done) : done_(std::move(done)) {}

  // Returns the callback for the next copy.
  auto Expect() {
    ++open_;
    return [self = shared_from_this(), number = expected_++](const absl::Status& stored) {
      if (!stored.ok()) self->first_refused_ = std::min(self->first_refused_, number);
      if (number == 0) self->of_first_ = stored;
      self->EndOne();
    };
  }
  bool has_refusal() const { return first_refused_ != SIZE_MAX; }
  // The owner calls this once, after the last Expect().
  void EndOne() {
    if (--open_ > 0) return;
    of_first_.ok() ? std::move(done_)(std::min(first_refused_, expected_)) : std::move(done_)(of_first_);
  }

 private:
  index::Done<size_t> done_;
  size_t open_ = 1;
  size_t expected_ = 0;
  size_t first_refused_ = SIZE_MAX;
  absl::Status of_first_;
};

inline uint64_t BytesOfCopies(const std::vector<std::string>& copies) {
  uint64_t bytes = 0;
  for (const std::string& copy : copies) bytes += copy.size();
  return bytes;
}

inline void RefuseLetter(RetriedLetter& result, std::string_view why) {
  result.outcome = RetriedLetter::Outcome::kRefused;
  result.error = why;
}

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_SETTLE_LETTER_BATCH_H_
