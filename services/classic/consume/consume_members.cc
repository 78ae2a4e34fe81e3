#include "services/classic/consume/consume_members.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/broker/api/unnamed_client.h"
#include "services/broker/filter/filter.h"
#include "services/classic/wire/json_body.h"
#include "services/classic/wire/json_text.h"

namespace fulmar::classic {
namespace {

bool MovesBetweenAddresses(const Session& session) { return session.language() == kGo; }

// A DefaultMQPullConsumer names "*" for all its topics, in Java with version 0. Lite pull consumers and Go's pull
// consumer name their real filter.
bool MayFilterInPulls(const Session& session, const ConsumerGroup& group) {
  if (group.type != "CONSUME_ACTIVELY" || session.language() == kGo) return false;
  const auto has_version = [](const Subscription& each) { return each.version != 0; };
  return session.language() != kJava ||
         std::none_of(group.subscriptions.begin(), group.subscriptions.end(), has_version);
}

// Pull consumers name the default in their heartbeats, whatever they do.
broker::GroupMember::Begins WhereItBegins(const ConsumerGroup& group) {
  using Begins = broker::GroupMember::Begins;
  if (group.from == "CONSUME_FROM_TIMESTAMP") return Begins::kAtTime;
  if (group.from == "CONSUME_FROM_FIRST_OFFSET") return Begins::kAtOldest;
  const bool is_push = group.type == "CONSUME_PASSIVELY";
  return is_push && group.from == "CONSUME_FROM_LAST_OFFSET" ? Begins::kAtNewest : Begins::kUnknown;
}

broker::GroupMember MemberOf(const Session& session, const ConsumerGroup& group, uint64_t connection) {
  broker::GroupMember member{.client = broker::WithUser(session.client(), session.caller()),
                             .group = group.name,
                             .connection = connection,
                             .topics = {}};
  for (const Subscription& each : group.subscriptions)
    member.topics.push_back({each.topic, each.expression, each.is_sql});
  member.is_broadcast = group.is_broadcast;
  member.may_filter_in_pulls = MayFilterInPulls(session, group);
  member.begins = WhereItBegins(group);
  member.is_passed_on = session.is_passed_on();
  return member;
}

std::string ListText(const std::vector<std::string>& client_ids) {
  std::string text = R"({"consumerIdList":[)";
  for (const std::string& id : client_ids) {
    if (text.back() != '[') text.push_back(',');
    AppendJsonText(text, id);
  }
  return text + "]}";
}

// Java and Go read a map whose keys are queues, which is not JSON. C++ reads a list.
std::string PlacesText(const broker::NewPlaces& places, std::string_view broker_name, Language language) {
  const bool is_list = language == kCpp;
  std::string entries;
  for (const auto& [queue, offset] : places.offsets) {
    absl::StrAppend(&entries, entries.empty() ? "" : ",", R"({"brokerName":)");
    AppendJsonText(entries, broker_name);
    absl::StrAppend(&entries, R"(,"queueId":)", queue, R"(,"topic":)");
    AppendJsonText(entries, places.topic);
    entries += is_list ? absl::StrCat(R"(,"offset":)", offset, "}") : absl::StrCat("}:", offset);
  }
  return absl::StrCat(R"({"offsetTable":)", is_list ? "[" : "{", entries, is_list ? "]}" : "}}");
}

void ListMembers(const Core& core, const Call& call, Reply reply) {
  const absl::StatusOr<std::string> group = call.fields().Required("consumerGroup");
  absl::Status allowed = group.ok() ? call.caller.CheckGroup(*group) : group.status();
  if (!allowed.ok()) return std::move(reply)(ErrorAnswer(allowed));
  core.shard.ListMembers(
      call.session->client(), *group,
      OnLoop<absl::StatusOr<std::vector<std::string>>>(
          core.loop, [reply = std::move(reply)](const absl::StatusOr<std::vector<std::string>>& members) mutable {
            Answer answer;
            if (members.ok()) {
              answer.body = ListText(*members);
            } else {
              // Clients keep the queues that they have: Go only because CallTable withholds this answer.
              answer.code = kSystemError;
              answer.remark = std::string(members.status().message());
            }
            std::move(reply)(std::move(answer));
          }));
}

// Consumers with SQL filters ask once, when they start, and do not start after a refusal.
void CheckClient(const Call& call, Reply reply) {
  const absl::StatusOr<nlohmann::json> json =
      ParseJsonBody(call.request.body.view(), "the body of CHECK_CLIENT_CONFIG");
  const auto text = [](const nlohmann::json& object, const char* name) {
    const auto found = object.is_object() ? object.find(name) : object.end();
    return object.is_object() && found != object.end() && found->is_string() ? found->get<std::string>()
                                                                             : std::string();
  };
  if (!json.ok()) return std::move(reply)(ErrorAnswer(json.status()));
  const nlohmann::json subscription = json->value("subscriptionData", nlohmann::json::object());
  const bool is_sql = text(subscription, "expressionType") == "SQL92";
  const auto filter = broker::Filter::Parse(is_sql ? broker::FilterKind::kSql : broker::FilterKind::kClassicTag,
                                            text(subscription, "subString"));
  std::move(reply)(ErrorAnswer(filter.status()));
}

}  // namespace

void AddMemberHandlers(Calls& calls) {
  calls.Add(kGetConsumerListByGroup,
            [&core = calls.core()](const Call& call, Reply reply) { ListMembers(core, call, std::move(reply)); });
  calls.Add(kCheckClientConfig, CheckClient);
}

void WithConsumedTopic(const Core& core, const Call& call, const std::string& topic,
                       absl::AnyInvocable<void() &&> then) {
  if (topic.empty() || topic.starts_with('%') || !call.caller.CheckSub(topic).ok()) return std::move(then)();
  using Found = absl::StatusOr<index::TopicDefinition>;
  core.shard.ResolveTopic(
      topic, broker::MayCreateOf(call.caller),
      OnLoop<Found>(core.loop, [then = std::move(then)](const Found&) mutable { std::move(then)(); }));
}

const ConsumerGroup* FindGroup(const ClientFacts& client, std::string_view group) {
  const std::vector<ConsumerGroup>& groups = client.heartbeat().consumer_groups;
  const auto found =
      std::find_if(groups.begin(), groups.end(), [group](const ConsumerGroup& each) { return each.name == group; });
  return found == groups.end() ? nullptr : &*found;
}

// A notice goes from the shard's thread straight to the member's loop, so that no later answer overtakes it.
ConsumeMembers::ConsumeMembers(broker::Shard& shard, std::string shard_name, Clients& contacts)
    : shard_(shard), shard_name_(std::move(shard_name)), contacts_(contacts) {
  const auto tell = [this, alive = std::weak_ptr<bool>(alive_)](uint64_t connection, const auto& news) {
    if (!alive.expired()) this->Tell(connection, news);
  };
  shard_.TellMembersBy(tell);
  shard_.TellPlacesBy(tell);
}

ConsumeMembers::~ConsumeMembers() = default;

bool ConsumeMembers::Client::HasConnectionTo(const Host& address) const {
  return std::ranges::any_of(connections, [&](const auto& each) { return each.second == address; });
}

void ConsumeMembers::Client::Forget(const Session& session) {
  std::erase_if(connections, [&session](const auto& each) { return each.first == &session; });
}

ConsumeMembers::Client& ConsumeMembers::Attach(Session& session) {
  const Name name(session.peer().address, session.client_id());
  if (const auto mover = movers_.find(name); mover != movers_.end() && MovesBetweenAddresses(session)) {
    if (const uint64_t number = mover->second; !clients_.at(number).HasConnectionTo(session.local())) {
      Detach(session);
      numbers_[&session] = number;
    }
  }
  if (!numbers_.contains(&session)) {
    const uint64_t number = numbers_[&session] = ++last_number_;
    clients_[number] = {.number = number, .name = name, .connections = {}, .groups = {}};
    if (MovesBetweenAddresses(session)) movers_[name] = number;
  }
  Client& client = clients_.at(numbers_.at(&session));
  client.Forget(session);
  client.connections.emplace_back(&session, session.local());
  return client;
}

void ConsumeMembers::Detach(Session& session) {
  const auto known = numbers_.extract(&session);
  if (known.empty()) return;
  const uint64_t number = known.mapped();
  Client& client = clients_.at(number);
  client.Forget(session);
  if (!client.connections.empty()) return;
  if (!client.groups.empty()) shard_.Leave(number, "", /*said_so=*/false);
  if (const auto mover = movers_.find(client.name); mover != movers_.end() && mover->second == number)
    movers_.erase(mover);
  clients_.erase(number);
}

void ConsumeMembers::OnHeartbeat(Session& session) {
  const absl::MutexLock lock(&mutex_);
  Client& client = Attach(session);
  absl::btree_set<std::string> left = std::exchange(client.groups, {});
  for (const ConsumerGroup& group : session.heartbeat().consumer_groups) {
    left.erase(group.name);
    client.groups.insert(group.name);
    shard_.Join(MemberOf(session, group, client.number));
  }
  for (const std::string& group : left) shard_.Leave(client.number, group, /*said_so=*/true);
}

void ConsumeMembers::OnLeave(Session& session, const std::string& group) {
  const absl::MutexLock lock(&mutex_);
  const auto known = numbers_.find(&session);
  if (known == numbers_.end() || clients_.at(known->second).groups.erase(group) == 0) return;
  shard_.Leave(known->second, group, /*said_so=*/true);
}

void ConsumeMembers::OnEnd(Session& session) {
  const absl::MutexLock lock(&mutex_);
  Detach(session);
}

bool ConsumeMembers::AwaitsName(const Call& call) const {
  const Session& session = *call.session;
  if (!MovesBetweenAddresses(session) || !broker::IsUnnamed(session.client_id()) || session.has_ended()) return false;
  const std::string_view group = call.fields().Text("consumerGroup");
  const security::Address& host = session.peer().address;
  const absl::MutexLock lock(&mutex_);
  for (auto each = movers_.lower_bound(Name(host, "")); each != movers_.end() && each->first.first == host; ++each) {
    const Client& client = clients_.at(each->second);
    if (client.groups.contains(group) && !client.HasConnectionTo(session.local())) return true;
  }
  return false;
}

std::optional<Contact> ConsumeMembers::ContactOf(uint64_t connection) const {
  const absl::MutexLock lock(&mutex_);
  const auto found = clients_.find(connection);
  if (found == clients_.end()) return std::nullopt;
  return contacts_.Find(found->second.connections.back().first);
}

void ConsumeMembers::Tell(uint64_t connection, const broker::NewPlaces& places) {
  const std::optional<Contact> member = ContactOf(connection);
  if (!member.has_value()) return;
  Frame notice;
  notice.code = kResetConsumerClientOffset;
  notice.fields.Add("topic", places.topic);
  notice.fields.Add("group", places.group);
  notice.fields.Add("timestamp", "0");  // clients need it, but only for their logs
  notice.fields.Add("isForce", "true");
  notice.body = common::SharedBytes(PlacesText(places, shard_name_, member->language()));
  member->Tell(std::move(notice));
}

void ConsumeMembers::Tell(uint64_t connection, const std::string& group) {
  const std::optional<Contact> member = ContactOf(connection);
  if (!member.has_value()) return;
  Frame notice;
  notice.code = kNotifyConsumerIdsChanged;
  notice.fields.Add("consumerGroup", group);
  member->Tell(std::move(notice));
}

}  // namespace fulmar::classic
