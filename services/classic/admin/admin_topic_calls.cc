#include "services/classic/admin/admin_topic_calls.h"

#include <algorithm>
#include <array>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "services/broker/api/chosen_queues.h"
#include "services/classic/admin/admin_call.h"
#include "services/classic/base/message_reads.h"
#include "services/classic/wire/json_body.h"
#include "services/classic/wire/route_json.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"

namespace fulmar::classic {
namespace {

using index::TopicDefinition;
using index::TopicType;
using FoundTopic = absl::StatusOr<TopicDefinition>;
using DescribedTopic = absl::StatusOr<broker::TopicState>;

constexpr std::string_view kTypeAttribute = "message.type";

struct TypeName {
  std::string_view name;
  TopicType type;
};
constexpr std::array<TypeName, 8> kTypes = {{{"NORMAL", TopicType::kNormal},
                                             {"FIFO", TopicType::kFifo},
                                             {"DELAY", TopicType::kDelay},
                                             {"TRANSACTION", TopicType::kTransaction},
                                             {"PRIORITY", TopicType::kPriority},
                                             {"LITE", TopicType::kLite},
                                             {"MIXED", TopicType::kMixed},
                                             {"UNSPECIFIED", TopicType::kMixed}}};

std::string_view NameOf(TopicType type) {
  const auto found =
      std::find_if(kTypes.begin(), kTypes.end(), [type](const TypeName& each) { return each.type == type; });
  return found == kTypes.end() ? std::string_view("MIXED") : found->name;
}

// "+message.type=FIFO,-other": what is to be set and removed. Topics here have this one attribute.
absl::Status TakeAttributes(std::string_view attributes, TopicDefinition& topic) {
  for (const std::string_view each : absl::StrSplit(attributes, ',', absl::SkipWhitespace())) {
    const std::pair<std::string_view, std::string_view> parts = absl::StrSplit(each, absl::MaxSplits('=', 1));
    if (parts.first == "+lite.topic.expiration") continue;  // An idle channel costs nothing, so none expires.
    // These say only how RocketMQ indexes a batch.
    if (each == "+queue.type=SimpleCQ" || each == "+queue.type=BatchCQ") continue;
    const auto type =
        std::find_if(kTypes.begin(), kTypes.end(), [&parts](const TypeName& one) { return one.name == parts.second; });
    if (parts.first != absl::StrCat("+", kTypeAttribute) || type == kTypes.end())
      return errors::BadRequest(absl::StrCat("topic '", topic.name, "': attribute '", each,
                                             "' is not known, expected +message.type= with NORMAL, FIFO, DELAY, "
                                             "TRANSACTION, PRIORITY, LITE, MIXED or UNSPECIFIED"));
    topic.type = type->type;
  }
  return absl::OkStatus();
}

// `known`: the topic as it is; null: it is to be made.
absl::StatusOr<TopicDefinition> WantedTopic(const Fields& fields, const TopicDefinition* known) {
  TopicDefinition topic = known == nullptr ? TopicDefinition() : *known;
  // As topics that their first message makes: classic producers send messages of all kinds to one topic.
  if (known == nullptr) topic.type = TopicType::kMixed;
  FULMAR_ASSIGN_OR_RETURN(topic.name, fields.Required("topic"));
  FULMAR_RETURN_IF_ERROR(index::CheckTopicName(topic.name));
  FULMAR_ASSIGN_OR_RETURN(const int64_t read, fields.NumberOr("readQueueNums", topic.queues));
  FULMAR_ASSIGN_OR_RETURN(const int64_t write, fields.NumberOr("writeQueueNums", topic.queues));
  FULMAR_ASSIGN_OR_RETURN(const int64_t perm, fields.NumberOr("perm", kReadable | kWritable));
  if (read != write)
    return errors::BadRequest(absl::StrCat("topic '", topic.name, "': ", read, " queues to read and ", write,
                                           " to write, but all queues of Fulmar are for both"));
  if ((perm & ~int64_t{kInheritable}) != (kReadable | kWritable))
    return errors::BadRequest(absl::StrCat("topic '", topic.name, "': permission ", perm,
                                           ", but all topics are readable and writable (6); use users and rights"));
  if (write < 1 || write > index::kMaxQueues)
    return errors::BadRequest(
        absl::StrCat("topic '", topic.name, "': ", write, " queues, expected 1 to ", index::kMaxQueues));
  topic.queues = static_cast<int32_t>(write);
  FULMAR_RETURN_IF_ERROR(TakeAttributes(fields.Text("attributes"), topic));
  const bool is_changed = known != nullptr && topic != *known;
  if (is_changed && (topic.type == TopicType::kLite || known->type == TopicType::kLite))
    return errors::BadRequest(absl::StrCat("topic '", topic.name,
                                           "' exists, but a lite topic keeps its type and queues, and only fulmarctl "
                                           "topic update can make an empty topic lite"));
  if (known != nullptr && topic.type != known->type && known->type != TopicType::kMixed)
    return errors::BadRequest(absl::StrCat("topic '", topic.name, "' has the type ", NameOf(known->type),
                                           ", which only fulmarctl topic update can change"));
  return topic;
}

// Stores say plainly that something is not there; classic clients need the topic's own code.
Answer TopicAnswer(const absl::Status& status, std::string_view topic) {
  return ErrorAnswer(
      absl::IsNotFound(status) ? errors::TopicNotFound(absl::StrCat("topic '", topic, "' does not exist")) : status);
}

auto AnswerDefinition(const Core& core, Reply reply) {
  return OnLoop<FoundTopic>(core.loop, [&core, reply = std::move(reply)](const FoundTopic& topic) mutable {
    if (!topic.ok()) return std::move(reply)(ErrorAnswer(topic.status()));
    AnswerOnceTopicIsCurrent(core, topic->name, std::move(reply));
  });
}

// A message group has its queue by the number of queues, so that can change only while there is none. A shard sees
// neither the message groups nor the ordered backlogs of another.
absl::Status CheckGrowth(const Core& core, const TopicDefinition& known, const DescribedTopic& state) {
  const absl::Status order = broker::CheckKeysKeepTheirOrder(known.name, state.ok() ? state->behind_in_order : "");
  const bool may_have_groups = index::HasMessageGroups(known.type);
  if (!may_have_groups && !known.has_ordered_listeners) return order;
  const std::vector<std::string> holders = index::HoldersOf(known);
  if (holders.size() > 1 || !index::IsHeldBy(known, core.shard_name))
    return errors::BadRequest(absl::StrCat("topic '", known.name, "' is not on shard '", core.shard_name,
                                           "' alone: add its queues with fulmarctl topic update"));
  FULMAR_RETURN_IF_ERROR(state.status());
  if (!may_have_groups || !state->has_message_groups) return order;
  return errors::BadRequest(
      absl::StrCat("topic '", known.name, "' keeps its ", known.queues,
                   " queues, because messages with a sharding key would lose their order; make another topic"));
}

void GrowTopic(const Core& core, index::DefinitionStore& definitions, const TopicDefinition& known,
               const TopicDefinition& wanted, Reply reply) {
  auto grow = [&core, &definitions, known, wanted, reply = std::move(reply)](const DescribedTopic& state) mutable {
    if (const absl::Status may = CheckGrowth(core, known, state); !may.ok()) return std::move(reply)(ErrorAnswer(may));
    if (!index::HasMessageGroups(known.type))
      return definitions.UpdateTopic(wanted, AnswerDefinition(core, std::move(reply)));
    // The store lets these queues grow only with a change of the type, so the topic is a normal one for a moment.
    TopicDefinition between = known;
    between.type = TopicType::kNormal;
    auto change = [&definitions, wanted,
                   answer = AnswerDefinition(core, std::move(reply))](const FoundTopic& normal) mutable {
      if (!normal.ok()) return answer(normal);
      definitions.UpdateTopic(wanted, std::move(answer));
    };
    definitions.UpdateTopic(std::move(between), std::move(change));
  };
  core.shard.DescribeTopic(known.name, OnLoop<DescribedTopic>(core.loop, std::move(grow)));
}

void UpdateTopic(const Core& core, index::DefinitionStore& definitions, const Fields& fields, Reply reply) {
  auto update = [&core, &definitions, fields, reply = std::move(reply)](const FoundTopic& known) mutable {
    if (!known.ok() && !absl::IsNotFound(known.status())) return std::move(reply)(ErrorAnswer(known.status()));
    absl::StatusOr<TopicDefinition> wanted = WantedTopic(fields, known.ok() ? &*known : nullptr);
    if (!wanted.ok()) return std::move(reply)(ErrorAnswer(wanted.status()));
    if (!known.ok()) return definitions.EnsureTopic(*std::move(wanted), AnswerDefinition(core, std::move(reply)));
    if (*wanted == *known) return AnswerOnceTopicIsCurrent(core, known->name, std::move(reply));
    if (wanted->queues > known->queues) return GrowTopic(core, definitions, *known, *wanted, std::move(reply));
    definitions.UpdateTopic(*std::move(wanted), AnswerDefinition(core, std::move(reply)));
  };
  definitions.GetTopic(std::string(fields.Text("topic")), OnLoop<FoundTopic>(core.loop, std::move(update)));
}

// An entry of a list, as a request for this topic alone. The attributes of exported topics have no "+".
Fields FieldsOfConfig(const nlohmann::json& config) {
  Fields fields;
  fields.Add("topic", TextIn(config, "topicName"));
  for (const char* const name : {"readQueueNums", "writeQueueNums", "perm"}) {
    if (config.contains(name)) fields.Add(name, config[name].is_number() ? config[name].dump() : TextIn(config, name));
  }
  std::string attributes;
  if (const auto given = config.find("attributes"); given != config.end() && given->is_object()) {
    for (const auto& each : given->items())
      absl::StrAppend(&attributes, each.key().starts_with('+') ? "" : "+", each.key(), "=",
                      TextIn(*given, each.key().c_str()), ",");
  }
  fields.Add("attributes", std::move(attributes));
  return fields;
}

void UpdateTopics(const Core& core, index::DefinitionStore& definitions, const Call& call, Reply reply) {
  const auto update = [&core, &definitions](const nlohmann::json& config, Reply done) {
    UpdateTopic(core, definitions, FieldsOfConfig(config), std::move(done));
  };
  ForEachListed(call, "topicConfigList", update, std::move(reply));
}

void DeleteAtBroker(const Core& core, index::DefinitionStore& definitions, const Call& call, Reply reply) {
  DeleteTopic(
      core.loop, definitions, call,
      [&core, topic = std::string(call.fields().Text("topic")), reply = std::move(reply)](Answer answer) mutable {
        if (answer.code != kSuccess) return std::move(reply)(std::move(answer));
        AnswerOnceTopicIsCurrent(core, topic, std::move(reply));
      });
}

nlohmann::json ConfigOf(const TopicDefinition& topic) {
  return {{"topicName", topic.name},
          {"readQueueNums", topic.queues},
          {"writeQueueNums", topic.queues},
          {"perm", kReadable | kWritable},
          {"topicFilterType", "SINGLE_TAG"},
          {"topicSysFlag", 0},
          {"order", false},
          {"attributes", {{kTypeAttribute, NameOf(topic.type)}}}};
}

// Name servers list a retry topic for each group, also before it is needed.
bool IsUnusedRetryTopic(std::string_view name, const absl::Status& found) {
  return absl::IsNotFound(found) && name.starts_with(index::kRetryPrefix);
}

broker::TopicState EmptyRetryTopic(const std::string& name) {
  broker::TopicState topic;
  topic.definition.name = name;
  topic.definition.type = TopicType::kMixed;
  topic.definition.queues = 1;
  topic.queues.emplace_back();
  return topic;
}

// Tools add up the queues of all brokers. Behind a registry they see only one address, which has all topics.
void GetAllTopicConfigs(const Core& core, index::DefinitionStore& definitions, const Call& call, Reply reply) {
  using All = absl::StatusOr<std::vector<TopicDefinition>>;
  auto answer = [&core, has_all = call.session->is_passed_on(), reply = std::move(reply)](const All& topics) mutable {
    if (!topics.ok()) return std::move(reply)(ErrorAnswer(topics.status()));
    nlohmann::json table = nlohmann::json::object();
    for (const TopicDefinition& topic : *topics) {
      if (has_all || index::IsHeldBy(topic, core.shard_name)) table[topic.name] = ConfigOf(topic);
    }
    std::move(reply)(JsonAnswer({{"topicConfigTable", std::move(table)}}));
  };
  definitions.ListTopics(OnLoop<All>(core.loop, std::move(answer)));
}

void GetTopicConfig(const Core& core, index::DefinitionStore& definitions, const Call& call, Reply reply) {
  absl::StatusOr<std::string> name = call.fields().Required("topic");
  if (!name.ok()) return std::move(reply)(ErrorAnswer(name.status()));
  definitions.GetTopic(
      *name, OnLoop<FoundTopic>(core.loop, [name = *name, reply = std::move(reply)](const FoundTopic& topic) mutable {
        if (IsUnusedRetryTopic(name, topic.status()))
          return std::move(reply)(JsonAnswer(ConfigOf(EmptyRetryTopic(name).definition)));
        std::move(reply)(topic.ok() ? JsonAnswer(ConfigOf(*topic)) : TopicAnswer(topic.status(), name));
      }));
}

// With the time of each queue's last message.
void AnswerStats(const Core& core, const broker::TopicState& topic, double rate, Reply reply) {
  const auto table = std::make_shared<QueueTable>(core.shard_name);
  std::vector<MessagePlace> last;
  for (const broker::QueueState& queue : topic.queues)
    last.push_back({topic.definition.name, queue.queue, std::max<int64_t>(queue.next_offset - 1, 0)});
  const auto take = [table, name = topic.definition.name, queues = topic.queues](size_t number,
                                                                                 const broker::Delivered* message) {
    const broker::QueueState& queue = queues[number];
    table->Add(name, queue.queue,
               nlohmann::json{{"minOffset", queue.min_offset},
                              {"maxOffset", queue.next_offset},
                              {"lastUpdateTimestamp", message == nullptr ? 0 : StoredAtMs(*message)}});
  };
  ReadMessages(core, std::move(last), take, [table, rate, reply = std::move(reply)]() mutable {
    Answer answer;
    answer.body = table->Text(absl::StrCat(R"(,"topicPutTps":)", rate));
    std::move(reply)(std::move(answer));
  });
}

void GetTopicStats(const Core& core, const broker::Traffic& traffic, const Call& call, Reply reply) {
  const absl::StatusOr<std::string> name = call.fields().Required("topic");
  if (!name.ok()) return std::move(reply)(ErrorAnswer(name.status()));
  const broker::Traffic::Recent stored = traffic.Of(*name).in[broker::Traffic::kMinute];
  auto answer = [&core, name = *name, stored, reply = std::move(reply)](DescribedTopic topic) mutable {
    if (IsUnusedRetryTopic(name, topic.status())) topic = EmptyRetryTopic(name);
    if (!topic.ok()) return std::move(reply)(TopicAnswer(topic.status(), name));
    AnswerStats(core, *topic, stored.PerSecond(stored.messages), std::move(reply));
  };
  core.shard.DescribeTopic(*name, OnLoop<DescribedTopic>(core.loop, std::move(answer)));
}

void GetGroupsOf(const Core& core, const Call& call, Reply reply) {
  const absl::StatusOr<std::string> topic = call.fields().Required("topic");
  if (!topic.ok()) return std::move(reply)(ErrorAnswer(topic.status()));
  using Lags = absl::StatusOr<std::vector<broker::GroupLag>>;
  core.shard.CollectLag(OnLoop<Lags>(core.loop, [topic = *topic, reply = std::move(reply)](const Lags& lags) mutable {
    if (!lags.ok()) return std::move(reply)(ErrorAnswer(lags.status()));
    std::vector<std::string> groups;
    for (const broker::GroupLag& lag : *lags) {
      if (lag.topic == topic && (groups.empty() || groups.back() != lag.group)) groups.push_back(lag.group);
    }
    std::move(reply)(JsonAnswer({{"groupList", groups}}));
  }));
}

}  // namespace

void DeleteTopic(common::Executor& loop, index::DefinitionStore& definitions, const Call& call, Reply reply) {
  absl::StatusOr<std::string> topic = call.fields().Required("topic");
  if (!topic.ok()) return std::move(reply)(ErrorAnswer(topic.status()));
  definitions.DeleteTopic(*std::move(topic),
                          OnLoop<absl::Status>(loop, [reply = std::move(reply)](const absl::Status& status) mutable {
                            std::move(reply)(absl::IsNotFound(status) ? Answer() : ErrorAnswer(status));
                          }));
}

void AddAdminTopicCalls(Calls& calls, index::DefinitionStore& definitions, const broker::Traffic& traffic) {
  const Core& core = calls.core();
  const auto update = [&core, &definitions](const Call& call, Reply reply) {
    UpdateTopic(core, definitions, call.fields(), std::move(reply));
  };
  AddAdminCall(calls, kUpdateAndCreateTopic, "UPDATE_AND_CREATE_TOPIC", update);
  // A static topic keeps its queues while brokers come and go. Here, every topic does that.
  AddAdminCall(calls, kUpdateAndCreateStaticTopic, "UPDATE_AND_CREATE_STATIC_TOPIC", update);
  AddAdminCall(calls, kUpdateAndCreateTopicList, "UPDATE_AND_CREATE_TOPIC_LIST",
               [&core, &definitions](const Call& call, Reply reply) {
                 UpdateTopics(core, definitions, call, std::move(reply));
               });
  AddAdminCall(calls, kGetAllTopicConfig, "GET_ALL_TOPIC_CONFIG", [&core, &definitions](const Call& call, Reply reply) {
    GetAllTopicConfigs(core, definitions, call, std::move(reply));
  });
  AddAdminCall(calls, kDeleteTopicInBroker, "DELETE_TOPIC_IN_BROKER",
               [&core, &definitions](const Call& call, Reply reply) {
                 DeleteAtBroker(core, definitions, call, std::move(reply));
               });
  AddAdminCall(calls, kGetTopicConfig, "GET_TOPIC_CONFIG", [&core, &definitions](const Call& call, Reply reply) {
    GetTopicConfig(core, definitions, call, std::move(reply));
  });
  AddAdminCall(calls, kGetTopicStatsInfo, "GET_TOPIC_STATS_INFO", [&core, &traffic](const Call& call, Reply reply) {
    GetTopicStats(core, traffic, call, std::move(reply));
  });
  AddAdminCall(calls, kQueryTopicConsumeByWho, "QUERY_TOPIC_CONSUME_BY_WHO",
               [&core](const Call& call, Reply reply) { GetGroupsOf(core, call, std::move(reply)); });
}

}  // namespace fulmar::classic
