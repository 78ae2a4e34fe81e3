#ifndef FULMAR_BROKER_GROUPS_CHANNEL_READERS_H_
#define FULMAR_BROKER_GROUPS_CHANNEL_READERS_H_

#include <cstdint>
#include <optional>
#include <string>

#include "absl/container/btree_set.h"
#include "absl/strings/str_cat.h"
#include "services/broker/api/group_calls.h"
#include "services/broker/queue/channel_members.h"
#include "services/broker/state/shard_state.h"
#include "services/common/base/errors.h"
#include "services/index/definitions.h"

namespace fulmar::broker {

// The part of a Subscription whose members get only the channels that they have subscribed to. ChannelSubscriptions
// adds and removes subscribers, and Delivery takes their offers.
//
// - A channel is wanted in its ChannelQueue exactly while it has a subscriber here.
// - No subscriber changes before all stored ones are loaded.
struct ChannelReaders {
  ChannelMembers members;
  std::optional<std::string> loads_from = "";  // the next key to load; empty: the first; nothing: all are loaded
  bool trusts_rows = true;                     // else all stored subscriptions are loaded as unconfirmed
  bool wait_for_vanished = false;  // at the last look, a message waited for a vanished or unconfirmed subscriber

  // While the log may lack takeovers, the first client that lists an exclusive channel gets it.
  struct Doubt {
    int64_t until_ms = 0;
    absl::btree_set<uint64_t> decided;  // the channels that a client has got since
  };
  std::optional<Doubt> doubt;

  // A group that has just become exclusive may still have several subscribers of a channel.
  bool MayGet(const index::GroupDefinition& group, uint64_t client, uint64_t channel) const {
    return members.HasConfirmed(client, channel) &&
           (group.channels != index::ChannelMode::kExclusive || members.LastSubscriberOf(channel) == client);
  }
  bool IsUndecided(uint64_t channel) const {
    const std::optional<uint64_t> last = members.LastSubscriberOf(channel);
    return doubt && !doubt->decided.contains(channel) && !(last && members.HasConfirmed(*last, channel));
  }
};

// Refuses a way of consuming that would pass the subscribers by. `what` is its name, such as "a filter".
inline absl::Status NeedsAllChannels(const index::GroupDefinition& group, const index::TopicDefinition& topic,
                                     std::string_view what) {
  if (!index::SelectsChannels(group, topic)) return absl::OkStatus();
  return errors::IllegalConsumerGroup(absl::StrCat(
      "the members of group '", group.name, "' get only the channels of the lite topic '", topic.name,
      "' that they subscribe to, so ", what, " is not possible; to read all channels, run `fulmarctl group update ",
      group.name, " --channels all`"));
}

// A reader without a group passes nobody by, and neither do RocketMQ's tools, which only look.
inline absl::Status CheckReadsByOffset(ShardState& state, const std::string& group, const Queue& queue) {
  const Topic* const topic = state.FindTopic(queue.id.topic_id);
  if (topic == nullptr || topic->definition.type != index::TopicType::kLite || group.empty() || group == kToolsGroup)
    return absl::OkStatus();
  const Group* const known = state.FindGroup(group);
  return NeedsAllChannels(known != nullptr ? known->definition : index::GroupDefinition{.name = group},
                          topic->definition, "reading by offset");
}

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUPS_CHANNEL_READERS_H_
