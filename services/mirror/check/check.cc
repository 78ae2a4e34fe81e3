#include "services/mirror/check/check.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "services/common/base/status.h"
#include "services/mirror/check/stored_users.h"
#include "services/mirror/definitions.h"
#include "services/mirror/differences.h"
#include "services/mirror/rocketmq_source.h"

namespace fulmar::mirror {
namespace {

constexpr classic::RequestCode kAskUsers{3005}, kAskPolicies{3010};

struct SourceCluster {
  Plan plan;
  std::map<std::string, BrokerFacts> brokers;
  std::vector<Account> accounts;  // that the brokers store

  bool AnyHas(const std::string& setting) const {
    return std::ranges::any_of(brokers, [&](const auto& broker) { return IsOn(broker.second.settings, setting); });
  }
};

absl::Status ReadStoredUsers(RocketMqSource& source, const std::string& broker, SourceCluster& cluster) {
  const BrokerSettings& settings = cluster.brokers[broker].settings;
  if (!IsOn(settings, "authenticationEnabled")) return absl::OkStatus();
  FULMAR_ASSIGN_OR_RETURN(const classic::Frame users, source.Call(broker, {kAskUsers}));
  StoredUsers answers{.users = users.body.view(), .policies = std::nullopt};
  classic::Frame policies;
  if (IsOn(settings, "authorizationEnabled")) {
    FULMAR_ASSIGN_OR_RETURN(policies, source.Call(broker, {kAskPolicies}));
    answers.policies = policies.body.view();
  }
  FULMAR_ASSIGN_OR_RETURN(const std::vector<Account> accounts, AccountsOf(broker, answers));
  cluster.accounts.insert(cluster.accounts.end(), accounts.begin(), accounts.end());
  return absl::OkStatus();
}

// Each broker stores its own users, but all shards of Fulmar have the same.
void DecideOnPartialUsers(SourceCluster& cluster) {
  const auto storing = std::ranges::count_if(
      cluster.brokers, [](const auto& broker) { return IsOn(broker.second.settings, "authenticationEnabled"); });
  std::map<std::string, int> brokers_of;
  for (const Account& account : cluster.accounts) ++brokers_of[account.name];
  for (Account& account : cluster.accounts) {
    if (brokers_of[account.name] < storing)
      account.Decide("brokers", "is missing on another broker, but in Fulmar their rights also hold for its topics");
  }
}

absl::StatusOr<SourceCluster> ReadCluster(const CheckInput& input, const common::Clock& clock) {
  RocketMqSource source(*input.source, clock);
  FULMAR_ASSIGN_OR_RETURN(const RocketMqSource::Brokers found, source.FindBrokers());
  source.Use(found.masters);
  SourceCluster cluster;
  std::map<std::string, BrokerContents> contents;
  for (const auto& [name, address] : found.masters) {
    FULMAR_ASSIGN_OR_RETURN(contents[name], source.ContentsOf(name));
    FULMAR_ASSIGN_OR_RETURN(cluster.brokers[name], source.FactsOf(name, contents[name]));
    FULMAR_RETURN_IF_ERROR(ReadStoredUsers(source, name, cluster));
  }
  DecideOnPartialUsers(cluster);
  cluster.plan = MakePlan(contents, found.clusters, input.topics);
  FULMAR_RETURN_IF_ERROR(CheckHasChosen(cluster.plan, input.topics));
  return cluster;
}

void Describe(const SourceCluster& cluster, CheckResult& result) {
  std::set<std::string> producers, consumers;
  for (const auto& [name, facts] : cluster.brokers) {
    result.brokers.push_back(name);
    for (const auto& [group, members] : facts.producers) producers.insert(group);
    for (const auto& [group, members] : facts.consumers) consumers.insert(group);
  }
  for (const auto& [name, topic] : cluster.plan.topics) result.topics += IsOfGroup(name) ? 0 : 1;
  result.groups = cluster.plan.groups.size();
  result.connected_groups = producers.size() + consumers.size();
  const auto bans_broadcast = [](const auto& group) { return group.second.bans_broadcast; };
  if (std::ranges::any_of(cluster.plan.groups, bans_broadcast))
    result.findings.insert(
        GoodToKnow("consumeBroadcastEnable",
                   "some groups forbid broadcast, as mqadmin does by default; Fulmar lets every group broadcast"));
  // The mirror copies no traces, but clients go on sending them.
  Plan defined = cluster.plan;
  if (cluster.AnyHas("traceTopicEnable")) defined.topics["RMQ_SYS_TRACE_TOPIC"].queues.insert(SourceQueue());
  result.definitions = DefinitionsOf(defined).file;
}

void ConvertUsers(const CheckInput& input, const SourceCluster& cluster, CheckResult& result) {
  const bool uses_file = cluster.AnyHas("aclEnable"), stores_users = cluster.AnyHas("authenticationEnabled");
  const auto decide = [&result](const char* id, const char* text) { result.findings.insert(Decision(id, text)); };
  if (cluster.AnyHas("authorizationEnabled") && !stores_users)
    decide("authorizationEnabled",
           "RocketMQ checks rights but no secrets, which Fulmar cannot do; write a file of users");
  if (!uses_file && !stores_users && input.acls.empty()) return;
  if (uses_file && input.acls.empty())
    decide("aclEnable", "RocketMQ has users in files; name plain_acl.yml and each file of conf/acl with --plain-acl");
  if (!uses_file && !input.acls.empty() && !cluster.brokers.empty())
    decide("aclEnable",
           "RocketMQ's brokers do not have aclEnable=true, but Fulmar would admit the users of --plain-acl and refuse "
           "programs without a user; leave the option out unless a proxy uses that file");
  std::vector<Account> accounts = cluster.accounts;
  for (const PlainAcl& acl : input.acls) {
    accounts.insert(accounts.end(), acl.accounts.begin(), acl.accounts.end());
    result.findings.insert(acl.findings.begin(), acl.findings.end());
  }
  if (uses_file && !input.acls.empty()) {
    const std::string own = input.source ? input.source->access_key : "";
    const auto is_own = [&own](const Account& account) { return account.name == own; };
    if (!own.empty() && std::ranges::none_of(accounts, is_own))
      decide("plain_acl.yml",
             "RocketMQ has admitted this check as a user that the files lack; copy all of them from a running broker");
    result.findings.insert(GoodToKnow(
        "plain_acl.yml",
        "the users are converted as the files have them, and were not compared with those of the running brokers"));
  }
  result.users = UsersFileOf(std::move(accounts));
  result.findings.merge(result.users->findings);
  result.findings.insert(
      GoodToKnow("admin", "in Fulmar, looking up messages and using mqadmin or the dashboard needs admin"));
  result.findings.insert(GoodToKnow("pub",
                                    "as in RocketMQ, consumers may reply to requests (DefaultCluster_REPLY_TOPIC), and "
                                    "the users of plain_acl.yml may send traces (RMQ_SYS_TRACE_TOPIC)"));
}

}  // namespace

absl::StatusOr<CheckResult> Check(const CheckInput& input, const common::Clock& clock) {
  CheckResult result;
  SourceCluster cluster;
  if (input.source) {
    FULMAR_ASSIGN_OR_RETURN(cluster, ReadCluster(input, clock));
    Describe(cluster, result);
    for (const BrokerConf& conf : input.confs) result.findings.merge(conf.CompareWith(cluster.brokers));
    if (input.source->tls)
      result.findings.insert(Decision("tls", "RocketMQ has TLS; set server.tls.certificate and server.tls.key"));
    result.findings.insert(
        GoodToKnow("clients", "only connected clients were checked, so run this while all programs are at work"));
  } else {
    for (const BrokerConf& conf : input.confs) cluster.brokers[conf.name].settings = conf.settings;
    result.findings.insert(Decision("cluster",
                                    "only files were read, and no topics, groups, clients or stored users; set "
                                    "mirror.source.endpoints to RocketMQ's name servers"));
  }
  for (const BrokerConf& conf : input.confs) result.findings.insert(conf.unclear.begin(), conf.unclear.end());
  result.findings.merge(DifferencesOf(cluster.plan, cluster.brokers, {input.defaults}));
  ConvertUsers(input, cluster, result);
  return result;
}

}  // namespace fulmar::mirror
