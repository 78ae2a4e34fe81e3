#include "services/broker/retention/carried_channels.h"

#include <utility>
#include <vector>

namespace fulmar::broker {

size_t CarrySomeChannelRows(ShardState& state, ChannelWrites& writes, LogPosition end,
                            std::optional<std::string>& from) {
  const auto queue_of = [&state](const ChannelKey& key) {
    return state.FindQueue(
        {key.topic_id, key.kind == ChannelKey::Kind::kPosition ? static_cast<int32_t>(key.owner) : 0});
  };
  const auto may_be_needed = [&](const ChannelKey& key) {
    const Queue* const queue = queue_of(key);
    return queue != nullptr && (key.kind == ChannelKey::Kind::kSubscriber || queue->has_copies()) &&
           state.FindStoredGroup(key.group_id) != nullptr;
  };
  std::vector<ChannelRow> rows;
  const absl::StatusOr<bool> is_done =
      state.channels().NextBelow(end, *from, may_be_needed, [&](std::string_view bytes) {
        const ChannelKey key = *DecodeChannelKey(bytes);
        ChannelRow row{std::string(bytes), writes.ValueOf(std::string(bytes))};
        if (key.kind == ChannelKey::Kind::kPosition) {
          const absl::StatusOr<StoredPosition> stored = DecodeStoredPosition(row.value);
          if (stored.ok() && stored->queue_end <= queue_of(key)->counters.min) return;
        }
        rows.push_back(std::move(row));
      });
  state.ReportDamage(is_done.status());
  if (is_done.value_or(true)) from.reset();
  const size_t written = rows.size();
  writes.Write(std::move(rows));
  return written;
}

}  // namespace fulmar::broker
