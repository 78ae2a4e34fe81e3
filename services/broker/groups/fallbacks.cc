#include "services/broker/groups/fallbacks.h"

#include <algorithm>
#include <cstddef>
#include <string>
#include <utility>

#include "services/broker/api/inspector.h"
#include "services/broker/base/retry_topics.h"
#include "services/broker/groups/consumers.h"
#include "services/index/notes/log_notes.h"

namespace fulmar::broker {
namespace {

constexpr size_t kMaxFallbackSteps = 32;  // about 500 bytes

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
  for (const Step& step : index::FallbackStepsOf(saved)) Add(step);
}

void Fallbacks::Update(ShardContext& context, const SubscribedQueue& queue) {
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
  for (const Step& step : steps_) index::AddNote(step, progress);
}

LogPosition ReachOfLog(const ShardContext& context) {
  const auto& rows = context.state.logged_progress();
  const auto note = rows.find({index::kReachGroup, {0, 0}, "", 0});
  // A leader of an earlier version may have deleted the note with its segment.
  if (note == rows.end()) return context.log->Stats().begin;
  return index::ReachInNote(note->second.sequence);
}

}  // namespace fulmar::broker
