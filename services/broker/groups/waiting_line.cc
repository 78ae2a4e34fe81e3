#include "services/broker/groups/waiting_line.h"

#include "services/broker/groups/subscription.h"

namespace fulmar::broker {

void WaitingLine::AddLast(uint64_t receive) {
  receives_.push_back(receive);
  UpdateIndex();
}

void WaitingLine::AddFirst(uint64_t receive) {
  receives_.push_front(receive);
  UpdateIndex();
}

// It is mostly the first one. Thousands that time out together must not each search the line.
void WaitingLine::Remove(uint64_t receive) {
  if (!receives_.empty() && receives_.front() == receive) {
    receives_.pop_front();
  } else if (const auto aside = aside_.find(receive); aside != aside_.end()) {
    aside_by_client_.erase({aside->second, receive});
    aside_.erase(aside);
  } else {
    std::erase(receives_, receive);
  }
  UpdateIndex();
}

void WaitingLine::RemoveAt(size_t at) {
  receives_.erase(receives_.begin() + static_cast<std::ptrdiff_t>(at));
  UpdateIndex();
}

void WaitingLine::SetAside(uint64_t receive, uint64_t client) {
  Remove(receive);
  aside_.emplace(receive, client);
  aside_by_client_.emplace(client, receive);
  UpdateIndex();
}

void WaitingLine::BringBack(uint64_t client) {
  auto it = aside_by_client_.lower_bound({client, 0});
  for (; it != aside_by_client_.end() && it->first == client; it = aside_by_client_.erase(it)) {
    receives_.push_back(it->second);
    aside_.erase(it->second);
  }
}

void WaitingLine::BringAllBack() {
  for (const auto& [receive, client] : aside_) receives_.push_back(receive);
  aside_.clear();
  aside_by_client_.clear();
}

void WaitingLine::UpdateIndex() {
  if (empty()) index_.erase({of_.topic_id, of_.id});
  if (size() + aside_.size() == 1) index_.try_emplace({of_.topic_id, of_.id}, &of_);
}

}  // namespace fulmar::broker
