#include "services/client/consumer/delivery.h"

#include <string>

#include "services/client/base/pages.h"

namespace fulmar::client::internal {
namespace {

void AddIndex(uint32_t index, Ranges& ranges) {
  if (ranges.empty() || ranges.back().first + ranges.back().count != index) ranges.push_back({.first = index});
  ++ranges.back().count;
}

}  // namespace

size_t CountOf(const Ranges& ranges) {
  size_t count = 0;
  for (const IndexRange& range : ranges) count += range.count;
  return count;
}

ReceivedMessage* Delivery::Read(size_t index, ReceivedMessage& scratch) {
  if (!is_encoded()) return &messages_[index];
  if (index + 1 < size()) Prefetch(batch_.messages[index + 1].data(), batch_.messages[index + 1].size());
  scratch.topic = batch_.topic;
  return Decode(batch_.messages[index], scratch) ? &scratch : nullptr;
}

bool Delivery::Finish(size_t index, std::optional<Outcome> outcome) {
  marks_[index].outcome = outcome;
  marks_[index].is_finished.store(true, std::memory_order_release);
  return ++finished_ == size();
}

bool Delivery::ClaimAll() {
  size_t none = 0;
  return claimed_.compare_exchange_strong(none, size());
}

void Delivery::Lose(const Ranges& ranges) {
  for (const IndexRange& range : ranges)
    for (size_t i = range.first; i < size() && i - range.first < range.count; ++i) marks_[i].is_lost = true;
}

void Delivery::LoseAll() {
  for (Mark& mark : marks_) mark.is_lost = true;
  Withdraw();
}

Delivery::Finished Delivery::Collect() {
  Finished finished;
  if (const size_t count = finished_; std::exchange(finished_at_last_look_, count) == count) return finished;
  for (uint32_t i = 0; i < size(); ++i) {
    Mark& mark = marks_[i];
    if (!mark.is_finished.load(std::memory_order_acquire) || std::exchange(mark.is_collected, true)) continue;
    const bool is_free = mark.is_unheard || (mark.outcome == Outcome::kRetry && mark.pause > Duration(0));
    if (mark.outcome) AddIndex(i, is_free ? finished.handed_back[mark.pause] : finished.outcomes[*mark.outcome]);
    const bool is_dropped = !mark.outcome || mark.is_unheard;
    finished.dropped += is_dropped;
    finished.failures += !is_dropped && !is_free && mark.outcome != Outcome::kAck;
    ++finished.messages;
    finished.bytes += BytesOf(i);
    if (!is_encoded()) std::string().swap(messages_[i].body);
  }
  collected_ += finished.messages;
  return finished;
}

Ranges Delivery::Uncollected() const {
  Ranges ranges;
  for (uint32_t i = 0; i < size(); ++i)
    if (!marks_[i].is_collected) AddIndex(i, ranges);
  return ranges;
}

}  // namespace fulmar::client::internal
