#include "services/classic/wire/heartbeat.h"

#include <initializer_list>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "services/classic/wire/json_body.h"
#include "services/common/base/status.h"

namespace fulmar::classic {
namespace {

using Json = nlohmann::json;

absl::Status BadHeartbeat(std::string_view what) {
  return absl::InvalidArgumentError(absl::StrCat("the heartbeat ", what));
}

// The C++ client writes the number of an enum's value instead of its name.
std::string NameOfValue(const Json& object, const char* name, std::initializer_list<const char*> values) {
  const auto found = object.find(name);
  if (found == object.end() || !found->is_number_integer()) return TextIn(object, name);
  const auto number = found->get<uint64_t>();
  return number < values.size() ? values.begin()[number] : "";
}

// An absent list is an empty one. Some clients write null.
const Json& List(const Json& object, const char* name) {
  static const Json& kNone = *new Json(Json::array());
  const auto found = object.find(name);
  return found != object.end() && found->is_array() ? *found : kNone;
}

absl::StatusOr<Subscription> ParseSubscription(const Json& json) {
  Subscription subscription{.topic = json.is_object() ? TextIn(json, "topic") : ""};
  if (subscription.topic.empty()) return BadHeartbeat("has a subscription without a topic");
  subscription.expression = TextIn(json, "subString");
  subscription.is_sql = TextIn(json, "expressionType") == "SQL92";
  if (const auto version = json.find("subVersion"); version != json.end() && version->is_number_integer())
    subscription.version = version->get<int64_t>();
  if (int64_t version = 0; absl::SimpleAtoi(TextIn(json, "subVersion"), &version))  // C++ sends it as text
    subscription.version = version;
  return subscription;
}

absl::StatusOr<ConsumerGroup> ParseConsumerGroup(const Json& json) {
  ConsumerGroup group{.name = json.is_object() ? TextIn(json, "groupName") : ""};
  if (group.name.empty()) return BadHeartbeat("has a consumer group without a name");
  group.is_broadcast = NameOfValue(json, "messageModel", {"BROADCASTING", "CLUSTERING"}) == "BROADCASTING";
  group.type = NameOfValue(json, "consumeType", {"CONSUME_ACTIVELY", "CONSUME_PASSIVELY"});
  group.from = NameOfValue(
      json, "consumeFromWhere",
      {"CONSUME_FROM_LAST_OFFSET", "CONSUME_FROM_LAST_OFFSET_AND_FROM_MIN_WHEN_BOOT_FIRST", "CONSUME_FROM_MIN_OFFSET",
       "CONSUME_FROM_MAX_OFFSET", "CONSUME_FROM_FIRST_OFFSET", "CONSUME_FROM_TIMESTAMP"});
  const Json& subscriptions = List(json, "subscriptionDataSet");
  if (subscriptions.size() > kMaxSubscriptions)
    return BadHeartbeat(absl::StrCat("has more than ", kMaxSubscriptions, " subscriptions of one group"));
  for (const Json& each : subscriptions) {
    FULMAR_ASSIGN_OR_RETURN(Subscription subscription, ParseSubscription(each));
    group.subscriptions.push_back(std::move(subscription));
  }
  return group;
}

}  // namespace

absl::StatusOr<Heartbeat> ParseHeartbeat(std::string_view text) {
  FULMAR_ASSIGN_OR_RETURN(const Json json, ParseJsonBody(text, "the heartbeat"));
  Heartbeat beat{.client_id = TextIn(json, "clientID")};
  if (beat.client_id.empty()) return BadHeartbeat("has no clientID");
  if (beat.client_id.size() > kMaxClientIdBytes)
    return BadHeartbeat(absl::StrCat("has a clientID of more than ", kMaxClientIdBytes, " bytes"));
  const Json &producers = List(json, "producerDataSet"), &consumers = List(json, "consumerDataSet");
  if (producers.size() > kMaxGroups || consumers.size() > kMaxGroups)
    return BadHeartbeat(absl::StrCat("has more than ", kMaxGroups, " groups"));
  for (const Json& producer : producers) {
    std::string name = producer.is_object() ? TextIn(producer, "groupName") : "";
    if (!name.empty()) beat.producer_groups.push_back(std::move(name));
  }
  for (const Json& consumer : consumers) {
    FULMAR_ASSIGN_OR_RETURN(ConsumerGroup group, ParseConsumerGroup(consumer));
    beat.consumer_groups.push_back(std::move(group));
  }
  return beat;
}

size_t BytesOf(const Heartbeat& beat) {
  size_t bytes = beat.client_id.size();
  for (const std::string& group : beat.producer_groups) bytes += sizeof group + group.size();
  for (const ConsumerGroup& group : beat.consumer_groups) {
    bytes += sizeof group + group.name.size() + group.type.size() + group.from.size();
    for (const Subscription& each : group.subscriptions)
      bytes += sizeof each + each.topic.size() + each.expression.size();
  }
  return bytes;
}

}  // namespace fulmar::classic
