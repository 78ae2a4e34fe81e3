#include "services/offset/definitions/subscriptions.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/base/errors.h"
#include "services/offset/definitions/refusals.h"

namespace fulmar::offset {

using index::SubscriptionDefinition;

namespace {

// A topic that has come back may have another name than its subscriptions store.
SubscriptionDefinition WithPresentName(SubscriptionDefinition row, const OffsetState& state) {
  if (const index::TopicDefinition* const topic = state.FindTopic(row.topic_id)) row.topic = topic->name;
  return row;
}

}  // namespace

void Subscriptions::List(index::SubscriptionPage page, index::Done<std::vector<SubscriptionDefinition>> done) const {
  std::vector<SubscriptionDefinition> shown;
  while (shown.empty()) {
    std::vector<SubscriptionDefinition> rows = context_.state.subscriptions().Page(page);
    if (rows.empty()) break;
    page.after = rows.back().id();
    for (SubscriptionDefinition& row : rows) {
      row = WithPresentName(std::move(row), context_.state);
      if (!index::IsHiddenName(row.topic) && !index::IsHiddenName(row.group)) shown.push_back(std::move(row));
    }
  }
  std::move(done)(std::move(shown));
}

void Subscriptions::Put(SubscriptionDefinition wanted, index::Done<SubscriptionDefinition> done) {
  const index::SubscriptionId id = wanted.id();
  auto finish = [this, id, done = std::move(done)](const absl::Status& status) mutable {
    if (!status.ok()) return std::move(done)(status);
    const SubscriptionDefinition* const stored = context_.state.subscriptions().Find(id);
    if (stored == nullptr) return std::move(done)(absl::NotFoundError("its group or topic was deleted"));
    std::move(done)(WithPresentName(*stored, context_.state));
  };
  rounds_.Add({.object = absl::StrCat("s", id.topic_id, " ", id.group),
               .plan = [this, wanted = std::move(wanted)](Round& round) { return PlanPut(wanted, round.counters); },
               .finish = std::move(finish),
               .runs_while_recovering = true});  // Consumers need them, and shards give them back in this way.
}

std::optional<index::SubscriptionRemains> Subscriptions::RemainsOf(const SubscriptionDefinition& subscription,
                                                                   const index::GroupDefinition& group,
                                                                   const index::TopicDefinition& topic) const {
  if (context_.state.format_version() < kFormatWithSafeDefaults ||
      context_.options.deleted.keep <= absl::ZeroDuration())
    return std::nullopt;
  const uint64_t generation = context_.state.subscriptions().GenerationOf(group, topic.topic_id);
  const absl::Time now = context_.Now();
  index::SubscriptionRemains remains{
      .deleted = now,
      .kept_until = absl::FromUnixMicros(absl::ToUnixMicros(now + context_.options.deleted.keep)),
      .filters = subscription.filters,
      .filters_set = subscription.filters_set,
      .first_generation = subscription.remains ? subscription.remains->first_generation : generation};
  // A queue without a position begins again at the subscription's start. Broadcast clients and the subscribers of
  // channels have positions of their own, which these cannot describe.
  if (group.mode == index::ConsumeMode::kBroadcast || index::SelectsChannels(group, topic)) return remains;
  for (const std::string& shard : claimants_.Heard()) {
    auto copies = context_.state.ReadProgress(claimants_.RowsOfPresent(shard), group.name, topic.topic_id);
    if (!copies.ok()) continue;
    for (const index::QueueProgress& progress : index::MergeChanges(*std::move(copies))) {
      if (progress.generation == generation && progress.instance.empty()) {
        remains.positions.push_back({.shard = shard,
                                     .queue = progress.queue,
                                     .offset = index::LowestOpen(progress),
                                     .skipped = progress.skipped});
      }
    }
  }
  constexpr size_t kAroundPosition = 24;
  size_t bytes = index::Encode(subscription).size();  // The other half is for filters that come later.
  std::erase_if(remains.positions, [&bytes](const index::SubscriptionRemains::Position& position) {
    return (bytes += position.shard.size() + position.skipped.size() + kAroundPosition) >
           index::kMaxSubscriptionBytes / 2;
  });
  return remains;
}

PlanResult Subscriptions::PlanPut(SubscriptionDefinition wanted, DefinitionCounters& counters) const {
  const index::GroupDefinition* const group = context_.state.FindGroup(wanted.group);
  if (group == nullptr || group->created != wanted.group_created || rounds_.IsEndingGroup(wanted.group))
    return NoSuchGroup(wanted.group);
  const index::TopicDefinition* const topic = context_.state.FindTopic(wanted.topic_id);
  if (topic == nullptr || rounds_.IsEndingTopic(wanted.topic_id)) return NoSuchTopic(wanted.topic);

  const SubscriptionDefinition* const now = context_.state.subscriptions().Find(wanted.id());
  if (now != nullptr) wanted.earlier_removed = std::max(wanted.earlier_removed, now->earlier_removed);
  if (now != nullptr && wanted.removed && wanted.version == index::kAnyVersion)
    wanted.remains = now->removed ? now->remains : RemainsOf(*now, *group, *topic);
  if (now != nullptr && (now->version > wanted.version || *now == wanted)) return std::nullopt;
  if (const size_t bytes = index::Encode(wanted).size(); bytes > index::kMaxSubscriptionBytes) {
    return errors::BadRequest(absl::StrCat("the filters of group '", wanted.group, "' in topic '", wanted.topic,
                                           "' have ", bytes, " bytes, and at most ", index::kMaxSubscriptionBytes,
                                           " can be stored"));
  }
  if (wanted.created == absl::UnixEpoch()) {
    wanted.created = context_.Now();
    wanted.earlier_removed = now != nullptr && now->removed
                                 ? now->version
                                 : std::max(wanted.earlier_removed, context_.state.DeletionBefore(*group));
    // The shard that reports it may not have heard that the group's own start has changed.
    if (wanted.origin != index::SubscriptionOrigin::kOperator && wanted.start == group->created)
      wanted.start = index::StartOfSubscription(*group);
  }
  // Shards pass over lower versions, and the clock may have gone back since this service lost its data.
  if (wanted.version != index::kAnyVersion) counters.version = std::max(counters.version, wanted.version);
  wanted.version = context_.NewVersion(counters);
  return Planned{log::RecordType::kSubscription, Encode(SubscriptionRecord{counters, std::move(wanted)})};
}

}  // namespace fulmar::offset
