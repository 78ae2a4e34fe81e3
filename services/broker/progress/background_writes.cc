#include "services/broker/progress/background_writes.h"

#include "services/common/threads/long_work.h"

namespace fulmar::broker {

void BackgroundWrites::AddDeletions(std::vector<EndedPlace> places) {
  for (EndedPlace& place : places) {
    const auto [known, is_new] = deletions_.try_emplace(std::move(place.id));
    if (is_new) {
      known->second = std::move(place.queues);
    } else {
      known->second.insert(known->second.end(), place.queues.begin(), place.queues.end());
    }
  }
}

std::vector<BackgroundWrites::QueueKey> BackgroundWrites::TakeChanges() {
  std::vector<QueueKey> portion;
  for (; !changes_.empty() && portion.size() < kPortion; changes_.pop_front()) portion.push_back(changes_.front().key);
  taken_ += portion.size();
  return portion;
}

void BackgroundWrites::TakeWaiting(std::vector<DoneStatus>& to) {
  for (; !waiting_.empty() && waiting_.front().first <= taken_; waiting_.pop_front())
    to.push_back(std::move(waiting_.front().second));
}

std::vector<EndedPlace> BackgroundWrites::TakeDeletions() {
  std::vector<EndedPlace> portion;
  for (size_t queues = 0; !deletions_.empty() && queues < kPortion; queues += portion.back().queues.size()) {
    auto place = deletions_.extract(deletions_.begin());
    portion.push_back({place.key(), std::move(place.mapped())});
  }
  return portion;
}

bool BackgroundWrites::TakeDeletionsOf(const PlaceId& place, std::vector<EndedPlace>& to) {
  auto found = deletions_.extract(place);
  if (found.empty()) return false;
  to.push_back({place, std::move(found.mapped())});
  return true;
}

std::vector<DoneStatus> BackgroundWrites::Clear(common::Executor& frees_memory) {
  taken_ += std::exchange(changes_, {}).size();
  common::Discard(deletions_, frees_memory);
  std::vector<DoneStatus> all;
  TakeWaiting(all);
  return all;
}

}  // namespace fulmar::broker
