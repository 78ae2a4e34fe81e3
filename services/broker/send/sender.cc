#include "services/broker/send/sender.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <span>
#include <utility>

#include "absl/container/fixed_array.h"
#include "absl/container/inlined_vector.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "services/broker/retention/compaction.h"
#include "services/broker/held/held_handles.h"
#include "services/broker/send/new_channels.h"
#include "services/broker/send/placement.h"
#include "services/broker/state/fair_key.h"
#include "services/broker/state/message_parts.h"
#include "services/broker/delivery/topic_moves.h"
#include "services/common/base/errors.h"
#include "services/common/monitoring/log.h"
#include "services/log/format/frame.h"

namespace fulmar::broker {
namespace {

Queue& QueueInTurn(Topic& topic) { return *topic.queues[topic.next_queue++ % topic.open_queues()]; }

// Sets the queue of each message. Those that may go anywhere stay together, so that they are one run of offsets.
[[gnu::flatten]] void ChooseQueues(Topic& topic, SendCommand& command) {
  const bool needs_groups = command.is_classic && topic.definition.type == index::TopicType::kFifo;
  const Queue* in_turn = nullptr;
  for (NewMessage& message : command.messages) {
    const std::optional<int32_t> chosen = QueueOf(topic, command, message);
    if (!chosen.has_value() && in_turn == nullptr) in_turn = &QueueInTurn(topic);
    message.queue = chosen.has_value() ? *chosen : in_turn->id.queue;
    if (needs_groups && message.group_hash == 0) JoinGroupOfQueue(message, message.queue);
  }
}

// Store times never go back, also when the clock does.
int64_t NextStoreTime(ShardContext& context) {
  return context.last_store_ms = std::max(context.last_store_ms, absl::ToUnixMillis(context.env.clock.Now()));
}

size_t BytesForNumber(const Topic& topic) { return topic.definition.numbers_channels ? kChannelNumberBytes : 0; }

size_t BytesForFairKey(const Topic& topic) { return topic.definition.fair_key.empty() ? 0 : kKeyHashBytes; }

// Whether the log takes so many records now, as one entry of ordinary size.
bool FitsOneEntry(const ShardContext& context, size_t records, uint64_t body_bytes) {
  const uint64_t bytes = body_bytes + (records - 1) * log::kRecordHeaderBytes;  // as if they were one record
  const auto most = static_cast<uint64_t>(context.options.log.max_batch_bytes);
  return (records == 1 || log::kRecordHeaderBytes + bytes <= most) && context.log->CanAppend(bytes, log::AppendClass::kUser).ok();
}

// Libraries make them of an address, a process id, the time and a counter, so two containers can make the same one.
bool LooksMadeByLibrary(std::string_view message_id) {
  return message_id.size() >= 32 && std::all_of(message_id.begin(), message_id.end(), absl::ascii_isxdigit);
}

// Whose repeats a dedup window looks for. A classic producer repeats over a new connection, which has no client id before its first heartbeat.
Dedup::Repeater RepeaterOf(const SendCommand& command, std::string_view message_id) {
  if (command.is_classic) return {.client_id = command.producer_group};
  return {.client_id = command.client.client_id, .chooses_ids = command.client.chooses_ids || !LooksMadeByLibrary(message_id)};
}

// A mixed topic may get one message as several kinds, whose answers differ; and for another time it is another message.
// Classic delays count from each arrival, so their edge has put what the producer asked for into `dedup_text`.
void MakeDedupDigest(const SendCommand& command, const NewMessage& message, std::string& digest) {
  digest.assign(message.record.md5()).append(message.dedup_text);
  if (command.type == sent_as::kLite) absl::StrAppend(&digest, "/in ", message.group_hash);
  if (command.type == sent_as::kTransaction) absl::StrAppend(&digest, "/half");
  if (command.type == sent_as::kDelay && !command.is_classic) absl::StrAppend(&digest, "/at ", message.delivery_ms);
}

std::string_view BytesOfDedupKey(const DedupKey& key) { return {reinterpret_cast<const char*>(key.data()), key.size()}; }

absl::Status ClientError(const ShardContext& context, const absl::Status& status) {
  if (absl::IsResourceExhausted(status)) {
    const std::string& ways = context.disk_claims.ways_to_room;
    const bool is_full = !ways.empty() && !context.log->Stats().space.ok();
    return errors::TooManyRequests(is_full ? absl::StrCat(status.message(), ". ", ways) : std::string(status.message()));
  }
  if (absl::IsDataLoss(status)) return errors::InternalServerError(absl::StrCat("the storage of this shard failed: ", status.message()));
  // It is written here, and may be on other replicas: whoever leads next decides.
  if (absl::IsAborted(status)) return errors::SlavePersistenceTimeout(status.message());
  return errors::HaNotAvailable(status.message());
}

// The log has room for all or for none, so that a small one cannot overtake a large one that was refused.
absl::Status CheckCopies(const ShardContext& context, const SendCommand& command) {
  constexpr uint64_t kAroundEach = 64;  // the record's header, the key of a dedup window, and the hash of a fair key
  uint64_t bytes = 0;
  for (const NewMessage& message : command.messages) bytes += message.record.size() + kAroundEach;
  const absl::Status room = context.log->CanAppend(bytes, log::AppendClass::kUser);
  return room.ok() ? room : ClientError(context, room);
}

// Producers of a topic that numbers its channels are told that number, because a subscriber can begin with it.
// A repeat of a message that is gone gets 0, with which a subscriber misses nothing.
int64_t OffsetForProducer(ShardContext& context, uint32_t topic_id, uint64_t channel, const Dedup::Place& placed) {
  if (placed.number != kNoNumber) return placed.number;
  const Topic* const topic = context.state.FindStoredTopic(topic_id);
  if (topic == nullptr || !topic->definition.numbers_channels) return placed.offset;
  int64_t number = 0;
  const auto take = [&number](const ChannelRows::Found& message) {
    number = std::max<int64_t>(message.number, 0);
    return false;
  };
  context.state.ReportDamage(context.state.channels().ForEachMessage({{topic_id, placed.queue}, channel}, placed.offset, placed.offset + 1, take));
  return number;
}

// The last check before a send is appended.
absl::Status EnterChain(const ShardContext& context, const SendCommand& command) {
  if (command.chain == nullptr) return absl::OkStatus();
  if (absl::Status room = CheckCopies(context, command); !room.ok() || command.chain->Enter(command.number_in_chain)) return room;
  return errors::HaNotAvailable("an earlier batch of this stream is not stored, and this one must not overtake it");
}

}  // namespace

// The answers of one SendMessage; the last one answers the call.
struct Sender::Batch {
  std::vector<SendOutcome> outcomes;
  std::vector<int64_t> numbers;  // of a run in channels: one for each outcome, which gets it in place of its offset
  std::vector<std::pair<DedupKey, Placed>> keyed;  // of a run in a topic with a dedup window: one for each message
  size_t open = 0;
  uint64_t bytes = 0, repeats = 0;
  std::string topic, client;
  std::shared_ptr<SendChain> chain;
  uint64_t number_in_chain = 0;
  Done<std::vector<SendOutcome>> done;

