#ifndef FULMAR_BROKER_API_HOLD_BACK_H_
#define FULMAR_BROKER_API_HOLD_BACK_H_

#include <cstdint>

namespace fulmar::broker {

// Why a shard holds back messages that a group could otherwise get. HoldBacks (delivery/hold_backs.h) decides that, and
// services/insight/lag_causes.cc has the words. The numbers are those of Reading.HoldBack in insight.proto.
enum class HoldBack : uint8_t {
  kNone = 0,

  // These hold back every receive of the group in one topic.
  kSuspended = 1,
  kPredecessor = 2,   // Only brokers up to 0.4.0 report it: a new client of a broadcast group waits.
  kStart = 3,         // An ordered group waits until the offset service has said where it starts.
  kEarlierShard = 4,  // An ordered group has not finished what lies on the shards that the topic has left.
  kGroupQuota = 5,

  // These hold back new messages, while those that failed still come again.
  kTooManyOut = 6,
  kTooManyRetries = 7,

  // These hold back one client, and the others go on.
  kSuspect = 8,      // It works on a message that may kill its consumers, or finishes its others before that.
  kClientQuota = 9,  // The quota is that of its user or of its client id.

  // These hold back one queue or one message.
  kMembersExpected = 10,    // No known filter takes the message, but members may come that this leader does not know.
  kQueueChangesHands = 11,  // Neither receivers nor a member that reads by offset have the queue.
  kUnreadable = 12,

  kNoChannels = 13,  // The group selects channels of a lite topic, and none of its members has subscribed to any.
  kSubscriberVanished = 14,  // A channel has a message, and only subscribers that have vanished.
  kMemberFull = 15,          // A member holds as much as it will finish soon, or as its group allows.
  kKeysAtLimit = 16,         // All keys whose messages wait have as many at work as the group allows.
  kLast = kKeysAtLimit,
};

// Whether the reason is the same for all receives of the group in the topic.
constexpr bool IsOfWholeGroup(HoldBack reason) {
  switch (reason) {
    case HoldBack::kSuspended:
    case HoldBack::kPredecessor:
    case HoldBack::kStart:
    case HoldBack::kEarlierShard:
    case HoldBack::kGroupQuota:
    case HoldBack::kTooManyOut:
    case HoldBack::kTooManyRetries:
      return true;
    case HoldBack::kNone:
    case HoldBack::kSuspect:
    case HoldBack::kClientQuota:
    case HoldBack::kMembersExpected:
    case HoldBack::kQueueChangesHands:
    case HoldBack::kUnreadable:
    case HoldBack::kNoChannels:
    case HoldBack::kSubscriberVanished:
    case HoldBack::kKeysAtLimit:
    case HoldBack::kMemberFull:
      return false;
  }
  return false;
}

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_API_HOLD_BACK_H_
