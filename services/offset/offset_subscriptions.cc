// The part of OffsetCore that keeps the cluster's format version, and the subscriptions that came with version 2.
#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/offset/offset_core.h"

namespace fulmar::offset {

using common::kShardThread;
using index::SubscriptionDefinition;

namespace {

// Leaves out those of deleted topics and groups. A topic that has come back may have another name than they store.
std::vector<SubscriptionDefinition> ShownPage(const OffsetState& state, index::SubscriptionPage page) {
  std::vector<SubscriptionDefinition> shown;
  while (shown.empty()) {
    std::vector<SubscriptionDefinition> rows = state.subscriptions().Page(page);
    if (rows.empty()) break;
    page.after = rows.back().id();
    for (SubscriptionDefinition& row : rows) {
      if (const index::TopicDefinition* const topic = state.FindTopic(row.topic_id)) row.topic = topic->name;
      if (!index::IsHiddenName(row.topic) && !index::IsHiddenName(row.group)) shown.push_back(std::move(row));
    }
  }
  return shown;
}

}  // namespace

// --- The format version.

uint32_t OffsetCore::FormatVersionOrZero() const {
  const bool is_new = state_.format_version() == kFirstFormatVersion && state_.GetSizes().shards == 0;
  return is_new ? 0 : state_.format_version();
}

absl::Status OffsetCore::CheckFormat(const index::ShardLog& shard) const {
  if (shard.format_version > kNewestFormatVersion) {
    return absl::FailedPreconditionError(absl::StrCat(
        "shard '", shard.name, "' has format version ", shard.format_version,
        ", and the program of the offset service knows versions up to ", kNewestFormatVersion, ": upgrade it"));
  }
  if (shard.newest_format_version >= state_.format_version()) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat(
      "the cluster has format version ", state_.format_version(), ", and the program of shard '", shard.name,
      "' knows versions up to ", shard.newest_format_version, ": start it with the newer program"));
}

// An empty service may also belong to an old cluster whose upgrade is not final. Then its shards are not empty.
void OffsetCore::TakeFormatOf(const index::ShardLog& claimant) {
  uint32_t version = claimant.format_version;
  if (FormatVersionOrZero() == 0 && pending_claims_.empty() && claimant.is_empty)
    version = std::max(version, std::min(options_.first_format_version, claimant.newest_format_version));
  if (version <= state_.format_version()) return;
  Append(log::RecordType::kClusterFormat, index::EncodeFormatRecord(version), [](const absl::Status&) {});
}

void OffsetCore::RaiseFormat(uint32_t version, index::DoneStatus done) {
  const auto plan = [this, version](DefinitionCounters&) -> absl::StatusOr<std::optional<Planned>> {
    kShardThread.AssertHeld(env_.shard);
    if (version <= state_.format_version()) return std::nullopt;
    if (version > kNewestFormatVersion) {
      return absl::FailedPreconditionError(absl::StrCat("the offset service knows format versions up to ",
                                                        kNewestFormatVersion, ", not ", version, ": upgrade it first"));
    }
    return Planned{log::RecordType::kClusterFormat, index::EncodeFormatRecord(version)};
  };
  Change("f", plan, std::move(done), WhileRecovering::kAllowed);
}

// --- Subscriptions.

void OffsetCore::PutSubscription(SubscriptionDefinition wanted, index::Done<SubscriptionDefinition> done) {
  const index::SubscriptionId id = wanted.id();
  Change(
      absl::StrCat("s", id.topic_id, " ", id.group),
      [this, wanted = std::move(wanted)](DefinitionCounters& counters) {
        kShardThread.AssertHeld(env_.shard);
        return PlanSubscription(wanted, counters);
      },
      [this, id, done = std::move(done)](const absl::Status& status) mutable {
        kShardThread.AssertHeld(env_.shard);
        if (!status.ok()) return std::move(done)(status);
        const SubscriptionDefinition* const stored = state_.subscriptions().Find(id);
        if (stored == nullptr) return std::move(done)(absl::NotFoundError("its group or topic was deleted"));
        SubscriptionDefinition answer = *stored;
        if (const index::TopicDefinition* const topic = state_.FindTopic(id.topic_id)) answer.topic = topic->name;
        std::move(done)(std::move(answer));
      },
      WhileRecovering::kAllowed);  // Consumers need them, and shards give them back in this way.
}

