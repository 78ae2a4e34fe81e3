#include "services/broker/retention/capacity.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/broker/retention/oldest_first.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"

namespace fulmar::broker {
namespace {

constexpr int64_t kSoonMs = 10;     // between two measurements of a full topic
constexpr int64_t kLaterMs = 1000;  // of one with room: new groups and messages that came by other ways
constexpr size_t kCountedAtOnce = 16384;
constexpr size_t kDroppedAtOnce = 4096, kMostDropsTimesReaders = 1 << 18;
// So measuring takes at most about a tenth of the shard's time.
constexpr size_t kPlacesPerMsOfPause = 1000;
// Sends that wait for room, of all topics.
constexpr size_t kMaxWaitingSends = 10'000;
constexpr uint64_t kMaxWaitingSendBytes = 64 << 20;
constexpr absl::Duration kLongestWait = absl::Seconds(60);  // of a caller without a deadline

bool DropsOld(index::Overflow overflow) {
  return overflow == index::Overflow::kDropOldest || overflow == index::Overflow::kDropIdle ||
         overflow == index::Overflow::kArchive;
}

constexpr std::string_view kArchiveGroups = "fulmar-archive";  // how their names begin
bool Archives(const Topic& topic) { return topic.definition.capacity.overflow == index::Overflow::kArchive; }

bool DropsOld(const Topic* topic) {
  return topic != nullptr && !topic->deleting && Capacity::IsLimited(*topic) &&
         DropsOld(topic->definition.capacity.overflow);
}

bool SlowsDown(const Topic& topic) {
  return topic.definition.capacity.overflow == index::Overflow::kSlowDown || Archives(topic);
}

bool Refuses(const Topic& topic) {
  return topic.definition.capacity.overflow == index::Overflow::kReject || SlowsDown(topic);
}

TopicRoom::Amount AmountOf(const SendCommand& command) {
  TopicRoom::Amount size{.messages = command.messages.size(), .bytes = 0};
  for (const NewMessage& message : command.messages) size.bytes += message.record.size();
  return size;
}

bool IsBeyond(const TopicRoom::Amount& size, const index::Capacity& limit) {
  return (limit.messages > 0 && size.messages > limit.messages) || (limit.bytes > 0 && size.bytes > limit.bytes);
}

std::string LimitText(const index::Capacity& limit) {
  const std::string messages = limit.messages > 0 ? absl::StrCat(limit.messages, " messages") : "";
  const std::string bytes = limit.bytes > 0 ? absl::StrCat(limit.bytes, " bytes") : "";
  return absl::StrCat(messages, messages.empty() || bytes.empty() ? "" : " or ", bytes);
}

}  // namespace

void Capacity::Start() {
  running_ = true;
  for (const auto& [name, topic] : context_.state.topics()) {
    if (IsLimited(*topic)) rooms_[topic->definition.topic_id];
  }
  ArmTick();
}

void Capacity::Stop(const absl::Status& why) {
  running_ = false;
  life_.Renew();
  for (common::Executor::TimerId* timer : {&tick_, &wait_timer_}) {
    if (*timer != 0) context_.env.shard.Cancel(std::exchange(*timer, 0));
  }
  waiting_ = waiting_bytes_ = 0;
  for (auto& [topic_id, room] : std::exchange(rooms_, {})) {
    for (Room::Waiting& waiting : room.waiting) std::move(waiting.done)(why);
  }
}

void Capacity::OnTopics(const std::vector<std::string>& changed) {
  if (!running_) return;
  for (const std::string& name : changed) {
    const Topic* const topic = context_.state.FindTopic(name);
    if (topic == nullptr || !IsLimited(*topic)) continue;
    Room& room = rooms_[topic->definition.topic_id];
    room.measured_ms = INT64_MIN / 2;
    room.left = {};
  }
  ArmTick();
}

// ---- sends

bool Capacity::Admit(const Topic& topic, SendCommand& command, Answer& done, Needs needs) {
  if (!running_ || resuming_) return true;
  const index::Capacity& limit = topic.definition.capacity;
  const Amount size = AmountOf(command);
  if (IsBeyond(size, limit)) {
    context_.observer().OnSendRefused(size.messages);
    const std::string why = absl::StrCat(
        "topic '", topic.definition.name, "' holds ", LimitText(limit), " on each shard, and this send alone has ",
        size.messages, " messages with ", size.bytes,
        " bytes. Send less at once, or raise the limit (fulmarctl topic update --max-messages, --max-bytes)");
    // Clients of streams repeat after TooManyRequests without end; the others give up by themselves.
    std::move(done)(command.chain != nullptr ? errors::PayloadTooLarge(why) : errors::TooManyRequests(why));
    return false;
  }
  Room& room = rooms_[topic.definition.topic_id];
  if (Archives(topic)) ArmDrop(topic.definition.topic_id, room);
  if (room.waiting.empty() && TakeRoom(topic, room, size)) return true;
  if (DropsOld(limit.overflow) && !Archives(topic)) {
    ArmDrop(topic.definition.topic_id, room);
    return true;
  }
  if (SlowsDown(topic) || room.measuring || !room.waiting.empty()) {
    Wait(topic, room, size, command, done);
  } else if (limit.overflow == index::Overflow::kDropNewest && needs == Needs::kPlace) {
    DropNew(topic, room, command, done);
  } else {
    Refuse(topic, room, command, done);
  }
  return false;
}

Capacity::Fill Capacity::FillOf(const Topic& topic) {
  const auto found = rooms_.find(topic.definition.topic_id);
  if (found == rooms_.end() || found->second.refused.messages == 0) return Fill::kHasRoom;
  Room& room = found->second;
  const index::Capacity& limit = topic.definition.capacity;
  if (!Refuses(topic) || IsBeyond(room.refused, limit) || HasRoom(topic, room, room.refused)) {
    room.refused = {};
    return Fill::kHasRoom;
  }
  return limit.messages > 0 && room.left.messages < room.refused.messages ? Fill::kOfMessages : Fill::kOfBytes;
}

bool Capacity::HasRoom(const Topic& topic, Room& room, const Amount& size) {
  const index::Capacity& limit = topic.definition.capacity;
  const auto fits = [&] {
    return (limit.messages == 0 || size.messages <= room.left.messages) &&
           (limit.bytes == 0 || size.bytes <= room.left.bytes);
  };
  if (!room.measuring && context_.NowMs() - room.measured_ms >= (fits() ? kLaterMs : kSoonMs) + room.pause_ms)
    MeasureRoom(topic, room);
  return fits();
}

Capacity::Surveys::Surveys() : archives(kArchiveGroups) {}

Backlog Capacity::Surveys::Awaited(const Topic& topic) const {
  return (Archives(topic) ? archives : all).AtMost(topic);
}

void Capacity::Survey(const Topic& topic, absl::AnyInvocable<void(const Topic*, Room&, const Surveys&) &&> then) {
  const auto surveys = std::make_shared<Surveys>();
  const auto add = [surveys](const Subscription& reader) {
    surveys->all.Add(reader);
    surveys->archives.Add(reader);
    return nullptr;
  };
  const uint32_t topic_id = topic.definition.topic_id;
  auto finish = [this, surveys, topic_id, then = std::move(then)]() mutable {
    std::move(then)(context_.state.FindTopic(topic_id), rooms_[topic_id], *surveys);
  };
  // It changes nothing, but so it sees each reader as it is now.
  consumers_.topic_changes().Add(topic_id, ProgressWrite::kInBackground, add);
  consumers_.topic_changes().WhenMade(topic_id, life_.Bind(std::move(finish)));
}

void Capacity::MeasureRoom(const Topic& topic, Room& room) {
  room.measuring = true;
  Survey(topic, [this](const Topic* still, Room& its, const Surveys& surveys) {
    its.measuring = false;
    its.measured_ms = context_.NowMs();
    if (still != nullptr) SetRoom(*still, its, surveys.Awaited(*still));
  });
  if (!room.measuring) return;
  const uint32_t id = topic.definition.topic_id;
  consumers_.topic_changes().WhenMade(id, life_.Bind([this, id] { ServeWaiting(id, rooms_[id]); }));
}

void Capacity::SetRoom(const Topic& topic, Room& room, const Backlog& backlog) {
  const index::Capacity& limit = topic.definition.capacity;
  room.slowest = backlog.slowest;
  const absl::StatusOr<Amount> used = Measure(topic, room, backlog);
  if (!used.ok()) {
    room.left = {.messages = limit.messages, .bytes = limit.bytes};
    return context_.state.ReportDamage(used.status());
  }
  // What is still on its way through the log counts, too.
  uint64_t coming = 0;
  for (const Queue* queue : topic.queues)
    coming += static_cast<uint64_t>(std::max<int64_t>(0, queue->projected - queue->counters.next));
  const uint64_t coming_bytes = used->messages == 0 ? 0 : coming * (used->bytes / used->messages);
  room.left = {.messages = limit.messages - std::min(limit.messages, used->messages + coming),
               .bytes = limit.bytes - std::min(limit.bytes, used->bytes + coming_bytes)};
}

bool Capacity::TakeRoom(const Topic& topic, Room& room, const Amount& size) {
  if (!HasRoom(topic, room, size)) return false;
  room.refused = {};
  room.left.messages -= std::min(room.left.messages, size.messages);
  room.left.bytes -= std::min(room.left.bytes, size.bytes);
  return true;
}

absl::StatusOr<Capacity::Amount> Capacity::Measure(const Topic& topic, Room& room, const Backlog& backlog) {
  Amount used;
  size_t budget = kCountedAtOnce;
  room.pause_ms = static_cast<int64_t>(backlog.readers * topic.queues.size() / kPlacesPerMsOfPause);
  room.bytes.resize(topic.queues.size());
  for (size_t i = 0; i < topic.queues.size(); ++i) {
    const Queue& queue = *topic.queues[i];
    const Backlog::OfQueue& open = backlog.queues[i];
    used.messages += static_cast<uint64_t>(open.messages);
    if (topic.definition.capacity.bytes == 0) continue;
    FULMAR_RETURN_IF_ERROR(room.bytes[i].Count(context_.state.index(), queue, budget));
    if (budget == 0) room.measured_ms = INT64_MIN / 2;  // after a start, it goes on counting with the next send
    const int64_t behind = queue.counters.next - open.first;
    if (behind <= 0) continue;
    FULMAR_ASSIGN_OR_RETURN(const uint64_t bytes, room.bytes[i].From(context_.state.index(), queue, open.first));
    used.bytes += open.messages == behind
                      ? bytes
                      : static_cast<uint64_t>(static_cast<double>(bytes) * static_cast<double>(open.messages) /
                                              static_cast<double>(behind));
  }
  return used;
}

absl::Status Capacity::Full(const Topic& topic, const Room& room) const {
  if (Archives(topic)) {
    return errors::TooManyRequests(absl::StrCat(
        "topic '", topic.definition.name, "' is full: ", LimitText(topic.definition.capacity), " on shard '",
        context_.options.name,
        "' are not archived yet. Check that `fulmar archive` runs for it, with an archive.group that begins with '",
        kArchiveGroups, "'"));
  }
  const std::string who = room.slowest.empty() ? "No group consumes it yet"
                                               : absl::StrCat("Group '", room.slowest,
                                                              "' is furthest behind; if nobody uses it, delete it");
  return errors::TooManyRequests(absl::StrCat(
      "topic '", topic.definition.name, "' is full: its consumers have not yet consumed ",
      LimitText(topic.definition.capacity), " on shard '", context_.options.name,
      "', which is its limit. Try again when they have caught up, start more consumers, or raise the limit "
      "(fulmarctl topic update --max-messages, --max-bytes). ",
      who));
}

void Capacity::Refuse(const Topic& topic, Room& room, const SendCommand& command, Answer& done) {
  room.refused = AmountOf(command);
  context_.observer().OnSendRefused(command.messages.size());
  std::move(done)(Full(topic, room));
}

void Capacity::CountNeverStored(uint32_t topic_id) {
  const auto room = rooms_.find(topic_id);
  const Topic* const topic = context_.state.FindTopic(topic_id);
  if (room == rooms_.end() || topic == nullptr || room->second.never_stored == 0) return;
  removals_.CountNeverStored(topic_id, std::exchange(room->second.never_stored, 0));
}

void Capacity::DropNew(const Topic& topic, Room& room, SendCommand& command, Answer& done) {
  const uint64_t messages = command.messages.size();
  context_.observer().OnDropped(topic.definition.name, messages);
  const uint32_t topic_id = topic.definition.topic_id;
  const bool is_first = std::exchange(room.never_stored, room.never_stored + messages) == 0;
  if (room.pause_ms == 0 && !consumers_.topic_changes().IsUnderWay(topic_id)) {
    CountNeverStored(topic_id);
  } else if (is_first) {  // it has many readers
    context_.After(absl::Milliseconds(kSoonMs + room.pause_ms), [this, topic_id] {
      consumers_.topic_changes().WhenMade(topic_id, [this, topic_id] { CountNeverStored(topic_id); });
    });
  }
  FULMAR_LOG_EVERY(absl::Seconds(10), kWarn, "new_messages_dropped",
                   {{"shard", context_.options.name},
                    {"topic", topic.definition.name},
                    {"message", command.messages.front().message_id.view()},
                    {"messages", messages},
                    {"why", "the topic was full"}});
  std::vector<SendOutcome> outcomes(command.messages.size());
  for (size_t i = 0; i < outcomes.size(); ++i) {
    outcomes[i].message_id = std::move(command.messages[i].message_id);
    outcomes[i].offset = -1;  // the protocols have no status for this that clients take as a success
  }
  std::move(done)(std::move(outcomes));
}

void Capacity::Wait(const Topic& topic, Room& room, const Amount& size, SendCommand& command, Answer& done) {
  if (waiting_ == kMaxWaitingSends || waiting_bytes_ + size.bytes > kMaxWaitingSendBytes)
    return Refuse(topic, room, command, done);
  const absl::Duration left =
      std::min(command.remaining - (context_.env.clock.Steady() - command.arrived), kLongestWait);
  // A tenth of the time is for the answer to arrive in.
  const int64_t until_ms = context_.NowMs() + absl::ToInt64Milliseconds(left * 0.9);
  ++waiting_;
  waiting_bytes_ += size.bytes;
  room.waiting.push_back({.command = std::move(command), .done = std::move(done), .size = size, .until_ms = until_ms});
  if (wait_timer_ == 0) wait_timer_ = context_.After(absl::Milliseconds(kSoonMs), [this] { ServeWaiting(); });
}

void Capacity::ServeWaiting() {
  wait_timer_ = 0;
  for (auto& [topic_id, room] : rooms_) {
    if (!room.waiting.empty()) ServeWaiting(topic_id, room);
  }
  if (waiting_ > 0 && wait_timer_ == 0)
    wait_timer_ = context_.After(absl::Milliseconds(kSoonMs), [this] { ServeWaiting(); });
}

void Capacity::ServeWaiting(uint32_t topic_id, Room& room) {
  const int64_t now_ms = context_.NowMs();
  bool has_room = true;
  std::deque<Room::Waiting> stay;
  for (Room::Waiting& waiting : std::exchange(room.waiting, {})) {
    Topic* const topic = context_.state.FindTopic(topic_id);
    has_room = has_room && (topic == nullptr || !IsLimited(*topic) || TakeRoom(*topic, room, waiting.size));
    const bool waits_on = !has_room && topic != nullptr && (SlowsDown(*topic) || room.measuring);
    if (waits_on && now_ms < waiting.until_ms) {
      stay.push_back(std::move(waiting));
      continue;
    }
    --waiting_;
    waiting_bytes_ -= waiting.size.bytes;
    if (topic == nullptr || topic->deleting) {
      std::move(waiting.done)(errors::TopicNotFound(absl::StrCat("topic '", waiting.command.topic, "' was deleted")));
    } else if (waits_on) {
      Refuse(*topic, room, waiting.command, waiting.done);
    } else {  // without room, Admit() decides anew
      resuming_ = has_room;
      again_(*topic, std::move(waiting.command), std::move(waiting.done));
      resuming_ = false;
    }
  }
  room.waiting.insert(room.waiting.end(), std::make_move_iterator(stay.begin()), std::make_move_iterator(stay.end()));
}

// ---- removing what is too much

void Capacity::ArmDrop(uint32_t topic_id, Room& room) {
  if (room.dropping) return;
  room.dropping = true;
  life_.After(absl::Milliseconds(kSoonMs + room.pause_ms), [this, topic_id] { DropExcess(topic_id); });
}

void Capacity::DropExcess(uint32_t topic_id) {
  const Topic* const topic = context_.state.FindTopic(topic_id);
  if (!DropsOld(topic)) {
    rooms_[topic_id].dropping = false;
    return;
  }
  Survey(*topic, [this](const Topic* still, Room& room, const Surveys& surveys) {
    room.dropping = false;
    if (DropsOld(still)) Drop(*still, room, surveys);
  });
}

void Capacity::Drop(const Topic& topic, Room& room, const Surveys& surveys) {
  const uint32_t topic_id = topic.definition.topic_id;
  if (topic.definition.capacity.overflow == index::Overflow::kDropIdle)
    NoteUses(topic, room, surveys.all.AtMost(topic), context_.NowMs());
  const absl::StatusOr<Removals::Cuts> cuts = FindExcess(topic, room, surveys);
  if (!cuts.ok()) return context_.state.ReportDamage(cuts.status());
  if (cuts->empty()) {
    const bool coming = std::any_of(topic.queues.begin(), topic.queues.end(),
                                    [](const Queue* queue) { return queue->projected > queue->counters.next; });
    if (coming) ArmDrop(topic_id, room);
    return;
  }
  room.dropping = true;
  removals_.Remove(*cuts, Removals::Why::kOverflow,
                   life_.Bind([this, topic_id](const absl::Status& removed) { OnDropped(topic_id, removed); }));
}

void Capacity::OnDropped(uint32_t topic_id, const absl::Status& removed) {
  const auto go_on = [this, topic_id, removed](const Topic* topic, Room& room, const Surveys* surveys) {
    room.dropping = false;
    room.measured_ms = INT64_MIN / 2;
    if (topic == nullptr) return;
    // What was removed was not consumed.
    for (Room::Use& use : room.uses) use.consumed = -1;
    NoteUses(*topic, room, surveys == nullptr ? Backlog() : surveys->all.AtMost(*topic), context_.NowMs());
    if (removed.ok()) ArmDrop(topic_id, room);  // else with the next tick
  };
  const Topic* const topic = context_.state.FindTopic(topic_id);
  if (topic != nullptr && topic->definition.capacity.overflow == index::Overflow::kDropIdle)
    return Survey(*topic,
                  [go_on](const Topic* still, Room& room, const Surveys& found) { go_on(still, room, &found); });
  go_on(topic, rooms_[topic_id], nullptr);
}

absl::StatusOr<Removals::Cuts> Capacity::FindExcess(const Topic& topic, Room& room, const Surveys& surveys) {
  const index::Capacity& limit = topic.definition.capacity;
  const Backlog backlog = surveys.all.AtLeast(consumers_, topic), awaited = surveys.Awaited(topic);
  FULMAR_ASSIGN_OR_RETURN(Amount used, Measure(topic, room, backlog));
  const auto excess = [&] {
    return (limit.messages > 0 && used.messages > limit.messages) || (limit.bytes > 0 && used.bytes > limit.bytes);
  };
  Removals::Cuts cuts;
  if (!excess()) return cuts;
  OldestFirst oldest(context_.state.index());
  std::vector<std::vector<int64_t>> open(topic.queues.size());  // of each slowest reader in each queue
  std::vector<int64_t> expected(topic.queues.size());           // the offset that comes next, unless there is a gap
  size_t most_readers = 0;
  for (size_t i = 0; i < topic.queues.size(); ++i) {
    const Queue& queue = *topic.queues[i];
    const int64_t rank = limit.overflow == index::Overflow::kDropIdle ? room.uses[i].at_ms : 0;
    const int64_t end = Archives(topic) ? awaited.queues[i].first : queue.counters.next;
    FULMAR_RETURN_IF_ERROR(oldest.Add(queue, backlog.queues[i].first, end, rank));
    expected[i] = std::max(backlog.queues[i].first, queue.counters.min);
    most_readers = std::max(most_readers, backlog.queues[i].slowest.size());
    for (const Subscription* reader : backlog.queues[i].slowest) open[i].push_back(UnconsumedIn(*reader, i));
    if (open[i].empty()) open[i].push_back(backlog.queues[i].messages);
  }
  const size_t most = std::clamp<size_t>(kMostDropsTimesReaders / (1 + most_readers), 1, kDroppedAtOnce);
  for (size_t dropped = 0; excess() && dropped < most; ++dropped) {
    FULMAR_ASSIGN_OR_RETURN(const std::optional<OldestFirst::Message> next, oldest.Next());
    if (!next) break;
    const auto i = static_cast<size_t>(next->queue->id.queue);
    // A gap that compaction has left counts as messages. It goes first, and may be all that was too much.
    const int64_t gap = next->entry.offset - std::exchange(expected[i], next->entry.offset + 1);
    if (gap > 0 && limit.messages > 0) {
      used.messages -= std::min(used.messages, static_cast<uint64_t>(gap));
      if (!excess()) {
        cuts[next->queue->id] = next->entry.offset;
        break;
      }
    }
    const int64_t before = *std::max_element(open[i].begin(), open[i].end());
    bool any = backlog.readers == 0;
    if (any) --open[i].front();
    for (size_t r = 0; r < backlog.queues[i].slowest.size(); ++r) {
      const Subscription& reader = *backlog.queues[i].slowest[r];
      if (reader.queues().At(static_cast<int64_t>(i)).progress.Done(next->entry.offset)) continue;
      --open[i][r];
      any = true;
    }
    if (!any) continue;  // consumed by all: it goes only where one behind it has to
    const int64_t after = *std::max_element(open[i].begin(), open[i].end());
    used.messages -= std::min(used.messages, static_cast<uint64_t>(before - after));
    used.bytes -= std::min<uint64_t>(used.bytes, next->entry.length);
    cuts[next->queue->id] = next->entry.offset + 1;
  }
  return cuts;
}

// ---- each second

void Capacity::ArmTick() {
  if (tick_ == 0 && !rooms_.empty()) tick_ = context_.After(absl::Milliseconds(kLaterMs), [this] { Tick(); });
}

void Capacity::Tick() {
  tick_ = 0;
  for (auto it = rooms_.begin(); it != rooms_.end();) {
    const Topic* const topic = context_.state.FindTopic(it->first);
    Room& room = it->second;
    if ((topic == nullptr || !IsLimited(*topic)) && room.waiting.empty() && !room.dropping && !room.measuring) {
      it = rooms_.erase(it);
      continue;
    }
    if (topic != nullptr && DropsOld(topic->definition.capacity.overflow)) ArmDrop(it->first, room);
    ++it;
  }
  ArmTick();
}

void Capacity::NoteUses(const Topic& topic, Room& room, const Backlog& backlog, int64_t now_ms) {
  room.uses.resize(topic.queues.size());
  for (size_t i = 0; i < backlog.queues.size(); ++i) {
    const int64_t consumed = backlog.queues[i].consumed;
    if (room.uses[i].consumed >= 0 && consumed > room.uses[i].consumed) room.uses[i].at_ms = now_ms;
    room.uses[i].consumed = consumed;
  }
}

}  // namespace fulmar::broker
