#include "services/mirror/rocketmq_source.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "services/classic/wire/properties.h"
#include "services/classic/wire/stored_message.h"
#include "services/common/base/status.h"
#include "services/mirror/loose_json.h"

namespace fulmar::mirror {
namespace {

// Requests that Fulmar's own brokers need not know.
constexpr classic::RequestCode kAskProducers{328}, kAskRequestModes{402};
constexpr int32_t kVersionWithProducers = 401, kVersionWithPop = 413;  // 4.9.4 and 5.0.0

ConnectedGroup GroupOfClients(const nlohmann::json& clients) {
  ConnectedGroup group;
  for (const nlohmann::json& client : clients)
    group.clients.emplace(TextIn(client, "language"), NumberIn(client, "version"));
  return group;
}

ConnectedGroup GroupOfConsumers(const nlohmann::json& answer) {
  ConnectedGroup group = GroupOfClients(ListIn(answer, "connectionSet"));
  group.broadcasts = TextIn(answer, "messageModel") == "BROADCASTING";
  for (const nlohmann::json& subscription : ObjectIn(answer, "subscriptionTable")) {
    group.topics.insert(TextIn(subscription, "topic"));
    group.has_filter_class |= FlagIn(subscription, "classFilterMode");
  }
  return group;
}

Request AskForConsumers(const std::string& group) {
  return {.code = classic::kGetConsumerConnectionList,
          .fields = {{"consumerGroup", group}},
          .expected = {classic::kConsumerNotOnline}};
}

}  // namespace

absl::StatusOr<classic::Frame> RocketMqSource::Call(const std::string& broker, const Request& request) {
  const std::string& address = masters_[broker];
  absl::StatusOr<classic::Frame> answer = address.empty()
                                              ? absl::UnavailableError("the name server knows no master of it")
                                              : caller_.Call(address, request);
  if (!answer.ok()) return Annotate(answer.status(), absl::StrCat("RocketMQ's broker '", broker, "'"));
  return answer;
}

absl::StatusOr<RocketMqSource::Brokers> RocketMqSource::FindBrokers() {
  const absl::StatusOr<classic::Frame> answer = caller_.CallNameServer({classic::kGetBrokerClusterInfo});
  if (!answer.ok()) return Annotate(answer.status(), "RocketMQ's name server");
  FULMAR_ASSIGN_OR_RETURN(const nlohmann::json info, ParseLooseJson(answer->body.view(), "RocketMQ's list of brokers"));
  Brokers brokers{.masters = MastersOf(ObjectIn(info, "brokerAddrTable")), .clusters = {}};
  if (brokers.masters.empty()) return absl::UnavailableError("RocketMQ's name server knows no broker");
  for (const auto& cluster : ObjectIn(info, "clusterAddrTable").items()) brokers.clusters.insert(cluster.key());
  return brokers;
}

absl::StatusOr<BrokerContents> RocketMqSource::ContentsOf(const std::string& broker) {
  // Positions first, so that their topics and groups are known.
  FULMAR_ASSIGN_OR_RETURN(const classic::Frame positions, Call(broker, {classic::kGetAllConsumerOffset}));
  FULMAR_ASSIGN_OR_RETURN(const classic::Frame topics, Call(broker, {classic::kGetAllTopicConfig}));
  FULMAR_ASSIGN_OR_RETURN(const classic::Frame groups, Call(broker, {classic::kGetAllSubscriptionGroupConfig}));
  absl::StatusOr<BrokerContents> contents =
      BrokerContents::Parse(broker, {topics.body.view(), groups.body.view(), positions.body.view()});
  if (!contents.ok()) return Annotate(contents.status(), absl::StrCat("RocketMQ's broker '", broker, "'"));
  for (const auto& [name, group] : contents->groups) {
    if (IsSystemGroup(name) || !HasOwnRetries(group)) continue;
    FULMAR_ASSIGN_OR_RETURN(const nlohmann::json consumers, Ask(broker, AskForConsumers(name)));
    if (!consumers.empty()) contents->subscribed[name] = GroupOfConsumers(consumers).topics;
  }
  return contents;
}

absl::StatusOr<nlohmann::json> RocketMqSource::Ask(const std::string& broker, const Request& request) {
  FULMAR_ASSIGN_OR_RETURN(const classic::Frame answer, Call(broker, request));
  if (answer.code != classic::kSuccess) return nlohmann::json::object();
  return ParseLooseJson(answer.body.view(),
                        absl::StrCat("the answer of broker '", broker, "' to request ", request.code));
}

absl::StatusOr<BrokerFacts> RocketMqSource::FactsOf(const std::string& broker, const BrokerContents& contents) {
  FULMAR_ASSIGN_OR_RETURN(const classic::Frame config, Call(broker, {classic::kGetBrokerConfig}));
  BrokerFacts facts{.settings = ParseBrokerSettings(config.body.view()),
                    .hides_producers = config.version < kVersionWithProducers};
  // Early versions of 4.9 do not answer a request that they do not know.
  const auto ask_since = [&](int32_t version, classic::RequestCode code) -> absl::StatusOr<nlohmann::json> {
    if (config.version < version) return nlohmann::json::object();
    return Ask(broker, {.code = code, .expected = {classic::kRequestCodeNotSupported}});
  };
  FULMAR_ASSIGN_OR_RETURN(const nlohmann::json producers, ask_since(kVersionWithProducers, kAskProducers));
  for (const auto& group : ObjectIn(producers, "data").items()) {
    if (group.key() != "CLIENT_INNER_PRODUCER" && !group.value().empty())
      facts.producers[group.key()] = GroupOfClients(group.value());
  }
  for (const auto& [group, settings] : contents.groups) {
    if (IsSystemGroup(group)) continue;
    FULMAR_ASSIGN_OR_RETURN(const nlohmann::json consumers, Ask(broker, AskForConsumers(group)));
    if (!consumers.empty()) facts.consumers[group] = GroupOfConsumers(consumers);
  }
  FULMAR_ASSIGN_OR_RETURN(const nlohmann::json modes, ask_since(kVersionWithPop, kAskRequestModes));
  for (const nlohmann::json& of_topic : ObjectIn(modes, "messageRequestModeMap")) {
    for (const nlohmann::json& mode : of_topic) {
      if (TextIn(mode, "mode") == "POP") facts.popped.emplace(TextIn(mode, "consumerGroup"), TextIn(mode, "topic"));
    }
  }
  return facts;
}

absl::StatusOr<Source::Pulled> RocketMqSource::Pull(const SourceQueue& queue, int64_t offset) {
  const Request request{
      .code = classic::kPullMessage,
      .fields = {{"consumerGroup", "TOOLS_CONSUMER"},
                 {"topic", queue.topic},
                 {"queueId", absl::StrCat(queue.id)},
                 {"queueOffset", absl::StrCat(offset)},
                 {"maxMsgNums", "256"},
                 {"sysFlag", "4"},  // it has a filter, does not wait, and saves no offset
                 {"commitOffset", "0"},
                 {"suspendTimeoutMillis", "0"},
                 {"subscription", "*"},
                 {"subVersion", "0"},
                 {"expressionType", "TAG"}},
      .expected = {classic::kPullNotFound, classic::kPullRetryImmediately, classic::kPullOffsetMoved}};
  FULMAR_ASSIGN_OR_RETURN(const classic::Frame answer, Call(queue.broker, request));
  Pulled pulled{.messages = std::string(answer.body.view()), .connection = caller_.connection()};
  FULMAR_ASSIGN_OR_RETURN(pulled.next, answer.fields.Number("nextBeginOffset"));
  FULMAR_ASSIGN_OR_RETURN(pulled.min, answer.fields.Number("minOffset"));
  FULMAR_ASSIGN_OR_RETURN(pulled.end, answer.fields.Number("maxOffset"));
  return pulled;
}

absl::StatusOr<bool> RocketMqSource::HasRequests(const SourceQueue& queue) {
  constexpr int64_t kLookedAt = 32;  // RocketMQ answers a pull with no more.
  FULMAR_ASSIGN_OR_RETURN(const Range range, RangeFrom(queue, 0));
  if (range.size() == 0) return false;
  FULMAR_ASSIGN_OR_RETURN(const Pulled pulled, Pull(queue, std::max(range.first, range.end - kLookedAt)));
  for (std::string_view bytes = pulled.messages; !bytes.empty();) {
    FULMAR_ASSIGN_OR_RETURN(const classic::StoredMessage message, classic::TakeStoredMessage(bytes));
    if (!FindProperty(classic::ParseProperties(message.properties), classic::property::kReplyToClient).empty())
      return true;
  }
  return false;
}

absl::StatusOr<int64_t> RocketMqSource::OffsetNear(const SourceQueue& queue, int64_t time_ms) {
  const Request request{
      classic::kSearchOffsetByTimestamp,
      {{"topic", queue.topic}, {"queueId", absl::StrCat(queue.id)}, {"timestamp", absl::StrCat(time_ms)}}};
  FULMAR_ASSIGN_OR_RETURN(const classic::Frame answer, Call(queue.broker, request));
  return answer.fields.Number("offset");
}

absl::StatusOr<Source::Range> RocketMqSource::RangeFrom(const SourceQueue& queue, int64_t offset) {
  const auto ask = [&](classic::RequestCode code) -> absl::StatusOr<int64_t> {
    FULMAR_ASSIGN_OR_RETURN(const classic::Frame answer,
                            Call(queue.broker, {code, {{"topic", queue.topic}, {"queueId", absl::StrCat(queue.id)}}}));
    return answer.fields.Number("offset");
  };
  offset = std::max<int64_t>(offset, 0);
  FULMAR_ASSIGN_OR_RETURN(const int64_t end, ask(classic::kGetMaxOffset));
  if (end <= offset) return Range{end, end};
  FULMAR_ASSIGN_OR_RETURN(const int64_t min, ask(classic::kGetMinOffset));
  return Range{std::clamp(min, offset, end), end};
}

}  // namespace fulmar::mirror
