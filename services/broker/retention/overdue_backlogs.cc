#include "services/broker/retention/overdue_backlogs.h"

#include <algorithm>
#include <bit>
#include <functional>
#include <memory>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/broker/base/slices.h"
#include "services/common/base/status.h"
#include "services/common/encoding/bytes_text.h"
#include "services/common/encoding/shell_word.h"
#include "services/common/threads/steps.h"

namespace fulmar::broker {
namespace {

constexpr size_t kMostOverdueBacklogs = 100;
constexpr size_t kOverdueSizesAtOnce = 4096;  // This takes about a millisecond.

std::string CommandToRelease(const OverdueBacklog& backlog) {
  const std::string group = common::ShellWord(backlog.group);
  const std::string topic = common::ShellWord(backlog.topic);
  if (backlog.topic == index::DeadLetterTopicOf(backlog.group)) return absl::StrCat("fulmarctl dlq dismiss ", group);
  if (backlog.topic.starts_with(index::kRetryPrefix))
    return absl::StrCat("fulmarctl group reset-offset ", group, " --topic ", topic, " --to latest");
  if (backlog.holder == OverdueBacklog::Holder::kAbsentConsumer)
    return absl::StrCat("fulmarctl subscription update ", group, " ", topic, " --from-members");
  return absl::StrCat("fulmarctl subscription delete ", group, " ", topic);
}

std::string SentenceAbout(const OverdueBacklog& backlog) {
  const std::string way = backlog.holder == OverdueBacklog::Holder::kBroadcaster
                              ? "stop its consumers that are behind"
                              : absl::StrCat("run `", CommandToRelease(backlog), "`");
  return absl::StrCat("Group '", backlog.group, "' keeps ", common::BytesText(backlog.bytes), " of topic '",
                      backlog.topic, "' beyond the retention. Let it catch up, or ", way, ".");
}

}  // namespace

void OverdueBacklogs::Look(Limits limits, absl::AnyInvocable<void() &&> done) {
  doomed_ = std::max(limits.too_old, limits.too_much);
  too_much_ = std::max(too_much_, limits.too_much);
  done_ = std::move(done);
  last_topic_.clear();
  LookAtNext();
}

void OverdueBacklogs::GoOn(const absl::Status& last) {
  context_.state.ReportDamage(last);
  life_.Post([this] { LookAtNext(); });
}

void OverdueBacklogs::LookAtNext() {
  common::NameStep(common::Work::kRetention);
  const auto& topics = context_.state.topics();
  const common::SliceBudget budget;
  for (auto next = topics.upper_bound(last_topic_); next != topics.end(); ++next) {
    if (budget.spent()) return GoOn(absl::OkStatus());
    const Topic& topic = *next->second;
    last_topic_ = next->first;
    common::CountVisits(1 + topic.queues.size() / 4);
    if (topic.deleting || topic.messages() == 0) continue;
    return topics_.FindAwaited(topic, life_.Bind([this](const Topic* still, const AwaitedMessages& awaited) {
      still == nullptr ? GoOn(absl::OkStatus()) : LookAtQueues(still->definition.topic_id, awaited);
    }));
  }
  End();
}

void OverdueBacklogs::LookAtQueues(uint32_t topic_id, AwaitedMessages awaited) {
  spans_.clear();
  auto slice = [this, topic_id, awaited = std::move(awaited), queue = size_t{0}]() mutable {
    const Topic* const topic = context_.state.FindStoredTopic(topic_id);
    absl::Status status;
    for (const common::SliceBudget budget; topic != nullptr && queue < topic->queues.size() && status.ok(); ++queue) {
      if (budget.spent()) return false;
      status = LookAtQueue(*topic, queue, awaited);
    }
    status.ok() && !spans_.empty() ? CountSizes(topic_id) : GoOn(status);
    return true;
  };
  Slices::Run(context_, life_.watch(), common::Work::kRetention, std::move(slice));
}

absl::Status OverdueBacklogs::LookAtQueue(const Topic& topic, size_t number, const AwaitedMessages& awaited) {
  Queue& queue = *topic.queues[number];
  const QueueEntries& index = context_.state.index();
  common::CountVisits(1);
  FULMAR_ASSIGN_OR_RETURN(const int64_t first, awaited.FirstIn(context_, topic, number));
  std::vector<index::QueueEntry> oldest;
  if (first < queue.counters.next) {
    common::CountVisits(common::kVisitsPerLookUp);
    FULMAR_ASSIGN_OR_RETURN(oldest, index.Read(queue.id, first, queue.counters.next, 1));
  }
  if (!oldest.empty() && oldest.front().position < doomed_) now_.awaits_doomed = true;
  if (topic.definition.deleted && number == 0 && topic.messages() > now_.deleted_messages) {
    now_.deleted = topic.definition.deleted->name;
    now_.deleted_messages = topic.messages();
  }
  if (oldest.empty() || topic.definition.retention.latest_of_key) return absl::OkStatus();

  const absl::Time too_old =
      context_.env.clock.Now() - std::max(context_.options.retention_time, topic.definition.retention.time);
  if (oldest.front().store_time_ms >= absl::ToUnixMillis(too_old) && oldest.front().position >= too_much_)
    return absl::OkStatus();
  const index::QueueCounters rest{.next = queue.counters.next, .min = first};
  // Each of the two searches halves the queue with every look-up, and those in old messages go to the disk.
  common::CountVisits(2 * std::bit_width(static_cast<uint64_t>(rest.next - first)) * common::kVisitsPerLookUp);
  FULMAR_ASSIGN_OR_RETURN(const int64_t by_time, index.FindByTime(queue.id, rest, too_old));
  FULMAR_ASSIGN_OR_RETURN(const int64_t by_size, index.FindByPosition(queue.id, rest, too_much_));
  queue.overdue_below = std::max(by_time, by_size);
  spans_.push_back({.queue = number, .from = first, .to = queue.overdue_below});
  // The sizes of a queue are kept for as long as it has overdue messages.
  if (auto known = last_.sizes.extract(queue.id)) now_.sizes.insert(std::move(known));
  return absl::OkStatus();
}

void OverdueBacklogs::CountSizes(uint32_t topic_id) {
  Slices::Run(context_, life_.watch(), common::Work::kRetention, [this, topic_id, at = size_t{0}]() mutable {
    const Topic* const topic = context_.state.FindStoredTopic(topic_id);
    absl::Status status;
    for (size_t budget = kOverdueSizesAtOnce; topic != nullptr && at < spans_.size() && status.ok(); ++at) {
      const Queue& queue = *topic->queues[spans_[at].queue];
      status = now_.sizes[queue.id].Count(context_.state.index(), queue, budget);
      if (budget == 0 && status.ok()) return false;
      budget -= std::min(budget - 1, kEntriesPerLookUp);
    }
    topic != nullptr&& status.ok() ? LookAtReaders(*topic) : GoOn(status);
    return true;
  });
}

void OverdueBacklogs::LookAtReaders(const Topic& topic) {
  const OverdueBacklog all = Measure(topic, OwnerOf(topic), [](const Span&) { return 0; });
  if (topic.definition.retention.unconsumed == absl::ZeroDuration()) now_.bytes += all.bytes;
  if (topic.definition.deleted) return GoOn(absl::OkStatus());
  struct Seen {
    OfTopic topic;
    bool has_owner = false;
  };
  const auto seen = std::make_shared<Seen>(Seen{.topic = {.id = topic.definition.topic_id}});
  const auto add = [this, seen](const Subscription& reader) {
    if (!Awaits(context_, reader)) return;
    seen->has_owner = seen->has_owner || ReadsForOwner(reader);
    Note(MeasureOf(reader), seen->topic);
  };
  topics_.members().ForEachBroadcaster(topic, [&](const GroupMember& member) {
    OverdueBacklog backlog = Measure(topic, member.group, [&](const Span& span) {
      return topics_.members().PulledFrom(member, topic.queues[span.queue]->id).value_or(span.to);
    });
    backlog.holder = OverdueBacklog::Holder::kBroadcaster;
    Note(std::move(backlog), seen->topic);
  });
  const auto end = [this, seen, all](const Topic* /*still*/) {
    if (!all.group.empty() && !seen->has_owner) Note(all, seen->topic);
    if (all.group.empty() && seen->topic.largest.messages > 0) now_.topics.push_back(seen->topic);
    GoOn(absl::OkStatus());
  };
  consumers_.ForEachOfTopicInSlices(topic.definition.topic_id, life_.Bind(add), life_.Bind(end));
}

OverdueBacklog OverdueBacklogs::MeasureOf(const Subscription& reader) {
  const auto first = [&](const Span& span) { return FirstAwaitedBy(context_, reader, span.queue); };
  if (ReadsForOwner(reader)) return Measure(*reader.topic, OwnerOf(*reader.topic), first);
  OverdueBacklog backlog = Measure(*reader.topic, reader.group_name(), first);
  const auto is_for_absent = [&](const Span& span) {
    return first(span) < span.to && AwaitsAbsentConsumer(context_, reader, span.queue);
  };
  if (std::ranges::any_of(spans_, is_for_absent)) backlog.holder = OverdueBacklog::Holder::kAbsentConsumer;
  return backlog;
}

OverdueBacklog OverdueBacklogs::Measure(const Topic& topic, std::string_view group,
                                        absl::FunctionRef<int64_t(const Span&)> first) {
  OverdueBacklog backlog{.group = std::string(group), .topic = topic.definition.name};
  for (const Span& span : spans_) {
    const Queue& queue = *topic.queues[span.queue];
    const int64_t from = std::max({span.from, queue.counters.min, first(span)});
    common::CountVisits(1);
    if (from >= span.to) continue;
    common::CountVisits(4 * common::kVisitsPerLookUp);
    const absl::StatusOr<uint64_t> bytes = now_.sizes[queue.id].Between(context_.state.index(), queue, from, span.to);
    context_.state.ReportDamage(bytes.status());
    backlog.messages += static_cast<uint64_t>(span.to - from);
    backlog.bytes += bytes.value_or(0);
  }
  return backlog;
}

void OverdueBacklogs::Note(OverdueBacklog backlog, OfTopic& of_topic) {
  if (backlog.messages == 0) return;
  if (backlog.bytes >= of_topic.largest.bytes) of_topic.largest = backlog;
  std::vector<OverdueBacklog>& largest = now_.largest;
  // Of the clients of a broadcast group, the one that is furthest behind counts.
  const auto same = std::ranges::find_if(
      largest, [&](const OverdueBacklog& one) { return one.group == backlog.group && one.topic == backlog.topic; });
  if (same != largest.end() && same->bytes >= backlog.bytes) return;
  if (same != largest.end()) largest.erase(same);
  const auto place = std::ranges::upper_bound(largest, backlog.bytes, std::greater(), &OverdueBacklog::bytes);
  largest.insert(place, std::move(backlog));
  if (largest.size() > kMostOverdueBacklogs) largest.pop_back();
}

void OverdueBacklogs::End() {
  last_ = std::exchange(now_, {});
  context_.disk_claims = Claims();
  std::exchange(done_, nullptr)();
}

DiskClaims OverdueBacklogs::Claims() const {
  DiskClaims claims;
  const log::LogStats log = context_.log->Stats();
  // Old messages that have moved to object storage do not take up the disk.
  if (log.local_begin > log.begin) return claims;
  if (!last_.largest.empty()) claims.ways_to_room = SentenceAbout(last_.largest.front());
  if (!last_.deleted.empty()) {
    absl::StrAppend(&claims.ways_to_room, claims.ways_to_room.empty() ? "" : " ", "The deleted topic '", last_.deleted,
                    "' keeps its messages until its time is over, or until you run `fulmarctl topic purge ",
                    common::ShellWord(last_.deleted), "`.");
  }
  // A tenth of the disk is much. If it takes several topics to reach that, the larger half of them gives way.
  const uint64_t much = SpaceOfLog(log) / 10;
  uint64_t together = 0;
  for (const OfTopic& topic : last_.topics) together += topic.largest.bytes;
  if (last_.topics.empty() || together < much) return claims;
  for (const OfTopic& topic : last_.topics) {
    if (topic.largest.bytes >= std::min(much, together / last_.topics.size()))
      claims.large[topic.id] = SentenceAbout(topic.largest);
  }
  return claims;
}

}  // namespace fulmar::broker
