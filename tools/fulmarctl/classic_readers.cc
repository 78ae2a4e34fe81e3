#include "tools/fulmarctl/classic_readers.h"

#include <algorithm>
#include <cstdint>
#include <iostream>
#include <optional>

#include "absl/strings/str_cat.h"
#include "services/admin/whole_description.h"
#include "tools/fulmarctl/insight_commands.h"

namespace fulmar::ctl {
namespace {

std::string BacklogAtRisk(const admin::v1::DescribeTopicResponse& topic) {
  return absl::StrCat("new messages of topic ", topic.topic().name(), " can overtake up to ", topic.backlog_in_order(),
                      " that group ", topic.behind_in_order(), " may read in order");
}

std::string UnknownBacklog(const std::string& topic, const absl::Status& why) {
  return absl::StrCat("new messages of topic ", topic,
                      " may overtake a backlog that is read in order, which is not known: ", why.message());
}

bool Has(const google::protobuf::RepeatedPtrField<std::string>& names, const std::string& name) {
  return std::ranges::count(names, name) > 0;
}

bool MayBeReadInOrder(Session& session, const admin::v1::Topic& topic, const std::string& group) {
  if (topic.has_ordered_listeners() || HasMessageGroups(topic)) return true;
  admin::v1::DescribeGroupRequest request;
  request.set_name(group);
  const auto answer = CallAdmin(session, &admin::v1::AdminService::Stub::DescribeGroup, request);
  return !answer.ok() || answer->group().order() == admin::v1::DELIVERY_ORDER_FIFO;
}

void WarnOfOldRoutes(const admin::v1::Topic& topic) {
  if (!topic.has_ordered_listeners()) return;
  std::cerr << "warning: to keep the order of topic " << topic.name() << ", leave its producers paused until they have "
            << "the new route. That takes broker.route_lifetime, by default 35 s"
            << (topic.has_broadcasters() ? ", after its new queues have opened\n" : "\n");
}

void WarnOfFetchedMessages(const std::string& topic, const TopicDescription& described, const std::string& shard) {
  std::optional<int64_t> messages;
  const admin::v1::DescribeTopicResponse state = described.value_or(admin::v1::DescribeTopicResponse());
  for (const admin::v1::QueueState& queue : state.queues()) {
    if (queue.shard() == shard) messages = messages.value_or(0) + queue.next_offset() - queue.min_offset();
  }
  if (messages == 0) return;
  std::cerr << "warning: the drain waits only until the BROADCASTING consumers of topic " << topic
            << " have fetched its " << (messages ? absl::StrCat(*messages, " ") : "") << "messages on " << shard
            << ". They drop what they have not processed a minute later, so use --cancel if they are behind\n";
}

std::string RiskOfOwnOffsets(Session& session, const admin::v1::Topic& topic,
                             const admin::v1::ResetGroupOffsetRequest& reset) {
  if (!topic.has_broadcasters()) return "";
  admin::v1::DescribeGroupRequest request;
  request.set_name(reset.group());
  const auto group = CallAdmin(session, &admin::v1::AdminService::Stub::DescribeGroup, request);
  if (!group.ok() || group->group().mode() == admin::v1::CONSUME_MODE_BROADCAST) return "";
  if (group->client_ids_size() > group->guest_ids_size() && !Has(group->topics_without_progress(), reset.topic()))
    return "";
  return absl::StrCat("warning: BROADCASTING consumers have read topic ", reset.topic(),
                      ". They keep their own offsets, and no reset moves them. If they are of group ", reset.group(),
                      ", a reset only leaves a lag, which `fulmarctl subscription delete ", reset.group(), " ",
                      reset.topic(), " --force` removes\n");
}

std::string RiskOfReplay(Session& session, const admin::v1::Topic& topic, admin::v1::ResetGroupOffsetRequest reset) {
  if (reset.latest() || !topic.has_keys_moved()) return "";
  if (!MayBeReadInOrder(session, topic, reset.group())) return "";
  const auto whole = CallInsight(session, &InsightStub::PreviewReset, reset);
  *reset.mutable_time() = topic.keys_moved();
  const auto newer = CallInsight(session, &InsightStub::PreviewReset, reset);
  if (!whole.ok() || !newer.ok() || whole->again() <= newer->again()) return "";
  const std::string moved = TimeText(TimeOf(reset.time()));
  return absl::StrCat("warning: keys of topic ", reset.topic(), " last moved to other queues at ", moved,
                      ", so newer messages can overtake ", whole->again() - newer->again(),
                      " from before that. To end each key on its newest message, reset the group to each ",
                      "such change in turn, and let it catch up before each reset. The last one is --time ", moved,
                      "\n");
}

}  // namespace

TopicDescription DescriptionOf(Session& session, const std::string& topic) {
  admin::v1::DescribeTopicRequest request;
  request.set_name(topic);
  return CallAdmin(session, &admin::v1::AdminService::Stub::DescribeTopic, request);
}

void WarnOfNewOrder(const TopicDescription& before, const admin::v1::Topic& now) {
  if (!before.ok()) return void(std::cerr << "warning: " << UnknownBacklog(now.name(), before.status()) << "\n");
  const admin::v1::Topic& old = before->topic();
  if (old.queues() != now.queues() ||
      (!HasMessageGroups(now) && TimeOf(old.keys_moved()) != TimeOf(now.keys_moved()))) {
    if (const absl::Status whole = admin::CheckWhole(before); !whole.ok() && now.has_ordered_listeners()) {
      std::cerr << "warning: " << UnknownBacklog(now.name(), whole) << "\n";
    } else if (before->backlog_in_order() > 0) {
      std::cerr << "warning: " << BacklogAtRisk(*before) << "\n";
    }
    WarnOfOldRoutes(now);
  }
  if (old.queues() == now.queues() && std::ranges::is_permutation(old.shards(), now.shards())) return;
  if (now.has_broadcasters())
    std::cerr << "warning: if BROADCASTING consumers read topic " << now.name()
              << " in order, new messages can overtake their backlog, which only they know\n";
}

std::string RisksOfReset(Session& session, const admin::v1::ResetGroupOffsetRequest& reset) {
  const TopicDescription described = DescriptionOf(session, reset.topic());
  if (!described.ok()) return "";
  return RiskOfOwnOffsets(session, described->topic(), reset) + RiskOfReplay(session, described->topic(), reset);
}

absl::Status CheckReadersOfDrain(Session& session, const std::string& shard,
                                 const std::vector<admin::v1::Topic>& topics, Forced forced) {
  for (const admin::v1::Topic& topic : topics) {
    // Keys wait for the drained shard, but not for each other when they move between two that stay.
    const bool risks_order = topic.has_ordered_listeners() && topic.shards_size() > 2 && Has(topic.shards(), shard);
    if (!risks_order && !topic.has_broadcasters()) continue;
    const TopicDescription described = DescriptionOf(session, topic.name());
    if (topic.has_broadcasters()) WarnOfFetchedMessages(topic.name(), described, shard);
    if (!risks_order) continue;
    const absl::Status whole = admin::CheckWhole(described);
    if (!whole.ok() || described->backlog_in_order() > 0) {
      const std::string risk = whole.ok() ? BacklogAtRisk(*described) : UnknownBacklog(topic.name(), whole);
      const char* const remedy =
          whole.ok() ? "Pause the producers and let the group catch up" : "Ask a registry while all shards serve";
      if (forced == Forced::kNo)
        return absl::FailedPreconditionError(
            absl::StrCat(shard, " is not drained: ", risk, ". ", remedy, ", or add --force"));
      std::cerr << "warning: " << risk << "\n";
    }
    WarnOfOldRoutes(topic);
  }
  return absl::OkStatus();
}

}  // namespace fulmar::ctl
