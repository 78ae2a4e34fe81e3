#include "services/classic/admin/name_server_calls.h"

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/btree_set.h"
#include "absl/strings/str_cat.h"
#include "services/classic/admin/admin_call.h"
#include "services/classic/admin/admin_topic_calls.h"
#include "services/common/errors.h"
#include "services/common/status.h"

namespace fulmar::classic {
namespace {

using nlohmann::json;
using Topics = absl::StatusOr<std::vector<index::TopicDefinition>>;
using Groups = absl::StatusOr<std::vector<index::GroupDefinition>>;

// Tools learn of groups by their retry topics, so each group has one in this list, also before a message has failed.
void ListTopics(common::Executor& loop, index::DefinitionStore& definitions, Reply reply) {
  definitions.ListTopics(OnLoop<Topics>(loop, [&loop, &definitions, reply = std::move(reply)](Topics topics) mutable {
    if (!topics.ok()) return std::move(reply)(ErrorAnswer(topics.status()));
    definitions.ListGroups(
        OnLoop<Groups>(loop, [topics = *std::move(topics), reply = std::move(reply)](const Groups& groups) mutable {
          if (!groups.ok()) return std::move(reply)(ErrorAnswer(groups.status()));
          absl::btree_set<std::string> names;
          for (const index::TopicDefinition& topic : topics) names.insert(topic.name);
          for (const index::GroupDefinition& group : *groups)
            names.insert(absl::StrCat(index::kRetryPrefix, group.name));
          std::move(reply)(JsonAnswer({{"topicList", names}}));
        }));
  }));
}

Answer ClusterAnswer(const std::string& cluster, const std::map<std::string, std::string>& brokers) {
  if (brokers.empty()) return ErrorAnswer(errors::HaNotAvailable("no broker is known here yet"));
  json table = json::object(), names = json::array();
  for (const auto& [name, address] : brokers) {
    table[name] = {{"brokerAddrs", {{"0", address}}}, {"brokerName", name}, {"cluster", cluster}};
    names.push_back(name);
  }
  return JsonAnswer({{"brokerAddrTable", table}, {"clusterAddrTable", {{cluster, names}}}});
}

// Every queue of every topic keeps its order here, so there is nothing to remember of ordered topics.
void PutConfig(const Call& call, Reply reply) {
  const std::string_view space = call.fields().Text("namespace");
  if (space == "ORDER_TOPIC_CONFIG") return std::move(reply)({});
  std::move(reply)(
      ErrorAnswer(errors::Unsupported(absl::StrCat("Fulmar keeps no configuration in the namespace '", space, "'"))));
}

void GetConfig(const Call& call, Reply reply) {
  std::move(reply)({.code = kQueryNotFound,
                    .remark = absl::StrCat("there is no value for the key '", call.fields().Text("key"), "'"),
                    .fields = {},
                    .body = {}});
}

}  // namespace

void AddNameServerCalls(CallTable& calls, common::Executor& loop, index::DefinitionStore& definitions,
                        std::string cluster, BrokersFor brokers) {
  AddAdminCall(calls, kGetBrokerClusterInfo, "GET_BROKER_CLUSTER_INFO",
               [cluster = std::move(cluster), brokers = std::move(brokers)](const Call& call, Reply reply) {
                 std::move(reply)(ClusterAnswer(cluster, brokers(*call.session)));
               });
  const auto list = [&loop, &definitions](const Call&, Reply reply) {
    ListTopics(loop, definitions, std::move(reply));
  };
  AddAdminCall(calls, kGetAllTopicListFromNameServer, "GET_ALL_TOPIC_LIST_FROM_NAMESERVER", list);
  AddAdminCall(calls, kGetTopicsByCluster, "GET_TOPICS_BY_CLUSTER", list);
  AddAdminCall(
      calls, kDeleteTopicInNameServer, "DELETE_TOPIC_IN_NAMESRV",
      [&loop, &definitions](const Call& call, Reply reply) { DeleteTopic(loop, definitions, call, std::move(reply)); });
  AddAdminCall(calls, kPutKvConfig, "PUT_KV_CONFIG", PutConfig);
  AddAdminCall(calls, kGetKvConfig, "GET_KV_CONFIG", GetConfig);
  AddAdminCall(calls, kDeleteKvConfig, "DELETE_KV_CONFIG", [](const Call&, Reply reply) { std::move(reply)({}); });
}

}  // namespace fulmar::classic
