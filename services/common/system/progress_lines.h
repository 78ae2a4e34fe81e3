#ifndef FULMAR_COMMON_SYSTEM_PROGRESS_LINES_H_
#define FULMAR_COMMON_SYSTEM_PROGRESS_LINES_H_

#include <unistd.h>

#include <cstdint>
#include <future>
#include <iostream>
#include <ostream>
#include <string>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "absl/time/time.h"

namespace fulmar::common {

// Tells the user of a long command how far it is, on standard error:
//
//     dlq retry: 240000 dead letters after 4s
//     shard-0: 512 of 2048 MiB after 6s
//
// A terminal gets a line every two seconds, and a file or pipe every thirty, so a short command prints nothing. The
// lines are whole and have no control characters. So they mix with results and warnings, and need no cleaning up.
// Threads: one at a time. Call it between two lines of other output.
class ProgressLines {
 public:
  struct Output {
    std::ostream* stream;
    absl::Duration period;
    absl::Time (*now)();
  };

  explicit ProgressLines(std::string subject, Output output = StandardError())
      : subject_(std::move(subject)), output_(output), begun_(output.now()), shown_(begun_) {}

  // These two only read the clock while no line is due.
  void Count(int64_t done, std::string_view unit) {
    if (IsDue()) Print(absl::StrCat(done, " ", unit));
  }
  void Count(int64_t done, int64_t all, std::string_view unit) {
    if (IsDue()) Print(absl::StrCat(done, " of ", all, " ", unit));
  }
  // For work that cannot be counted.
  void Say(std::string_view state) {
    if (IsDue()) Print(state);
  }

  // Returns the result of `call`, which blocks and prints nothing. It runs on another thread, while this one says
  // `state`.
  template <class Call>
  auto Await(std::string_view state, Call call) {
    auto result = std::async(std::launch::async, std::move(call));
    while (result.wait_for(absl::ToChronoMilliseconds(output_.period)) != std::future_status::ready) Print(state);
    return result.get();
  }

 private:
  static Output StandardError() {
    return {.stream = &std::cerr, .period = absl::Seconds(isatty(STDERR_FILENO) != 0 ? 2 : 30), .now = absl::Now};
  }

  bool IsDue() const { return output_.now() - shown_ >= output_.period; }

  void Print(std::string_view state) {
    shown_ = output_.now();
    const absl::Duration taken = absl::Trunc(shown_ - begun_, absl::Seconds(1));
    *output_.stream << absl::StrCat(subject_, ": ", state, " after ", absl::FormatDuration(taken), "\n");
  }

  std::string subject_;
  Output output_;
  absl::Time begun_;
  absl::Time shown_;
};

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_SYSTEM_PROGRESS_LINES_H_
