#ifndef FULMAR_BROKER_GROUPS_FAILURE_RUNS_H_
#define FULMAR_BROKER_GROUPS_FAILURE_RUNS_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace fulmar::broker {

// How many new messages of a topic each member has failed since it last finished one. Only reports read it, and nothing
// here is stored. Times are milliseconds of the steady clock.
//
// Only first attempts count, so that one bad message is not held against the members that try it again.
class FailureRuns {
 public:
  static constexpr size_t kMostRuns = 16;
  static constexpr int64_t kQuietMs = 60'000;  // ends a run
  struct Run {
    std::string client_id;
    int64_t messages = 0, first_ms = 0, last_ms = 0;

    bool IsOverAt(int64_t now_ms) const { return now_ms - last_ms > kQuietMs; }
  };

  // The member has given the message back, made it a dead letter, or let its invisible time end.
  void NoteFailed(std::string_view client_id, int32_t attempt, int64_t now_ms) {
    if (attempt != 1 || client_id.empty()) return;
    std::erase_if(runs_, [now_ms](const Run& run) { return run.IsOverAt(now_ms); });
    for (Run& run : runs_) {
      if (run.client_id != client_id) continue;
      ++run.messages;
      run.last_ms = now_ms;
      return;
    }
    if (runs_.size() < kMostRuns) runs_.push_back({std::string(client_id), 1, now_ms, now_ms});
  }

  void NoteFinished(std::string_view client_id, int32_t attempt) {
    if (attempt != 1 || runs_.empty()) return;
    std::erase_if(runs_, [client_id](const Run& run) { return run.client_id == client_id; });
  }

  // Some of them may be over.
  const std::vector<Run>& all() const { return runs_; }

 private:
  std::vector<Run> runs_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUPS_FAILURE_RUNS_H_
