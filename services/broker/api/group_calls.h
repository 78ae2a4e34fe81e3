#ifndef FULMAR_BROKER_GROUP_CALLS_H_
#define FULMAR_BROKER_GROUP_CALLS_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "services/broker/api/client_ref.h"
#include "services/common/base/ids.h"
#include "services/index/ports.h"

namespace fulmar::broker {

// The group in which RocketMQ's tools read. It consumes nothing.
inline constexpr std::string_view kToolsGroup = "TOOLS_CONSUMER";

// One client in one consumer group whose members share the queues among themselves.
struct GroupMember {
  ClientRef client;
  std::string group;
  uint64_t connection = 0;  // on which it hears of changes. Of two with one client id, the newer one counts
  struct Topic {
    std::string name, filter;
    bool is_sql = false;
    friend bool operator==(const Topic&, const Topic&) = default;
  };
  std::vector<Topic> topics;         // what it subscribes to
  bool is_broadcast = false;         // it reads all queues and keeps its place itself, whatever the group's mode is
  bool is_passed_on = false;         // its connection is one of a registry
  bool may_filter_in_pulls = false;  // so "*" in `topics` says nothing
  // Where it would begin in a topic that its group has not read. With the last two, only its first offset tells.
  enum class Begins : uint8_t { kAtNewest, kAtOldest, kAtTime, kUnknown };
  Begins begins = Begins::kUnknown;
};

// The members of `group` are others than before, and this one has to look who gets which queue. Any thread may be
// asked; must not call back.
using TellMember = std::function<void(uint64_t connection, const std::string& group)>;

// Where a reset has put the group, for a member that does not pull at the moment. Told as TellMember is.
struct NewPlaces {
  std::string group, topic;
  std::vector<std::pair<int32_t, int64_t>> offsets;  // by queue
};
using TellPlaces = std::function<void(uint64_t connection, const NewPlaces& places)>;

struct QueueName {
  std::string topic;
  int32_t queue = 0;
  friend bool operator==(const QueueName&, const QueueName&) = default;
};
struct TakeQueueCommand {
  ClientRef client;
  std::string group;
  QueueName queue;
  bool only_asks = false;  // the caller may be a tool: it gets the same answer, but nothing changes
};

// Where a group is in one queue.
struct GroupPlace {
  std::optional<int64_t> cursor;  // nothing: the group has no place there yet
  int64_t end = 0;                // of the queue
  int64_t done = 0;               // offsets, also those below the cursor. New messages do not change it
  int64_t acknowledged = 0;       // as in the group's balance, so no reset lowers it
  bool has_members = false;       // in any topic
  bool had_consumer = false;      // in this topic, since a command last had `forgets_consumer`
  bool was_moved = false;         // The command that this answers was carried out.
};
// Ends messages that the group has consumed in another cluster. Without a cursor and ranges, it only asks.
struct ConsumedElsewhere {
  ClientRef client;
  std::string group;
  QueueName queue;
  int64_t done = 0;                                      // as the caller has last seen it in the GroupPlace
  std::optional<int64_t> cursor = {};                    // everything below it
  std::vector<std::pair<int64_t, int64_t>> ranges = {};  // beyond messages that the group still needs; ascending
  bool forgets_consumer = false;                         // The caller has taken note of GroupPlace::had_consumer.

