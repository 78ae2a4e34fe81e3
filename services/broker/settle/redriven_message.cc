#include "services/broker/settle/redriven_message.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "services/broker/send/placement.h"
#include "services/broker/state/message_retries.h"
#include "services/broker/state/message_ttl.h"
#include "services/common/encoding/wire_reader.h"
#include "services/common/encoding/wire_writer.h"

namespace fulmar::broker {
namespace {

constexpr std::string_view kRedrivesProperty = "FULMAR_REDRIVE_COUNT";
constexpr std::string_view kAddedToLetters[] = {"FULMAR_MIRRORED",       "ARCHIVE_ERROR",    "ARCHIVE_TOPIC",
                                                "ARCHIVE_MESSAGE_GROUP", "ARCHIVE_PRIORITY", "ARCHIVE_CHANNEL"};
constexpr char kSender[] = "dlq redrive";                                               // as traces name it
constexpr uint32_t kDeliveryTimeField = 11, kPriorityField = 22, kClassicField = 1000;  // of the system properties

std::string_view PropertyOf(const MessageView& letter, std::string_view key) {
  return FindUserProperty(letter.user, key).value_or("");
}

// What its producer said of the message.
struct Sent {
  uint8_t type = sent_as::kNormal;
  std::string_view message_group, channel;
  std::optional<int32_t> priority;
  int64_t due_ms = 0;
  bool is_classic = false;
  bool is_of_archive = false;  // which sends all its letters as normal messages
};

// Rounds up, as a send does.
int64_t MillisOf(std::string_view timestamp) {
  absl::Duration time = absl::Milliseconds(1) - absl::Nanoseconds(1);
  for (wire::Reader in(timestamp); in.Next();) {
    const auto number = static_cast<int64_t>(in.varint());
    time += in.field() == 1 ? absl::Seconds(number) : absl::Nanoseconds(number);
  }
  return absl::ToInt64Milliseconds(time);
}

Sent HowItWasSent(const MessageView& letter) {
  Sent sent;
  for (wire::Reader system(letter.system); system.Next();) {
    if (system.field() == kMessageGroupField) sent.message_group = system.bytes();
    if (system.field() == kChannelField) sent.channel = system.bytes();
    if (system.field() == kPriorityField) sent.priority = static_cast<int32_t>(system.varint());
    if (system.field() == kDeliveryTimeField) sent.due_ms = MillisOf(system.bytes());
    if (system.field() == kClassicField) sent.is_classic = true;
  }
  sent.is_of_archive = !PropertyOf(letter, "ARCHIVE_TOPIC").empty();
  if (const std::string_view group = PropertyOf(letter, "ARCHIVE_MESSAGE_GROUP"); !group.empty())
    sent.message_group = group;
  if (const std::string_view channel = PropertyOf(letter, "ARCHIVE_CHANNEL"); !channel.empty()) sent.channel = channel;
  if (int32_t priority = 0; absl::SimpleAtoi(PropertyOf(letter, "ARCHIVE_PRIORITY"), &priority))
    sent.priority = priority;
  if (letter.type != 0) sent.type = letter.type;
  if (sent.priority.has_value() && !sent.is_classic) sent.type = sent_as::kPriority;
  if (!sent.message_group.empty()) sent.type = sent_as::kFifo;
  if (index::CheckChannelName(sent.channel).ok()) sent.type = sent_as::kLite;
  return sent;
}

std::string SystemAsSent(const MessageView& letter, const Sent& sent) {
  std::string system(letter.system);
  wire::Writer write(system);
  if (sent.type != letter.type) write.Number(kTypeField, sent.type);
  if (!sent.is_of_archive) return system;
  write.BytesIfSet(kChannelField, sent.channel);
  write.BytesIfSet(kMessageGroupField, sent.message_group);
  if (sent.priority.has_value()) write.Number(kPriorityField, *sent.priority);
  return system;
}

// The queue after which JoinGroupOfQueue() has named the message group.
std::optional<int32_t> QueueOfGroup(const Sent& sent, const index::TopicDefinition& target) {
  constexpr std::string_view kPrefix = "queue-";
  if (!sent.is_classic || target.type != index::TopicType::kFifo || !sent.message_group.starts_with(kPrefix))
    return std::nullopt;
  int32_t queue = 0;
  if (!absl::SimpleAtoi(sent.message_group.substr(kPrefix.size()), &queue) || queue < 0 || queue >= target.queues)
    return std::nullopt;
  return queue;
}

// A topic that does not take such messages refuses them in its usual words.
void SendAsVisible(const index::TopicDefinition& target, SendCommand& command) {
  const bool is_delayed = command.type == sent_as::kDelay;
  if (!is_delayed && command.type != sent_as::kTransaction) return;
  const index::TopicType own = is_delayed ? index::TopicType::kDelay : index::TopicType::kTransaction;
  if (!command.is_classic && target.type != own && target.type != index::TopicType::kMixed) return;
  command.type = sent_as::kNormal;
  command.are_copies = true;
  if (target.type == index::TopicType::kFifo) command.is_classic = false;  // or it would get a message group now
}

}  // namespace

std::string_view OriginOfLetter(const MessageView& letter) {
  return letter.origin_topic.empty() ? PropertyOf(letter, "ARCHIVE_TOPIC") : letter.origin_topic;
}

int32_t RedrivesOf(const MessageView& letter) {
  int32_t count = 0;
  return absl::SimpleAtoi(PropertyOf(letter, kRedrivesProperty), &count) ? std::max(count, 0) : 0;
}

std::string WithOneMoreRedrive(const MessageView& letter) {
  return WithUserProperty(letter.user, kRedrivesProperty, absl::StrCat(int64_t{RedrivesOf(letter)} + 1));
}

std::string WithDeliveryTime(MessageView message, int64_t due_ms) {
  std::string system(message.system);
  if (HowItWasSent(message).due_ms == 0) wire::Writer(system).TimeMs(kDeliveryTimeField, due_ms);
  message.system = system;
  return EncodeMessageRecord(message);
}

SendCommand RedriveOf(MessageView letter, const index::TopicDefinition& target, uint64_t unique, absl::Time now) {
  Sent sent = HowItWasSent(letter);
  const bool has_failed = !OriginOfLetter(letter).empty();
  // Only its own topic has committed it.
  if (sent.type == sent_as::kTransaction && has_failed && target.name != OriginOfLetter(letter))
    sent.type = sent_as::kNormal;
  const bool waits = !has_failed && sent.due_ms > absl::ToUnixMillis(now);
  if (waits) sent.type = sent_as::kDelay;
  const std::optional<int32_t> queue_of_group = QueueOfGroup(sent, target);
  const int32_t queue =
      queue_of_group.value_or((has_failed ? SourceOfCopy(letter, /*group=*/"").queue : letter.queue) % target.queues);

  const std::string system = SystemAsSent(letter, sent);
  std::string user = WithOneMoreRedrive(letter);
  for (const std::string_view added : kAddedToLetters) {
    if (user.contains(added)) user = WithUserProperty(user, added, "");
  }
  letter.system = system;
  letter.user = user;
  letter.type = sent.type;
  letter.group_hash = queue_of_group.has_value()
                          ? 0
                          : MessageGroupHash(sent.type == sent_as::kLite ? ChannelIn(system) : sent.message_group);

  SendCommand command;
  command.client.client_id = command.producer_group = kSender;
  command.topic = target.name;
  command.type = sent.type;
  command.queue = queue;
  command.is_classic = sent.is_classic || sent.is_of_archive;  // topics of every type take these
  if (!waits) SendAsVisible(target, command);
  NewMessage& message = command.messages.emplace_back();
  message.record = EncodeAsOriginal(letter, target.name);
  message.message_id = letter.message_id;
  message.tag_hash = letter.tag_hash;
  if (waits) message.delivery_ms = sent.due_ms;
  if (target.type == index::TopicType::kPriority) message.priority = sent.priority.value_or(0);
  message.dedup_text = absl::StrCat(unique);
  message.group_hash = letter.group_hash;
  message.queue = queue;
  return command;
}

}  // namespace fulmar::broker
