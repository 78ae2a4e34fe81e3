// The part of OffsetCore that says where topics are: on which shards they begin, how they leave one, and when message groups go on elsewhere.
#include <algorithm>
#include <map>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/common/base/status_fields.h"
#include "services/offset/offset_core.h"

namespace fulmar::offset {

using common::kShardThread;
using index::ClosedShard;
using index::HolderReport;
using index::TopicDefinition;

namespace {

constexpr size_t kTopicsAtOnce = 256;  // that leave a shard together, so that other changes come between

// `progress`: of one group on that shard.
bool IsDone(const ClosedShard& closed, const std::vector<index::QueueProgress>& progress, std::string_view instance) {
  for (size_t queue = 0; queue < closed.ends.size(); ++queue) {
    const bool done = closed.ends[queue] == 0 || std::any_of(progress.begin(), progress.end(), [&](const index::QueueProgress& entry) {
                        return entry.queue == static_cast<int32_t>(queue) && entry.instance == instance && index::IsDoneBelow(closed.ends[queue], entry);
                      });
    if (!done) return false;
  }
  return true;
}

// Each shard compacts by itself, and nothing carries the keys from one to another.
absl::Status CheckKeysStay(const TopicDefinition& now, const TopicDefinition& topic) {
  if (!topic.retention.latest_of_key) return absl::OkStatus();
  const std::vector<std::string> holders = index::HoldersOf(now);
  if (!now.retention.latest_of_key && holders.size() > 1) {
    return errors::BadRequest(absl::StrCat("topic '", topic.name, "' cannot be compacted while it is on ", absl::StrJoin(holders, ", "),
                                           ": each would keep its own latest message of a key. Give it one shard (--shards), and wait until it has left the others"));
  }
  if (std::is_permutation(topic.shards.begin(), topic.shards.end(), now.shards.begin(), now.shards.end())) return absl::OkStatus();
  return errors::BadRequest(absl::StrCat("topic '", topic.name, "' is compacted, so it stays with its keys on ", absl::StrJoin(now.shards, ", "),
                                         ". To move them, send them to a new topic on the other shard"));
}

absl::Status CheckAllCanLeave(const std::string& shard, const std::vector<TopicDefinition>& topics) {
  constexpr size_t kNamed = 10;
  std::vector<std::string> compacted, lite;
  for (const TopicDefinition& topic : topics) {
    if (!index::IsHeldBy(topic, shard)) continue;
    if (topic.retention.latest_of_key && compacted.size() < kNamed) compacted.push_back(topic.name);
    if (topic.type == index::TopicType::kLite && lite.size() < kNamed) lite.push_back(topic.name);
  }
  if (!lite.empty()) {
    return absl::FailedPreconditionError(absl::StrCat("shard '", shard, "' cannot be drained: it has the channels of lite topics (", absl::StrJoin(lite, ", "),
                                                      "), which cannot move. Go on with new topics on another shard, and delete these"));
  }
  if (compacted.empty()) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat("shard '", shard, "' cannot be drained: it has the only state of compacted topics (", absl::StrJoin(compacted, ", "),
                                                    "). Send their keys to new topics on another shard and delete them, or give the state up with --compact off"));
}

// The shard has messages under the topic's name that this service has lost track of. It takes no new ones unless the topic says so.
void AddHolderOfOlderMessages(const HolderReport& report, TopicDefinition& topic) {
  if (!index::IsHeldBy(topic, report.shard)) topic.closed.push_back({.shard = report.shard, .ends = report.ends});
  if (!index::HasMessageGroups(topic.type)) topic.queues = std::max(topic.queues, static_cast<int32_t>(report.ends.size()));
  topic.version = 0;  // it gets a new one in any case, so that it outranks the shard's own definition at the registries
}

absl::Status NoSuchTopic(uint32_t topic_id) { return errors::TopicNotFound(absl::StrCat("no topic has the id ", topic_id)); }

}  // namespace

// --- Where a topic may be.

std::vector<std::string> OffsetCore::ShardsInUse() const {
  std::vector<std::string> shards = state_.Shards();
  std::erase_if(shards, [this](const std::string& shard) {
    kShardThread.AssertHeld(env_.shard);
    return IsDraining(shard);
  });
  return shards;
}

