#include "services/broker/groups/fallbacks.h"

#include <algorithm>
#include <cstddef>
#include <string>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "absl/strings/strip.h"
#include "services/broker/api/inspector.h"
#include "services/broker/base/retry_topics.h"
#include "services/broker/groups/consumers.h"

namespace fulmar::broker {
namespace {

constexpr char kReachGroup[] = "(reach)";  // no group can have this name
constexpr char kStepPrefix[] = "#";        // no SQL filter can begin so
constexpr size_t kMaxFallbackSteps = 32;   // about 500 bytes

std::optional<Fallbacks::Step> AsStep(const index::MemberWish& member) {
  Fallbacks::Step step{.position = {static_cast<int64_t>(member.max_bytes)}};
  absl::string_view text = member.expression;
  if (!member.sql || !absl::ConsumePrefix(&text, kStepPrefix) || !absl::SimpleAtoi(text, &step.offset))
    return std::nullopt;
  return step;
}

// Changes whenever the topic gets a message, also if it was created again. It is 0 before the first one.
uint64_t StampOfTopic(ShardContext& context, const Topic* topic) {
  if (topic == nullptr) return 0;
  int64_t messages = RetriesNotDue(context, *topic);
  for (const Queue* const queue : topic->queues) messages += queue->counters.next;
  return messages == 0 ? 0 : (uint64_t{topic->definition.topic_id} << 32) + static_cast<uint64_t>(messages);
}

// Changes whenever the log gets a copy that may stand for a message of the group.
uint64_t StampOfCopies(ShardContext& context, const std::string& group) {
  // A dead letter can be sent again to any topic.
  if (IsRedriveGroup(group)) return static_cast<uint64_t>(context.state.applied().position.value);
  return StampOfTopic(context, FindRetryTopic(context, group)) +
         StampOfTopic(context, context.state.FindTopic(index::DeadLetterTopicOf(group)));
}

}  // namespace

Fallbacks::Fallbacks(int64_t cursor, const index::QueueProgress& saved) : saved_cursor_(cursor) {
  for (const index::MemberWish& member : saved.members) {
    if (const std::optional<Step> step = AsStep(member)) Add(*step);
  }
}

void Fallbacks::Update(ShardContext& context, const SubscribedQueue& queue) {
  if (queue.subscription.instance != nullptr) return;  // broadcast groups have no copies
  const int64_t cursor = queue.progress.cursor();
  const uint64_t stamp = StampOfCopies(context, queue.subscription.group_name());
  if (std::exchange(copies_stamp_, stamp) != stamp)
    Add({.position = context.state.applied().position, .offset = std::min(cursor, saved_cursor_)});
  saved_cursor_ = cursor;
}

void Fallbacks::Add(Step step) {
  while (!steps_.empty() && steps_.back().offset >= step.offset) steps_.pop_back();
  steps_.push_back(step);
  if (steps_.size() <= kMaxFallbackSteps) return;
  // Two neighbours become one, with the lower offset and the higher position. Steps get wider with their age, so what
  // comes again needlessly stays in proportion to what the group has consumed since.
  const auto cost = [&](size_t first) {
    const int64_t end = steps_[first + 2].offset;
    return static_cast<double>(end - steps_[first].offset) / static_cast<double>(step.offset - end + 1);
  };
  size_t cheapest = 0;
  for (size_t i = 1; i + 2 < steps_.size(); ++i) {
    if (cost(i) < cost(cheapest)) cheapest = i;
  }
  steps_[cheapest + 1].offset = steps_[cheapest].offset;
  steps_.erase(steps_.begin() + static_cast<std::ptrdiff_t>(cheapest));
}

void Fallbacks::SaveTo(index::QueueProgress& progress) const {
  for (const Step& step : steps_) {
    progress.members.push_back({.sql = true,
                                .expression = absl::StrCat(kStepPrefix, step.offset),
                                .max_bytes = static_cast<uint64_t>(step.position.value)});
  }
}

LogPosition ReachOfLog(const ShardContext& context) {
  const auto& rows = context.state.logged_progress();
  const auto note = rows.find({kReachGroup, {0, 0}, "", 0});
  // A leader of an earlier version may have deleted the note with its segment.
  if (note == rows.end()) return context.log->Stats().begin;
  return {static_cast<int64_t>(note->second.sequence)};
}

index::QueueProgress ReachNote(LogPosition position) {
  index::QueueProgress note;
  note.group = kReachGroup;
  note.sequence = static_cast<uint64_t>(position.value);
  return note;
}

bool HasStepsBeyond(LogPosition reach, const index::QueueProgress& progress) {
  return std::any_of(progress.members.begin(), progress.members.end(), [reach](const index::MemberWish& member) {
    const std::optional<Fallbacks::Step> step = AsStep(member);
    return step.has_value() && step->position > reach;
  });
}

std::optional<int64_t> TakeStepsBeyond(LogPosition reach, index::QueueProgress& progress) {
  std::optional<int64_t> lowest;
  std::erase_if(progress.members, [&](const index::MemberWish& member) {
    const std::optional<Fallbacks::Step> step = AsStep(member);
    if (!step.has_value() || step->position <= reach) return false;
    lowest = std::min(step->offset, lowest.value_or(step->offset));
    return true;
  });
  return lowest;
}

}  // namespace fulmar::broker