std::optional<index::SubscriptionRemains> OffsetCore::RemainsOf(const SubscriptionDefinition& subscription,
                                                                const index::GroupDefinition& group,
                                                                const index::TopicDefinition& topic) const {
  if (state_.format_version() < kFormatWithSafeDefaults || options_.deleted.keep <= absl::ZeroDuration())
    return std::nullopt;
  const uint64_t generation = state_.subscriptions().GenerationOf(group, topic.topic_id);
  const absl::Time now = absl::FromUnixMicros(absl::ToUnixMicros(env_.clock.Now()));
  index::SubscriptionRemains remains{
      .deleted = now,
      .kept_until = absl::FromUnixMicros(absl::ToUnixMicros(now + options_.deleted.keep)),
      .filters = subscription.filters,
      .filters_set = subscription.filters_set,
      .first_generation = subscription.remains ? subscription.remains->first_generation : generation};
  // A queue without a position begins again at the subscription's start. Broadcast clients and the subscribers of
  // channels have positions of their own, which these cannot describe.
  if (group.mode == index::ConsumeMode::kBroadcast || index::SelectsChannels(group, topic)) return remains;
  for (const auto& [shard, holder] : holders_) {
    auto copies = state_.ReadProgress(RowsOfHolder(shard), group.name, topic.topic_id);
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

PlanResult OffsetCore::PlanSubscription(SubscriptionDefinition wanted, DefinitionCounters& counters) {
  if (state_.format_version() < kFormatWithSubscriptions) return index::SubscriptionsNeedFinalizing();
  if (state_.format_version() < kFormatWithLastingFilters && wanted.filters_set != absl::UnixEpoch())
    return index::SettingFiltersNeedsFinalizing();
  const index::GroupDefinition* const group = state_.FindGroup(wanted.group);
  // While an operator declared it, a shard has given the group back with its earlier time.
  if (!KeepsDeleted() && group != nullptr && group->created < wanted.group_created &&
      wanted.created == absl::UnixEpoch() && wanted.origin == index::SubscriptionOrigin::kOperator)
    index::MoveToGroup(group->created, wanted);
  if (group == nullptr || group->created != wanted.group_created || groups_being_deleted_.contains(wanted.group))
    return errors::ConsumerGroupNotFound(absl::StrCat("group '", wanted.group, "' does not exist"));
  const index::TopicDefinition* const topic = state_.FindTopic(wanted.topic_id);
  if (topic == nullptr || (!KeepsDeleted() && topic->name != wanted.topic) ||
      topics_being_deleted_.contains(wanted.topic_id))
    return errors::TopicNotFound(absl::StrCat("topic '", wanted.topic, "' does not exist"));

  const SubscriptionDefinition* const now = state_.subscriptions().Find(wanted.id());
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
    wanted.created = absl::FromUnixMicros(absl::ToUnixMicros(env_.clock.Now()));
    wanted.earlier_removed =
        now != nullptr && now->removed ? now->version : std::max(wanted.earlier_removed, state_.DeletionBefore(*group));
    // The shard that reports it may not have heard that the group's own start has changed.
    if (wanted.origin != index::SubscriptionOrigin::kOperator && wanted.start == group->created)
      wanted.start = index::StartOfSubscription(*group);
  }
  // Shards pass over lower versions, and the clock may have gone back since this service lost its data.
  if (wanted.version != index::kAnyVersion) counters.version = std::max(counters.version, wanted.version);
  wanted.version = NewVersion(counters);
  return Planned{log::RecordType::kSubscription, Encode(SubscriptionRecord{counters, std::move(wanted)})};
}

void OffsetCore::ListSubscriptions(index::SubscriptionPage page,
                                   index::Done<std::vector<SubscriptionDefinition>> done) {
  WhenLeading([this, page = std::move(page), done = std::move(done)](const absl::Status& status) mutable {
    kShardThread.AssertHeld(env_.shard);
    if (!status.ok()) return std::move(done)(status);
    if (FormatVersionOrZero() == kFirstFormatVersion) return std::move(done)(index::SubscriptionsNeedFinalizing());
    std::move(done)(ShownPage(state_, std::move(page)));
  });
}

}  // namespace fulmar::offset
