#include "services/broker/retention/carried_channels.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "services/common/monitoring/log.h"

namespace fulmar::broker {

CarriedChannels::CarriedChannels(ShardContext& context, ChannelWrites& writes, LogPosition end)
    : context_(context), writes_(writes), end_(end) {
  context_.state.WritePendingChannels();
}

const Queue* CarriedChannels::QueueOf(const ChannelKey& key) const {
  const bool names_queue = key.kind != ChannelKey::Kind::kSubscriber;
  return context_.state.FindQueue({key.topic_id, names_queue ? static_cast<int32_t>(key.owner) : 0});
}

bool CarriedChannels::MayBeNeeded(const ChannelKey& key) const {
  const Queue* const queue = QueueOf(key);
  if (queue == nullptr || key.kind == ChannelKey::Kind::kCounter) return queue != nullptr;
  return (key.kind == ChannelKey::Kind::kSubscriber || queue->has_copies()) &&
         context_.state.FindStoredGroup(key.group_id) != nullptr;
}

bool CarriedChannels::IsNeeded(const ChannelKey& key, ChannelRow& row) {
  if (key.kind == ChannelKey::Kind::kPosition) {
    const absl::StatusOr<StoredPosition> stored = DecodeStoredPosition(row.value);
    return !stored.ok() || stored->queue_end > QueueOf(key)->counters.min;
  }
  if (key.kind == ChannelKey::Kind::kSubscriber) return true;
  absl::StatusOr<ChannelCounter> counter = DecodeChannelCounter(row.value);
  if (!counter.ok()) return false;
  // The walk meets the older ones first.
  if (int64_t& too_many = bytes_of_counters_[counter->copies]; too_many > 0) {
    too_many -= std::ssize(row.key) + std::ssize(row.value);
    FULMAR_LOG_EVERY(absl::Minutes(1), kWarn, "idle_channels_forgotten",
                     {{"shard", context_.options.name}, {"why", "their counters would fill an eighth of the log"}});
    return false;
  }
  if (counter->copies < UINT8_MAX) ++counter->copies;
  row.value = EncodeChannelCounter(*counter);
  return true;
}

// One slice. True: that was all.
bool CarriedChannels::Walk(absl::FunctionRef<bool(const ChannelKey&)> matters,
                           absl::FunctionRef<void(ChannelRow)> visit) {
  const auto may_be_needed = [&](std::string_view bytes) {
    const std::optional<ChannelKey> key = DecodeChannelKey(bytes);
    return key && matters(*key) && MayBeNeeded(*key);
  };
  const auto read = [&](std::string_view key) { visit({std::string(key), writes_.ValueOf(std::string(key))}); };
  const absl::StatusOr<bool> is_done = context_.state.channels().NextBelow(end_, from_, may_be_needed, read);
  context_.state.ReportDamage(is_done.status());
  return is_done.value_or(true);
}

void CarriedChannels::MeasureSome() {
  const auto is_counter = [](const ChannelKey& key) { return key.kind == ChannelKey::Kind::kCounter; };
  is_measured_ = Walk(is_counter, [this](const ChannelRow& row) {
    const absl::StatusOr<ChannelCounter> counter = DecodeChannelCounter(row.value);
    if (counter.ok()) bytes_of_counters_[counter->copies] += std::ssize(row.key) + std::ssize(row.value);
  });
  if (!is_measured_) return;
  from_.clear();
  // A quiet log closes its segments long before they are full.
  int64_t room =
      std::max<int64_t>(end_.value - context_.log->Stats().begin.value, context_.options.log.segment_bytes) / 8;
  for (int64_t& bytes : bytes_of_counters_) {
    const int64_t kept = std::min(bytes, room);
    room -= kept;
    bytes -= kept;
  }
}

size_t CarriedChannels::CarrySome() {
  if (!is_measured_) MeasureSome();
  if (is_done_ || !is_measured_) return 0;
  std::vector<ChannelRow> rows;
  is_done_ = Walk([](const ChannelKey&) { return true; },
                  [&](ChannelRow row) {
                    if (IsNeeded(*DecodeChannelKey(row.key), row)) rows.push_back(std::move(row));
                  });
  const size_t written = rows.size();
  writes_.Write(std::move(rows));
  return written;
}

}  // namespace fulmar::broker
