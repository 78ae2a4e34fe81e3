#include "services/broker/groups/takers.h"

#include <algorithm>
#include <ranges>

namespace fulmar::broker {
namespace {

// Stopping holds up the whole queue. After each change of leader, that would be too much for the few filters that the
// progress may lack.
bool StopsPulls(const Takers::Taker& taker) { return taker.IsOfGroup() || (taker.of_other_shard && !taker.is_stored); }

bool IsOfOtherShard(const Takers::Taker& taker) { return taker.of_other_shard; }

std::optional<Filter> BeyondAll(const Filter& filter, std::ranges::view auto takers) {
  std::optional<Filter> rest = filter;
  for (const auto& taker : takers) rest = rest.and_then([&](const Filter& some) { return some.Beyond(taker.filter); });
  return rest;
}

}  // namespace

Takers::Taker* Takers::Find(uint64_t id) {
  const auto found = std::find_if(takers_.begin(), takers_.end(), [id](const Taker& taker) { return taker.id == id; });
  return found == takers_.end() ? nullptr : &*found;
}

Takers::Taker* Takers::Find(const Filter& filter, uint64_t max_bytes) {
  const auto found = std::find_if(takers_.begin(), takers_.end(), [&](const Taker& taker) {
    return taker.IsOfGroup() && taker.max_bytes == max_bytes && taker.filter == filter;
  });
  return found == takers_.end() ? nullptr : &*found;
}

Takers::Taker& Takers::Add(const Filter& filter, uint64_t max_bytes) {
  changed_here_ = true;
  return takers_.emplace_back(Taker{.id = ++last_id_, .filter = filter, .max_bytes = max_bytes});
}

Takers::Taker* Takers::FindOrAddGuest(const Filter& filter, uint64_t max_bytes) {
  size_t guests = 0;
  for (Taker& taker : takers_) {
    if (taker.is_guest && taker.max_bytes == max_bytes && taker.filter == filter) return &taker;
    guests += taker.is_guest ? 1 : 0;
  }
  if (guests >= kMaxTakers) return nullptr;
  return &takers_.emplace_back(Taker{.id = ++last_id_, .filter = filter, .max_bytes = max_bytes, .is_guest = true});
}

bool Takers::HasMember() const {
  const auto has_one = [](const Taker& taker) { return !std::ranges::all_of(taker.members, &Member::has_no_session); };
  return is_read_until_ms_ != 0 || std::ranges::any_of(takers_, has_one);
}

bool Takers::MustSkipNothing(const Taker& taker) const {
  return taker.is_guest && !taker.filter.takes_all() && !HasMember();
}

void Takers::Declare(std::vector<Filter> filters) {
  declared_ = std::move(filters);
  for (const Filter& filter : declared_) {
    const auto has_it = [&filter](const Taker& taker) { return taker.IsOfGroup() && taker.filter == filter; };
    if (std::ranges::none_of(takers_, has_it)) Add(filter, 0).here = false;
  }
}

void Takers::RevokeAll() {
  for (Taker& taker : takers_) {
    if (taker.is_guest) continue;
    taker.is_revoked = taker.IsOfGroup() && !IsDeclared(taker.filter);
    taker.until_ms = taker.inherited_until_ms = 0;
    absl::erase_if(taker.members, [](const Member& member) { return member.has_no_session; });
  }
}

bool Takers::MaySkip() const {
  return std::ranges::any_of(takers_, [](const Taker& taker) { return !taker.filter.takes_all(); });
}

bool Takers::HasSqlFilter() const {
  return std::ranges::any_of(
      takers_, [](const Taker& taker) { return taker.IsOfGroup() && taker.filter.kind() == FilterKind::kSql; });
}

void Takers::Join(Taker& taker, const Member& member) {
  if (!taker.members.insert(member).second) return;
  taker.is_revoked = false;
  if (!std::exchange(taker.here, true)) changed_here_ = true;
  for (Taker& other : takers_) {
    if (&other != &taker) other.members.erase(member);
  }
}

void Takers::Leave(const Member& member, int64_t until_ms) {
  for (Taker& taker : takers_) {
    if (taker.members.erase(member) > 0) taker.CountUntil(until_ms);
  }
}

void Takers::LeaveIf(absl::FunctionRef<bool(const Member&)> has_left, int64_t until_ms) {
  for (Taker& taker : takers_) {
    if (absl::erase_if(taker.members, has_left) > 0) taker.CountUntil(until_ms);
  }
}

bool Takers::IsKept(const Taker& taker) const {
  if (taker.unheard) {
    return std::ranges::any_of(takers_, [&](const Taker& other) { return MustSkipNothing(other); });
  }
  const auto stands_in = [&taker](const Taker& other) {
    return &other != &taker && other.IsOfGroup() && other.filter == taker.filter;
  };
  return taker.elsewhere || (!taker.is_guest && IsDeclared(taker.filter) && std::ranges::none_of(takers_, stands_in));
}

std::vector<Takers::Taker> Takers::RemoveEnded(int64_t now_ms) {
  std::vector<Taker> ended;
  for (auto it = takers_.begin(); it != takers_.end();) {
    const bool is_over = it->members.empty() && it->until_ms <= now_ms;
    if (is_over && it->IsOfGroup() && std::exchange(it->here, false)) has_ended_one_ = changed_here_ = true;
    if ((is_over || !it->here) && !IsKept(*it)) {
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

Takers::Taker& Takers::Remember(const Filter& filter, uint64_t max_bytes, int64_t until_ms,
                                int64_t inherited_until_ms) {
  if (Taker* const known = Find(filter, max_bytes); known != nullptr) return *known;
  Taker& taker = Add(filter, max_bytes);
  taker.until_ms = until_ms;
  taker.inherited_until_ms = inherited_until_ms;
  return taker;
}

void Takers::KnowOtherShards() {
  for (Taker& taker : takers_) taker.is_stored = taker.of_other_shard && taker.inherited_until_ms == 0;
}

std::vector<index::MemberWish> Takers::WishesHere(int64_t until_ms) const {
  std::vector<index::MemberWish> wishes;
  for (const Taker& taker : takers_) {
    if (!taker.IsOfGroup() || !taker.here || taker.until_ms < until_ms) continue;
    wishes.push_back({.sql = taker.filter.kind() == FilterKind::kSql,
                      .expression = taker.filter.ToString(),
                      .max_bytes = taker.max_bytes});
  }
  return wishes;
}

std::vector<Takers::Taker*> Takers::Others(uint64_t id, const Message& message) {
  // What waits only for the unheard taker costs no memory, and a guest may pass over a whole backlog.
  const Taker* const own = Find(id);
  const bool is_alone = own != nullptr && MustSkipNothing(*own) && std::ranges::any_of(takers_, &Taker::unheard);
  std::vector<Taker*> others;
  for (Taker& taker : takers_) {
    const bool counts = taker.id != id && !(is_alone && taker.IsOfGroup());
    if (counts && taker.MayTake(message)) others.push_back(&taker);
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
    if (message.MayMatch(*own)) return false;
    return std::any_of(takers_.begin(), takers_.end(),
                       [&](const Taker& taker) { return StopsPulls(taker) && taker.MayTake(message); });
  }
  if (std::any_of(takers_.begin(), takers_.end(), IsOfOtherShard)) return true;
  const auto taking = std::count_if(takers_.begin(), takers_.end(),
                                    [&](const Taker& taker) { return taker.IsOfGroup() && taker.MayTake(message); });
  return taking > 0 && static_cast<size_t>(taking) < heard();
}

bool Takers::AllRefuse(const Message& message) const {
  return heard() > 0 && std::none_of(takers_.begin(), takers_.end(), [&](const Taker& taker) {
           return taker.IsOfGroup() && (taker.filter.kind() == FilterKind::kSql || taker.MayTake(message));
         });
}

std::optional<Filter> Takers::Beyond(const Filter& filter) const {
  return BeyondAll(filter, takers_ | std::views::filter(&Taker::IsOfGroup));
}

bool Takers::HasFilterOfAbsentMember() const {
  const auto is_read = [](const Taker& taker) { return taker.elsewhere || !taker.members.empty(); };
  return std::ranges::any_of(takers_, is_read) && std::ranges::any_of(takers_, [&](const Taker& taker) {
           return taker.IsOfGroup() && BeyondAll(taker.filter, takers_ | std::views::filter(is_read));
         });
}

size_t Takers::heard() const {
  return static_cast<size_t>(
      std::count_if(takers_.begin(), takers_.end(), [](const Taker& taker) { return taker.IsOfGroup(); }));
}

}  // namespace fulmar::broker