  // For messages that are settled one by one.
  void OpenOutcomes(std::vector<NewMessage>& messages) {
    open = messages.size();
    outcomes.resize(open);
    for (size_t i = 0; i < open; ++i) outcomes[i].message_id = std::move(messages[i].message_id);
  }
  // The next message of a run. Streams are answered with runs of offsets, so their messages share outcomes.
  void AddToRun(NewMessage& message, int64_t offset, LogPosition in_run) {
    if (chain != nullptr && numbers.empty() && !outcomes.empty() && outcomes.back().queue == message.queue) {
      ++outcomes.back().count;
      return;
    }
    SendOutcome outcome;  // emplace_back() would fill it with zeros first
    if (chain == nullptr) outcome.message_id = std::move(message.message_id);
    outcome.queue = message.queue;
    outcome.offset = offset;
    outcome.position = in_run;
    outcomes.push_back(std::move(outcome));
  }
  // One is answered without having been stored.
  void CountRepeat(uint64_t its_bytes) {
    ++repeats;
    bytes -= its_bytes;
  }
  void Settle(ShardContext& context, const SendOutcome& outcome) {
    // At once: the next send must not get into the log while other messages of this one still wait.
    if (chain != nullptr && !outcome.status.ok()) chain->Answered(number_in_chain, /*succeeded=*/false);
    if (--open == 0) Answer(context);
  }
  // Of a run, whose positions count from its first record so far.
  void Stored(ShardContext& context, uint32_t topic_id, LogPosition first) {
    absl::InlinedVector<Trace::Run, 16> runs;  // The offsets in each queue follow each other, also if the queues take turns.
    for (SendOutcome& outcome : outcomes) {
      outcome.position.value += first.value;
      auto* run = std::ranges::lower_bound(runs, outcome.queue, {}, [](const Trace::Run& other) { return other.queue.queue; });
      if (run == runs.end() || run->queue.queue != outcome.queue) run = runs.insert(run, Trace::Run{.queue = {topic_id, outcome.queue}, .first = outcome.offset});
      run->count += outcome.count;
    }
    Trace::Batch traced(context.trace, TraceKind::kStored, "", client);
    for (const Trace::Run& run : runs) traced.AddAll(run.queue, run.first, run.first + run.count);
    for (size_t i = 0; i < numbers.size(); ++i) outcomes[i].offset = numbers[i];
  }
  // Of a run. Its offsets are given again, as in Append().
  void Refused(ShardContext& context, uint32_t topic_id, Term term, const absl::Status& why) {
    for (SendOutcome& outcome : outcomes) {
      if (context.term == term) context.state.TakeBack({topic_id, outcome.queue}, outcome.offset);
      outcome.status = why;
    }
  }
  // Of a run that is applied or refused. A repeat finds its keys in the index from now on.
  void EndKeys(Dedup& dedup, uint32_t topic_id, LogPosition first) {
    const absl::Status& status = outcomes.front().status;
    for (auto& [key, placed] : keyed) {
      placed.position.value += first.value;
      dedup.End(topic_id, key, status.ok() ? absl::StatusOr<Placed>(placed) : status);
    }
  }
  void Answer(ShardContext& context) {
    uint64_t stored = 0, refused = 0;
    for (const SendOutcome& outcome : outcomes) (outcome.status.ok() ? stored : refused) += static_cast<uint64_t>(outcome.count);
    if (stored > repeats) context.observer().OnStored(topic, stored - repeats, bytes);
    if (refused > 0) context.observer().OnSendRefused(refused);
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

void Sender::Send(SendCommand&& command, Done<std::vector<SendOutcome>> done) {
  clients_.Touch(command.client, context_.NowMs());
  if (command.messages.empty()) return std::move(done)(errors::MessageCorrupted("no message to send"));
  // Never stored as something they are not.
  if (command.type < sent_as::kNormal || command.type > sent_as::kPriority) {
    return std::move(done)(errors::NotImplemented(absl::StrCat("messages of type ", static_cast<int>(command.type), " cannot be sent yet")));
  }
  if (Topic* topic = context_.state.FindTopic(command.topic); topic != nullptr && !topic->deleting) {
    return turns_.Enter(*topic, std::move(command), std::move(done));
  }
  const std::string name = command.topic;
  const index::MayCreate may_create = command.client.may_create;
  definitions_.WithTopic(name, may_create, [this, command = std::move(command), done = std::move(done)](absl::StatusOr<Topic*> topic) mutable {
    if (!topic.ok()) return std::move(done)(topic.status());
    turns_.Enter(**topic, std::move(command), std::move(done));
  });
}

void Sender::SendOnce(Topic& topic, SendCommand&& command, Done<std::vector<SendOutcome>> done) {
  if (!repeats_.Concerns(topic, command)) return SendTo(topic, std::move(command), std::move(done));
  // Its producer can be asked about the half message, also if an earlier leader has stored that.
  if (command.type == sent_as::kTransaction) producers_.Add(clients_.Touch(command.client, context_.NowMs()), command.topic, Producers::Because::kSentHalf);
  repeats_.Enter(topic, std::move(command), std::move(done));
}

void Sender::SendTo(Topic& topic, SendCommand&& command, Done<std::vector<SendOutcome>> done) {
  const absl::Duration now = context_.env.clock.Steady();
  // It waited for a leader, for its topic or for its turn, and its client counts it as failed by now.
  if (command.remaining != absl::InfiniteDuration() && now - command.arrived >= command.remaining) {
    context_.observer().OnSendRefused(command.messages.size());
    return std::move(done)(errors::ProxyTimeout("the deadline of the call passed before the message could be stored"));
  }
  if (absl::Status elsewhere = CheckTakes(topic, context_.options.name, NeedsHomeShard(topic, command)); !elsewhere.ok()) {
    context_.observer().OnSendRefused(command.messages.size());
    // A gateway keeps its repeat with this shard until it hears this.
    return std::move(done)(command.first_passed_ago ? WithReason(std::move(elsewhere), Reason::kTopicOnOtherShards) : std::move(elsewhere));
  }
  if (command.fence) {
    const uint64_t place = ClientHash(context_.options.name) ^ (static_cast<uint64_t>(context_.term.value) << 40) ^ topic.definition.version;
    if (absl::Status late = fences_.Pass(command, *command.fence, place); !late.ok()) return std::move(done)(std::move(late));
  }
  if (absl::Status keyed = CheckKeys(topic.definition, command); !keyed.ok()) {
    context_.observer().OnSendRefused(command.messages.size());
    return std::move(done)(std::move(keyed));
  }
  if (absl::Status room = context_.disk_claims.Admit(topic.definition.topic_id, *context_.log); !room.ok()) {
    context_.observer().OnSendRefused(command.messages.size());
    return std::move(done)(std::move(room));
  }
  uint64_t bytes = 0;
  for (const NewMessage& message : command.messages) bytes += message.record.size();
  if (absl::Status over = context_.quotas.AdmitSend(topic.definition, command.client, command.messages.size(), bytes, absl::ToInt64Milliseconds(now));
      !over.ok()) {
    context_.observer().OnThrottled(ShardObserver::Throttled::kSend);
    context_.observer().OnSendRefused(command.messages.size());
    return std::move(done)(std::move(over));
  }
  Place(topic, std::move(command), std::move(done));
}

void Sender::Place(Topic& topic, SendCommand&& command, Done<std::vector<SendOutcome>> done) {
  if (absl::Status fits = CheckPlaces(topic, command, context_.options); !fits.ok()) return std::move(done)(std::move(fits));
  if (absl::Status room = CheckNewChannels(context_, topic, command); !room.ok()) {
    context_.observer().OnSendRefused(command.messages.size());
    return std::move(done)(std::move(room));
  }
  if (command.type == sent_as::kDelay || command.type == sent_as::kTransaction) return SendHeld(topic, std::move(command), std::move(done));
  if (Capacity::IsLimited(topic) && !IsRepeat(topic, command) && !capacity_.Admit(topic, command, done, Capacity::Needs::kPlace)) return;
  if (absl::Status fit = command.are_copies ? CheckCopies(context_, command) : absl::OkStatus(); !fit.ok()) return std::move(done)(std::move(fit));
  if (absl::Status turn = EnterChain(context_, command); !turn.ok()) {
    context_.observer().OnSendRefused(command.messages.size());
    return std::move(done)(std::move(turn));
  }
  ChooseQueues(topic, command);
  const std::vector<DedupKey> keys = DedupKeysOf(topic, command);
  Batch batch = MakeBatch(command, std::move(done));
  const uint64_t body_bytes = batch.bytes + keys.size() * kDedupKeyBytes + command.messages.size() * (BytesForFairKey(topic) + BytesForNumber(topic));
  if (FitsOneEntry(context_, command.messages.size(), body_bytes) && dedup_.BeginAll(topic, keys)) return AppendTogether(topic, command, keys, std::move(batch));
  AppendOneByOne(topic, command, keys, std::make_shared<Batch>(std::move(batch)));
}

std::vector<DedupKey> Sender::DedupKeysOf(const Topic& topic, const SendCommand& command) const {
  std::vector<DedupKey> keys;
  if (topic.definition.dedup_window == absl::ZeroDuration()) return keys;
  keys.reserve(command.messages.size());
  std::string digest;
  for (const NewMessage& message : command.messages) {
    MakeDedupDigest(command, message, digest);
    keys.push_back(dedup_.KeyOf(topic, RepeaterOf(command, message.message_id), message.message_id, digest));
  }
  return keys;
}

// For each message: one copy, from the request into the entry. No allocation, no callback, no reading of the clock.
void Sender::AppendTogether(Topic& topic, SendCommand& command, std::span<const DedupKey> keys, Batch batch) {
  const uint32_t topic_id = topic.definition.topic_id;
  const int64_t store_ms = NextStoreTime(context_);
  topic.messages_in += command.messages.size();
  topic.bytes_in += batch.bytes;
  std::vector<NewMessage>& messages = command.messages;
  if (batch.chain == nullptr || command.type != sent_as::kNormal) batch.outcomes.reserve(messages.size());
  absl::FixedArray<int64_t, 1024> offsets(messages.size());
  const size_t for_number = BytesForNumber(topic);
  const size_t for_key = keys.empty() ? 0 : kDedupKeyBytes;
  const size_t for_fair_key = BytesForFairKey(topic), added = for_key + for_fair_key + for_number;
  const auto size_of = [&](size_t i) { return messages[i].record.size() + added; };
  batch.keyed.reserve(keys.size());
  LogPosition in_run;
  for (size_t i = 0; i < messages.size(); ++i) {
    Queue& queue = *topic.queues[static_cast<size_t>(messages[i].queue)];
    offsets[i] = queue.projected++;
    if (for_number > 0) batch.numbers.push_back(context_.state.GiveNumber(queue, *messages[i].record.Parse(), offsets[i]));
    if (for_key > 0) batch.keyed.emplace_back(keys[i], Placed{messages[i].queue, offsets[i], in_run, for_number > 0 ? batch.numbers.back() : kNoNumber});
    batch.AddToRun(messages[i], offsets[i], in_run);
    in_run.value += static_cast<int64_t>(log::kRecordHeaderBytes + size_of(i));
  }
  const std::span<const int64_t> numbers = batch.numbers;  // stays valid when the batch moves
  const auto write = [&](size_t i, char* record) {
    constexpr size_t kAhead = 3;  // another core has written the records
    if (i + kAhead < messages.size()) messages[i + kAhead].record.Prefetch();
    messages[i].record.CopyTo(record);
    PlaceMessage(record, topic_id, messages[i].queue, offsets[i], store_ms);
    if (added == 0) return;
    const size_t bytes = messages[i].record.size();
    if (for_key > 0) AddDedupKey(record, bytes, BytesOfDedupKey(keys[i]));
    if (for_fair_key > 0) AddKeyHash(record, bytes + for_key, FairKeyHashIn(topic.definition, PartsOfRecord({record, bytes}).user));
    if (for_number > 0) AddNumber(record, bytes + for_key + for_fair_key, numbers[i]);
  };
  const log::RecordRun run{.type = log::RecordType::kMessage, .count = command.messages.size(), .body_bytes = batch.bytes + messages.size() * added, .size_of = size_of, .write = write};
  context_.log->AppendRun(run, keys.empty() ? topic.definition.durability : log::Durability::kSync, log::AppendClass::kUser,
                          [this, topic_id, term = context_.term, batch = std::move(batch)](const absl::StatusOr<log::RecordPlace>& first) mutable {
                            if (first.ok()) batch.Stored(context_, topic_id, first->position);
                            else batch.Refused(context_, topic_id, term, ClientError(context_, first.status()));
                            batch.EndKeys(dedup_, topic_id, first.ok() ? first->position : LogPosition());
                            batch.Answer(context_);
                          });
}

void Sender::AppendOneByOne(Topic& topic, SendCommand& command, std::span<const DedupKey> keys, const std::shared_ptr<Batch>& batch) {
  batch->OpenOutcomes(command.messages);
  for (size_t i = 0; i < command.messages.size(); ++i) {
    const NewMessage& message = command.messages[i];
    Queue& queue = *topic.queues[static_cast<size_t>(message.queue)];
    const auto settle = [this, batch, topic_id = topic.definition.topic_id, channel = message.group_hash, i](const absl::StatusOr<Placed>& placed) {
      SendOutcome& outcome = batch->outcomes[i];
      if (placed.ok()) {
        outcome.queue = placed->queue;
        outcome.offset = OffsetForProducer(context_, topic_id, channel, *placed);
        outcome.position = placed->position;
        context_.trace.Add(TraceKind::kStored, {topic_id, placed->queue}, placed->offset, 0, "", batch->client);
      } else {
        outcome.status = placed.status();
      }
      batch->Settle(context_, outcome);
    };
    std::string record = message.record.Flat();
    const uint64_t bytes = record.size();
    if (!keys.empty()) {
      const auto append = [&](std::string keyed, Dedup::Answer done) {
        Append(context_, topic, queue, std::move(keyed), log::Durability::kSync, std::move(done));
      };
      AppendOnce(topic, keys[i], batch->outcomes[i].message_id, std::move(record), append,
                 [batch, settle, bytes](const absl::StatusOr<Placed>& placed, bool repeat) {
                   if (repeat) batch->CountRepeat(bytes);
                   settle(placed);
                 });
    } else {
      Append(context_, topic, queue, std::move(record), topic.definition.durability, settle);
    }
  }
}

bool Sender::IsRepeat(const Topic& topic, const SendCommand& command) const {
  if (topic.definition.dedup_window == absl::ZeroDuration()) return false;
  return std::ranges::all_of(DedupKeysOf(topic, command), [&](const DedupKey& key) { return dedup_.Knows(topic, key); });
}

void Sender::AppendOnce(const Topic& topic, const DedupKey& key, std::string_view message_id, std::string record,
                        absl::FunctionRef<void(std::string record, Dedup::Answer done)> append,
                        absl::AnyInvocable<void(const absl::StatusOr<Placed>&, bool repeat)> settle) {
  auto shared = std::make_shared<decltype(settle)>(std::move(settle));
  if (!dedup_.Begin(topic, key, message_id, [shared](const absl::StatusOr<Placed>& placed) { (*shared)(placed, true); })) return;
  AddDedupKey(record, BytesOfDedupKey(key));
  // Answered when it is applied, so that a repeat finds it either here or in the index.
  append(std::move(record), [this, shared, topic_id = topic.definition.topic_id, key](const absl::StatusOr<Placed>& placed) {
    dedup_.End(topic_id, key, placed);
    (*shared)(placed, false);
  });
}

void Sender::SendHeld(Topic& topic, SendCommand command, Done<std::vector<SendOutcome>> done) {
  const bool half = command.type == sent_as::kTransaction;
  // Asked first: a stored message without a handle would be sent again, and both would come.
  if (context_.state.newest_key() == nullptr) return std::move(done)(errors::HaNotAvailable("the shard has no key for handles yet"));
  if (Capacity::IsLimited(topic) && !IsRepeat(topic, command) && !capacity_.Admit(topic, command, done, Capacity::Needs::kHandle)) return;
  if (absl::Status turn = EnterChain(context_, command); !turn.ok()) {
    context_.observer().OnSendRefused(command.messages.size());
    return std::move(done)(std::move(turn));
  }
  const uint64_t sender = half ? ClientHash(command.client.client_id, command.client.nonce) : 0;
  const uint64_t user = half && context_.state.format_version() >= kFormatWithSafeDefaults ? command.client.user_hash() : 0;
  if (half) producers_.Add(clients_.Touch(command.client, context_.NowMs()), command.topic, Producers::Because::kSentHalf);
  const HeldKind kind = half ? HeldKind::kHalf : HeldKind::kTimed;
  const std::vector<DedupKey> keys = DedupKeysOf(topic, command);
  const auto batch = std::make_shared<Batch>(MakeBatch(command, std::move(done)));
  batch->OpenOutcomes(command.messages);
  for (size_t i = 0; i < command.messages.size(); ++i) {
    NewMessage& message = command.messages[i];
    std::string flat = message.record.Flat();
    int64_t due_ms = message.delivery_ms;
    if (half) {
      const absl::Duration wait = message.recovery > absl::ZeroDuration() ? message.recovery : context_.options.transaction_first_check;
      due_ms = absl::ToUnixMillis(context_.env.clock.Now() + wait);
      if (sender != 0) AddSender(flat, sender);
      if (user != 0) AddSendingUser(flat, user);
    }
    const HeldChoice choice{.queue = QueueOf(topic, command, message).value_or(-1), .producer_group = half ? ClientHash(command.producer_group) : 0};
    batch->outcomes[i].queue = std::max(choice.queue, 0);
    const auto settle = [this, batch, kind, name = topic.definition.name, topic_id = topic.definition.topic_id, i](const absl::StatusOr<Placed>& placed) {
      SendOutcome& outcome = batch->outcomes[i];
      outcome.status = placed.status();
      if (placed.ok()) {
        context_.trace.Add(TraceKind::kStored, {topic_id, -1}, placed->offset, 0, "", batch->client);
        absl::StatusOr<std::string> handle = MakeHeldHandle(context_, kind, placed->offset, outcome.message_id, name);
        outcome.status = handle.status();
        if (handle.ok()) (kind == HeldKind::kHalf ? outcome.transaction_id : outcome.recall_handle) = *std::move(handle);
      }
      batch->Settle(context_, outcome);
    };
    const auto append = [&](std::string record, Dedup::Answer placed) { Hold(context_, topic, kind, due_ms, std::move(record), std::move(placed), choice); };
    if (keys.empty()) {
      append(std::move(flat), settle);
      continue;
    }
    const uint64_t bytes = message.record.size();
    AppendOnce(topic, keys[i], batch->outcomes[i].message_id, std::move(flat), append,
               [batch, settle, bytes](const absl::StatusOr<Placed>& placed, bool repeat) {
                 if (repeat) batch->CountRepeat(bytes);
                 settle(placed);
               });
  }
}

void Sender::Hold(ShardContext& context, Topic& topic, HeldKind kind, int64_t due_ms, std::string record, Dedup::Answer done, HeldChoice choice) {
  AddFairKeyOf(topic.definition, record);
  PlaceMessage(record, topic.definition.topic_id, choice.queue + 1, static_cast<int64_t>(choice.producer_group), NextStoreTime(context));
  ++topic.messages_in;
  topic.bytes_in += record.size();
  HeldMessageRecord held;
  held.kind = kind;
  held.due_ms = std::max<int64_t>(due_ms, 0);
  held.message = record;
  held.dated = true;
  held.by_topic = context.state.format_version() >= kFormatWithSafeDefaults;
  context.log->Append(log::RecordType::kHeldMessage, EncodeHeldMessage(held), log::Durability::kSync, log::AppendClass::kUser,
                       [&context, id_at_zero = IdOfHeld(held, {}), done = std::move(done)](const absl::StatusOr<log::RecordPlace>& place) mutable {
                         if (!place.ok()) return std::move(done)(ClientError(context, place.status()));
                         std::move(done)(Placed{.queue = -1, .offset = id_at_zero + place->position.value});
                       });
}

Sender::Batch Sender::MakeBatch(SendCommand& command, Done<std::vector<SendOutcome>> done) {
  Batch batch;
  batch.done = std::move(done);
  batch.chain = std::move(command.chain);
  batch.number_in_chain = command.number_in_chain;
  batch.topic = std::move(command.topic);
  batch.client = std::move(command.client.client_id);
  for (const NewMessage& message : command.messages) batch.bytes += message.record.size();
  return batch;
}

void Sender::Append(ShardContext& context, Topic& topic, std::string record, log::Durability durability,
                    absl::AnyInvocable<void(absl::StatusOr<Placed>) &&> done) {
  Append(context, topic, QueueInTurn(topic), std::move(record), durability, std::move(done));
}

void Sender::Append(ShardContext& context, Topic& topic, Queue& queue, std::string record, log::Durability durability,
                    absl::AnyInvocable<void(absl::StatusOr<Placed>) &&> done) {
  AddFairKeyOf(topic.definition, record);
  // Asked first, so that what is refused at once takes no offset.
  if (absl::Status status = context.log->CanAppend(record.size() + BytesForNumber(topic), log::AppendClass::kUser); !status.ok()) {
    return std::move(done)(ClientError(context, status));
  }
  Placed placed{.queue = queue.id.queue, .offset = queue.projected++};
  if (topic.definition.numbers_channels) {
    placed.number = context.state.GiveNumber(queue, *ParseMessageRecord(std::string_view(record)), placed.offset);
    AddNumber(record, placed.number);
  }
  PlaceMessage(record, queue.id.topic_id, placed.queue, placed.offset, NextStoreTime(context));
  ++topic.messages_in;
  topic.bytes_in += record.size();
  context.log->Append(log::RecordType::kMessage, std::move(record), durability, log::AppendClass::kUser,
                      [&context, id = queue.id, term = context.term, placed, done = std::move(done)](
                          const absl::StatusOr<log::RecordPlace>& place) mutable {
                        if (place.ok()) return std::move(done)(Placed{placed.queue, placed.offset, place->position, placed.number});
                        // Refused while it waited (the disk filled): so was all that waited behind it, and nothing was taken
                        // since. The offset is given again, else the queue would have a hole.
                        if (context.term == term) context.state.TakeBack(id, placed.offset);
                        std::move(done)(ClientError(context, place.status()));
                      });
}

}  // namespace fulmar::broker
