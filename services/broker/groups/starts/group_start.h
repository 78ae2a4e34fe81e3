#ifndef FULMAR_BROKER_GROUP_START_H_
#define FULMAR_BROKER_GROUP_START_H_

#include <cstdint>
#include <optional>
#include <string_view>

#include "absl/status/statusor.h"
#include "services/broker/api/shard.h"
#include "services/broker/base/shard_context.h"

// Where a group begins in a queue, and where a reset puts it. The same for all kinds of consumers.
namespace fulmar::broker {

// The group starts with the first message of the topic that was stored then or later: as its subscription says, or else
// its definition.
absl::Time StartTimeOf(const ShardContext& context, const Group& group, uint32_t topic_id);

// The subscription that a group's place in a queue was made for. It is stored with the progress, so a place can be
// compared with the subscription that counts now, whatever was missed or restored in between.
struct Basis {
  uint64_t generation = 0;  // SubscriptionTable::GenerationOf()
  absl::Time start;
  friend bool operator==(const Basis&, const Basis&) = default;
};

// For a place that is made now. Nullopt where no subscription says where it starts.
std::optional<Basis> BasisOfNewPlace(const ShardContext& context, const Group& group, const Topic& topic);

// Of a group that has no place in the topic yet.
int64_t StartOf(const ShardContext& context, const Group& group, const Queue& queue);
int64_t StartOf(const ShardContext& context, absl::Time start, const Queue& queue);

// Whether a classic client has said that its program has named a time. Any other starting point may be its default.
enum class AskedStart : uint8_t { kMayBeDefault, kTime };

// Whether a client that has a starting point of its own, as classic clients do, may use that instead of StartOf().
// It may not if the subscription exists or the group's start was chosen, or if the topic holds a state or the group's
// retries. Nor if the group may have had a place here that the offset service has lost, or could not keep.
// Its default does not count if all queues are young, so that a new consumer gets what was sent just before.
bool ClientMayChooseStart(const ShardContext& context, const Group& group, const Topic& topic,
                          AskedStart asked = AskedStart::kMayBeDefault);

// What was sent since a group's creation is meant for it, so a client's default starts no later than that.
absl::Time BoundedStart(const Group& group, AskedStart asked, absl::Time start);

// The start for all queues that follows from the offset which a client has chosen in one of them. It is `asked` if the
// client wants nothing that was stored before then. In doubt, it is earlier than the client meant.
absl::Time StartBehindOffset(const ShardContext& context, const Queue& queue, int64_t offset,
                             std::optional<absl::Time> asked);

// Errors: those of the index.
absl::StatusOr<int64_t> ResetTarget(const ShardContext& context, const Queue& queue, const ResetOffset& reset);

// A reset of all topics of a group does not go back in its retries, because the messages themselves come again.
// `asked_topic`: empty for all.
bool ResetLeavesAlone(std::string_view asked_topic, std::string_view topic, int64_t cursor, int64_t target);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUP_START_H_
