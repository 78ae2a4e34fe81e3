#include "services/broker/settle/waiting_retries.h"

#include <utility>

namespace fulmar::broker {

index::DoneStatus WaitingRetries::Add(const Key& key, int64_t now_ms, int64_t due_ms, index::DoneStatus done) {
  if (const auto found = retries_.find(key);
      found != retries_.end() && now_ms < found->second->due_ms && found->second->due_ms <= due_ms) {
    std::vector<index::DoneStatus>& waiting = found->second->waiting;
    waiting.empty() ? std::move(done)(absl::OkStatus()) : waiting.push_back(std::move(done));
    return nullptr;
  }
  if (retries_.size() >= kMostRetries) retries_.clear();
  const auto retry = std::make_shared<Retry>();
  retry->due_ms = due_ms;
  retry->waiting.push_back(std::move(done));
  retries_[key] = retry;
  return [retry](const absl::Status& stored) {
    if (!stored.ok()) retry->due_ms = 0;
    for (index::DoneStatus& each : std::exchange(retry->waiting, {})) std::move(each)(stored);
  };
}

}  // namespace fulmar::broker
