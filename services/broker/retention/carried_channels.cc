#include "services/broker/retention/carried_channels.h"

#include <utility>
#include <vector>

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

bool CarriedChannels::IsNeeded(const ChannelKey& key, const ChannelRow& row) const {
  if (key.kind == ChannelKey::Kind::kSubscriber) return true;
  if (key.kind == ChannelKey::Kind::kCounter) return DecodeChannelCounter(row.value).ok();
  const absl::StatusOr<StoredPosition> stored = DecodeStoredPosition(row.value);
  return !stored.ok() || stored->queue_end > QueueOf(key)->counters.min;
}

size_t CarriedChannels::CarrySome() {
  if (is_done_) return 0;
  std::vector<ChannelRow> rows;
  const auto may_be_needed = [this](std::string_view bytes) {
    const std::optional<ChannelKey> key = DecodeChannelKey(bytes);
    return key && MayBeNeeded(*key);
  };
  const auto carry = [&](std::string_view bytes) {
    const ChannelKey key = *DecodeChannelKey(bytes);
    ChannelRow row{std::string(bytes), writes_.ValueOf(std::string(bytes))};
    if (!IsNeeded(key, row)) return;
    if (key.kind == ChannelKey::Kind::kCounter) counter_bytes_[key.topic_id] += row.key.size() + row.value.size();
    rows.push_back(std::move(row));
  };
  const absl::StatusOr<bool> is_done = context_.state.channels().NextBelow(end_, from_, may_be_needed, carry);
  context_.state.ReportDamage(is_done.status());
  is_done_ = is_done.value_or(true);
  if (is_done_) context_.idle_counters.NoteCarried(end_, context_.state.applied().position, std::move(counter_bytes_));
  const size_t written = rows.size();
  writes_.Write(std::move(rows));
  return written;
}

}  // namespace fulmar::broker
