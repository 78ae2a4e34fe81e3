#include "services/broker/send/sender.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/broker/retention/compaction.h"
#include "services/broker/held/held_handles.h"
#include "services/broker/groups/priority_order.h"
#include "services/broker/delivery/topic_moves.h"
#include "services/common/errors.h"
#include "services/common/log.h"

namespace fulmar::broker {
namespace {

constexpr uint8_t kNormalMessage = 1, kFifoMessage = 2, kDelayMessage = 3, kTransactionMessage = 4, kPriorityMessage = 6;  // MessageType of the protocol

// Clients of different languages would choose different queues; all messages of a group must lie in one.
Queue& HomeOf(Topic& topic, uint64_t group_hash) { return *topic.queues[group_hash % topic.queues.size()]; }
Queue& QueueInTurn(Topic& topic) { return *topic.queues[topic.next_queue++ % topic.queues.size()]; }

// A classic producer whose first route is late takes the topic for a new one, and chooses among the queues of such a one until it asks again.
size_t QueuesToChooseFrom(const Topic& topic, const ShardOptions& options) {
  return std::max(topic.queues.size(), options.auto_create_topics ? static_cast<size_t>(options.auto_create_queues) : 0);
}

absl::Status ClientError(const absl::Status& status) {
  if (absl::IsResourceExhausted(status)) return errors::TooManyRequests(status.message());
  if (absl::IsDataLoss(status)) return errors::InternalServerError(absl::StrCat("the storage of this shard failed: ", status.message()));
  // It is written here, and may be on other replicas: whoever leads next decides.
  if (absl::IsAborted(status)) return errors::SlavePersistenceTimeout(status.message());
  return errors::HaNotAvailable(status.message());
}

absl::Status NoSuchQueue(const Topic& topic, int32_t queue) {
  return errors::BadRequest(absl::StrCat("topic '", topic.definition.name, "' has queues 0 to ", topic.queues.size() - 1, ", not ", queue));
}

// The log has room for all or for none, so that a small one cannot overtake a large one that was refused.
absl::Status CheckCopies(const log::ReplicatedLog& log, const Topic& topic, const SendCommand& command) {
  constexpr uint64_t kAroundEach = 64;  // the record's header, and the key of a dedup window
  uint64_t bytes = 0;
  for (const NewMessage& message : command.messages) {
    if (static_cast<size_t>(message.queue) >= topic.queues.size()) return NoSuchQueue(topic, message.queue);
    bytes += message.record.size() + kAroundEach;
  }
  const absl::Status room = log.CanAppend(bytes, log::AppendClass::kUser);
  return room.ok() ? room : ClientError(room);
}

}  // namespace

// The answers of one SendMessage; the last one answers the call.
struct Sender::Batch {
  std::vector<SendOutcome> outcomes;
  size_t open = 0;
  uint64_t bytes = 0, repeats = 0;
  std::string topic, client;
  Done<std::vector<SendOutcome>> done;

