#include "services/broker/groups/indexed_groups.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "services/broker/groups/restored_flights.h"
#include "services/common/base/status.h"
#include "services/index/deleted.h"

namespace fulmar::broker {
namespace {

absl::StatusOr<uint64_t> HashOfMessage(const ShardState& state, const Queue& queue, int64_t offset) {
  if (const index::QueueEntry* const recent = queue.recent.Find(offset)) return recent->group;
  FULMAR_ASSIGN_OR_RETURN(const index::QueueEntry entry, state.EntryAt(queue, offset));
  return entry.group;
}

class IndexedGroups final : public MessageGroups {
 public:
  IndexedGroups(ShardState& state, Queue& queue) : state_(state), queue_(queue) {}
  absl::StatusOr<uint64_t> GroupOf(int64_t offset) override { return HashOfMessage(state_, queue_, offset); }
  void ForEachOf(uint64_t group, int64_t from, int64_t end, absl::FunctionRef<bool(int64_t)> visit) override {
    state_.ForEachOfGroup(queue_, group, from, end, visit);
  }
  uint64_t edits() const override { return queue_.edits; }

 private:
  ShardState& state_;
  Queue& queue_;
};

class IndexedKeys final : public MessageKeys {
 public:
  IndexedKeys(ShardState& state, Queue& queue) : state_(state), queue_(queue) { queue.has_fair_readers = true; }
  absl::StatusOr<uint64_t> GroupOf(int64_t offset) override {
    if (const index::QueueEntry* const recent = queue_.recent.Find(offset)) return KeyOf(*recent);
    FULMAR_ASSIGN_OR_RETURN(const index::QueueEntry entry, state_.EntryAt(queue_, offset));
    return KeyOf(entry);
  }
  void ForEachOf(uint64_t key, int64_t from, int64_t end, absl::FunctionRef<bool(int64_t)> visit) override {
    state_.ForEachOfKey(queue_, key == kWithoutKey ? 0 : key, from, end, visit);
  }
  uint64_t edits() const override { return queue_.edits; }
  int64_t first_kept() const override { return queue_.counters.min; }

  absl::Status Read(int64_t from, int64_t end, size_t most, std::vector<Keyed>& messages) override {
    if (queue_.recent.Find(from) == nullptr) {
      FULMAR_ASSIGN_OR_RETURN(const auto entries, state_.index().Read(queue_.id, from, end, most));
      messages.reserve(entries.size());
      for (const index::QueueEntry& entry : entries) messages.push_back({entry.offset, KeyOf(entry)});
      return absl::OkStatus();
    }
    end = std::min(end, from + static_cast<int64_t>(most));
    messages.reserve(static_cast<size_t>(end - from));
    for (; from < end; ++from) {
      const index::QueueEntry* const recent = queue_.recent.Find(from);
      if (recent == nullptr) break;
      messages.push_back({from, KeyOf(*recent)});
    }
    return absl::OkStatus();
  }

 private:
  static uint64_t KeyOf(const index::QueueEntry& entry) {
    return entry.fair_key() != 0 ? entry.fair_key() : kWithoutKey;
  }

  ShardState& state_;
  Queue& queue_;
};

class IndexedChannels final : public ChannelStore {
 public:
  IndexedChannels(ShardContext& context, const ChannelWrites& writes, Subscription& reader, Queue& queue)
      : context_(context), writes_(writes), reader_(reader), queue_(queue) {}

  absl::StatusOr<uint64_t> GroupOf(int64_t offset) override { return HashOfMessage(context_.state, queue_, offset); }
  void ForEachOf(uint64_t hash, int64_t from, int64_t end, absl::FunctionRef<bool(int64_t)> visit) override {
    ForEachFound(hash, from, end, [visit](const ChannelRows::Found& message) { return visit(message.offset); });
  }
  uint64_t edits() const override { return queue_.edits; }
  index::OffsetRange Kept() const override { return {queue_.counters.min, queue_.counters.next}; }

