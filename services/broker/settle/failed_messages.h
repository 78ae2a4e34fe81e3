#ifndef FULMAR_BROKER_FAILED_MESSAGES_H_
#define FULMAR_BROKER_FAILED_MESSAGES_H_

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/status/statusor.h"
#include "services/broker/api/found_message.h"
#include "services/broker/api/group_calls.h"
#include "services/broker/base/auto_create.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/groups/consumers.h"
#include "services/broker/settle/dead_letters.h"
#include "services/broker/settle/waiting_retries.h"

namespace fulmar::broker {

class Sender;

// What members hand back because they could not consume it: a copy waits in the group's retry topic until its time has
// come, or lies in its dead-letter topic after the last attempt. The original counts as done when the member saves an
// offset behind it. So a crash between the two leaves a second copy, never none. Leader only.
class FailedMessages {
 public:
  using IfExpired = DeadLetters::IfExpired;

  FailedMessages(ShardContext& context, AutoCreate& definitions, Consumers& consumers, Sender& sender)
      : context_(context), definitions_(definitions), consumers_(consumers), sender_(sender) {}

  void SendBack(FailedMessage message, index::DoneStatus done, IfExpired if_expired = IfExpired::kEnd);
  // `namesakes`: the stored messages with the id of the copy, which does not say where its original lies.
  void SendBack(FailedCopy copy, const std::vector<FoundMessage>& namesakes, index::DoneStatus done);

 private:
  struct Place {
    index::QueueId queue;
    index::QueueEntry entry;
    std::string topic;
  };
  struct Failure {
    std::string group;
    common::SharedBytes record;  // known to be whole
    std::string topic;           // these six: MessageSource, with this failure
    int64_t since_ms = 0;
    int32_t failures = 0;
    uint32_t topic_id = 0;
    int32_t queue = 0;
    uint64_t generation = 0;
    int32_t delay_level = 0;
    int32_t client_retries = -1;
    bool is_sent_as_copy = false;               // so its original may lie on another shard
    std::optional<Place> place = std::nullopt;  // of the message that has failed, if that is known
    std::string client_id = {};
    IfExpired if_expired = IfExpired::kEnd;
    uint64_t passed_call = 0;  // these two: FailedMessage
    std::optional<absl::Duration> first_passed_ago = std::nullopt;
  };
  using Store = absl::AnyInvocable<void(const Failure&, Topic&, std::string record, index::DoneStatus done) &&>;

  // The message whose record lies there, in any topic of the group that the client may read.
  absl::StatusOr<Place> Find(const FailedMessage& message);
  absl::StatusOr<Place> FindIn(const Topic* topic, LogPosition position) const;
  // The oldest of them that the group has neither finished nor handed back.
  std::optional<Place> OriginalAmong(const std::vector<FoundMessage>& namesakes, const std::string& group);
  // Before the member took the queue.
  int32_t AttemptsOfReceivers(const std::string& group, const Place& place);
  // How often this member of a broadcast group has failed with it, now included; 0 in other groups.
  int32_t CountInBroadcast(const FailedMessage& message);
  void Settle(Failure failure, index::DoneStatus done);
  void Decide(const index::GroupDefinition& group, const Failure& failure, index::DoneStatus done);
  // Once `done` is told OK, the message will count as `how` when the member saves its offset.
  index::DoneStatus ThenNote(const Failure& failure, index::Outcome how, index::DoneStatus done);
  index::DoneStatus ThenCountGivenUp(const Failure& failure, index::DoneStatus done);
  bool HoldsTopicOf(const Failure& failure) const;
  absl::Status CheckShard(const Failure& failure) const;
  absl::Status CheckIsOpen(const Failure& failure, const Topic& store) const;
  // Returns the callback for the topic. It runs `store`, unless an earlier attempt of the call has stored the record.
  index::Done<Topic*> StoreOnce(Failure failure, std::string record, Store store, index::DoneStatus done);
  void GiveUp(const Failure& failure, std::string record, index::DoneStatus done);
  void StoreRetry(const Failure& failure, absl::Duration delay, std::string record, index::DoneStatus done);

  ShardContext& context_;
  AutoCreate& definitions_;
  Consumers& consumers_;
  Sender& sender_;
  WaitingRetries waiting_;
  absl::btree_map<std::pair<int64_t, uint64_t>, int32_t> broadcast_failures_;  // by position and member
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_FAILED_MESSAGES_H_
