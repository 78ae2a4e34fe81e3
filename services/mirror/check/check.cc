#include "services/mirror/check/check.h"

#include <algorithm>
#include <concepts>
#include <map>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/classic/wire/cluster_name.h"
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
  Findings findings;              // about messages

  bool Any(const std::predicate<const BrokerSettings&> auto& holds) const {
    return std::ranges::any_of(brokers, [&](const auto& broker) { return holds(broker.second.settings); });
  }
  bool AnyHas(const std::string& setting) const {
    return Any([&](const BrokerSettings& settings) { return IsOn(settings, setting); });
  }
};

absl::Status ReadStoredUsers(RocketMqSource& source, const std::string& broker, SourceCluster& cluster) {
  const BrokerSettings& settings = cluster.brokers[broker].settings;
  if (!StoresUsers(settings)) return absl::OkStatus();
  FULMAR_ASSIGN_OR_RETURN(const classic::Frame users, source.Call(broker, {kAskUsers}));
  StoredUsers answers{.users = users.body.view(), .policies = std::nullopt, .version = users.version};
  classic::Frame policies;
  if (StoresPolicies(settings)) {
    FULMAR_ASSIGN_OR_RETURN(policies, source.Call(broker, {kAskPolicies}));
    answers.policies = policies.body.view();
  }
  FULMAR_ASSIGN_OR_RETURN(const std::vector<Account> accounts, AccountsOf(broker, answers));
  cluster.accounts.insert(cluster.accounts.end(), accounts.begin(), accounts.end());
  return absl::OkStatus();
}

// Each broker stores its own users, but all shards of Fulmar have the same.
void DecideOnPartialUsers(SourceCluster& cluster) {
  const auto storing =
      std::ranges::count_if(cluster.brokers, [](const auto& broker) { return StoresUsers(broker.second.settings); });
  std::map<std::string, int> brokers_of;
  for (const Account& account : cluster.accounts) ++brokers_of[account.name];
  for (Account& account : cluster.accounts) {
    if (brokers_of[account.name] < storing)
      account.Decide("brokers", "is missing on another broker, but in Fulmar their rights also hold for its topics");
  }
}

absl::Status LookForRequests(RocketMqSource& source, const std::string& name, const TopicPlan& topic,
                             Findings& findings) {
  for (const SourceQueue& queue : topic.queues) {
    if (topic.unreadable.contains(queue)) continue;
    const absl::StatusOr<bool> has = source.HasRequests(queue);
    if (!has.ok() && !absl::IsFailedPrecondition(has.status())) return has.status();
    if (!has.value_or(true)) continue;
    const std::string_view text = has.ok() ? kRequestsMoveTogether : "RocketMQ refuses to show whether it has requests";
    findings.insert(Decision(absl::StrCat("topic:", name, ":requests"), absl::StrCat("topic '", name, "': ", text)));
    break;
  }
  return absl::OkStatus();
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
  for (const auto& [name, topic] : cluster.plan.topics) {
    if (!IsOfGroup(name)) FULMAR_RETURN_IF_ERROR(LookForRequests(source, name, topic, cluster.findings));
  }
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
  result.findings = cluster.findings;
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

// A proxy tells neither name servers nor brokers that it is there, or what it checks.
void DecideOnProxy(const CheckInput& input, const SourceCluster& cluster, Findings& findings) {
  const auto is_of_version_5 = [](const BrokerSettings& settings) { return settings.contains("enableControllerMode"); };
  const auto add = [&findings](const char* text) { findings.insert(Decision("proxy", text)); };
  if (!cluster.Any(StoresUsers)) {
    if (cluster.Any(is_of_version_5) && !cluster.AnyHas("aclEnable") && input.acls.empty())
      add("RocketMQ's brokers admit everybody, and so would Fulmar, but this check cannot see what a proxy does. If "
          "you "
          "have one with enableACL=true, name its plain_acl.yml with --plain-acl");
  } else if (!cluster.AnyHas("authenticationEnabled")) {
    add("RocketMQ's brokers store users without checking them, as they do behind a proxy that checks. Fulmar will "
        "admit "
        "only these users, with their policies; make sure that no program calls the brokers without a user");
  } else if (cluster.Any(StoresPolicies) && !cluster.AnyHas("authorizationEnabled")) {
    add("RocketMQ's brokers store policies without checking them, as they do behind a proxy that checks. Fulmar will "
        "apply them; make sure that no program needs more than its policies allow");
  }
}

// Fulmar has one name, and takes over that of RocketMQ if it can.
std::string ClusterNameOf(const Findings& findings) {
  const auto setting = std::ranges::find(findings, "server.cluster_name", &Finding::key);
  return setting == findings.end() ? classic::kDefaultClusterName : setting->value;
}

void ConvertUsers(const CheckInput& input, const SourceCluster& cluster, CheckResult& result) {
  const bool uses_file = cluster.AnyHas("aclEnable"), stores_users = cluster.Any(StoresUsers);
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
  const std::string replies = classic::ReplyTopicOf(ClusterNameOf(result.findings));
  result.users = UsersFileOf(std::move(accounts), replies);
  result.findings.merge(result.users->findings);
  result.findings.insert(
      GoodToKnow("admin", "in Fulmar, looking up messages and using mqadmin or the dashboard needs admin"));
  result.findings.insert(
      GoodToKnow("pub", absl::StrCat("as in RocketMQ, consumers may reply to requests (", replies,
                                     "), and the users of plain_acl.yml may send traces (RMQ_SYS_TRACE_TOPIC)")));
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
  DecideOnProxy(input, cluster, result.findings);
  ConvertUsers(input, cluster, result);
  return result;
}

}  // namespace fulmar::mirror