  bool ForEachEntry(int64_t from, int64_t end, absl::FunctionRef<void(int64_t, uint64_t)> visit) override {
    for (; from < end && queue_.recent.Find(from) != nullptr; ++from) visit(from, queue_.recent.Find(from)->group);
    const auto entries = context_.state.index().Read(queue_.id, from, end, SIZE_MAX);
    context_.state.ReportDamage(entries.status());
    if (!entries.ok()) return false;
    for (const index::QueueEntry& entry : *entries) visit(entry.offset, entry.group);
    return true;
  }

  std::optional<std::string> NameOf(uint64_t hash, int64_t offset) const override {
    std::optional<std::string> name;
    ForEachFound(hash, offset, offset + 1, [&name](const ChannelRows::Found& message) {
      name = message.name;
      return false;
    });
    return name;
  }

  std::optional<Loaded> Load(std::string_view name) const override {
    const std::string value = writes_.ValueOf(KeyOf(name));
    if (value.empty()) return std::nullopt;
    absl::StatusOr<StoredPosition> stored = DecodeStoredPosition(value);
    context_.state.ReportDamage(stored.status());
    const ResetMark& reset = reader_.queues().At(queue_.id.queue).reset_mark;
    if (!stored.ok() || stored->life != Life() || reset.Follows(stored->term, stored->serials)) return std::nullopt;
    // The group or the topic may have been deleted for a while.
    if (stored->version != Version()) StopRenewing(context_.env.clock.Now(), stored->position.flights);
    return Loaded{std::move(stored->position), stored->term != context_.term};
  }

  void OnRestored(const index::InFlight& flight) override { RestoreBatch(queue_.id.queue, flight, reader_.batches); }
  GroupQueue::RestoreTimes Times() const override { return TimesOfRestore(context_, made_ms_); }

  ChannelRow RowOf(std::string_view name, ChannelPosition position) override {
    // An index that has lost rows makes a channel look finished. That must not get into the log.
    if (!context_.state.damage().ok()) return {KeyOf(name), writes_.ValueOf(KeyOf(name))};
    context_.NextSerial();  // So the row never has the same moment as an earlier reset.
    return {KeyOf(name), EncodeStoredPosition({.position = std::move(position),
                                               .queue_end = queue_.counters.next,
                                               .life = Life(),
                                               .version = Version(),
                                               .term = context_.term,
                                               .serials = context_.serials.mark()})};
  }

 private:
  void ForEachFound(uint64_t hash, int64_t from, int64_t end,
                    absl::FunctionRef<bool(const ChannelRows::Found&)> visit) const {
    context_.state.ReportDamage(context_.state.channels().ForEachMessage({queue_.id, hash}, from, end, visit));
  }
  std::string KeyOf(std::string_view name) const {
    return EncodeChannelKey(
        {ChannelKey::Kind::kPosition, queue_.id.topic_id, group_id_, static_cast<uint64_t>(queue_.id.queue), name});
  }
  uint64_t Life() const {
    return context_.state.subscriptions().GenerationOf(reader_.group->definition, reader_.topic_id) +
           static_cast<uint64_t>(absl::ToUnixMicros(reader_.topic->definition.created));
  }
  uint64_t Version() const { return std::max(reader_.group->definition.version, reader_.topic->definition.version); }

  ShardContext& context_;
  const ChannelWrites& writes_;
  Subscription& reader_;
  Queue& queue_;
  const uint64_t group_id_ = index::IdOf(reader_.group->definition);
  const int64_t made_ms_ = context_.NowMs();
};

}  // namespace

std::unique_ptr<MessageGroups> MessageGroupsOf(ShardState& state, Queue& queue) {
  return std::make_unique<IndexedGroups>(state, queue);
}

std::unique_ptr<MessageKeys> FairKeysOf(ShardState& state, Queue& queue) {
  return std::make_unique<IndexedKeys>(state, queue);
}

std::unique_ptr<ChannelStore> ChannelStoreOf(ShardContext& context, const ChannelWrites& writes, Subscription& reader,
                                             Queue& queue) {
  return std::make_unique<IndexedChannels>(context, writes, reader, queue);
}

}  // namespace fulmar::broker
