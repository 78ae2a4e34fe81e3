#include "services/broker/settle/failed_messages.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/broker/base/message_bodies.h"
#include "services/broker/delivery/retry.h"
#include "services/broker/send/sender.h"
#include "services/broker/state/message_retries.h"
#include "services/common/errors.h"
#include "services/common/wire_reader.h"
#include "services/common/wire_writer.h"

namespace fulmar::broker {
namespace {

// Classic clients know the first failure as level 3, 10 s.
constexpr int32_t kFirstRetryLevel = 3;

absl::Duration DelayOf(const index::GroupDefinition& group, int32_t level, int32_t retries) {
  if (level == 0 && !group.retry.delays.empty()) return RetryDelay(group.retry, retries);
  return RetryDelay({}, level > 0 ? level : kFirstRetryLevel + retries - 1);
}

// The entries of `user` without the count of an earlier copy, and with the new one.
std::string WithRetries(std::string_view user, int32_t retries) {
  std::string out;
  wire::Writer writer(out);
  const auto add = [&](std::string_view key, std::string_view value) {
    writer.Message(2, [&] {
      writer.Bytes(1, key);
      writer.Bytes(2, value);
    });
  };
  for (wire::Reader entries(user); entries.Next();) {
    std::string_view key, value;
    for (wire::Reader entry(entries.bytes()); entry.Next();) (entry.field() == 1 ? key : value) = entry.bytes();
    if (key != kRetriesProperty) add(key, value);
  }
  add(kRetriesProperty, absl::StrCat(retries));
  return out;
}

}  // namespace

absl::StatusOr<FailedMessages::Place> FailedMessages::Find(const FailedMessage& message) {
  for (const std::string& name : {message.topic, absl::StrCat(kRetryPrefix, message.group)}) {
    const Topic* const topic = context_.state.FindTopic(name);
    if (topic == nullptr) continue;
    for (const Queue* const queue : topic->queues) {
      const absl::StatusOr<int64_t> offset =
          context_.state.index().FindByPosition(queue->id, queue->counters, message.position);
      if (!offset.ok()) return offset.status();
      const auto entries = context_.state.index().Read(queue->id, *offset, queue->counters.next, 1);
      if (!entries.ok()) return entries.status();
      if (!entries->empty() && entries->front().position == message.position)
        return Place{queue->id, entries->front(), name};
    }
  }
  return errors::MessageNotFound(
      absl::StrCat("no message of topic '", message.topic, "' lies at position ", message.position.value));
}

void FailedMessages::SendBack(FailedMessage message, index::DoneStatus done) {
  const absl::StatusOr<Place> place = Find(message);
  if (!place.ok()) return std::move(done)(place.status());
  ReadMessage(context_, place->queue, place->entry,
              [this, message = std::move(message), topic = place->topic,
               done = std::move(done)](absl::StatusOr<common::SharedBytes> body) mutable {
                if (!body.ok()) return std::move(done)(body.status());
                absl::StatusOr<MessageView> view = ParseMessageRecord(body->view());
                if (!view.ok()) return std::move(done)(view.status());
                SendBack(FailedCopy{.client = std::move(message.client),
                                    .group = std::move(message.group),
                                    .topic = topic,
                                    .record = EncodeMessageRecord(*view),
                                    .delay_level = message.delay_level,
                                    .retries = RetriesOf(*view) + 1,
                                    .max_retries = message.max_retries},
                         std::move(done));
              });
}

void FailedMessages::SendBack(FailedCopy copy, index::DoneStatus done) {
  const std::string group = copy.group;
  definitions_.WithGroup(group,
                         [this, copy = std::move(copy), done = std::move(done)](absl::StatusOr<Group*> found) mutable {
                           if (!found.ok()) return std::move(done)(found.status());
                           Store(**found, copy, std::move(done));
                         });
}

void FailedMessages::Store(const Group& group, const FailedCopy& copy, index::DoneStatus done) {
  absl::StatusOr<MessageView> message = ParseMessageRecord(copy.record);
  if (!message.ok()) return std::move(done)(message.status());
  const std::string user = WithRetries(message->user, copy.retries);
  message->user = user;
  message->group_hash = 0;  // a retry comes whatever the others of its message group do
  if (message->origin_topic.empty()) {
    message->origin_topic = copy.topic;
    message->origin_id = message->message_id;
  }
  const int32_t max_retries = copy.max_retries >= 0 ? copy.max_retries : group.definition.retry.max_attempts - 1;
  const std::string& name = group.definition.name;
  // A client that keeps an order has tried the message in its place already, as often as it wanted to.
  const bool dead = copy.delay_level < 0 || copy.retries > max_retries || locks_.InUse(name, context_.NowMs());
  std::string record = EncodeMessageRecord(*message);
  if (dead) {
    return definitions_.WithDeadLetterTopic(
        name, [this, name, origin = std::string(message->origin_topic), record = std::move(record),
               done = std::move(done)](absl::StatusOr<Topic*> topic) mutable {
          if (!topic.ok()) return std::move(done)(topic.status());
          Sender::Append(
              context_, **topic, std::move(record), log::Durability::kSync,
              [this, name, origin, done = std::move(done)](const absl::StatusOr<Sender::Placed>& placed) mutable {
                if (placed.ok()) context_.observer().OnDeadLettered(origin, name);
                std::move(done)(placed.status());
              });
        });
  }
  const int64_t due_ms =
      absl::ToUnixMillis(context_.env.clock.Now() + DelayOf(group.definition, copy.delay_level, copy.retries));
  definitions_.WithRetryTopic(
      name, [this, due_ms, record = std::move(record), done = std::move(done)](absl::StatusOr<Topic*> topic) mutable {
        if (!topic.ok()) return std::move(done)(topic.status());
        Sender::Hold(context_, **topic, HeldKind::kTimed, due_ms, std::move(record),
                     [done = std::move(done)](const absl::StatusOr<Sender::Placed>& placed) mutable {
                       std::move(done)(placed.status());
                     });
      });
}

}  // namespace fulmar::broker
