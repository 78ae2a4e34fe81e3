#include "services/broker/send/placement.h"

#include <algorithm>
#include <string>
#include <string_view>

#include "absl/strings/str_cat.h"
#include "services/broker/groups/priority_order.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/common/encoding/wire_writer.h"

namespace fulmar::broker {
namespace {

struct SentKind {
  index::TopicType topic_type;
  std::string_view messages, topics;
};

SentKind SentKindOf(uint8_t type) {
  switch (type) {
    case sent_as::kFifo:
      return {index::TopicType::kFifo, "messages with a message group", "fifo or mixed"};
    case sent_as::kDelay:
      return {index::TopicType::kDelay, "delayed messages", "delay or mixed"};
    case sent_as::kTransaction:
      return {index::TopicType::kTransaction, "transactional messages", "transaction or mixed"};
    case sent_as::kPriority:
      return {index::TopicType::kPriority, "messages with a priority", "priority"};
    default:
      return {index::TopicType::kNormal, "normal messages", "normal or mixed"};
  }
}

absl::Status CheckSentKind(index::TopicType type, const SendCommand& command) {
  if (type == index::TopicType::kLite && command.type == sent_as::kLite) return absl::OkStatus();
  if (type == index::TopicType::kLite)
    return errors::MessagePropertyConflict(
        absl::StrCat("topic '", command.topic,
                     "' takes only messages with a channel (lite topic), and without a delay or a transaction"));
  // Dead letters keep their channel.
  if (command.type == sent_as::kLite && !command.topic.starts_with('%'))
    return errors::MessagePropertyConflict(
        absl::StrCat("topic '", command.topic,
                     "' does not take messages with a channel; while it is empty, `fulmarctl topic update ",
                     command.topic, " --type lite` changes that"));
  const SentKind kind = SentKindOf(command.type);
  if (command.is_classic || kind.topic_type == type) return absl::OkStatus();
  if (type == index::TopicType::kPriority)
    return errors::MessagePropertyConflict(
        absl::StrCat("topic '", command.topic, "' takes only messages with a priority"));
  if (command.type != sent_as::kPriority && (type == index::TopicType::kMixed || command.are_copies))
    return absl::OkStatus();
  return errors::MessagePropertyConflict(absl::StrCat("topic '", command.topic, "' does not take ", kind.messages,
                                                      ": send them to a topic of type ", kind.topics));
}

bool GoesToHomeQueue(const NewMessage& message) { return message.group_hash != 0; }

// Priority 0 is the lowest, which a message also has if it names none. Copies were accepted elsewhere.
absl::Status CheckSentPriority(const Topic& topic, const SendCommand& command, const NewMessage& message) {
  if (message.priority == 0 || !command.is_classic || command.are_copies ||
      topic.definition.type == index::TopicType::kPriority)
    return absl::OkStatus();
  return errors::MessagePropertyConflict(absl::StrCat(
      "topic '", command.topic,
      "' does not take messages with a priority: send them to a topic of type priority, or remove _SYS_MSG_PRIORITY_"));
}

absl::Status NoQueueOfThatNumber(const Topic& topic, int32_t queue) {
  return errors::BadRequest(
      absl::StrCat("topic '", topic.definition.name, "' has queues 0 to ", topic.queues.size() - 1, ", not ", queue));
}

}  // namespace

absl::Status CheckPlaces(const Topic& topic, const SendCommand& command, const ShardOptions& options) {
  FULMAR_RETURN_IF_ERROR(CheckSentKind(topic.definition.type, command));
  // A classic producer whose first route is late takes the topic for a new one, and chooses among the queues of such a
  // one until it asks again.
  const int32_t choices =
      std::max(static_cast<int32_t>(topic.queues.size()), options.auto_create_topics ? options.auto_create_queues : 0);
  for (const NewMessage& message : command.messages) {
    FULMAR_RETURN_IF_ERROR(CheckSentPriority(topic, command, message));
    if (command.are_copies && static_cast<size_t>(message.queue) >= topic.queues.size())
      return NoQueueOfThatNumber(topic, message.queue);
    if (command.type == sent_as::kFifo && message.group_hash == 0 && !command.are_copies && !command.is_classic)
      return errors::IllegalMessageGroup(
          absl::StrCat("message '", message.message_id.view(), "' of type FIFO has no message group"));
    if (command.type == sent_as::kLite && message.group_hash == 0 && topic.definition.type == index::TopicType::kLite)
      return errors::IllegalLiteTopic(
          absl::StrCat("message '", message.message_id.view(), "' of type LITE has no channel"));
    if (command.queue >= choices && topic.definition.type != index::TopicType::kPriority && !GoesToHomeQueue(message))
      return NoQueueOfThatNumber(topic, command.queue);
    // Its message group or origin lets it go to no other queue.
    if (topic.definition.earlier && QueueOf(topic, command, message).value_or(0) >= topic.definition.earlier->queues)
      return errors::HaNotAvailable(absl::StrCat("the new queues of topic '", command.topic,
                                                 "' take no sends yet: BROADCASTING consumers must find them first"));
  }
  return absl::OkStatus();
}

bool NeedsHomeShard(const Topic& topic, const SendCommand& command) {
  if (!command.is_classic) return command.type == sent_as::kFifo;
  const index::TopicType type = topic.definition.type;
  return type == index::TopicType::kFifo || (command.type == sent_as::kFifo && index::HasMessageGroups(type));
}

std::optional<int32_t> QueueOf(const Topic& topic, const SendCommand& command, const NewMessage& message) {
  const size_t queues = topic.queues.size();
  if (topic.definition.type == index::TopicType::kPriority) return PriorityLevel(message.priority, topic.open_queues());
  // Clients of different languages would choose different queues; all messages of a group must lie in one.
  if (GoesToHomeQueue(message)) return static_cast<int32_t>(message.group_hash % queues);
  if (command.are_copies) return message.queue;
  if (command.queue >= 0) return command.queue % static_cast<int32_t>(topic.open_queues());
  return std::nullopt;
}

[[gnu::noinline]] void JoinGroupOfQueue(NewMessage& message, int32_t queue) {
  absl::StatusOr<MessageView> view = ParseMessageRecord(message.record);
  FULMAR_CHECK(view.ok(), "an edge has made a damaged record");
  const std::string group = absl::StrCat("queue-", queue);
  std::string system(view->system);
  ::fulmar::wire::Writer write(system);
  write.Number(kTypeField, sent_as::kFifo);
  write.Bytes(kMessageGroupField, group);
  view->type = sent_as::kFifo;
  view->system = system;
  view->group_hash = message.group_hash = MessageGroupHash(group);
  message.record.Extend(*view);
}

}  // namespace fulmar::broker