  // It bounds the size of the group's progress, and a step of the shard. The caller keeps the ranges short.
  static constexpr int64_t kMostLeftOpen = 10'000;
};

// A message that a member could not consume.
struct FailedMessage {
  ClientRef client;
  std::string group;
  std::string topic;     // as the client names it, which a listener can change; a retry lies in the group's retry topic
  LogPosition position;  // Delivered::position
  int32_t delay_level =
      0;  // of the classic protocol: from 1; 0: by the number of failures; below 0: it is a dead letter
  int32_t max_retries = -1;  // -1: as the group's definition says
  // Whether the client may read this topic; runs on the shard executor. Null: it may read all.
  std::function<absl::Status(const std::string& topic)> check_topic = nullptr;
  // If a gateway has passed the call on, this number tells it from all others, and stays the same in a repeat.
  uint64_t passed_call = 0;
  std::optional<absl::Duration> first_passed_ago = std::nullopt;  // as that of a SendCommand
};
// The same, when the client sends it as a new message, because it could not name the stored one.
struct FailedCopy {
  ClientRef client;
  std::string group;
  std::string topic;   // where it was sent to first
  std::string record;  // EncodeMessageRecord()
  int32_t delay_level = 0;
  int32_t retries = 0;  // this one included
  int32_t max_retries = -1;
  std::function<absl::Status(const std::string& topic)> check_topic = nullptr;  // as that of a FailedMessage
  std::optional<absl::Duration> first_passed_ago = std::nullopt;                // as that of a SendCommand
};

// What a shard does for groups whose members share the queues among themselves and keep their own place in each, as
// classic clients do. Clients of the gRPC protocol may be members of the same group: see README.md. Threads and
// callbacks as Shard's.
class GroupCalls {
 public:
  template <class T>
  using Done = index::Done<T>;
  using DoneStatus = index::DoneStatus;
  virtual ~GroupCalls() = default;

  // How members hear of changes.
  virtual void TellMembersBy(TellMember tell) = 0;
  virtual void TellPlacesBy(TellPlaces tell) = 0;
  // It is there, with these topics: to be repeated at least every times::kMemberSilenceMs.
  virtual void Join(GroupMember member) = 0;
  // Of one group; or of all of them ("") when the connection ends. `said_so`: its locks are free at once, since it
  // works on nothing any more.
  virtual void Leave(uint64_t connection, std::string group, bool said_so) = 0;
  // Client ids, sorted, among which the queues are to be shared; those of gRPC clients too, behind a "~". Errors:
  // ConsumerGroupNotFound (there is none); HaNotAvailable (a new leader does not know all of them yet; they are told
  // when it does). In a broadcast group the client that asks is the only one.
  virtual void ListMembers(ClientRef client, std::string group, Done<std::vector<std::string>> done) = 0;
  virtual void DescribeMembers(std::string group, Done<std::vector<GroupMember>> done) = 0;

  // The member has this queue from now on, and goes on at the answered offset. It keeps the queue as long as it pulls
  // or saves offsets. Errors: OffsetNotFound (the client chooses, and its first pull says where); TooManyRequests
  // (gRPC clients still work on messages of the queue: ask again when members are told of a change).
  virtual void TakeQueue(TakeQueueCommand command, Done<int64_t> done) = 0;
  // Everything below `offset` is done. An offset below the last one takes the group back.
  // Errors: IllegalOffset (it is above the end of the queue, or would undo a reset).
  virtual void SaveOffset(ClientRef client, std::string group, QueueName queue, int64_t offset, DoneStatus done) = 0;
  // Changes nothing if the group has members, or is no longer where the caller has seen it. Messages of the ranges stay
  // open if they follow an open one of their message group, or more than kMostLeftOpen others.
  virtual void EndConsumedElsewhere(ConsumedElsewhere command, Done<GroupPlace> done) = 0;

  // Answers those queues that the client may work on alone from now on (QueueLocks).
  virtual void LockQueues(ClientRef client, std::string group, std::vector<QueueName> queues,
                          Done<std::vector<QueueName>> done) = 0;
  virtual void UnlockQueues(ClientRef client, std::string group, std::vector<QueueName> queues) = 0;

  // OK when a copy is stored that comes again later, or is a dead letter. Errors: MessageNotFound, and those of a send.
  virtual void SendBack(FailedMessage message, DoneStatus done) = 0;
  virtual void SendBack(FailedCopy message, DoneStatus done) = 0;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUP_CALLS_H_
