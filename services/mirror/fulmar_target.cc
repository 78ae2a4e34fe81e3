#include "services/mirror/fulmar_target.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "services/classic/wire/route_json.h"
#include "services/common/base/status.h"
#include "services/mirror/loose_json.h"
#include "services/mirror/plan.h"

namespace fulmar::mirror {
namespace {

Request LookForTopic(const std::string& topic) {
  return {.code = classic::kGetTopicConfig, .fields = {{"topic", topic}}, .expected = {classic::kTopicNotExist}};
}

}  // namespace

absl::StatusOr<std::map<std::string, std::string>> FulmarTarget::FindShards() {
  FULMAR_ASSIGN_OR_RETURN(const classic::Frame answer, caller_.CallNameServer({classic::kGetBrokerClusterInfo}));
  FULMAR_ASSIGN_OR_RETURN(const nlohmann::json info, ParseLooseJson(answer.body.view(), "Fulmar's list of shards"));
  return MastersOf(ObjectIn(info, "brokerAddrTable"));
}

absl::StatusOr<classic::Frame> FulmarTarget::CallAnyShard(const Request& request) {
  FULMAR_ASSIGN_OR_RETURN(const auto shards, FindShards());
  absl::StatusOr<classic::Frame> said = absl::UnavailableError("Fulmar knows no shard");
  for (const auto& [shard, address] : shards) {
    if (!said.ok()) said = caller_.Call(address, request);
  }
  return said;
}

absl::StatusOr<std::vector<BrokerSettings>> FulmarTarget::SettingsOfShards() {
  FULMAR_ASSIGN_OR_RETURN(const auto shards, FindShards());
  std::vector<BrokerSettings> settings;
  for (const auto& [shard, address] : shards) {
    FULMAR_ASSIGN_OR_RETURN(const classic::Frame answer,
                            caller_.Call(address, {classic::kGetBrokerConfig, {{"bname", shard}}}));
    settings.push_back(ParseBrokerSettings(answer.body.view()));
  }
  return settings;
}

absl::Status FulmarTarget::Ensure(const Request& look, const Request& make) {
  FULMAR_ASSIGN_OR_RETURN(const classic::Frame known, CallAnyShard(look));
  return known.code == classic::kSuccess ? absl::OkStatus() : CallAnyShard(make).status();
}

absl::Status FulmarTarget::EnsureGroup(const std::string& group, const std::string& settings) {
  return Ensure({.code = classic::kGetSubscriptionGroupConfig,
                 .fields = {{"group", group}},
                 .expected = {classic::kSubscriptionNotExist}},
                {.code = classic::kUpdateAndCreateSubscriptionGroup, .body = settings});
}

absl::StatusOr<bool> FulmarTarget::HasTopic(const std::string& topic) {
  FULMAR_ASSIGN_OR_RETURN(const classic::Frame known, CallAnyShard(LookForTopic(topic)));
  return known.code == classic::kSuccess;
}

absl::Status FulmarTarget::EnsureTopic(const std::string& topic, std::string_view type, int64_t queues) {
  const std::string number = absl::StrCat(queues);
  return Ensure(LookForTopic(topic), {classic::kUpdateAndCreateTopic,
                                      {{"topic", topic},
                                       {"readQueueNums", number},
                                       {"writeQueueNums", number},
                                       {"attributes", absl::StrCat("+message.type=", type)}}});
}

absl::StatusOr<std::vector<TargetQueue>> FulmarTarget::Open(const std::string& topic, const TopicPlan& plan) {
  if (!IsOfGroup(topic))  // those come with their groups
    FULMAR_RETURN_IF_ERROR(EnsureTopic(topic, plan.type(), plan.queue_count()));
  FULMAR_ASSIGN_OR_RETURN(std::vector<TargetQueue> queues, Find(topic));
  if (plan.is_lite && !queues.front().is_lite)
    return absl::FailedPreconditionError(
        "it is a lite topic, but Fulmar has it with another type, which has no channels; delete it there");
  return queues;
}

absl::StatusOr<std::vector<TargetQueue>> FulmarTarget::Find(const std::string& topic) {
  std::string type;
  if (!IsOfGroup(topic)) {  // first, because asking for its route could make it
    FULMAR_ASSIGN_OR_RETURN(const classic::Frame known, CallAnyShard({classic::kGetTopicConfig, {{"topic", topic}}}));
    FULMAR_ASSIGN_OR_RETURN(const nlohmann::json config, ParseLooseJson(known.body.view(), "Fulmar's topic"));
    type = TextIn(ObjectIn(config, "attributes"), "message.type");
  }
  FULMAR_ASSIGN_OR_RETURN(const classic::Frame answer,
                          caller_.CallNameServer({classic::kGetRouteInfoByTopic, {{"topic", topic}}}));
  FULMAR_ASSIGN_OR_RETURN(const nlohmann::json route, ParseLooseJson(answer.body.view(), "Fulmar's route"));
  for (const auto& [shard, address] : MastersOf(ListIn(route, "brokerDatas"))) leaders_[shard] = address;
  std::vector<TargetQueue> found;
  for (const nlohmann::json& shard : ListIn(route, "queueDatas")) {
    const int64_t permission = NumberIn(shard, "perm");
    if ((permission & classic::kReadable) == 0) continue;  // a detour
    for (int32_t id = 0; id < NumberIn(shard, "readQueueNums"); ++id)
      found.push_back({topic, TextIn(shard, "brokerName"), id, (permission & classic::kWritable) != 0,
                       type == "PRIORITY", type == "LITE"});
  }
  if (std::none_of(found.begin(), found.end(), [](const TargetQueue& queue) { return queue.writable; }))
    return absl::UnavailableError("no shard of Fulmar takes its messages now");
  std::stable_sort(found.begin(), found.end(),
                   [](const TargetQueue& a, const TargetQueue& b) { return a.shard < b.shard; });
  return found;
}

absl::StatusOr<classic::Frame> FulmarTarget::CallAbout(const TargetQueue& queue, Request request) {
  request.fields.insert(request.fields.end(),
                        {{"topic", queue.topic}, {"bname", queue.shard}, {"queueId", absl::StrCat(queue.id)}});
  return caller_.Call(leaders_[queue.shard], request);
}

absl::Status FulmarTarget::Store(const TargetQueue& queue, std::string messages) {
  return CallAbout(queue, {.code = classic::kStoreCopies,
                           .fields = {{"lite", queue.is_lite ? "true" : "false"}},
                           .body = std::move(messages)})
      .status();
}

absl::Status FulmarTarget::Send(const TargetQueue& queue, const classic::StoredMessage& message) {
  return CallAbout(queue, {.code = classic::kSendMessage,
                           .fields = {{"producerGroup", "fulmar"},
                                      {"sysFlag", absl::StrCat(message.sys_flag)},
                                      {"flag", absl::StrCat(message.flag)},
                                      {"bornTimestamp", absl::StrCat(message.born_ms)},
                                      {"properties", std::string(message.properties)}},
                           .body = std::string(message.body)})
      .status();
}

absl::StatusOr<int64_t> FulmarTarget::End(const TargetQueue& queue) {
  FULMAR_ASSIGN_OR_RETURN(const classic::Frame answer, CallAbout(queue, {classic::kGetMaxOffset}));
  return answer.fields.Number("offset");
}

absl::StatusOr<TargetMark> FulmarTarget::MarkAt(const TargetQueue& queue, int64_t offset) {
  Request request{classic::kListOrigins,
                  {{"queueOffset", absl::StrCat(std::max<int64_t>(offset, 0))}, {"mark", "true"}}};
  if (offset < 0 && IsOfGroup(queue.topic)) request.expected = {classic::kTopicNotExist};  // its first message makes it
  FULMAR_ASSIGN_OR_RETURN(const classic::Frame answer, CallAbout(queue, std::move(request)));
  if (answer.code != classic::kSuccess) return TargetMark();
  FULMAR_ASSIGN_OR_RETURN(const nlohmann::json listed, ParseLooseJson(answer.body.view(), "Fulmar's list of origins"));
  const nlohmann::json& messages = ListIn(listed, "messages");
  if (messages.empty() || NumberIn(messages[0], "offset") != offset)
    return TargetMark{.topic_key = TextIn(listed, "topicKey")};
  return TargetMark{TextIn(listed, "topicKey"), offset, TextIn(messages[0], "origin"),
                    NumberIn(messages[0], "storeMs")};
}

absl::StatusOr<Target::Page> FulmarTarget::Origins(const TargetQueue& queue, int64_t offset) {
  FULMAR_ASSIGN_OR_RETURN(const classic::Frame answer,
                          CallAbout(queue, {classic::kListOrigins, {{"queueOffset", absl::StrCat(offset)}}}));
  FULMAR_ASSIGN_OR_RETURN(const nlohmann::json listed, ParseLooseJson(answer.body.view(), "Fulmar's list of origins"));
  Page page{.messages = {}, .next = NumberIn(listed, "next")};
  for (const nlohmann::json& message : ListIn(listed, "messages"))
    page.messages.emplace_back(NumberIn(message, "offset"), Origin::Parse(TextIn(message, "origin")));
  return page;
}

absl::StatusOr<Target::GroupPlace> FulmarTarget::EndConsumed(const std::string& group, const TargetQueue& queue,
                                                             const Consumed& consumed) {
  nlohmann::json body = {{"done", consumed.done}, {"ranges", consumed.ranges}};
  if (consumed.cursor) body["cursor"] = *consumed.cursor;
  if (consumed.forgets_consumer) body["forgetsConsumer"] = true;
  const Request request{.code = classic::kEndConsumedCopies,
                        .fields = {{"consumerGroup", group}},
                        .body = body.dump(),
                        .expected = {classic::kRequestCodeNotSupported}};
  FULMAR_ASSIGN_OR_RETURN(const classic::Frame answer, CallAbout(queue, request));
  if (answer.code != classic::kSuccess)
    return absl::FailedPreconditionError("Fulmar is older than this mirror, and cannot take its positions; upgrade it");
  FULMAR_ASSIGN_OR_RETURN(const nlohmann::json place, ParseLooseJson(answer.body.view(), "Fulmar's place of a group"));
  return GroupPlace{.cursor = place.contains("cursor") ? std::optional(NumberIn(place, "cursor")) : std::nullopt,
                    .end = NumberIn(place, "end"),
                    .done = NumberIn(place, "done"),
                    .acknowledged = NumberIn(place, "acknowledged"),
                    .has_members = FlagIn(place, "hasMembers"),
                    .had_consumer = FlagIn(place, "hadConsumer"),
                    .was_moved = FlagIn(place, "wasMoved")};
}

}  // namespace fulmar::mirror