absl::StatusOr<std::vector<std::string>> OffsetCore::PlacesFor(const TopicDefinition& topic) const {
  std::vector<std::string> shards = ShardsInUse();
  if (shards.empty()) return absl::UnavailableError("no broker has connected to the offset service yet");
  // On several, clients that choose the shard themselves would send a message group elsewhere whenever one of them is away.
  // Compaction and a dedup window also see only one shard.
  if (!index::HasMessageGroups(topic.type) && !topic.retention.latest_of_key && topic.dedup_window <= absl::ZeroDuration()) return shards;
  std::vector<std::string> running;
  for (const std::string& shard : shards) {
    if (!IsSilent(shard)) running.push_back(shard);
  }
  if (!running.empty()) shards = std::move(running);
  return std::vector<std::string>{shards[topic.topic_id % shards.size()]};
}

absl::Status OffsetCore::CheckShards(const TopicDefinition& topic, const std::vector<std::string>& now) const {
  const std::vector<std::string> known = state_.Shards();
  for (const std::string& shard : topic.shards) {
    if (absl::c_linear_search(now, shard)) continue;
    if (!absl::c_linear_search(known, shard))
      return errors::BadRequest(absl::StrCat("topic '", topic.name, "': there is no shard '", shard, "'; there are: ", absl::StrJoin(known, ", ")));
    if (IsDraining(shard))
      return WithReason(errors::BadRequest(absl::StrCat("topic '", topic.name, "': shard '", shard, "' is being drained")), Reason::kShardIsDrained);
  }
  if (topic.retention.latest_of_key && topic.shards.size() > 1 && now.empty()) {
    return errors::BadRequest(absl::StrCat("topic '", topic.name, "' is compacted, so it can be on only one shard, not on ", absl::StrJoin(topic.shards, ", ")));
  }
  if (index::HasMessageGroups(topic.type) && topic.shards.size() > 1 && topic.shards != now) {
    return errors::BadRequest(absl::StrCat("topic '", topic.name, "': because of its ", topic.type == index::TopicType::kLite ? "channels" : "message groups",
                                           ", it can be on only one shard, not on ", absl::StrJoin(topic.shards, ", ")));
  }
  return absl::OkStatus();
}

absl::Status OffsetCore::Move(const TopicDefinition& now, TopicDefinition& topic) const {
  std::erase_if(topic.shards, [this](const std::string& shard) {
    kShardThread.AssertHeld(env_.shard);
    return IsDraining(shard);
  });
  if (topic.shards.empty()) {
    FULMAR_ASSIGN_OR_RETURN(topic.shards, PlacesFor(now));
  }
  FULMAR_RETURN_IF_ERROR(CheckKeysStay(now, topic));
  if (topic.shards == now.shards) return absl::OkStatus();
  if (now.type == index::TopicType::kLite) {
    return errors::BadRequest(absl::StrCat("topic '", topic.name, "' is of type lite, so it stays with its channels and their positions on ", absl::StrJoin(now.shards, ", "),
                                           ", which must not be drained. For another shard, make a new topic"));
  }
  const bool groups = index::HasMessageGroups(now.type);
  if (groups && now.shards.size() > 1) {
    return errors::BadRequest(absl::StrCat("topic '", topic.name, "' stays on ", absl::StrJoin(now.shards, ", "), ": its message groups are spread over all of them"));
  }
  for (const std::string& shard : topic.shards) {
    const ClosedShard* const closed = index::FindClosed(topic, shard);
    if (closed == nullptr) continue;
    if (groups) {
      FULMAR_ASSIGN_OR_RETURN(const bool consumed, IsConsumed(*closed, topic.topic_id));
      if (!consumed) {
        return errors::BadRequest(
            absl::StrCat("topic '", topic.name, "' has just left shard '", shard, "', which still has older messages: it can come back when they are consumed"));
      }
    }
    std::erase_if(topic.closed, [&shard](const ClosedShard& closed) { return closed.shard == shard; });
  }
  for (const std::string& shard : now.shards) {
    if (!absl::c_linear_search(topic.shards, shard)) topic.closed.push_back({.shard = shard, .ends = {}});
  }
  return absl::OkStatus();
}

// --- What shards say.

