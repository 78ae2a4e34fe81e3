#include "services/offset/shards/placement.h"

#include <algorithm>
#include <map>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/common/base/status_fields.h"

namespace fulmar::offset {

using index::ClosedShard;
using index::HolderReport;
using index::TopicDefinition;

namespace {

// `progress`: of one group on that shard.
bool IsDone(const ClosedShard& closed, const std::vector<index::QueueProgress>& progress, std::string_view instance) {
  for (size_t queue = 0; queue < closed.ends.size(); ++queue) {
    const bool done = closed.ends[queue] == 0 || std::ranges::any_of(progress, [&](const index::QueueProgress& entry) {
                        return entry.queue == static_cast<int32_t>(queue) && entry.instance == instance &&
                               index::IsDoneBelow(closed.ends[queue], entry);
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
    return errors::BadRequest(absl::StrCat("topic '", topic.name, "' cannot be compacted while it is on ",
                                           absl::StrJoin(holders, ", "),
                                           ": each would keep its own latest message of a key. Give it one shard "
                                           "(--shards), and wait until it has left the others"));
  }
  if (std::ranges::is_permutation(topic.shards, now.shards)) return absl::OkStatus();
  return errors::BadRequest(absl::StrCat("topic '", topic.name, "' is compacted, so it stays with its keys on ",
                                         absl::StrJoin(now.shards, ", "),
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
    return absl::FailedPreconditionError(absl::StrCat(
        "shard '", shard, "' cannot be drained: it has the channels of lite topics (", absl::StrJoin(lite, ", "),
        "), which cannot move. Go on with new topics on another shard, and delete these"));
  }
  if (compacted.empty()) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat(
      "shard '", shard, "' cannot be drained: it has the only state of compacted topics (",
      absl::StrJoin(compacted, ", "),
      "). Send their keys to new topics on another shard and delete them, or give the state up with --compact off"));
}

// The shard has messages under the topic's name that this service has lost track of. It takes no new ones unless the
// topic says so.
void AddHolderOfOlderMessages(const HolderReport& report, TopicDefinition& topic) {
  if (!index::IsHeldBy(topic, report.shard)) topic.closed.push_back({.shard = report.shard, .ends = report.ends});
  if (!index::HasMessageGroups(topic.type))
    topic.queues = std::max(topic.queues, static_cast<int32_t>(report.ends.size()));
  topic.version = 0;  // it gets a new one in any case, so that it outranks the shard's own definition at the registries
}

}  // namespace

absl::Status NoSuchTopic(uint32_t topic_id) {
  return errors::TopicNotFound(absl::StrCat("no topic has the id ", topic_id));
}

absl::StatusOr<std::vector<std::string>> Placement::PlacesFor(const TopicDefinition& topic) const {
  std::vector<std::string> shards = drains_.ShardsInUse();
  if (shards.empty()) return absl::UnavailableError("no broker has connected to the offset service yet");
  // On several, clients that choose the shard themselves would send a message group elsewhere whenever one of them is
  // away. Compaction and a dedup window also see only one shard.
  if (!index::HasMessageGroups(topic.type) && !topic.retention.latest_of_key &&
      topic.dedup_window <= absl::ZeroDuration())
    return shards;
  std::vector<std::string> running;
  for (const std::string& shard : shards) {
    if (!claimants_.IsSilent(shard)) running.push_back(shard);
  }
  if (!running.empty()) shards = std::move(running);
  return std::vector<std::string>{shards[topic.topic_id % shards.size()]};
}

absl::Status Placement::CheckShards(const TopicDefinition& topic, const std::vector<std::string>& now) const {
  const std::vector<std::string> known = context_.state.Shards();
  for (const std::string& shard : topic.shards) {
    if (absl::c_linear_search(now, shard)) continue;
    if (!absl::c_linear_search(known, shard))
      return errors::BadRequest(absl::StrCat("topic '", topic.name, "': there is no shard '", shard,
                                             "'; there are: ", absl::StrJoin(known, ", ")));
    if (drains_.IsDrained(shard))
      return WithReason(
          errors::BadRequest(absl::StrCat("topic '", topic.name, "': shard '", shard, "' is being drained")),
          Reason::kShardIsDrained);
  }
  if (topic.retention.latest_of_key && topic.shards.size() > 1 && now.empty()) {
    return errors::BadRequest(absl::StrCat("topic '", topic.name,
                                           "' is compacted, so it can be on only one shard, not on ",
                                           absl::StrJoin(topic.shards, ", ")));
  }
  if (index::HasMessageGroups(topic.type) && topic.shards.size() > 1 && topic.shards != now) {
    return errors::BadRequest(absl::StrCat("topic '", topic.name, "': because of its ",
                                           topic.type == index::TopicType::kLite ? "channels" : "message groups",
                                           ", it can be on only one shard, not on ",
                                           absl::StrJoin(topic.shards, ", ")));
  }
  return absl::OkStatus();
}

absl::Status Placement::Move(const TopicDefinition& now, TopicDefinition& topic) const {
  std::erase_if(topic.shards, [this](const std::string& shard) { return drains_.IsDrained(shard); });
  if (topic.shards.empty()) {
    FULMAR_ASSIGN_OR_RETURN(topic.shards, PlacesFor(now));
  }
  FULMAR_RETURN_IF_ERROR(CheckKeysStay(now, topic));
  if (topic.shards == now.shards) return absl::OkStatus();
  if (now.type == index::TopicType::kLite) {
    return errors::BadRequest(absl::StrCat(
        "topic '", topic.name, "' is of type lite, so it stays with its channels and their positions on ",
        absl::StrJoin(now.shards, ", "), ", which must not be drained. For another shard, make a new topic"));
  }
  const bool groups = index::HasMessageGroups(now.type);
  if (groups && now.shards.size() > 1) {
    return errors::BadRequest(absl::StrCat("topic '", topic.name, "' stays on ", absl::StrJoin(now.shards, ", "),
                                           ": its message groups are spread over all of them"));
  }
  for (const std::string& shard : topic.shards) {
    const ClosedShard* const closed = index::FindClosed(topic, shard);
    if (closed == nullptr) continue;
    if (groups) {
      FULMAR_ASSIGN_OR_RETURN(const bool consumed, IsConsumed(*closed, topic.topic_id));
      if (!consumed) {
        return errors::BadRequest(
            absl::StrCat("topic '", topic.name, "' has just left shard '", shard,
                         "', which still has older messages: it can come back when they are consumed"));
      }
    }
    std::erase_if(topic.closed, [&shard](const ClosedShard& closed) { return closed.shard == shard; });
  }
  for (const std::string& shard : now.shards) {
    if (!absl::c_linear_search(topic.shards, shard)) topic.closed.push_back({.shard = shard, .ends = {}});
  }
  return absl::OkStatus();
}

bool Placement::CountReadersKnow(const TopicDefinition& topic, const std::string& shard) {
  FULMAR_CHECK(topic.earlier.has_value(), "reports count only while readers may lack the new queues");
  auto& versions = known_to_readers_[topic.topic_id];
  versions[shard] = topic.version;
  if (!absl::c_all_of(topic.shards, [&](const std::string& one) { return versions[one] == topic.version; }))
    return false;
  known_to_readers_.erase(topic.topic_id);
  return true;
}

void Placement::TakeReport(const HolderReport& report, TopicDefinition& topic) {
  const auto closed = std::ranges::find(topic.closed, report.shard, &ClosedShard::shard);
  switch (report.what) {
    case HolderReport::What::kHolds:
      if (!report.ends.empty()) {
        AddHolderOfOlderMessages(report, topic);
        break;
      }
      if (closed != topic.closed.end() || absl::c_linear_search(topic.shards, report.shard)) return;
      if (drains_.IsDrained(report.shard)) {
        topic.closed.push_back({.shard = report.shard, .ends = {}});
      } else {
        topic.shards.push_back(report.shard);
      }
      break;
    case HolderReport::What::kClosed:
      if (closed == topic.closed.end()) return;
      if (closed->ends.empty()) closed->ends = report.ends;
      // They change only when the shard's log was shortened.
      for (size_t i = 0; i < std::min(closed->ends.size(), report.ends.size()); ++i)
        closed->ends[i] = std::min(closed->ends[i], report.ends[i]);
      break;
    case HolderReport::What::kConsumed:
      // Groups that come later begin with what lies there, as long as the shard stays.
      if (!drains_.IsDrained(report.shard) || topic.retention.latest_of_key) return;
      [[fallthrough]];
    case HolderReport::What::kLeaves:
      if (closed == topic.closed.end()) return;
      topic.closed.erase(closed);
      break;
    case HolderReport::What::kHasBroadcasters:
      topic.has_broadcasters = true;
      break;
    case HolderReport::What::kHasOrderedListeners:
      topic.has_ordered_listeners = true;
      break;
    case HolderReport::What::kReadersKnow:
      if (topic.earlier && report.version == topic.version && CountReadersKnow(topic, report.shard))
        topic.earlier.reset();
      break;
  }
}

absl::Status Placement::CheckDrain(const std::string& shard, bool drain) const {
  if (!claimants_.NewestClaim(shard).has_value()) {
    return absl::NotFoundError(
        absl::StrCat("there is no shard '", shard, "'; there are: ", absl::StrJoin(context_.state.Shards(), ", ")));
  }
  if (!drain) return absl::OkStatus();
  if (drains_.ShardsInUse() == std::vector<std::string>{shard}) {
    return absl::FailedPreconditionError(
        absl::StrCat("shard '", shard, "' is the only one in use, so its topics could not go anywhere"));
  }
  return CheckAllCanLeave(shard, context_.state.Topics());
}

void Placement::HasCaughtUp(const std::string& shard, uint32_t topic_id, const std::string& group,
                            const std::string& instance, index::Done<bool> done) const {
  const TopicDefinition* const topic = context_.state.FindTopic(topic_id);
  if (topic == nullptr) return std::move(done)(NoSuchTopic(topic_id));
  std::move(done)(IsDoneBefore(shard, *topic, group, instance));
}

absl::StatusOr<bool> Placement::IsDoneBefore(std::string_view shard, const TopicDefinition& topic,
                                             std::string_view group, std::string_view instance) const {
  for (const ClosedShard& closed : topic.closed) {
    if (closed.shard == shard) return true;
    if (closed.ends.empty()) return false;
    FULMAR_ASSIGN_OR_RETURN(std::vector<index::QueueProgress> progress,
                            context_.state.ReadProgress(claimants_.RowsOfPresent(closed.shard), group, topic.topic_id));
    if (!IsDone(closed, index::MergeChanges(std::move(progress)), instance)) return false;
  }
  return true;
}

absl::StatusOr<bool> Placement::IsConsumed(const ClosedShard& closed, uint32_t topic_id) const {
  if (closed.ends.empty()) return false;
  for (const index::GroupDefinition& group : context_.state.Groups()) {
    FULMAR_ASSIGN_OR_RETURN(std::vector<index::QueueProgress> progress,
                            context_.state.ReadProgress(claimants_.RowsOfPresent(closed.shard), group.name, topic_id));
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

}  // namespace fulmar::offset
