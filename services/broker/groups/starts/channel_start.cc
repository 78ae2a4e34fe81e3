#include "services/broker/groups/starts/channel_start.h"

#include <algorithm>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"

namespace fulmar::broker {
namespace {

constexpr int64_t kLongestTail = 10'000;

// The index is read only forwards. So this halves the range in which the tail begins, and never reads much more than
// the tail's length at once.
absl::StatusOr<int64_t> BeginOfTail(const ChannelRows& rows, const Queue& queue, uint64_t channel, int64_t wanted) {
  constexpr int64_t kSpare = 256;
  int64_t low = queue.counters.min, high = queue.counters.next;
  for (int64_t from = low; wanted > 0 && low < high; from = low + (high - low) / 2) {
    std::vector<int64_t> found;
    FULMAR_RETURN_IF_ERROR(rows.ForEachMessage({queue.id, channel}, from, high, [&](const ChannelRows::Found& message) {
      found.push_back(message.offset);
      return std::ssize(found) < wanted + kSpare;
    }));
    if (std::ssize(found) == wanted + kSpare) {
      low = found[kSpare];
    } else if (std::ssize(found) >= wanted) {
      return *(found.end() - wanted);
    } else {
      wanted -= std::ssize(found);
      high = from;
    }
  }
  return high;
}

// The offset after the last message with a lower number. It halves the range, with one seek each time.
absl::StatusOr<int64_t> OffsetOfNumber(const ChannelRows& rows, const Queue& queue, uint64_t channel, int64_t number) {
  constexpr int kReadAtOnce = 256;
  int64_t low = queue.counters.min, high = queue.counters.next;
  for (int64_t from = low; low < high; from = low + (high - low) / 2) {
    int lower = 0;
    FULMAR_RETURN_IF_ERROR(rows.ForEachMessage({queue.id, channel}, from, high, [&](const ChannelRows::Found& message) {
      if (message.number >= number) return false;
      low = message.offset + 1;
      return ++lower < kReadAtOnce;
    }));
    if (lower < kReadAtOnce) high = std::max(low, from);
  }
  return low;
}

}  // namespace

absl::Status CheckChannelStart(const ChannelStart& start) {
  if (start.number < 0)
    return errors::IllegalOffset(absl::StrCat("the start of a channel, ", start.number, ", is negative"));
  if (start.at == ChannelStart::At::kTail && start.number > kLongestTail)
    return errors::IllegalOffset(
        absl::StrCat("a tail of ", start.number, " messages is too long; at most ", kLongestTail, " are possible"));
  return absl::OkStatus();
}

absl::StatusOr<int64_t> OffsetOfStart(const ShardContext& context, const Topic& topic, const Queue& queue,
                                      uint64_t channel, const ChannelStart& start) {
  switch (start.at) {
    case ChannelStart::At::kEnd:
      return queue.counters.next;
    case ChannelStart::At::kOffset:
      if (topic.definition.numbers_channels)
        return OffsetOfNumber(context.state.channels(), queue, channel, start.number);
      return std::clamp(start.number, queue.counters.min, queue.counters.next);
    case ChannelStart::At::kTail:
      return BeginOfTail(context.state.channels(), queue, channel, start.number);
    case ChannelStart::At::kTime:
      return context.state.index().FindByTime(queue.id, queue.counters, absl::FromUnixMillis(start.number));
    default:
      return queue.counters.min;
  }
}

}  // namespace fulmar::broker
