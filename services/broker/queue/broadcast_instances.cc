#include "services/broker/queue/broadcast_instances.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "services/broker/state/message_record.h"
#include "services/common/base/errors.h"

namespace fulmar::broker {

uint64_t BroadcastInstances::IdOf(std::string_view client_id) { return ClientHash(client_id); }

absl::StatusOr<BroadcastInstances::Instance*> BroadcastInstances::Enter(const std::string& group, std::string_view client_id, int64_t now_ms) {
  OfGroup& instances = groups_[group];
  const uint64_t id = IdOf(client_id);
  if (const auto known = instances.find(id); known != instances.end()) {
    Instance& instance = *known->second;
    instance.seen_ms = now_ms;
    instance.here = true;
    instance.has_left = false;
    return &instance;
  }
  if (client_id.size() > kMaxClientId) {
    return errors::BadRequest(absl::StrCat("the client id has ", client_id.size(), " bytes; in the broadcast group '", group, "' at most ", kMaxClientId,
                                           " are possible"));
  }
  if (static_cast<int64_t>(instances.size()) >= limits_.max_per_group) {
    return errors::TooManyRequests(absl::StrCat("the broadcast group '", group, "' has ", instances.size(), " clients, which is the limit"));
  }
  auto made = std::make_unique<Instance>(Instance{.id = id, .client_id = std::string(client_id), .came_ms = now_ms, .seen_ms = now_ms, .saved_ms = now_ms, .here = true});
  return (instances[id] = std::move(made)).get();
}

BroadcastInstances::Instance* BroadcastInstances::Restore(const std::string& group, std::string_view client_id, int64_t seen_ms, int64_t now_ms) {
  std::unique_ptr<Instance>& instance = groups_[group][IdOf(client_id)];
  if (instance == nullptr) instance = std::make_unique<Instance>(Instance{.id = IdOf(client_id), .client_id = std::string(client_id), .seen_ms = INT64_MIN});
  instance->seen_ms = std::max(instance->seen_ms, std::min(seen_ms, now_ms));
  instance->saved_ms = instance->seen_ms;
  return instance.get();
}

BroadcastInstances::Instance* BroadcastInstances::Find(std::string_view group, uint64_t id) {
  const auto instances = groups_.find(group);
  if (instances == groups_.end()) return nullptr;
  const auto instance = instances->second.find(id);
  return instance == instances->second.end() ? nullptr : instance->second.get();
}

BroadcastInstances::Gone BroadcastInstances::TakeGone(int64_t now_ms, Question is_here, Question has_place) {
  Gone gone;
  for (auto& [group, instances] : groups_) {
    std::vector<std::pair<int64_t, uint64_t>> away;  // the longest gone first
    for (auto& [id, instance] : instances) {
      instance->here = is_here(group, *instance);
      if (instance->here) instance->seen_ms = now_ms;
      else away.emplace_back(instance->seen_ms, id);
    }
    std::sort(away.begin(), away.end());
    // A tenth more than needed, so that the next ones find room at once.
    const int64_t room = limits_.max_per_group - std::max<int64_t>(1, limits_.max_per_group / 10);
    const bool crowded = static_cast<int64_t>(instances.size()) >= limits_.max_per_group;
    for (const auto& [seen_ms, id] : away) {
      const auto instance = instances.find(id);
      const bool in_the_way = crowded && static_cast<int64_t>(instances.size()) > room;
      if (!in_the_way && (has_place(group, *instance->second) || !instance->second->deleted_topics.empty())) continue;
      gone.emplace_back(group, std::move(*instance->second));
      instances.erase(instance);
    }
  }
  return gone;
}

BroadcastInstances::OfGroup BroadcastInstances::RemoveGroup(std::string_view group) {
  const auto found = groups_.find(group);
  return found == groups_.end() ? OfGroup() : std::move(groups_.extract(found).mapped());
}

void BroadcastInstances::ForEachOf(std::string_view group, absl::FunctionRef<void(Instance&)> visit) {
  const auto instances = groups_.find(group);
  if (instances == groups_.end()) return;
  for (auto& [id, instance] : instances->second) visit(*instance);
}

void BroadcastInstances::ForEach(absl::FunctionRef<void(const std::string&, Instance&)> visit) {
  for (auto& [group, instances] : groups_) {
    for (auto& [id, instance] : instances) visit(group, *instance);
  }
}

}  // namespace fulmar::broker
