#ifndef FULMAR_INDEX_SUBSCRIPTION_H_
#define FULMAR_INDEX_SUBSCRIPTION_H_

#include <compare>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "services/index/definitions.h"
#include "services/index/progress.h"

namespace fulmar::index {

struct SubscriptionId {
  std::string group;
  uint32_t topic_id = 0;
  friend auto operator<=>(const SubscriptionId&, const SubscriptionId&) = default;
};

// A filter that counts for the whole group. Each shard enters and removes only its own name.
struct SubscribedFilter {
  MemberWish wish;
  std::vector<std::string> shards;  // that have a member with it, or still keep it for one; sorted
  bool is_declared = false;         // by an operator, so it counts without any shard
  friend bool operator==(const SubscribedFilter&, const SubscribedFilter&) = default;
};

// How a subscription arose. The numbers are stored, and are those of fulmar.admin.v1.
enum class SubscriptionOrigin : uint8_t {
  kClient = 1,
  kClassicClient = 2,  // which may have chosen the start
  kOperator = 3,
  kEarlierProgress = 4,  // the group was reading the topic before subscriptions were stored
};

// What the offset service keeps of a deleted subscription, so that an operator can bring it back. It needs format
// version 5. The subscription that is brought back is a new one, which goes on from here.
struct SubscriptionRemains {
  struct Position {
    std::string shard;
    int32_t queue = 0;
    int64_t offset = 0;        // Everything below it was done.
    std::string skipped = {};  // as QueueProgress::skipped
    friend bool operator==(const Position&, const Position&) = default;
  };
  absl::Time deleted, kept_until;
  std::vector<SubscribedFilter> filters = {};
  absl::Time filters_set = {};
  std::vector<Position> positions = {};  // Other queues begin at the subscription's start.
  uint64_t first_generation = 0;         // The retries of this generation and of later ones are its own.
  friend bool operator==(const SubscriptionRemains&, const SubscriptionRemains&) = default;
};

// A group reads a topic. The offset service is the authority, and every shard keeps a copy in its log.
struct SubscriptionDefinition {
  std::string group;
  absl::Time group_created;  // tells the group from an earlier one of that name
  std::string topic;
  uint32_t topic_id = 0;
  uint64_t version = 0;
  absl::Time created;
  SubscriptionOrigin origin = SubscriptionOrigin::kClient;
  absl::Time start = absl::InfinitePast();  // it begins with the first message that was stored then or later
  std::vector<SubscribedFilter> filters;
  absl::Time filters_set;  // when an operator last did that
  // An operator has deleted it. The record stays as long as group and topic do, for shards that were away.
  bool removed = false;
  uint64_t earlier_removed = 0;  // the version with which the subscription before this one, or its group, was deleted
  // `fulmarctl receive` has made it. Nobody has declared it, joined it or acknowledged a message, so it keeps none.
  bool is_look = false;

  // If it is removed, it can come back with these. Otherwise it has come back with them.
  std::optional<SubscriptionRemains> remains = std::nullopt;

  bool CanComeBack(absl::Time now) const { return removed && remains && now < remains->kept_until; }
  SubscriptionId id() const { return {group, topic_id}; }
  friend bool operator==(const SubscriptionDefinition&, const SubscriptionDefinition&) = default;
};

// As the version of a change: it applies to whatever is stored.
inline constexpr uint64_t kAnyVersion = UINT64_MAX;
inline constexpr size_t kMaxSubscriptionBytes = 1 << 20;

// One page of subscriptions, in the order of their ids.
struct SubscriptionPage {
  SubscriptionId after;
  bool only_its_group = false;          // that of `after`
  static constexpr size_t kSize = 500;  // a page may be shorter; only an empty one is the last
};

// Where a subscription of the group starts, unless an operator says something else.
inline absl::Time StartOfSubscription(const GroupDefinition& group) {
  return group.from == StartFrom::kLatest ? group.created : absl::InfinitePast();
}

// `heard` has a higher version than `known`, but may come from an offset service that had lost `known`. Returns it with
// the beginning that counts: of one that follows a deletion, or else the earlier one.
SubscriptionDefinition Merge(const GroupDefinition& group, const SubscriptionDefinition& known,
                             SubscriptionDefinition heard);

// Tagged fields, drawn in docs/formats.md. Errors: DataLoss.
std::string Encode(const SubscriptionDefinition& subscription);
absl::StatusOr<SubscriptionDefinition> DecodeSubscription(std::string_view bytes);

}  // namespace fulmar::index

#endif  // FULMAR_INDEX_SUBSCRIPTION_H_
