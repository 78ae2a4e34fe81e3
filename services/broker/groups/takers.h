#ifndef FULMAR_BROKER_TAKERS_H_
#define FULMAR_BROKER_TAKERS_H_

#include <algorithm>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "absl/functional/function_ref.h"
#include "absl/time/time.h"
#include "services/broker/filter/filter.h"
#include "services/index/progress.h"

namespace fulmar::broker {

// What the members of a consumer group ask for in one topic. Usually all ask for the same; while a service is rolled
// out with another filter, or when some clients cannot receive large messages, they do not. A message that one member
// does not take is then left for the others.
//
// A *taker* stands for all members that ask for the same. It counts until it is removed, which GroupFilters does once
// other members have run for some time without it. Progress says which takers there are if there are several, so a new
// leader knows them. For a short time, one *unheard* taker stands for all members that the leader may not know of.
// A *guest's* taker has no member, and lasts only as long as its receives wait. Pure data. Times are milliseconds of
// the steady clock.
class Takers {
 public:
  // How a message looks to those who may take it.
  struct Message {
    uint32_t tag_hash = 0;
    uint64_t bytes = 0;
    const MessageView* view = nullptr;  // null: not read yet, only its tag's hash is known

    bool MayMatch(const Filter& filter) const {
      return view == nullptr ? filter.MayMatch(tag_hash) : filter.Matches(*view);
    }
  };
  struct Member {
    enum class Kind : uint8_t { kReceiver, kStream, kClassic };
    Kind kind = Kind::kReceiver;
    uint64_t client = 0;  // ClientTable's number of a receiver, else ClientHash()
    uint64_t stream = 0;
    bool is_promised = false;  // a receiver that has only named its filter in its settings
    bool has_no_session = false;
    friend auto operator<=>(const Member&, const Member&) = default;
  };
  using Place = std::pair<int32_t, int64_t>;  // queue, offset
  struct Taker {
    uint64_t id = 0;
    Filter filter;
    uint64_t max_bytes = 0;       // 0: any size
    bool unheard = false;         // stands for members of which the leader has not heard
    bool of_other_shard = false;  // these members are on their way from another shard
    bool is_stored = false;       // with that: the stored subscription has their filters
    bool is_guest = false;
    // It ends as soon as no client can have it, because an operator has ended it or has deleted its subscription.
    bool is_revoked = false;
    bool here = true;        // this shard has a member with it, or had one lately
    bool elsewhere = false;  // the stored subscription says that of another shard
    int64_t until_ms = 0;    // it counts until then, even without members
    // It is of an earlier leader. Until then, any client that has not asked this one may be its member.
    int64_t inherited_until_ms = 0;
    absl::btree_set<Member> members = {};
    absl::btree_map<Place, uint32_t> left = {};  // what others left for it, with the hold by which they did

    // It is one of the subscription's filters.
    bool IsOfGroup() const { return !unheard && !is_guest; }
    // Its time runs only while the group has members.
    bool Lasts() const { return IsOfGroup() && !is_revoked; }
    void CountUntil(int64_t ms) { until_ms = is_revoked ? until_ms : std::max(until_ms, ms); }
    bool TakesSize(uint64_t bytes) const { return max_bytes == 0 || bytes <= max_bytes; }
    bool MayTake(const Message& message) const {
      return TakesSize(message.bytes) && (unheard || filter.takes_all() || message.MayMatch(filter));
    }
  };
  // Each costs a look at every message that another one does not take. A member that would make one more is refused.
  static constexpr size_t kMaxTakers = 32;
  // The time of a filter that a caller without a session has named.
  static constexpr int64_t kUntilRevoked = INT64_MAX / 4;

