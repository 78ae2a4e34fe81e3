#include "services/index/subscription_table.h"

#include <algorithm>

#include "services/common/base/status.h"
#include "services/index/rows/keys.h"

namespace fulmar::index {
namespace {

bool IsLiveIn(const GroupDefinition& group, const SubscriptionDefinition& subscription) {
  return !subscription.removed && subscription.group_created == group.created;
}

}  // namespace

absl::Status SubscriptionTable::Load(const KvStore& kv) {
  const std::string prefix(1, kSubscriptionKind);
  const auto it = kv.Scan(prefix, PrefixEnd(prefix));
  for (; it->Valid(); it->Next()) {
    FULMAR_ASSIGN_OR_RETURN(const Stored stored, DecodeStored(it->value()));
    FULMAR_RETURN_IF_ERROR(LoadRow(stored));
  }
  return it->status();
}

absl::Status SubscriptionTable::LoadRow(const Stored& stored) {
  FULMAR_ASSIGN_OR_RETURN(const SubscriptionDefinition subscription, DecodeSubscription(stored.body));
  by_topic_.emplace(subscription.topic_id, subscription.group);
  rows_[subscription.id()] = {subscription, stored.position};
  return absl::OkStatus();
}

SubscriptionTable::Put SubscriptionTable::Apply(const SubscriptionDefinition& subscription, LogPosition position,
                                                KvBatch& batch) {
  Row& row = rows_[subscription.id()];
  if (IsVoid(row)) row = {};
  if (row.definition.version > subscription.version) return Put::kOlder;
  const Put put = row.definition == subscription ? Put::kRepeated : Put::kNew;
  row = {subscription, position};
  by_topic_.emplace(subscription.topic_id, subscription.group);
  batch.Put(SubscriptionKey(subscription.group, subscription.topic_id), EncodeStored(position, Encode(subscription)));
  return put;
}

void SubscriptionTable::RemoveGroup(const std::string& group, KvBatch& batch) { Remove(OfGroup(group), batch); }

void SubscriptionTable::RenameGroup(const std::string& from, const std::string& to, KvBatch& batch) {
  for (const SubscriptionId& id : OfGroup(from)) {
    Row row = rows_.at(id);
    row.definition.group = to;
    Remove({id, row.definition.id()}, batch);
    Apply(row.definition, row.position, batch);
  }
}

void SubscriptionTable::RemoveTopic(uint32_t topic_id, KvBatch& batch) { Remove(OfTopic(topic_id), batch); }

void SubscriptionTable::Remove(const std::vector<SubscriptionId>& ids, KvBatch& batch) {
  for (const SubscriptionId& id : ids) {
    batch.Delete(SubscriptionKey(id.group, id.topic_id));
    Forget(id);
  }
}

bool SubscriptionTable::IsCrowded(uint32_t topic_id) const {
  size_t rows = 0;
  for (auto it = by_topic_.lower_bound({topic_id, ""}); it != by_topic_.end() && it->first == topic_id; ++it) {
    if (++rows > kMostRemovedAtOnce) return true;
  }
  return false;
}

void SubscriptionTable::VoidTopic(uint32_t topic_id, LogPosition deleted) {
  const auto any = by_topic_.lower_bound({topic_id, ""});
  if (any != by_topic_.end() && any->first == topic_id) void_[topic_id] = {.below = deleted, .next_group = ""};
}

bool SubscriptionTable::IsVoid(const Row& row) const {
  if (void_.empty()) return false;
  const auto topic = void_.find(row.definition.topic_id);
  return topic != void_.end() && row.position < topic->second.below;
}

std::vector<SubscriptionId> SubscriptionTable::ForgetSomeVoid() {
  constexpr int kRowsAtOnce = 256;
  std::vector<SubscriptionId> ids;
  if (void_.empty()) return ids;
  auto& [topic_id, voided] = *void_.begin();
  auto it = by_topic_.lower_bound({topic_id, voided.next_group});
  for (int rows = 0; it != by_topic_.end() && it->first == topic_id && rows < kRowsAtOnce; ++rows) {
    const auto row = rows_.find({it->second, topic_id});
    if (!IsVoid(row->second)) {
      ++it;
      continue;
    }
    ids.push_back(row->first);
    rows_.erase(row);
    it = by_topic_.erase(it);
  }
  if (it != by_topic_.end() && it->first == topic_id) {
    voided.next_group = it->second;
  } else {
    void_.erase(void_.begin());
  }
  return ids;
}

void SubscriptionTable::Forget(const SubscriptionId& id) {
  by_topic_.erase({id.topic_id, id.group});
  rows_.erase(id);
}

const SubscriptionDefinition* SubscriptionTable::Find(const SubscriptionId& id) const {
  const auto row = rows_.find(id);
  return row == rows_.end() || IsVoid(row->second) ? nullptr : &row->second.definition;
}

const SubscriptionDefinition* SubscriptionTable::FindLive(const GroupDefinition& group, uint32_t topic_id) const {
  const SubscriptionDefinition* const found = Find({group.name, topic_id});
  return found != nullptr && IsLiveIn(group, *found) ? found : nullptr;
}

uint64_t SubscriptionTable::GenerationOf(const GroupDefinition& group, uint32_t topic_id) const {
  const auto created = static_cast<uint64_t>(std::max<int64_t>(0, absl::ToUnixMicros(group.created)));
  const SubscriptionDefinition* const stored = Find({group.name, topic_id});
  if (stored == nullptr) return created;
  return std::max(created, stored->removed ? stored->version : stored->earlier_removed);  // versions follow the clock
}

bool SubscriptionTable::HasLive(const GroupDefinition& group) const {
  for (auto it = rows_.lower_bound({group.name, 0}); it != rows_.end() && it->first.group == group.name; ++it) {
    if (IsLiveIn(group, it->second.definition) && !IsVoid(it->second)) return true;
  }
  return false;
}

std::vector<SubscriptionId> SubscriptionTable::OfGroup(const std::string& group) const {
  std::vector<SubscriptionId> ids;
  for (auto it = rows_.lower_bound({group, 0}); it != rows_.end() && it->first.group == group; ++it) {
    if (!IsVoid(it->second)) ids.push_back(it->first);
  }
  return ids;
}

std::vector<SubscriptionId> SubscriptionTable::OfTopic(uint32_t topic_id) const {
  std::vector<SubscriptionId> ids;
  for (auto it = by_topic_.lower_bound({topic_id, ""}); it != by_topic_.end() && it->first == topic_id; ++it) {
    if (!void_.contains(topic_id) || Find({it->second, topic_id}) != nullptr) ids.push_back({it->second, topic_id});
  }
  return ids;
}

std::vector<SubscriptionDefinition> SubscriptionTable::Page(const SubscriptionPage& page) const {
  std::vector<SubscriptionDefinition> found;
  size_t bytes = 0;
  for (auto it = rows_.upper_bound(page.after); it != rows_.end(); ++it) {
    if (found.size() == SubscriptionPage::kSize || bytes >= kMaxSubscriptionBytes) break;
    if (page.only_its_group && it->first.group != page.after.group) break;
    if (IsVoid(it->second)) continue;
    for (const SubscribedFilter& filter : found.emplace_back(it->second.definition).filters)
      bytes += filter.wish.expression.size();
  }
  return found;
}

}  // namespace fulmar::index
