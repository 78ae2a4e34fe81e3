#include "services/broker/send/repeated_sends.h"

#include <algorithm>
#include <limits>
#include <optional>
#include <string>
#include <string_view>

#include "absl/container/btree_set.h"
#include "absl/strings/str_cat.h"
#include "services/broker/held/held_handles.h"
#include "services/broker/send/dedup.h"
#include "services/broker/send/placement.h"
#include "services/broker/state/cleaning_records.h"
#include "services/broker/state/held_records.h"
#include "services/broker/state/lookup_keys.h"
#include "services/broker/state/passed_call.h"
#include "services/broker/state/records.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/common/encoding/wire_reader.h"
#include "services/common/encoding/wire_writer.h"

namespace fulmar::broker {
namespace {

// One step hashes this much, or one send. The bytes take about a millisecond.
constexpr size_t kMessagesPerRound = 512;
constexpr uint64_t kBytesPerRound = 1 << 20;
// Only a producer that gives all its messages one id comes near this limit.
constexpr size_t kReadsPerRound = 50'000;
// The search goes back so much further, for the way from the gateway and for an earlier leader's clock.
constexpr absl::Duration kSearchMargin = absl::Seconds(10);
constexpr absl::Duration kLookAtFullTopic = absl::Milliseconds(20);

// Is equal for a message as its edge has made it, at any leader and time, and as the log has stored it.
DedupKey KeyOfSent(const MessageView& message) {
  constexpr uint32_t kBornAt = 7;
  constexpr uint32_t kBornOn = 8;
  // The rest of a classic message can differ: its delay counts from each arrival, and it may join a message group.
  std::string of_call;
  bool names_call = false;
  for (::fulmar::wire::Reader in(message.system); in.Next();) {
    ::fulmar::wire::Writer out(of_call);
    if (in.field() == kBornAt || in.field() == kBornOn) out.Bytes(in.field(), in.bytes());
    if (in.field() != kPassedCallField) continue;
    out.Number(in.field(), static_cast<int64_t>(in.varint()));
    names_call = true;
  }
  const std::string rest =
      names_call ? of_call : absl::StrCat(message.system.size(), ":", message.system, message.user);
  return MakeDedupKey(message.message_id, rest, message.body);
}

std::vector<DedupKey> KeysOfSend(const SendCommand& command) {
  std::vector<DedupKey> keys;
  keys.reserve(command.messages.size());
  for (const NewMessage& message : command.messages) {
    const absl::StatusOr<MessageView> view = message.record.Parse();
    FULMAR_CHECK(view.ok(), "an edge has made a damaged record");
    keys.push_back(KeyOfSent(*view));
  }
  return keys;
}

// What a record that the index of ids points to says about its send.
struct EarlierSend {
  MessageView message;
  LogPosition position;
  int64_t held = 0;  // its id, if it was delayed or half
  HeldKind kind = HeldKind::kTimed;
  int32_t queue = 0;
  bool is_copy = false;  // The retention has written it again, so its store time says nothing about its neighbours.
};

std::optional<EarlierSend> EarlierSendIn(const index::KeyIndex::Hit& hit, std::string_view record) {
  EarlierSend sent{.message = {}, .position = hit.position};
  std::optional<HeldMessageRecord> held;
  if (const absl::StatusOr<CarriedMessage> carried = DecodeCarriedMessage(record); hit.tagged && carried.ok()) {
    sent = {.message = {}, .position = carried->position, .held = carried->held, .is_copy = true};
    record = carried->message;
  } else if (hit.tagged) {
    const absl::StatusOr<HeldMessageRecord> decoded = DecodeHeldMessage(record);
    if (!decoded.ok()) return std::nullopt;
    held = *decoded;
    record = held->message;
  }
  const absl::StatusOr<MessageView> message = ParseMessageRecord(record);
  if (!message.ok()) return std::nullopt;
  sent.message = *message;
  sent.queue = message->queue;
  sent.kind = message->type == sent_as::kTransaction ? HeldKind::kHalf : HeldKind::kTimed;
  if (held) {
    sent.held = IdOfHeld(*held, hit.position);
    sent.kind = held->kind;
    sent.queue = std::max(message->queue - 1, 0);  // See HeldChoice.
    sent.is_copy = held->id != 0;
  }
  return sent;
}

SendOutcome LostAnswerTo(const ShardContext& context, const Topic& topic, const EarlierSend& sent) {
  SendOutcome outcome;
  outcome.message_id = sent.message.message_id;
  outcome.queue = sent.queue;
  if (sent.held == 0) {
    outcome.offset = sent.message.number == kNoNumber ? sent.message.offset : sent.message.number;
    outcome.position = sent.position;
    return outcome;
  }
  absl::StatusOr<std::string> handle =
      MakeHeldHandle(context, sent.kind, sent.held, sent.message.message_id, topic.definition.name);
  outcome.status = handle.status();
  if (handle.ok()) (sent.kind == HeldKind::kHalf ? outcome.transaction_id : outcome.recall_handle) = *std::move(handle);
  return outcome;
}

// The batch of a stream is answered with runs of messages.
std::vector<SendOutcome> OnePerMessage(const std::vector<SendOutcome>& runs) {
  std::vector<SendOutcome> outcomes;
  for (SendOutcome run : runs) {
    for (int32_t left = std::exchange(run.count, 1); left > 0; --left, ++run.offset) outcomes.push_back(run);
  }
  return outcomes;
}

}  // namespace

void RepeatedSends::Enter(const Topic& topic, SendCommand&& command, Answer done) {
  uint64_t bytes = 0;
  for (const NewMessage& message : command.messages) bytes += message.record.size();
  Wait(topic, {.command = std::move(command), .done = std::move(done), .bytes = bytes, .keys = {}});
}

void RepeatedSends::Find(const Topic& topic, std::string_view record, absl::Duration first_passed_ago,
                         Done<bool> done) {
  const absl::StatusOr<MessageView> copy = ParseMessageRecord(record);
  FULMAR_CHECK(copy.ok(), "a send-back has made a damaged record");
  Waiting question;
  question.command.topic = topic.definition.name;
  question.command.arrived = context_.env.clock.Steady();
  question.command.first_passed_ago = first_passed_ago;
  question.command.messages.emplace_back().message_id = copy->message_id;
  question.done = [done = std::move(done)](const absl::StatusOr<std::vector<SendOutcome>>& stored) mutable {
    stored.ok() ? std::move(done)(!stored->empty()) : std::move(done)(stored.status());
  };
  question.bytes = record.size();
  question.keys = {KeyOfSent(*copy)};
  question.only_asks = true;
  Wait(topic, std::move(question));
}

void RepeatedSends::Wait(const Topic& topic, Waiting send) {
  if (waiting_bytes_ > 0 && std::cmp_greater(waiting_bytes_ + send.bytes, context_.options.log.max_pending_bytes)) {
    context_.observer().OnSendRefused(send.command.messages.size());
    std::move(send.done)(
        errors::TooManyRequests(absl::StrCat(waiting_bytes_, " bytes wait while shard '", context_.options.name,
                                             "' looks for sends that were repeated; send again later")));
    return;
  }
  waiting_bytes_ += send.bytes;
  const uint32_t topic_id = topic.definition.topic_id;
  const auto [line, is_new] = lines_.try_emplace(topic_id);
  line->second.waiting.push_back(std::move(send));
  if (is_new) life_.Post([this, topic_id] { BeginRound(topic_id); });
}

void RepeatedSends::BeginRound(uint32_t topic_id) {
  Line& line = lines_.at(topic_id);
  // An earlier attempt may be among the sends that wait for room in a full topic. No others join them meanwhile.
  if (line.waiting.front().command.first_passed_ago && capacity_.HasWaitingSends(topic_id)) {
    life_.After(kLookAtFullTopic, [this, topic_id] { BeginRound(topic_id); });
    return;
  }
  Round& round = line.round = {};
  round.query.from_ms = std::numeric_limits<int64_t>::max();
  round.query.max_hits = kMessagesPerRound;
  absl::btree_set<DedupKey> taken;
  size_t messages = 0;
  uint64_t bytes = 0;
  for (Waiting& send : line.waiting) {
    if (messages >= kMessagesPerRound || bytes >= kBytesPerRound) break;
    if (send.command.first_passed_ago && capacity_.HasWaitingSends(topic_id)) break;
    if (send.keys.empty()) send.keys = KeysOfSend(send.command);
    // Two attempts of one send can both be here. The second must search after the first is stored.
    if (std::ranges::any_of(send.keys, [&taken](const DedupKey& key) { return taken.contains(key); })) break;
    taken.insert(send.keys.begin(), send.keys.end());
    messages += send.keys.size();
    bytes += send.bytes;
    ++round.sends;
    if (send.command.first_passed_ago) AddToRound(topic_id, send, round);
  }
  if (round.missing == 0) {
    EndRound(topic_id, absl::OkStatus());
    return;
  }
  std::ranges::sort(round.query.hashes);
  // An earlier attempt may have reached this very leader. The empty record is applied after all that waits for the log.
  auto search = [this, topic_id](const absl::StatusOr<log::RecordPlace>& applied) {
    applied.ok() ? ReadPage(topic_id) : EndRound(topic_id, applied.status());
  };
  context_.log->Append(log::RecordType::kProgressBatch, EncodeProgressBatch({}), log::Durability::kSync,
                       log::AppendClass::kInternal, life_.OnShard<absl::StatusOr<log::RecordPlace>>(search));
}

void RepeatedSends::AddToRound(uint32_t topic_id, const Waiting& repeat, Round& round) const {
  const SendCommand& command = repeat.command;
  for (const DedupKey& key : repeat.keys) ++round.stored[key].wanted;
  for (const NewMessage& message : command.messages)
    round.query.hashes.push_back(LookupHash(LookupKind::kMessageId, topic_id, message.message_id.view()));
  round.missing += repeat.keys.size();
  const absl::Duration ago =
      command.first_passed_ago.value_or(absl::ZeroDuration()) + (context_.env.clock.Steady() - command.arrived);
  round.query.from_ms =
      std::min(round.query.from_ms, absl::ToUnixMillis(context_.env.clock.Now() - ago - kSearchMargin));
}

void RepeatedSends::ReadPage(uint32_t topic_id) {
  using Page = absl::StatusOr<index::KeyIndex::Page>;
  auto back = life_.OnShard<Page>([this, topic_id](Page page) {
    if (!page.ok()) {
      EndRound(topic_id, page.status());
      return;
    }
    Round& round = lines_.at(topic_id).round;
    round.query.below = page->below;
    round.page = *std::move(page);
    round.next_hit = 0;
    ReadNextHit(topic_id);
  });
  context_.env.reader.Post([&kv = std::as_const(context_.env.kv), query = lines_.at(topic_id).round.query,
                            back = std::move(back)]() mutable { std::move(back)(index::KeyIndex::Find(kv, query)); });
}

void RepeatedSends::ReadNextHit(uint32_t topic_id) {
  Round& round = lines_.at(topic_id).round;
  const bool is_page_read = round.next_hit == round.page.hits.size();
  if (round.missing == 0 || round.reads == kReadsPerRound || (is_page_read && round.page.finished)) {
    EndRound(topic_id, absl::OkStatus());
    return;
  }
  if (is_page_read) {
    ReadPage(topic_id);
    return;
  }
  ++round.reads;
  const index::KeyIndex::Hit hit = round.page.hits[round.next_hit++];
  auto compare = [this, topic_id, hit](const absl::StatusOr<common::SharedBytes>& record) {
    const bool goes_on = !record.ok() || Compare(topic_id, hit, record->view());
    goes_on ? ReadNextHit(topic_id) : EndRound(topic_id, absl::OkStatus());
  };
  context_.log->Read(hit.position, hit.length, life_.OnShard<absl::StatusOr<common::SharedBytes>>(compare));
}

bool RepeatedSends::Compare(uint32_t topic_id, const index::KeyIndex::Hit& hit, std::string_view record) {
  Round& round = lines_.at(topic_id).round;
  const Topic* const topic = context_.state.FindTopic(topic_id);
  const std::optional<EarlierSend> sent = EarlierSendIn(hit, record);
  if (topic == nullptr || !sent || sent->message.topic_id != topic_id) return true;
  if (sent->message.store_time_ms < round.query.from_ms) return sent->is_copy;
  const auto stored = round.stored.find(KeyOfSent(sent->message));
  if (stored == round.stored.end()) return true;
  SendOutcome outcome = LostAnswerTo(context_, *topic, *sent);
  const auto is_same = [&outcome](const SendOutcome& other) {
    return other.position == outcome.position && other.recall_handle == outcome.recall_handle &&
           other.transaction_id == outcome.transaction_id;
  };
  if (std::ranges::any_of(stored->second.outcomes, is_same)) return true;  // It has met a copy of this record.
  if (stored->second.outcomes.size() == stored->second.wanted) return true;
  stored->second.outcomes.push_back(std::move(outcome));
  --round.missing;
  return true;
}

void RepeatedSends::EndRound(uint32_t topic_id, const absl::Status& searched) {
  const auto line = lines_.find(topic_id);
  Round round = std::move(line->second.round);
  std::vector<Waiting> sends;
  for (std::deque<Waiting>& waiting = line->second.waiting; sends.size() < round.sends; waiting.pop_front()) {
    waiting_bytes_ -= waiting.front().bytes;
    sends.push_back(std::move(waiting.front()));
  }
  if (line->second.waiting.empty()) {
    lines_.erase(line);
  } else {
    life_.Post([this, topic_id] { BeginRound(topic_id); });
  }
  for (Waiting& send : sends) {
    Topic* const topic = context_.state.FindTopic(topic_id);
    if (topic == nullptr || topic->deleting) {
      std::move(send.done)(errors::TopicNotFound(absl::StrCat("topic '", send.command.topic, "' was deleted")));
    } else if (!send.command.first_passed_ago) {
      resume_(*topic, std::move(send.command), std::move(send.done));
    } else if (searched.ok()) {
      Settle(*topic, std::move(send), round);
    } else {
      std::move(send.done)(errors::SlavePersistenceTimeout(
          absl::StrCat("the shard cannot tell whether an earlier attempt is stored: ", searched.message())));
    }
  }
}

// A batch that took several entries of the log can be stored in part.
void RepeatedSends::Settle(Topic& topic, Waiting repeat, Round& round) {
  if (repeat.only_asks) {
    std::move(repeat.done)(std::move(round.stored.at(repeat.keys.front()).outcomes));
    return;
  }
  std::vector<NewMessage> messages = std::exchange(repeat.command.messages, {});
  std::vector<SendOutcome> outcomes(messages.size());
  std::vector<size_t> open;
  for (size_t i = 0; i < messages.size(); ++i) {
    std::vector<SendOutcome>& stored = round.stored.at(repeat.keys[i]).outcomes;
    if (stored.empty()) {
      outcomes[i].message_id = messages[i].message_id;
      repeat.command.messages.push_back(std::move(messages[i]));
      open.push_back(i);
    } else {
      outcomes[i] = std::move(stored.back());
      stored.pop_back();
    }
  }
  if (open.size() == outcomes.size()) {
    resume_(topic, std::move(repeat.command), std::move(repeat.done));
    return;
  }
  context_.observer().OnDeduplicated(topic.definition.name, outcomes.size() - open.size());
  if (open.empty()) {
    std::move(repeat.done)(std::move(outcomes));
    return;
  }
  resume_(topic, std::move(repeat.command),
          [outcomes = std::move(outcomes), open = std::move(open),
           done = std::move(repeat.done)](absl::StatusOr<std::vector<SendOutcome>> rest) mutable {
            if (rest.ok()) *rest = OnePerMessage(*rest);
            for (size_t i = 0; i < open.size(); ++i) {
              if (rest.ok()) {
                outcomes[open[i]] = std::move((*rest)[i]);
              } else {
                outcomes[open[i]].status = rest.status();
              }
            }
            std::move(done)(std::move(outcomes));
          });
}

void RepeatedSends::Stop(const absl::Status& why) {
  life_.Renew();
  waiting_bytes_ = 0;
  for (auto& [topic_id, line] : std::exchange(lines_, {})) {
    for (Waiting& send : line.waiting) std::move(send.done)(why);
  }
}

}  // namespace fulmar::broker
