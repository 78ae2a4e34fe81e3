#include "services/broker/groups/takers.h"

#include <algorithm>

namespace fulmar::broker {

Takers::Taker& Takers::Ask(const Filter& filter, uint64_t max_bytes, int64_t now_ms, int64_t until_ms, bool& news) {
  const auto same = [&](const Taker& taker) {
    return !taker.unheard && taker.max_bytes == max_bytes && taker.filter == filter;
  };
  const size_t before = takers_.size();
  std::erase_if(takers_, [&](const Taker& taker) { return taker.until_ms <= now_ms && !same(taker); });
  news = takers_.size() != before;
  auto found = std::find_if(takers_.begin(), takers_.end(), same);
  if (found == takers_.end()) {
    if (takers_.size() >= kMaxTakers) {
      takers_.erase(std::min_element(takers_.begin(), takers_.end(),
                                     [](const Taker& a, const Taker& b) { return a.until_ms < b.until_ms; }));
    }
    news = news || !takers_.empty();
    takers_.push_back({.id = ++last_id_, .filter = filter, .max_bytes = max_bytes, .left = {}});
    found = std::prev(takers_.end());
  }
  found->until_ms = std::max(found->until_ms, until_ms);
  return *found;
}

void Takers::ExpectOthers(int64_t until_ms) {
  if (takers_.empty())
    takers_.push_back({.id = ++last_id_, .filter = {}, .unheard = true, .until_ms = until_ms, .left = {}});
}

void Takers::Remember(const Filter& filter, uint64_t max_bytes, int64_t until_ms) {
  bool news = false;
  if (takers_.size() < kMaxTakers) Ask(filter, max_bytes, /*now_ms=*/0, until_ms, news);
}

size_t Takers::heard() const {
  return static_cast<size_t>(
      std::count_if(takers_.begin(), takers_.end(), [](const Taker& taker) { return !taker.unheard; }));
}

Takers::Taker* Takers::Find(uint64_t id) {
  const auto found = std::find_if(takers_.begin(), takers_.end(), [id](const Taker& taker) { return taker.id == id; });
  return found == takers_.end() ? nullptr : &*found;
}

std::vector<Takers::Taker*> Takers::Others(uint64_t id, const Message& message, int64_t now_ms) {
  std::vector<Taker*> others;
  for (Taker& taker : takers_) {
    if (taker.id != id && taker.until_ms > now_ms && taker.MayTake(message)) others.push_back(&taker);
  }
  return others;
}

}  // namespace fulmar::broker
