#include "services/mirror/plan.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "services/classic/wire/group_settings.h"
#include "services/common/base/status.h"
#include "services/mirror/loose_json.h"

namespace fulmar::mirror {
namespace {

constexpr int64_t kMostQueues = 4096;
constexpr std::string_view kSystemTopics[] = {
    "TBW102",           "SCHEDULE_TOPIC_XXXX",        "BenchmarkTest",
    "SELF_TEST_TOPIC",  "OFFSET_MOVED_EVENT",         "TRANS_CHECK_MAX_TIME_TOPIC",
    "CHECKPOINT_TOPIC", "DefaultHeartBeatSyncerTopic"};
constexpr std::string_view kSystemGroups[] = {"TOOLS_CONSUMER",     "SCHEDULE_CONSUMER",
                                              "FILTERSRV_CONSUMER", "SELF_TEST_C_GROUP",
                                              "CID_ONS-HTTP-PROXY", "CID_DefaultHeartBeatSyncerTopic"};
// A mixed topic takes the messages of the types that a copy does not get.
constexpr std::string_view kKeptSettings[] = {
    "message.type=PRIORITY", "message.type=FIFO",  "message.type=MIXED",       "message.type=UNSPECIFIED",
    "message.type=NORMAL",   "message.type=DELAY", "message.type=TRANSACTION", "queue.type=SimpleCQ",
    "cleanup.policy=DELETE", "reserve.time=-1",    "message.type=LITE",        "lite.topic.expiration=-1"};

bool IsSystemTopic(std::string_view name, const std::set<std::string>& clusters) {
  return name.starts_with("rmq_sys_") || name.starts_with("RMQ_SYS_") || absl::c_linear_search(kSystemTopics, name) ||
         clusters.contains(std::string(absl::StripSuffix(name, "_REPLY_TOPIC")));
}

absl::StatusOr<SourceTopic> TopicOf(const std::string& name, const nlohmann::json& config) {
  const int64_t readable = NumberIn(config, "readQueueNums"),
                queues = std::max(readable, NumberIn(config, "writeQueueNums"));
  if (readable < 0 || queues > kMostQueues)
    return absl::InvalidArgumentError(absl::StrCat("its topic '", name, "' has ", readable < 0 ? readable : queues,
                                                   " queues, expected up to ", kMostQueues));
  const nlohmann::json& attributes = ObjectIn(config, "attributes");
  SourceTopic topic{static_cast<int32_t>(queues), static_cast<int32_t>(readable),
                    TextIn(attributes, "message.type") == "PRIORITY"};
  topic.is_fifo = TextIn(attributes, "message.type") == "FIFO";
  topic.is_lite = TextIn(attributes, "message.type") == "LITE";
  if (const int64_t permission = NumberIn(config, "perm"); (permission & 6) != 6)
    topic.not_kept.push_back(absl::StrCat("perm=", permission));
  if (const int64_t writable = NumberIn(config, "writeQueueNums"); writable < queues)
    topic.not_kept.push_back(absl::StrCat("writeQueueNums=", writable));
  if (readable < queues) topic.not_kept.push_back(absl::StrCat("readQueueNums=", readable));
  for (const auto& attribute : attributes.items()) {
    const std::string setting = absl::StrCat(attribute.key(), "=", TextIn(attributes, attribute.key().c_str()));
    if (!absl::c_linear_search(kKeptSettings, setting)) topic.not_kept.push_back(setting);
  }
  return topic;
}

SourceGroup GroupOf(nlohmann::json config) {
  SourceGroup group;
  for (std::string& setting : classic::TakeLackingGroupSettings(config)) group.not_kept.insert(std::move(setting));
  group.bans_broadcast = config.contains("consumeBroadcastEnable") && config["consumeBroadcastEnable"] == false;
  group.lite_topic = TextIn(ObjectIn(config, "attributes"), "lite.bind.topic");
  group.gets_all_channels = classic::ChannelsOf(config) == "all";
  group.settings = config.dump();
  return group;
}

void AddQueues(SourceQueue queue, const SourceTopic& topic, TopicPlan& plan) {
  for (; queue.id < topic.queues; ++queue.id) {
    plan.queues.insert(queue);
    if (queue.id >= topic.readable) plan.unreadable.insert(queue);
  }
  if (topic.has_priorities && !IsOfGroup(queue.topic)) plan.priorities = std::max(plan.priorities, topic.queues);
  (topic.is_fifo && !IsOfGroup(queue.topic) ? plan.is_fifo : plan.has_other_type) = true;
  plan.is_lite |= topic.is_lite && !IsOfGroup(queue.topic);
  plan.not_kept.insert(topic.not_kept.begin(), topic.not_kept.end());
}

// Returns the settings of a group without its retries and their delays. Nothing: these are the defaults.
std::optional<std::string> WithoutRetrySettings(const std::string& settings) {
  nlohmann::json config = ParseLooseJson(settings, "").value_or(nlohmann::json::object());
  const bool has_number = config.contains("retryMaxTimes") && NumberIn(config, "retryMaxTimes") != kDefaultRetries;
  if (!has_number && classic::RetryDelaysOf(config).empty()) return std::nullopt;
  config.erase("retryMaxTimes");
  config.erase("groupRetryPolicy");
  return config.dump();
}

// Only classic push consumers subscribe to the topic %RETRY%GROUP. They may save their first position minutes later.
void SettleRetries(const std::map<std::string, BrokerContents>& brokers, const std::string& name, SourceGroup& group) {
  const std::optional<std::string> without = WithoutRetrySettings(group.settings);
  if (!without) return;
  const std::string retries = absl::StrCat(kRetryPrefix, name);
  const auto is_of_retries = [&](const auto& position) { return position.first.topic == retries; };
  for (const auto& [broker, contents] : brokers) {
    const auto positions = contents.positions.find(name);
    const auto topics = contents.subscribed.find(name);
    const bool has_consumed = positions != contents.positions.end(), is_connected = topics != contents.subscribed.end();
    if (has_consumed || is_connected) group.retries = SourceGroup::Retries::kKept;
    const bool is_classic = (has_consumed && absl::c_any_of(positions->second, is_of_retries)) ||
                            (is_connected && topics->second.contains(retries));
    if (!is_classic) continue;
    group.retries = SourceGroup::Retries::kLeftOut;
    group.settings = *without;
    for (const std::string& settings : std::exchange(group.settings_of_brokers, {}))
      group.settings_of_brokers.insert(WithoutRetrySettings(settings).value_or(settings));
    return;
  }
}

// The groups that have a position in a topic of the plan or are bound to one, and with `all` the others, too.
void AddGroups(const BrokerContents& broker, bool all, Plan& plan) {
  for (const auto& [group, settings] : broker.groups) {
    const auto positions = broker.positions.find(group);
    const bool consumes =
        positions != broker.positions.end() && absl::c_any_of(positions->second, [&](const auto& position) {
          return plan.topics.contains(position.first.topic);
        });
    if ((!all && !consumes && !plan.topics.contains(settings.lite_topic)) || IsSystemGroup(group)) continue;
    SourceGroup& planned = plan.groups.emplace(group, settings).first->second;
    planned.not_kept.insert(settings.not_kept.begin(), settings.not_kept.end());
    planned.settings_of_brokers.insert(settings.settings);
  }
}

// The name in Fulmar of a topic with retries or dead letters; empty if its group is not copied. For consumers of the
// gRPC protocol, RocketMQ has a retry topic for each topic: %RETRY%group_topic or %RETRY%group+topic. Fulmar has one
// for all.
std::string TargetOfGroupTopic(const std::string& topic, const BrokerContents& broker, const Plan& plan) {
  const std::string rest = topic.substr(topic.find('%', 1) + 1);
  if (plan.groups.contains(rest)) return topic;
  if (broker.groups.contains(rest) || !topic.starts_with(kRetryPrefix)) return "";
  for (size_t cut = rest.find_first_of("_+"); cut != rest.npos; cut = rest.find_first_of("_+", cut + 1)) {
    if (plan.groups.contains(rest.substr(0, cut)) && plan.topics.contains(rest.substr(cut + 1)))
      return absl::StrCat(kRetryPrefix, rest.substr(0, cut));
  }
  return "";
}

}  // namespace

bool HasOwnRetries(const SourceGroup& group) { return WithoutRetrySettings(group.settings).has_value(); }

absl::Status CheckHasChosen(const Plan& plan, const std::vector<std::string>& chosen) {
  for (const std::string& topic : chosen) {
    if (!plan.topics.contains(topic))
      return absl::NotFoundError(absl::StrCat("mirror.topics names '", topic, "', which RocketMQ does not have"));
  }
  return absl::OkStatus();
}

bool IsSystemGroup(std::string_view name) {
  return name.starts_with("CID_RMQ_SYS_") || name.starts_with("CID_SYS_RMQ_") || name.starts_with("CID_ONSAPI_") ||
         absl::c_linear_search(kSystemGroups, name);
}

absl::StatusOr<BrokerContents> BrokerContents::Parse(const std::string& broker, const Answers& answers) {
  FULMAR_ASSIGN_OR_RETURN(const nlohmann::json topics, ParseLooseJson(answers.topics, "its list of topics"));
  FULMAR_ASSIGN_OR_RETURN(const nlohmann::json groups, ParseLooseJson(answers.groups, "its list of groups"));
  FULMAR_ASSIGN_OR_RETURN(const nlohmann::json positions, ParseLooseJson(answers.positions, "its list of offsets"));
  BrokerContents contents;
  for (const auto& topic : ObjectIn(topics, "topicConfigTable").items()) {
    FULMAR_ASSIGN_OR_RETURN(contents.topics[topic.key()], TopicOf(topic.key(), topic.value()));
  }
  for (const auto& topic : ObjectIn(topics, "topicQueueMappingDetailMap").items())
    contents.topics[topic.key()].not_kept.push_back("static=true");
  for (const auto& group : ObjectIn(groups, "subscriptionGroupTable").items())
    contents.groups[group.key()] = GroupOf(group.value());
  for (const auto& row : ObjectIn(positions, "offsetTable").items()) {
    const std::pair<std::string, std::string> names = absl::StrSplit(row.key(), '@');  // topic, group
    for (const auto& position : row.value().items()) {
      SourceQueue queue{.topic = names.first, .broker = broker};
      if (absl::SimpleAtoi(position.key(), &queue.id) && position.value().is_number_integer())
        contents.positions[names.second][queue] = position.value().get<int64_t>();
    }
  }
  return contents;
}

Plan MakePlan(const std::map<std::string, BrokerContents>& brokers, const std::set<std::string>& clusters,
              const std::vector<std::string>& chosen) {
  Plan plan;
  std::map<std::string, TopicPlan*> of_source;
  const auto add_topics = [&](const auto& target_of) {
    for (const auto& [broker, contents] : brokers) {
      for (const auto& [topic, settings] : contents.topics) {
        const std::string target = target_of(topic, contents);
        if (target.empty() || settings.queues == 0) continue;
        of_source[topic] = &plan.topics[target];
        AddQueues({topic, broker, 0}, settings, plan.topics[target]);
      }
    }
  };
  add_topics([&](const std::string& topic, const BrokerContents&) {
    if (!chosen.empty()) return absl::c_linear_search(chosen, topic) ? topic : "";
    return IsOfGroup(topic) || IsSystemTopic(topic, clusters) || brokers.contains(topic) ? "" : topic;
  });
  for (const auto& [broker, contents] : brokers) AddGroups(contents, /*all=*/chosen.empty(), plan);
  for (auto& [name, group] : plan.groups) SettleRetries(brokers, name, group);
  add_topics([&](const std::string& topic, const BrokerContents& broker) {
    return IsOfGroup(topic) ? TargetOfGroupTopic(topic, broker, plan) : "";
  });
  for (const auto& [broker, contents] : brokers) {
    for (const auto& [topic, settings] : contents.topics) {
      if (of_source.contains(topic) || IsSystemTopic(topic, clusters) || brokers.contains(topic)) continue;
      for (int32_t id = 0; id < settings.queues; ++id) plan.not_copied.insert({topic, broker, id});
    }
    for (const auto& [group, positions] : contents.positions) {
      if (!plan.groups.contains(group)) continue;
      const auto retries = plan.topics.find(absl::StrCat(kRetryPrefix, group));
      for (const auto& [queue, offset] : positions) {
        if (!of_source.contains(queue.topic)) continue;
        // Other groups have no position in the queues of a lite topic.
        if (of_source[queue.topic]->is_lite && !plan.groups.at(group).gets_all_channels) {
          plan.groups.at(group).not_kept.insert("position=" + queue.topic);
          continue;
        }
        of_source[queue.topic]->positions[group][queue] = offset;
        if (IsOfGroup(queue.topic)) continue;
        if (retries != plan.topics.end()) retries->second.retried.insert(queue.topic);
      }
    }
  }
  return plan;
}

}  // namespace fulmar::mirror
