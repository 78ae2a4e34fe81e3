#include "services/classic/admin/admin_group_calls.h"

#include <algorithm>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/btree_set.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "services/classic/admin/admin_call.h"
#include "services/classic/base/message_reads.h"
#include "services/classic/consume/consume_members.h"
#include "services/classic/wire/group_settings.h"
#include "services/classic/wire/json_body.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/common/net/host_port.h"

namespace fulmar::classic {
namespace {

using index::GroupDefinition;
using nlohmann::json;
using FoundGroup = absl::StatusOr<GroupDefinition>;
using GroupState = absl::StatusOr<broker::GroupState>;

// ---- definitions

// What has another type counts as absent.
bool Flag(const json& object, const char* name, bool absent) {
  const auto found = object.find(name);
  return found != object.end() && found->is_boolean() ? found->get<bool>() : absent;
}

static_assert(kMostRetryDelays == index::kMaxRetryDelays);

index::ChannelMode WantedChannels(const json& config, index::ChannelMode before) {
  using Mode = index::ChannelMode;
  const std::string_view name = ChannelsOf(config, before == Mode::kAll         ? "all"
                                                   : before == Mode::kExclusive ? "exclusive"
                                                                                : "shared");
  return name == "all" ? Mode::kAll : name == "exclusive" ? Mode::kExclusive : Mode::kShared;
}

// Settings that Fulmar has. The others of this request say how RocketMQ's brokers do their work.
absl::StatusOr<GroupDefinition> WantedGroup(const json& config, GroupDefinition group) {
  json rest = config;
  if (const std::vector<std::string> lacking = TakeLackingGroupSettings(rest); !lacking.empty())
    return errors::BadRequest(
        absl::StrCat("group '", group.name, "': Fulmar does not have the setting ", absl::StrJoin(lacking, ", ")));
  const auto retries = config.find("retryMaxTimes");
  if (retries != config.end() && retries->is_number_integer()) {
    const auto times = retries->get<int64_t>();
    if (times < 0 || times >= index::kMaxAttempts)
      return errors::BadRequest(
          absl::StrCat("group '", group.name, "': retryMaxTimes ", times, ", expected 0 to ", index::kMaxAttempts - 1));
    group.retry.max_attempts = static_cast<int32_t>(times) + 1;
  }
  if (std::vector<absl::Duration> delays = RetryDelaysOf(config); !delays.empty())
    group.retry.delays = std::move(delays);
  // Tools say "false" by default, so it never turns off the order of message groups. It leaves that to the topics.
  const bool was_ordered = group.order == index::DeliveryOrder::kFifo;
  if (Flag(config, "consumeMessageOrderly", was_ordered) != was_ordered)
    group.order = was_ordered ? index::DeliveryOrder::kByTopic : index::DeliveryOrder::kFifo;
  group.suspended = !Flag(config, "consumeEnable", true);
  group.channels = WantedChannels(config, group.channels);
  return group;
}

absl::Status CheckNameIn(const json& config) {
  const std::string name = TextIn(config, "groupName");
  return name.empty() ? errors::BadRequest("the group's configuration has no groupName") : index::CheckGroupName(name);
}

auto AnswerDefinition(const Core& core, Reply reply) {
  return OnLoop<FoundGroup>(core.loop, [&core, reply = std::move(reply)](const FoundGroup& group) mutable {
    if (!group.ok()) return std::move(reply)(ErrorAnswer(group.status()));
    AnswerOnceGroupIsCurrent(core, group->name, std::move(reply));
  });
}

void UpdateGroup(const Core& core, index::DefinitionStore& definitions, absl::StatusOr<json> config, Reply reply) {
  if (const absl::Status named = config.ok() ? CheckNameIn(*config) : config.status(); !named.ok())
    return std::move(reply)(ErrorAnswer(named));
  const std::string name = TextIn(*config, "groupName");
  definitions.GetGroup(name, OnLoop<FoundGroup>(core.loop, [&core, &definitions, name, config = *std::move(config),
                                                            reply = std::move(reply)](const FoundGroup& known) mutable {
                         if (!known.ok() && !absl::IsNotFound(known.status()))
                           return std::move(reply)(ErrorAnswer(known.status()));
                         GroupDefinition base = known.ok() ? *known : GroupDefinition();
                         base.name = name;
                         absl::StatusOr<GroupDefinition> wanted = WantedGroup(config, std::move(base));
                         if (!wanted.ok()) return std::move(reply)(ErrorAnswer(wanted.status()));
                         if (!known.ok())
                           return definitions.EnsureGroup(*std::move(wanted), AnswerDefinition(core, std::move(reply)));
                         if (*wanted == *known) return AnswerOnceGroupIsCurrent(core, known->name, std::move(reply));
                         definitions.UpdateGroup(*std::move(wanted), AnswerDefinition(core, std::move(reply)));
                       }));
}

void UpdateGroups(const Core& core, index::DefinitionStore& definitions, const Call& call, Reply reply) {
  const auto update = [&core, &definitions](json config, Reply done) {
    UpdateGroup(core, definitions, absl::StatusOr<json>(absl::in_place, std::move(config)), std::move(done));
  };
  ForEachListed(call, "groupConfigList", update, std::move(reply));
}

void DeleteGroup(const Core& core, index::DefinitionStore& definitions, const Call& call, Reply reply) {
  absl::StatusOr<std::string> group = call.fields().Required("groupName");
  if (!group.ok()) return std::move(reply)(ErrorAnswer(group.status()));
  definitions.DeleteGroup(*group, OnLoop<absl::Status>(core.loop, [&core, group = *group, reply = std::move(reply)](
                                                                      const absl::Status& status) mutable {
    if (!status.ok() && !absl::IsNotFound(status)) return std::move(reply)(ErrorAnswer(status));
    AnswerOnceGroupIsCurrent(core, group, std::move(reply));
  }));
}

Answer NoSuchGroup(std::string_view group) {
  return ErrorAnswer(errors::ConsumerGroupNotFound(absl::StrCat("group '", group, "' does not exist")));
}

json ConfigOf(const GroupDefinition& group) {
  json config = {{"groupName", group.name},
                 {"consumeEnable", !group.suspended},
                 {"consumeBroadcastEnable", true},
                 {"consumeMessageOrderly", group.order == index::DeliveryOrder::kFifo},
                 {"retryQueueNums", 1},
                 {"retryMaxTimes", group.retry.max_attempts - 1}};
  if (group.channels == index::ChannelMode::kExclusive) config["attributes"]["lite.sub.model"] = "Exclusive";
  if (group.channels == index::ChannelMode::kAll) config["attributes"]["lite.sub.wildcard"] = "true";
  if (group.retry.delays.empty()) return config;
  std::vector<int64_t> levels(2, absl::ToInt64Milliseconds(group.retry.delays.front()));  // see RetryDelaysOf()
  for (const absl::Duration delay : group.retry.delays) levels.push_back(absl::ToInt64Milliseconds(delay));
  config["groupRetryPolicy"] = {{"type", "CUSTOMIZED"}, {"customizedRetryPolicy", {{"next", levels}}}};
  return config;
}

void GetAllGroupConfigs(const Core& core, index::DefinitionStore& definitions, Reply reply) {
  using All = absl::StatusOr<std::vector<GroupDefinition>>;
  definitions.ListGroups(OnLoop<All>(core.loop, [reply = std::move(reply)](const All& groups) mutable {
    if (!groups.ok()) return std::move(reply)(ErrorAnswer(groups.status()));
    json table = json::object();
    for (const GroupDefinition& group : *groups) table[group.name] = ConfigOf(group);
    std::move(reply)(JsonAnswer({{"subscriptionGroupTable", std::move(table)}}));
  }));
}

void GetGroupConfig(const Core& core, index::DefinitionStore& definitions, const Call& call, Reply reply) {
  absl::StatusOr<std::string> name = call.fields().Required("group");
  if (!name.ok()) return std::move(reply)(ErrorAnswer(name.status()));
  definitions.GetGroup(
      *name, OnLoop<FoundGroup>(core.loop, [name = *name, reply = std::move(reply)](const FoundGroup& group) mutable {
        if (absl::IsNotFound(group.status())) return std::move(reply)(NoSuchGroup(name));
        if (!group.ok()) return std::move(reply)(ErrorAnswer(group.status()));
        std::move(reply)(JsonAnswer(ConfigOf(*group)));
      }));
}

// ---- progress

// Messages that the group gets in a second from the topics of these queues.
double DeliveryRate(const broker::Traffic& traffic, const std::string& group,
                    const std::vector<broker::GroupQueueState>& queues) {
  absl::btree_set<std::string_view> topics;
  double rate = 0;
  for (const broker::GroupQueueState& queue : queues) {
    if (!topics.insert(queue.topic).second) continue;
    const broker::Traffic::Recent delivered = traffic.Of(queue.topic, group).in[broker::Traffic::kMinute];
    rate += delivered.PerSecond(delivered.messages);
  }
  return rate;
}

// With the time of the last message that the group has consumed in each queue.
void AnswerProgress(const Core& core, std::vector<broker::GroupQueueState> queues, double rate, Reply reply) {
  const auto table = std::make_shared<QueueTable>(core.shard_name);
  std::vector<MessagePlace> last;
  for (const broker::GroupQueueState& queue : queues)
    last.push_back({queue.topic, queue.queue, std::max<int64_t>(queue.cursor - 1, 0)});
  const auto take = [table, queues = std::move(queues)](size_t number, const broker::Delivered* message) {
    const broker::GroupQueueState& queue = queues[number];
    const bool has_consumed = message != nullptr && queue.cursor > 0;
    table->Add(queue.topic, queue.queue,
               json{{"brokerOffset", queue.next_offset},
                    {"consumerOffset", queue.cursor},
                    {"pullOffset", queue.cursor + queue.in_flight},
                    {"lastTimestamp", has_consumed ? StoredAtMs(*message) : 0}});
  };
  ReadMessages(core, std::move(last), take, [table, rate, reply = std::move(reply)]() mutable {
    Answer answer;
    answer.body = table->Text(absl::StrCat(R"(,"consumeTps":)", rate));
    std::move(reply)(std::move(answer));
  });
}

// `topic` empty: in all topics.
void GetProgress(const Core& core, const broker::Traffic& traffic, const std::string& group, const std::string& topic,
                 Reply reply) {
  auto answer = [&core, &traffic, group, topic, reply = std::move(reply)](const GroupState& state) mutable {
    if (absl::IsNotFound(state.status())) return std::move(reply)(NoSuchGroup(group));
    if (!state.ok()) return std::move(reply)(ErrorAnswer(state.status()));
    std::vector<broker::GroupQueueState> queues;
    for (const broker::GroupQueueState& queue : state->queues) {
      // Each client of a broadcast group has progress of its own, which has no place in this table.
      if (queue.client_id.empty() && (topic.empty() || queue.topic == topic)) queues.push_back(queue);
    }
    const double rate = DeliveryRate(traffic, group, queues);
    AnswerProgress(core, std::move(queues), rate, std::move(reply));
  };
  core.shard.DescribeGroup(group, OnLoop<GroupState>(core.loop, std::move(answer)));
}

void GetConsumeStats(const Core& core, const broker::Traffic& traffic, const Call& call, Reply reply) {
  const absl::StatusOr<std::string> group = call.fields().Required("consumerGroup");
  if (!group.ok()) return std::move(reply)(ErrorAnswer(group.status()));
  GetProgress(core, traffic, *group, std::string(call.fields().Text("topic")), std::move(reply));
}

void AnswerAllProgress(const Core& core, const broker::Traffic& traffic, const std::vector<broker::GroupLag>& lags,
                       Reply reply) {
  struct All {
    std::vector<std::string> groups, entries;
    int64_t lag = 0, in_flight = 0;
  };
  const auto all = std::make_shared<All>();
  for (const broker::GroupLag& lag : lags) {
    if (all->groups.empty() || all->groups.back() != lag.group) all->groups.push_back(lag.group);
    all->lag += lag.lag;
    all->in_flight += lag.in_flight;
  }
  const auto add = [&core, &traffic, all](size_t number, Reply done) {
    GetProgress(core, traffic, all->groups[number], "", [all, number, done = std::move(done)](Answer one) mutable {
      all->entries.push_back(absl::StrCat(R"({")", all->groups[number], R"(":[)", one.body, "]}"));
      std::move(done)(std::move(one));
    });
  };
  OneAfterTheOther(all->groups.size(), add, [all, reply = std::move(reply)](Answer answer) mutable {
    if (answer.code == kSuccess)
      answer.body = absl::StrCat(R"({"consumeStatsList":[)", absl::StrJoin(all->entries, ","), R"(],"totalDiff":)",
                                 all->lag, R"(,"totalInflightDiff":)", all->in_flight, "}");
    std::move(reply)(std::move(answer));
  });
}

void GetAllProgress(const Core& core, const broker::Traffic& traffic, Reply reply) {
  using Lags = absl::StatusOr<std::vector<broker::GroupLag>>;
  core.shard.CollectLag(OnLoop<Lags>(core.loop, [&core, &traffic, reply = std::move(reply)](const Lags& lags) mutable {
    if (!lags.ok()) return std::move(reply)(ErrorAnswer(lags.status()));
    AnswerAllProgress(core, traffic, *lags, std::move(reply));
  }));
}

// ---- clients

json ConnectionOf(const Contact& client) {
  return {{"clientId", client.client_id()},
          {"clientAddr", common::FormatHostPort({client.peer().ToText(), client.peer().port})},
          {"language", NameOf(client.language())},
          {"version", client.version()}};
}

json SubscriptionOf(const Subscription& subscription) {
  std::vector<std::string> tags;
  if (!subscription.is_sql && subscription.expression != "*") {
    for (const std::string_view tag : absl::StrSplit(subscription.expression, "||"))
      tags.emplace_back(absl::StripAsciiWhitespace(tag));
  }
  return {{"topic", subscription.topic},
          {"subString", subscription.expression},
          {"expressionType", subscription.is_sql ? "SQL92" : "TAG"},
          {"tagsSet", tags},
          {"codeSet", json::array()},
          {"subVersion", subscription.version},
          {"classFilterMode", false}};
}

// Members of both protocols. Those of gRPC have told the shard which topics they consume, but neither filters nor their
// addresses are kept there.
Answer ConsumersAnswer(const Clients& clients, const std::string& group, const GroupState& state) {
  json connections = json::array(), subscriptions = json::object();
  std::string type = "CONSUME_PASSIVELY", from = "CONSUME_FROM_LAST_OFFSET", model = "CLUSTERING";
  absl::btree_set<std::string> classic;
  clients.ForEach([&](const Contact& client) {
    const ConsumerGroup* const member = FindGroup(client, group);
    if (member == nullptr) return;
    // One Go client has a connection through each gateway that it has used lately.
    if (classic.insert(client.client_id()).second || client.language() != kGo)
      connections.push_back(ConnectionOf(client));
    for (const Subscription& each : member->subscriptions) subscriptions[each.topic] = SubscriptionOf(each);
    type = member->type;
    from = member->from;
    if (member->is_broadcast) model = "BROADCASTING";
  });
  if (state.ok()) {
    for (const std::string& id : state->clients) {
      if (!classic.insert(id).second) continue;
      connections.push_back(
          {{"clientId", id}, {"clientAddr", "gRPC"}, {"language", "OTHER"}, {"version", kOwnVersion}});
    }
    if (state->definition.mode == index::ConsumeMode::kBroadcast) model = "BROADCASTING";
    for (const broker::GroupQueueState& queue : state->queues) {
      if (!connections.empty() && !subscriptions.contains(queue.topic))
        subscriptions[queue.topic] = SubscriptionOf({.topic = queue.topic, .expression = "*"});
    }
  }
  if (connections.empty())
    return {.code = kConsumerNotOnline,
            .remark = absl::StrCat("no member of group '", group, "' is connected"),
            .fields = {},
            .body = {}};
  return JsonAnswer({{"connectionSet", connections},
                     {"subscriptionTable", subscriptions},
                     {"consumeType", type},
                     {"messageModel", model},
                     {"consumeFromWhere", from}});
}

void GetConsumers(const Core& core, const Clients& clients, const Call& call, Reply reply) {
  absl::StatusOr<std::string> group = call.fields().Required("consumerGroup");
  if (!group.ok()) return std::move(reply)(ErrorAnswer(group.status()));
  core.shard.DescribeGroup(*group, OnLoop<GroupState>(core.loop, [&clients, group = *group, reply = std::move(reply)](
                                                                     const GroupState& state) mutable {
    std::move(reply)(ConsumersAnswer(clients, group, state));
  }));
}

void GetProducers(const Clients& clients, const Call& call, Reply reply) {
  const absl::StatusOr<std::string> group = call.fields().Required("producerGroup");
  if (!group.ok()) return std::move(reply)(ErrorAnswer(group.status()));
  json connections = json::array();
  clients.ForEach([&](const Contact& client) {
    const std::vector<std::string>& groups = client.heartbeat().producer_groups;
    if (std::find(groups.begin(), groups.end(), *group) != groups.end()) connections.push_back(ConnectionOf(client));
  });
  if (!connections.empty()) return std::move(reply)(JsonAnswer({{"connectionSet", connections}}));
  std::move(reply)(ToolError(absl::StrCat("no producer of group '", *group, "' is connected")));
}

Answer AllProducersAnswer(const Clients& clients, absl::Time now) {
  json groups = json::object();
  clients.ForEach([&](const Contact& client) {
    json producer = ConnectionOf(client);
    producer["remoteIP"] = TextIn(producer, "clientAddr");
    producer["lastUpdateTimestamp"] = absl::ToUnixMillis(now);  // it is connected
    for (const std::string& group : client.heartbeat().producer_groups) groups[group].push_back(producer);
  });
  return JsonAnswer({{"data", std::move(groups)}});
}

}  // namespace

void AddAdminGroupCalls(Calls& calls, index::DefinitionStore& definitions, const Clients& clients,
                        const broker::Traffic& traffic) {
  const Core& core = calls.core();
  AddAdminCall(calls, kUpdateAndCreateSubscriptionGroup, "UPDATE_AND_CREATE_SUBSCRIPTIONGROUP",
               [&core, &definitions](const Call& call, Reply reply) {
                 UpdateGroup(core, definitions, ParseJsonBody(call.request.body.view(), "the group's configuration"),
                             std::move(reply));
               });
  AddAdminCall(calls, kUpdateAndCreateSubscriptionGroupList, "UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST",
               [&core, &definitions](const Call& call, Reply reply) {
                 UpdateGroups(core, definitions, call, std::move(reply));
               });
  AddAdminCall(
      calls, kGetAllSubscriptionGroupConfig, "GET_ALL_SUBSCRIPTIONGROUP_CONFIG",
      [&core, &definitions](const Call&, Reply reply) { GetAllGroupConfigs(core, definitions, std::move(reply)); });
  AddAdminCall(
      calls, kDeleteSubscriptionGroup, "DELETE_SUBSCRIPTIONGROUP",
      [&core, &definitions](const Call& call, Reply reply) { DeleteGroup(core, definitions, call, std::move(reply)); });
  AddAdminCall(calls, kGetSubscriptionGroupConfig, "GET_SUBSCRIPTIONGROUP_CONFIG",
               [&core, &definitions](const Call& call, Reply reply) {
                 GetGroupConfig(core, definitions, call, std::move(reply));
               });
  AddAdminCall(calls, kGetConsumeStats, "GET_CONSUME_STATS", [&core, &traffic](const Call& call, Reply reply) {
    GetConsumeStats(core, traffic, call, std::move(reply));
  });
  AddAdminCall(calls, kGetBrokerConsumeStats, "GET_BROKER_CONSUME_STATS",
               [&core, &traffic](const Call&, Reply reply) { GetAllProgress(core, traffic, std::move(reply)); });
  AddAdminCall(calls, kGetAllProducerInfo, "GET_ALL_PRODUCER_INFO", [&core, &clients](const Call&, Reply reply) {
    std::move(reply)(AllProducersAnswer(clients, core.clock.Now()));
  });
  AddAdminCall(
      calls, kGetConsumerConnectionList, "GET_CONSUMER_CONNECTION_LIST",
      [&core, &clients](const Call& call, Reply reply) { GetConsumers(core, clients, call, std::move(reply)); });
  AddAdminCall(calls, kGetProducerConnectionList, "GET_PRODUCER_CONNECTION_LIST",
               [&clients](const Call& call, Reply reply) { GetProducers(clients, call, std::move(reply)); });
}

}  // namespace fulmar::classic