  // Takers are good until the next one is added or removed. Null: there is none.
  Taker* Find(uint64_t id);
  Taker* Find(const Filter& filter, uint64_t max_bytes);
  Taker& Add(const Filter& filter, uint64_t max_bytes);
  // Null: there are too many guests.
  Taker* FindOrAddGuest(const Filter& filter, uint64_t max_bytes);
  // Whether somebody other than a guest reads the topic now.
  bool HasMember() const;
  // A guest skips nothing while no member is there to object. What it does not take waits for the unheard taker.
  bool MustSkipNothing(const Taker& taker) const;
  bool IsDeclared(const Filter& filter) const { return std::ranges::count(declared_, filter) > 0; }
  // Whether some taker has a filter that does not take every message.
  bool MaySkip() const;
  // The member belongs to this taker from now on, and to no other.
  void Join(Taker& taker, const Member& member);
  // The takers of those who have left count until `until_ms` at least.
  void Leave(const Member& member, int64_t until_ms);
  void LeaveIf(absl::FunctionRef<bool(const Member&)> has_left, int64_t until_ms);
  // Those whose time is over count no longer for this shard. Removes and returns those that count nowhere.
  std::vector<Taker> RemoveEnded(int64_t now_ms);

  // Members may come of which this leader has not heard.
  enum class From { kEarlierLeader, kOtherShard };
  void ExpectOthers(From from, int64_t until_ms);
  // An earlier leader knew of a member that asked for this.
  Taker& Remember(const Filter& filter, uint64_t max_bytes, int64_t until_ms, int64_t inherited_until_ms);

  // The stored subscription says what the members on other shards ask for, so pulls with a known filter need not
  // stop for them.
  void KnowOtherShards();
  // What the members here ask for, as far as that counts until `until_ms` at least.
  std::vector<index::MemberWish> WishesHere(int64_t until_ms = INT64_MIN) const;

  // The others that may want a message that the taker `id` does not take. Guests are among them.
  std::vector<Taker*> Others(uint64_t id, const Message& message);
  // For a member that reads by offset, and can only stop in front of a message that is for others. `own`: its filter;
  // null if that is one of the known ones, but nobody knows which.
  bool MayHaveToStop(const Filter* own) const;
  bool MustStop(const Filter* own, const Message& message) const;
  // All known filters are tags, which classic clients check themselves, and none takes the message.
  bool AllRefuse(const Message& message) const;
  // Returns a filter that takes at least what this one takes and none of the subscription's does, if there is any.
  std::optional<Filter> Beyond(const Filter& filter) const;
  // Whether members run, and one of the subscription's filters may take messages that none of them asks for.
  bool HasFilterOfAbsentMember() const;
  // The number of the subscription's filters.
  size_t heard() const;
  // Changes whenever a taker is added or removed.
  uint64_t version() const { return 2 * uint64_t{last_id_} - takers_.size(); }
  // Everybody asks for the same.
  bool alike() const { return takers_.size() <= 1; }
  // Of asking all filters, as Filter::CostOf().
  int32_t CostOf(size_t property_bytes) const {
    int32_t cost = 0;
    for (const Taker& taker : takers_) cost += taker.filter.CostOf(property_bytes);
    return cost;
  }
  // FilterCatchUp is looking for skipped messages right now.
  bool is_catching_up() const { return is_catching_up_; }
  bool HasSqlFilter() const;
  std::vector<Taker>& all() { return takers_; }

 private:
  friend class FilterCatchUp;
  friend class GroupFilters;

  // These count whether or not a member has them. Each has at least one taker.
  void Declare(std::vector<Filter> filters);
  // An operator has set the filters, so all present takers end with their members. Callers without a session have to
  // ask again, because their other calls say nothing about this filter.
  void RevokeAll();
  // The taker goes on counting, although its time is over.
  bool IsKept(const Taker& taker) const;

  bool has_earlier_members_ = false;       // those that were there before the subscription have been added
  bool follows_stored_ = false;            // the same for the filters of the stored subscription
  bool has_ended_one_ = false;             // so what is stored for this shard may be outdated
  bool changed_here_ = false;              // WishesHere() has changed since GroupFilters has reported it
  std::optional<absl::Time> filters_set_;  // as the stored subscription last said
  int64_t ran_until_ms_ = -kUntilRevoked;  // the filters' times are true as of then: a member's last call
  // Until then, somebody reads whose presence says nothing about this topic. GroupFilters sets it to 0 afterwards.
  int64_t is_read_until_ms_ = 0;
  uint64_t reviewed_version_ = 0;  // version() when FilterCatchUp last began
  bool is_catching_up_ = false;
  std::vector<Filter> declared_;
  std::vector<Taker> takers_;  // in the order of their coming
  uint32_t last_id_ = 0;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_TAKERS_H_