  // One is answered without having been stored.
  void CountRepeat(uint64_t its_bytes) {
    ++repeats;
    bytes -= its_bytes;
  }
  void Settle(ShardContext& context) {
    if (--open > 0) return;
    const auto stored = static_cast<uint64_t>(
        std::count_if(outcomes.begin(), outcomes.end(), [](const SendOutcome& outcome) { return outcome.status.ok(); }));
    if (stored > repeats) context.observer().OnStored(topic, stored - repeats, bytes);
    if (stored < outcomes.size()) context.observer().OnSendRefused(outcomes.size() - stored);
    const absl::Status& first = outcomes.front().status;
    const bool all_alike = stored == 0 && std::all_of(outcomes.begin(), outcomes.end(), [&first](const SendOutcome& outcome) {
                             return outcome.status == first;
                           });
    if (all_alike) {
      std::move(done)(first);
    } else {
      std::move(done)(std::move(outcomes));
    }
  }
};

void Sender::Send(SendCommand command, Done<std::vector<SendOutcome>> done) {
  clients_.Touch(command.client, context_.NowMs());
  if (command.messages.empty()) return std::move(done)(errors::MessageCorrupted("no message to send"));
  // Never stored as something they are not.
  if (command.type != kNormalMessage && command.type != kFifoMessage && command.type != kDelayMessage && command.type != kTransactionMessage &&
      command.type != kPriorityMessage) {
    return std::move(done)(errors::NotImplemented(absl::StrCat("messages of type ", static_cast<int>(command.type), " cannot be sent yet")));
  }
  if (Topic* topic = context_.state.FindTopic(command.topic); topic != nullptr && !topic->deleting) {
    return SendTo(*topic, std::move(command), std::move(done));
  }
  const std::string name = command.topic;
  definitions_.WithTopic(name, [this, command = std::move(command), done = std::move(done)](absl::StatusOr<Topic*> topic) mutable {
    if (!topic.ok()) return std::move(done)(topic.status());
    SendTo(**topic, std::move(command), std::move(done));
  });
}

void Sender::SendTo(Topic& topic, SendCommand command, Done<std::vector<SendOutcome>> done) {
  const absl::Duration now = context_.env.clock.Steady();
  // It waited for a leader or for its topic, and its client counts it as failed by now.
  if (command.remaining != absl::InfiniteDuration() && now - command.arrived >= command.remaining) {
    context_.observer().OnSendRefused(command.messages.size());
    return std::move(done)(errors::ProxyTimeout("the deadline of the call passed before the message could be stored"));
  }
  if (absl::Status elsewhere = CheckTakes(topic, context_.options.name, /*has_group=*/command.type == kFifoMessage); !elsewhere.ok()) {
    context_.observer().OnSendRefused(command.messages.size());
    return std::move(done)(std::move(elsewhere));
  }
  if (absl::Status keyed = CheckKeys(topic.definition, command); !keyed.ok()) {
    context_.observer().OnSendRefused(command.messages.size());
    return std::move(done)(std::move(keyed));
  }
  uint64_t bytes = 0;
  for (const NewMessage& message : command.messages) bytes += message.record.size();
  if (absl::Status over = context_.quotas.AdmitSend(topic.definition, command.client.client_id, command.messages.size(), bytes, absl::ToInt64Milliseconds(now));
      !over.ok()) {
    context_.observer().OnThrottled(ShardObserver::Throttled::kSend);
    context_.observer().OnSendRefused(command.messages.size());
    return std::move(done)(std::move(over));
  }
  Place(topic, std::move(command), std::move(done));
}

void Sender::Place(Topic& topic, SendCommand command, Done<std::vector<SendOutcome>> done) {
  if (command.type == kDelayMessage || command.type == kTransactionMessage) return SendHeld(topic, std::move(command), std::move(done));
  const bool priority = command.type == kPriorityMessage;
  if (priority != (topic.definition.type == index::TopicType::kPriority)) {
    return std::move(done)(errors::MessagePropertyConflict(absl::StrCat("topic '", command.topic, "' ", priority ? "does not take" : "takes only",
                                                                        " messages with a priority")));
  }
  const bool fifo = command.type == kFifoMessage;
  const index::TopicType own = fifo ? index::TopicType::kFifo : index::TopicType::kNormal;
  if (!priority && !command.are_copies && topic.definition.type != own && topic.definition.type != index::TopicType::kMixed) {
    return std::move(done)(errors::MessagePropertyConflict(
        absl::StrCat("topic '", command.topic, "' does not take ", fifo ? "messages with a message group" : "normal messages")));
  }
  for (const NewMessage& message : command.messages) {
    if (fifo && message.group_hash == 0 && !command.are_copies) {
      return std::move(done)(errors::IllegalMessageGroup(absl::StrCat("message '", message.message_id, "' of type FIFO has no message group")));
    }
  }
  const bool chosen = command.queue >= 0 && !priority && !fifo;
  if (chosen && static_cast<size_t>(command.queue) >= QueuesToChooseFrom(topic, context_.options)) {
    return std::move(done)(NoSuchQueue(topic, command.queue));
  }
  if (Capacity::IsLimited(topic) && !capacity_.Admit(topic, command, done, Capacity::Needs::kPlace)) return;
  if (absl::Status fit = command.are_copies ? CheckCopies(*context_.log, topic, command) : absl::OkStatus(); !fit.ok()) return std::move(done)(std::move(fit));
  std::shared_ptr<Batch> batch = MakeBatch(command, std::move(done));
  for (size_t i = 0; i < command.messages.size(); ++i) {
    Queue& queue = priority ? *topic.queues[static_cast<size_t>(PriorityLevel(command.messages[i].priority, topic.queues.size()))]
                   : command.are_copies && command.messages[i].group_hash == 0 ? *topic.queues[static_cast<size_t>(command.messages[i].queue)]
                   : fifo   ? HomeOf(topic, command.messages[i].group_hash)
                   : chosen ? *topic.queues[static_cast<size_t>(command.queue) % topic.queues.size()]
                            : QueueInTurn(topic);
    const auto settle = [this, batch, topic_id = topic.definition.topic_id, i](const absl::StatusOr<Placed>& placed) {
      SendOutcome& outcome = batch->outcomes[i];
      if (placed.ok()) {
        outcome.queue = placed->queue;
        outcome.offset = placed->offset;
        outcome.position = placed->position;
        context_.trace.Add(TraceKind::kStored, {topic_id, placed->queue}, placed->offset, 0, "", batch->client);
      } else {
        outcome.status = placed.status();
      }
      batch->Settle(context_);
    };
    std::string& record = command.messages[i].record;
    const uint64_t bytes = record.size();
    if (topic.definition.dedup_window > absl::ZeroDuration()) {
      const auto append = [&](std::string keyed, Dedup::Answer done) {
        Append(context_, topic, queue, std::move(keyed), log::Durability::kSync, std::move(done));
      };
      AppendOnce(topic, {.client_id = batch->client}, batch->outcomes[i].message_id, command.messages[i].body_digest, std::move(record), append,
                 [batch, settle, bytes](const absl::StatusOr<Placed>& placed, bool repeat) {
                   if (repeat) batch->CountRepeat(bytes);
                   settle(placed);
                 });
    } else {
      Append(context_, topic, queue, std::move(record), topic.definition.durability, settle);
    }
  }
}

void Sender::AppendOnce(const Topic& topic, const ClientRef& client, const std::string& message_id, const std::string& body_digest,
                        std::string record, absl::FunctionRef<void(std::string record, Dedup::Answer done)> append,
                        absl::AnyInvocable<void(const absl::StatusOr<Placed>&, bool repeat)> settle) {
  auto shared = std::make_shared<decltype(settle)>(std::move(settle));
  const std::optional<DedupKey> key = dedup_.Begin(topic, client, message_id, body_digest,
                                                   [shared](const absl::StatusOr<Placed>& placed) { (*shared)(placed, true); });
  if (!key) return;
  AddDedupKey(record, {reinterpret_cast<const char*>(key->data()), key->size()});
  // Answered when it is applied, so that a repeat finds it either here or in the index.
  append(std::move(record), [this, shared, topic_id = topic.definition.topic_id, key = *key](const absl::StatusOr<Placed>& placed) {
    dedup_.End(topic_id, key, placed);
    (*shared)(placed, false);
  });
}

void Sender::SendHeld(Topic& topic, SendCommand command, Done<std::vector<SendOutcome>> done) {
  const bool half = command.type == kTransactionMessage;
  const index::TopicType type = topic.definition.type;
  if (type != (half ? index::TopicType::kTransaction : index::TopicType::kDelay) && type != index::TopicType::kMixed) {
    return std::move(done)(errors::MessagePropertyConflict(
        absl::StrCat("topic '", command.topic, "' does not take ", half ? "transactional" : "delayed", " messages")));
  }
  // Asked first: a stored message without a handle would be sent again, and both would come.
  if (context_.state.newest_key() == nullptr) return std::move(done)(errors::HaNotAvailable("the shard has no key for handles yet"));
  if (Capacity::IsLimited(topic) && !capacity_.Admit(topic, command, done, Capacity::Needs::kHandle)) return;
  const uint64_t sender = half ? ClientHash(command.client.client_id) : 0;
  if (half) producers_.Add(clients_.Touch(command.client, context_.NowMs()), command.topic, Producers::Because::kSentHalf);
  const HeldKind kind = half ? HeldKind::kHalf : HeldKind::kTimed;
  std::shared_ptr<Batch> batch = MakeBatch(command, std::move(done));
  for (size_t i = 0; i < command.messages.size(); ++i) {
    NewMessage& message = command.messages[i];
    int64_t due_ms = message.delivery_ms;
    if (half) {
      const absl::Duration wait = message.recovery > absl::ZeroDuration() ? message.recovery : context_.options.transaction_first_check;
      due_ms = absl::ToUnixMillis(context_.env.clock.Now() + wait);
      if (sender != 0) AddSender(message.record, sender);
    }
    const auto settle = [this, batch, kind, name = topic.definition.name, topic_id = topic.definition.topic_id, i](const absl::StatusOr<Placed>& placed) {
      SendOutcome& outcome = batch->outcomes[i];
      outcome.status = placed.status();
      if (placed.ok()) {
        context_.trace.Add(TraceKind::kStored, {topic_id, -1}, placed->offset, 0, "", batch->client);
        absl::StatusOr<std::string> handle = MakeHeldHandle(context_, kind, placed->offset, outcome.message_id, name);
        outcome.status = handle.status();
        if (handle.ok()) (kind == HeldKind::kHalf ? outcome.transaction_id : outcome.recall_handle) = *std::move(handle);
      }
      batch->Settle(context_);
    };
    const auto append = [&](std::string record, Dedup::Answer placed) { Hold(context_, topic, kind, due_ms, std::move(record), std::move(placed)); };
    if (topic.definition.dedup_window == absl::ZeroDuration()) {
      append(std::move(message.record), settle);
      continue;
    }
    const uint64_t bytes = message.record.size();
    // A mixed topic may get one message as several kinds, whose answers differ; and for another time it is another message.
    const std::string digest = half ? absl::StrCat(message.body_digest, "/half") : absl::StrCat(message.body_digest, "/at ", message.delivery_ms);
    AppendOnce(topic, {.client_id = batch->client}, batch->outcomes[i].message_id, digest, std::move(message.record), append,
               [batch, settle, bytes](const absl::StatusOr<Placed>& placed, bool repeat) {
                 if (repeat) batch->CountRepeat(bytes);
                 settle(placed);
               });
  }
}

void Sender::Hold(ShardContext& context, Topic& topic, HeldKind kind, int64_t due_ms, std::string record, Dedup::Answer done) {
  context.last_store_ms = std::max(context.last_store_ms, absl::ToUnixMillis(context.env.clock.Now()));
  PlaceMessage(record, topic.definition.topic_id, 0, 0, context.last_store_ms);
  ++topic.messages_in;
  topic.bytes_in += record.size();
  HeldMessageRecord held;
  held.kind = kind;
  held.due_ms = std::max<int64_t>(due_ms, 0);
  held.message = record;
  context.log->Append(log::RecordType::kHeldMessage, EncodeHeldMessage(held), log::Durability::kSync, log::AppendClass::kUser,
                       [done = std::move(done)](const absl::StatusOr<log::RecordPlace>& place) mutable {
                         if (!place.ok()) return std::move(done)(ClientError(place.status()));
                         std::move(done)(Placed{.queue = -1, .offset = place->position.value});
                       });
}

std::shared_ptr<Sender::Batch> Sender::MakeBatch(SendCommand& command, Done<std::vector<SendOutcome>> done) {
  auto batch = std::make_shared<Batch>();
  batch->outcomes.resize(command.messages.size());
  batch->open = command.messages.size();
  batch->done = std::move(done);
  batch->topic = std::move(command.topic);
  batch->client = std::move(command.client.client_id);
  for (size_t i = 0; i < command.messages.size(); ++i) {
    batch->outcomes[i].message_id = std::move(command.messages[i].message_id);
    batch->bytes += command.messages[i].record.size();
  }
  return batch;
}

void Sender::Append(ShardContext& context, Topic& topic, std::string record, log::Durability durability,
                    absl::AnyInvocable<void(absl::StatusOr<Placed>) &&> done) {
  Append(context, topic, QueueInTurn(topic), std::move(record), durability, std::move(done));
}

void Sender::Append(ShardContext& context, Topic& topic, Queue& queue, std::string record, log::Durability durability,
                    absl::AnyInvocable<void(absl::StatusOr<Placed>) &&> done) {
  // Asked first, so that what is refused at once takes no offset.
  if (absl::Status status = context.log->CanAppend(record.size(), log::AppendClass::kUser); !status.ok()) {
    return std::move(done)(ClientError(status));
  }
  const Placed placed{.queue = queue.id.queue, .offset = queue.projected++};
  context.last_store_ms = std::max(context.last_store_ms, absl::ToUnixMillis(context.env.clock.Now()));
  PlaceMessage(record, queue.id.topic_id, placed.queue, placed.offset, context.last_store_ms);
  ++topic.messages_in;
  topic.bytes_in += record.size();
  context.log->Append(log::RecordType::kMessage, std::move(record), durability, log::AppendClass::kUser,
                      [&context, id = queue.id, term = context.term, placed, done = std::move(done)](
                          const absl::StatusOr<log::RecordPlace>& place) mutable {
                        if (place.ok()) return std::move(done)(Placed{placed.queue, placed.offset, place->position});
                        // Refused while it waited (the disk filled): so was all that waited behind it, and nothing was taken
                        // since. The offset is given again, else the queue would have a hole.
                        if (context.term == term) context.state.TakeBack(id, placed.offset);
                        std::move(done)(ClientError(place.status()));
                      });
}

}  // namespace fulmar::broker
