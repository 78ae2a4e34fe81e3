#ifndef FULMAR_BROKER_GROUPS_PACE_MEMBER_PACES_H_
#define FULMAR_BROKER_GROUPS_PACE_MEMBER_PACES_H_

#include <cstdint>
#include <vector>

#include "absl/container/btree_map.h"
#include "services/broker/groups/pace/pace.h"

namespace fulmar::broker {

class ClientTable;
class Subscription;
struct Flight;
struct ShardContext;

// The Pace of each member that fetches ahead, for a group in one topic. Members are named by their ClientTable numbers.
//
// Delivery notes answers, and Acknowledgements notes what listeners finish. No other rule has to tell it anything: the
// flights are the truth, and Recount() reads them. So no count is wrong for more than a second while receives wait.
//
// A message that may never have reached its client does not count, or it would keep real work from that client. These
// are the deliveries of an earlier leader, and those that are in doubt. So a new leader starts each member afresh.
class MemberPaces {
 public:
  // Call it before the flight changes. The `count` - 1 messages that follow it in its answer are finished too.
  void NoteFinished(const Flight& flight, uint32_t count, int64_t now_ms);

 private:
  friend class Delivery;

  struct Member {
    Pace pace;
    std::vector<uint64_t> reading;  // its receives that have taken messages, and may still be reading their bodies
    bool has_finished = false;      // It is in `finishers_`.
  };
  static constexpr int64_t kBetweenRecountsMs = 1000;

  Member Newcomer() const { return {.pace = Pace(shown_listeners_)}; }
  Member& FindOrAdd(uint64_t client);
  void NoteDelivered(uint64_t client, Pace::Message first, uint32_t count);
  // Returns the members that have finished something since the last call.
  std::vector<uint64_t> TakeFinishers();
  // Counts anew what each member holds, if that is due or a count is surely too high, and forgets members that are
  // gone. Returns whether it has done so.
  bool Recount(const Subscription& of, const ClientTable& clients, const ShardContext& context);

  absl::btree_map<uint64_t, Member> members_;
  std::vector<uint64_t> finishers_;
  int64_t held_ = 0;             // by all members
  int64_t shown_listeners_ = 0;  // what a member has last shown, even if it is gone
  int64_t recounted_ms_ = 0, wall_minus_steady_ms_ = 0;
  bool has_timer_ = false;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUPS_PACE_MEMBER_PACES_H_
