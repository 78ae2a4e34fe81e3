// The part of StoredSubscriptions for a topic that the offset service knows under another id.
#include <algorithm>
#include <utility>

#include "services/broker/delivery/stored_subscriptions.h"
#include "services/broker/groups/starts/group_start.h"

namespace fulmar::broker {

void StoredSubscriptions::OnIdOfAuthority(const Topic& topic, uint32_t id) {
  const uint32_t own = topic.definition.topic_id;
  if (id == own) {
    twins_.erase(own);
    return;
  }
  if (std::exchange(twins_[own], id) == id || work_ == nullptr) return;
  for (const Id& stored : context_.state.subscriptions().OfTopic(id)) work_->to_follow.insert(stored);
  consumers_.ForEachOfTopic(own, [this](const Subscription& place) { Report(place); });
  Schedule();
}

bool StoredSubscriptions::HandOverTwin(const Topic& topic) {
  const auto twin = twins_.find(topic.definition.topic_id);
  if (work_ == nullptr || twin == twins_.end()) return true;
  bool has_all = true;
  for (const Id& id : context_.state.subscriptions().OfTopic(twin->first)) {
    const Pair pair = Find(id);
    if (pair.group == nullptr || !WantedForTwin(pair, twin->second)) continue;
    work_->to_report.insert(id);
    has_all = false;
  }
  Schedule();
  return has_all;
}

void StoredSubscriptions::FollowForTwin(const Id& id) {
  for (const auto& [own, of_authority] : twins_) {
    const Pair pair = of_authority == id.topic_id ? Find({id.group, own}) : Pair();
    if (pair.group == nullptr || pair.group->definition.mode != index::ConsumeMode::kClustering) continue;
    const Definition* const stored = context_.state.subscriptions().FindLive(pair.group->definition, id.topic_id);
    if (stored == nullptr) continue;
    work_->to_report.insert({id.group, own});
    Schedule();
    const Definition* const of_own = context_.state.subscriptions().FindLive(pair.group->definition, own);
    if (of_own != nullptr) {
      if (stored->start >= of_own->start && stored->earlier_removed <= of_own->earlier_removed) continue;
      Definition renewed = *stored;
      renewed.topic_id = own;
      renewed.filters = of_own->filters;
      definitions_.Copy(renewed, [](const absl::Status&) {});
      continue;
    }
    Subscription* const known = consumers_.Find(id.group, own);
    Subscription* const place = known != nullptr ? known : GivePlace(pair, *stored);
    if (place == nullptr) continue;
    consumers_.ChooseStart(*place, stored->start);
    KeepToStart(*place, *stored);
    if (known == nullptr) SkipToStart(*place, stored->start);
  }
}

void StoredSubscriptions::RemoveForTwin(const Id& id) {
  const Definition* const stored = context_.state.subscriptions().Find(id);
  if (stored == nullptr || !stored->removed) return;
  for (const auto& [own, of_authority] : twins_) {
    if (of_authority != id.topic_id) continue;
    Definition removed = *stored;
    removed.topic_id = own;
    work_->under_way.insert(removed.id());  // or the place that is about to end would be reported
    definitions_.Copy(removed, WhileServing([this, of_twin = removed.id()](const absl::Status& copied) {
                        OnAnswer(of_twin, copied);
                      }));
  }
}

// Only that it exists, and where it starts. The shards that hold the service's topic enter the filters.
std::optional<StoredSubscriptions::Definition> StoredSubscriptions::WantedForTwin(const Pair& pair,
                                                                                  uint32_t id_of_authority) {
  const index::GroupDefinition& group = pair.group->definition;
  const Subscription* const place = AnyPlace(pair);
  const Definition* const stored = context_.state.subscriptions().Find({group.name, id_of_authority});
  if (place == nullptr) return std::nullopt;
  if (const Definition* const live = context_.state.subscriptions().FindLive(group, id_of_authority)) {
    const Definition* const own = context_.state.subscriptions().FindLive(group, pair.topic->definition.topic_id);
    if (own == nullptr || own->start >= live->start || own->version <= live->earlier_removed) return std::nullopt;
    Definition earlier = *live;
    earlier.start = own->start;
    return earlier;
  }
  return Definition{.group = group.name,
                    .group_created = group.created,
                    .topic = pair.topic->definition.name,
                    .topic_id = id_of_authority,
                    .version = stored == nullptr ? 0 : stored->version,
                    .origin = OriginOf(*place),
                    .start = StartTimeOf(context_, *pair.group, pair.topic->definition.topic_id)};
}

}  // namespace fulmar::broker
