#include "services/broker/groups/takers.h"

#include <algorithm>

namespace fulmar::broker {
namespace {

// Stopping holds up the whole queue. After each change of leader, that would be too much for the few filters that the
// progress may lack.
bool StopsPulls(const Takers::Taker& taker) { return !taker.unheard || (taker.of_other_shard && !taker.is_stored); }

bool IsOfOtherShard(const Takers::Taker& taker) { return taker.of_other_shard; }

}  // namespace

Takers::Taker* Takers::Find(uint64_t id) {
  const auto found = std::find_if(takers_.begin(), takers_.end(), [id](const Taker& taker) { return taker.id == id; });
  return found == takers_.end() ? nullptr : &*found;
}

Takers::Taker* Takers::Find(const Filter& filter, uint64_t max_bytes) {
  const auto found = std::find_if(takers_.begin(), takers_.end(), [&](const Taker& taker) {
    return !taker.unheard && taker.max_bytes == max_bytes && taker.filter == filter;
  });
  return found == takers_.end() ? nullptr : &*found;
}

Takers::Taker& Takers::Add(const Filter& filter, uint64_t max_bytes) {
  changed_here = true;
  return takers_.emplace_back(Taker{.id = ++last_id_, .filter = filter, .max_bytes = max_bytes});
}

bool Takers::MaySkip() const {
  return std::ranges::any_of(takers_, [](const Taker& taker) { return !taker.filter.takes_all(); });
}

void Takers::Join(Taker& taker, const Member& member) {
  if (!taker.members.insert(member).second) return;
  if (!std::exchange(taker.here, true)) changed_here = true;
  for (Taker& other : takers_) {
    if (&other != &taker) other.members.erase(member);
  }
}

void Takers::Leave(const Member& member, int64_t until_ms) {
  for (Taker& taker : takers_) {
    if (taker.members.erase(member) > 0) taker.until_ms = std::max(taker.until_ms, until_ms);
  }
}

void Takers::LeaveIf(absl::FunctionRef<bool(const Member&)> has_left, int64_t until_ms) {
  for (Taker& taker : takers_) {
    if (absl::erase_if(taker.members, has_left) > 0) taker.until_ms = std::max(taker.until_ms, until_ms);
  }
}

std::vector<Takers::Taker> Takers::RemoveEnded(int64_t now_ms) {
  std::vector<Taker> ended;
  for (auto it = takers_.begin(); it != takers_.end();) {
    if (it->IsOver(now_ms) && std::exchange(it->here, false) && !it->unheard) has_ended_one = changed_here = true;
    if (!it->here && !it->elsewhere) {
      ended.push_back(std::move(*it));
      it = takers_.erase(it);
    } else {
      ++it;
    }
  }
  return ended;
}

void Takers::ExpectOthers(From from, int64_t until_ms) {
  const auto found = std::find_if(takers_.begin(), takers_.end(), [](const Taker& taker) { return taker.unheard; });
  Taker& taker = found != takers_.end() ? *found : Add(Filter(), 0);
  taker.unheard = true;
  taker.of_other_shard = taker.of_other_shard || from == From::kOtherShard;
  taker.until_ms = std::max(taker.until_ms, until_ms);
}

void Takers::Remember(const Filter& filter, uint64_t max_bytes, int64_t until_ms, int64_t inherited_until_ms) {
  if (Find(filter, max_bytes) != nullptr) return;
  Taker& taker = Add(filter, max_bytes);
  taker.until_ms = until_ms;
  taker.inherited_until_ms = inherited_until_ms;
}

void Takers::KnowOtherShards() {
  for (Taker& taker : takers_) taker.is_stored = taker.of_other_shard && taker.inherited_until_ms == 0;
}

std::vector<index::MemberWish> Takers::WishesHere() const {
  std::vector<index::MemberWish> wishes;
  for (const Taker& taker : takers_) {
    if (taker.unheard || !taker.here) continue;
    wishes.push_back({.sql = taker.filter.kind() == FilterKind::kSql,
                      .expression = taker.filter.ToString(),
                      .max_bytes = taker.max_bytes});
  }
  return wishes;
}

std::vector<Takers::Taker*> Takers::Others(uint64_t id, const Message& message) {
  std::vector<Taker*> others;
  for (Taker& taker : takers_) {
    if (taker.id != id && taker.MayTake(message)) others.push_back(&taker);
  }
  return others;
}

bool Takers::MayHaveToStop(const Filter* own) const {
  if (own == nullptr) return heard() > 1 || std::any_of(takers_.begin(), takers_.end(), IsOfOtherShard);
  return !own->takes_all() && std::any_of(takers_.begin(), takers_.end(), [own](const Taker& taker) {
    return StopsPulls(taker) && !(taker.filter == *own);
  });
}

bool Takers::MustStop(const Filter* own, const Message& message) const {
  if (own != nullptr) {
    if (message.view == nullptr ? own->MayMatch(message.tag_hash) : own->Matches(*message.view)) return false;
    return std::any_of(takers_.begin(), takers_.end(),
                       [&](const Taker& taker) { return StopsPulls(taker) && taker.MayTake(message); });
  }
  if (std::any_of(takers_.begin(), takers_.end(), IsOfOtherShard)) return true;
  const auto taking = std::count_if(takers_.begin(), takers_.end(),
                                    [&](const Taker& taker) { return !taker.unheard && taker.MayTake(message); });
  return taking > 0 && static_cast<size_t>(taking) < heard();
}

bool Takers::AllRefuse(const Message& message) const {
  return heard() > 0 && std::none_of(takers_.begin(), takers_.end(), [&](const Taker& taker) {
           return !taker.unheard && (taker.filter.kind() == FilterKind::kSql || taker.MayTake(message));
         });
}

size_t Takers::heard() const {
  return static_cast<size_t>(
      std::count_if(takers_.begin(), takers_.end(), [](const Taker& taker) { return !taker.unheard; }));
}

}  // namespace fulmar::broker