void OffsetCore::ReportHolder(HolderReport report, index::Done<TopicDefinition> done) {
  WhenLeading([this, report = std::move(report), done = std::move(done)](absl::Status status) mutable {
    kShardThread.AssertHeld(env_.shard);
    if (status.ok()) status = index::CheckShardName(report.shard);
    const TopicDefinition* const topic = status.ok() ? state_.FindTopic(report.topic_id) : nullptr;
    if (status.ok() && topic == nullptr) status = NoSuchTopic(report.topic_id);
    if (!status.ok()) return std::move(done)(std::move(status));
    std::string name = topic->name, object = absl::StrCat("t", name);
    Change(
        std::move(object),
        [this, report = std::move(report)](DefinitionCounters& counters) {
          kShardThread.AssertHeld(env_.shard);
          return PlanReport(report, counters);
        },
        AnswerTopic(std::move(name), std::move(done)));
  });
}

bool OffsetCore::CountReadersKnow(const TopicDefinition& topic, const std::string& shard) {
  auto& versions = known_to_readers_[topic.topic_id];
  versions[shard] = topic.version;
  if (!absl::c_all_of(topic.shards, [&](const std::string& one) { return versions[one] == topic.version; })) return false;
  known_to_readers_.erase(topic.topic_id);
  return true;
}

PlanResult OffsetCore::PlanReport(const HolderReport& report, DefinitionCounters& counters) {
  const TopicDefinition* const now = state_.FindTopic(report.topic_id);
  if (now == nullptr || now->deleted) return NoSuchTopic(report.topic_id);
  TopicDefinition topic = *now;
  const auto closed = std::find_if(topic.closed.begin(), topic.closed.end(), [&](const ClosedShard& one) { return one.shard == report.shard; });
  switch (report.what) {
    case HolderReport::What::kHolds:
      if (!report.ends.empty()) {
        AddHolderOfOlderMessages(report, topic);
        break;
      }
      if (closed != topic.closed.end() || absl::c_linear_search(topic.shards, report.shard)) return std::nullopt;
      if (IsDraining(report.shard)) {
        topic.closed.push_back({.shard = report.shard, .ends = {}});
      } else {
        topic.shards.push_back(report.shard);
      }
      break;
    case HolderReport::What::kClosed:
      if (closed == topic.closed.end()) return std::nullopt;
      if (closed->ends.empty()) closed->ends = report.ends;
      // They change only when the shard's log was shortened.
      for (size_t i = 0; i < std::min(closed->ends.size(), report.ends.size()); ++i) closed->ends[i] = std::min(closed->ends[i], report.ends[i]);
      break;
    case HolderReport::What::kConsumed:  // groups that come later begin with what lies there, as long as the shard stays
      if (!IsDraining(report.shard) || topic.retention.latest_of_key) return std::nullopt;
      [[fallthrough]];
    case HolderReport::What::kLeaves:
      if (closed == topic.closed.end()) return std::nullopt;
      topic.closed.erase(closed);
      break;
    case HolderReport::What::kHasBroadcasters:
      topic.has_broadcasters = state_.format_version() >= kFormatWithKindsOfReaders;
      break;
    case HolderReport::What::kHasOrderedListeners:
      topic.has_ordered_listeners = state_.format_version() >= kFormatWithKindsOfReaders;
      break;
    case HolderReport::What::kReadersKnow:
      if (topic.earlier && report.version == topic.version && CountReadersKnow(topic, report.shard)) topic.earlier.reset();
      break;
  }
  FULMAR_RETURN_IF_ERROR(index::CheckTopic(topic));
  if (topic == *now) return std::nullopt;
  topic.version = NewVersion(counters);
  return Planned{log::RecordType::kTopicDefinition, Encode(TopicRecord{counters, std::move(topic)})};
}

void OffsetCore::HasCaughtUp(std::string shard, uint32_t topic_id, std::string group, std::string instance, index::Done<bool> done) {
  WhenLeading([this, shard = std::move(shard), topic_id, group = std::move(group), instance = std::move(instance),
               done = std::move(done)](absl::Status status) mutable {
    kShardThread.AssertHeld(env_.shard);
    // Without a topic, the question is whether the group has nothing to do on any other shard.
    if (status.ok() && topic_id == 0) return std::move(done)(!state_.HasProgressElsewhere(shard, group));
    const TopicDefinition* const topic = status.ok() ? state_.FindTopic(topic_id) : nullptr;
    if (status.ok() && topic == nullptr) status = NoSuchTopic(topic_id);
    if (!status.ok()) return std::move(done)(std::move(status));
    std::move(done)(IsDoneBefore(shard, *topic, group, instance));
  });
}

