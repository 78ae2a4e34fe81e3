#ifndef FULMAR_BROKER_CLAIM_KEEPER_H_
#define FULMAR_BROKER_CLAIM_KEEPER_H_

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "services/broker/base/shard_context.h"

namespace fulmar::broker {

// Keeps the offset service and a shard that serves in agreement. Reminds the service of the definitions that the shard
// has, should it have lost them; then says every two seconds that the shard lives, by which each learns whether the
// other still is what it was. A service that has lost data changes no definition until all shards have reminded it. So
// the shard also says when it has done that, and keeps the list of all shards, their drains and its sighting of the
// service in its log.
class ClaimKeeper {
 public:
  struct Reactions {
    // The service does not accept the claim any more, as ProgressStore::Renew says.
    absl::AnyInvocable<void(const absl::Status&)> refused;
    // It knows the shard's topics and groups. Until now, it may have taken their progress for that of deleted ones,
    // and dropped it without an error.
    absl::AnyInvocable<void()> reminded;
    // It has another leader, which may have been started with data that is some seconds older: what was written last
    // may be gone.
    absl::AnyInvocable<void()> new_leader;
    // It has not answered for some seconds, and may come back without its data. Once for each such time.
    absl::AnyInvocable<void()> lost;
  };
  ClaimKeeper(ShardContext& context, Reactions reactions) : context_(context), reactions_(std::move(reactions)) {}

  // The progress was claimed.
  void Start();
  // The service does not answer, or has only just come back: the shard may lack what other shards have reported.
  bool MayLackNews() const;
  // The shard has a definition that the service lacks.
  void RemindAgain();
  // The service may be waiting for what the next renewal says, such as the deletions that the log has.
  void RenewNow();
  // These topics have changed. Once one has left, the shard hears of none of its later moves, and an empty service must
  // wait for the shards that know them. So a topic that leaves makes the shard bring its list of shards up to date.
  void OnTopics(const std::vector<std::string>& names);

 private:
  void Remind();
  void RemindOf(index::Definitions known, uint64_t reminder);
  void OnReminded(uint64_t reminder);
  void Renew();
  std::vector<std::string> LoggedShards() const;
  void LogShards();
  void LogDrains();
  void LogSighting();
  void OnRenewed(const absl::StatusOr<index::StoreMark>& mark);
  std::vector<uint64_t> UnconfirmedDeletions() const;

  ShardContext& context_;
  Reactions reactions_;
  Lifetime life_{context_.env.shard};
  index::StoreMark seen_;
  common::Executor::TimerId next_renewal_ = 0;  // 0 while one is under way
  uint64_t reminders_ = 0;                      // counts the reasons for one, such as a new leader of the service
  bool is_reminded_ = false;                    // since the last of them
  bool has_news_ = false;                       // that the last renewal has not said
  int64_t unanswered_ = 0;                      // in a row
  int64_t answered_ms_ = 0, catches_up_until_ms_ = 0;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_CLAIM_KEEPER_H_