absl::StatusOr<bool> OffsetCore::IsDoneBefore(std::string_view shard, const TopicDefinition& topic, std::string_view group, std::string_view instance) const {
  for (const ClosedShard& closed : topic.closed) {
    if (closed.shard == shard) return true;
    if (closed.ends.empty()) return false;
    FULMAR_ASSIGN_OR_RETURN(std::vector<index::QueueProgress> progress, state_.ReadProgress(RowsOfHolder(closed.shard), group, topic.topic_id));
    if (!IsDone(closed, index::MergeChanges(std::move(progress)), instance)) return false;
  }
  return true;
}

absl::StatusOr<bool> OffsetCore::IsConsumed(const ClosedShard& closed, uint32_t topic_id) const {
  if (closed.ends.empty()) return false;
  for (const index::GroupDefinition& group : state_.Groups()) {
    FULMAR_ASSIGN_OR_RETURN(std::vector<index::QueueProgress> progress, state_.ReadProgress(RowsOfHolder(closed.shard), group.name, topic_id));
    progress = index::MergeChanges(std::move(progress));
    // A broadcast group may have thousands of instances, each with all queues.
    std::map<std::string_view, std::vector<index::QueueProgress>> by_instance;
    for (const index::QueueProgress& entry : progress) by_instance[entry.instance].push_back(entry);
    for (const auto& [instance, own] : by_instance) {
      if (!IsDone(closed, own, instance)) return false;
    }
  }
  return true;
}

// --- Shards that are to be empty.

void OffsetCore::DrainShard(std::string shard, bool drain, index::DoneStatus done) {
  WhenLeading([this, shard = std::move(shard), drain, done = std::move(done)](absl::Status status) mutable {
    kShardThread.AssertHeld(env_.shard);
    const std::vector<std::string> in_use = ShardsInUse();
    if (status.ok() && !ProjectedClaim(shard).has_value()) {
      status = absl::NotFoundError(absl::StrCat("there is no shard '", shard, "'; there are: ", absl::StrJoin(state_.Shards(), ", ")));
    }
    if (status.ok() && drain && in_use == std::vector<std::string>{shard}) {
      status = absl::FailedPreconditionError(absl::StrCat("shard '", shard, "' is the only one in use, so its topics could not go anywhere"));
    }
    if (status.ok() && drain) status = CheckAllCanLeave(shard, state_.Topics());
    if (!status.ok()) return std::move(done)(std::move(status));
    MarkDrain(shard, drain, [this, shard, drain, done = std::move(done)](absl::Status stored) mutable {
      kShardThread.AssertHeld(env_.shard);
      if (!stored.ok() || !drain) return std::move(done)(std::move(stored));
      auto leaving = std::make_shared<Leaving>();
      for (const TopicDefinition& topic : state_.Topics()) {
        if (absl::c_linear_search(topic.shards, shard)) leaving->topics.push_back(topic.name);
      }
      leaving->done = std::move(done);
      MoveSome(std::move(leaving));
    });
  });
}

void OffsetCore::MoveSome(std::shared_ptr<Leaving> leaving) {
  if (leaving->topics.empty() || !leaving->status.ok()) return std::move(leaving->done)(leaving->status);
  const size_t count = std::min(kTopicsAtOnce, leaving->topics.size());
  leaving->under_way = count;
  const std::vector<std::string> names(leaving->topics.end() - static_cast<ptrdiff_t>(count), leaving->topics.end());
  leaving->topics.resize(leaving->topics.size() - count);
  for (const std::string& name : names) {
    Change(
        absl::StrCat("t", name),
        [this, name](DefinitionCounters& counters) -> absl::StatusOr<std::optional<Planned>> {
          kShardThread.AssertHeld(env_.shard);
          const TopicDefinition* const topic = state_.FindTopic(name);
          if (topic == nullptr) return std::nullopt;  // deleted
          return PlanUpdateTopic(*topic, counters);
        },
        [this, leaving](const absl::Status& status) {
          kShardThread.AssertHeld(env_.shard);
          leaving->status.Update(status);
          if (--leaving->under_way == 0) MoveSome(leaving);
        });
  }
}

}  // namespace fulmar::offset
