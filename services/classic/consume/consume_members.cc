#include "services/classic/consume/consume_members.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/broker/api/unnamed_client.h"
#include "services/broker/filter/filter.h"
#include "services/classic/wire/json_body.h"
#include "services/classic/wire/json_text.h"
#include "services/common/monitoring/log.h"

namespace fulmar::classic {
namespace {

constexpr absl::Duration kHeartbeatAfterMove = absl::Seconds(3);  // it is due a second after the new route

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
  broker::GroupMember member{.client = session.client(), .group = group.name, .connection = connection, .topics = {}};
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

}  // namespace

void WithConsumedTopic(const Core& core, const Call& call, const std::string& topic,
                       absl::AnyInvocable<void() &&> then) {
  if (topic.empty() || topic.starts_with('%') || !call.caller.CheckSub(topic).ok()) return std::move(then)();
  using Found = absl::StatusOr<index::TopicDefinition>;
  core.shard.ResolveTopic(
      topic, OnLoop<Found>(core.loop, [then = std::move(then)](const Found&) mutable { std::move(then)(); }));
}

const ConsumerGroup* FindGroup(const Session& session, std::string_view group) {
  const std::vector<ConsumerGroup>& groups = session.heartbeat().consumer_groups;
  const auto found =
      std::find_if(groups.begin(), groups.end(), [group](const ConsumerGroup& each) { return each.name == group; });
  return found == groups.end() ? nullptr : &*found;
}

ConsumeMembers::ConsumeMembers(Calls& calls) : core_(calls.core()) {
  calls.AddWatcher(*this);
  calls.Add(kGetConsumerListByGroup, [this](Call call, Reply reply) { List(std::move(call), std::move(reply)); });
  calls.Add(kCheckClientConfig, [this](Call call, Reply reply) { CheckClient(std::move(call), std::move(reply)); });
  const auto tell = [this, &loop = core_.loop, alive = std::weak_ptr<bool>(alive_)](uint64_t connection,
                                                                                    const auto& news) {
    loop.Post([this, alive, connection, news] {
      if (!alive.expired()) this->Tell(connection, news);
    });
  };
  core_.shard.TellMembersBy(tell);
  core_.shard.TellPlacesBy(tell);
}

ConsumeMembers::~ConsumeMembers() = default;

bool ConsumeMembers::Client::HasConnectionTo(const Host& address) const {
  return std::ranges::any_of(sessions, [&](const auto& each) { return each->local() == address; });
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
    clients_[number] = {.number = number, .name = name, .sessions = {}, .groups = {}};
    if (MovesBetweenAddresses(session)) movers_[name] = number;
  }
  Client& client = clients_.at(numbers_.at(&session));
  std::erase(client.sessions, session.shared_from_this());
  client.sessions.push_back(session.shared_from_this());
  return client;
}

void ConsumeMembers::Detach(Session& session) {
  const auto known = numbers_.extract(&session);
  if (known.empty()) return;
  const uint64_t number = known.mapped();
  Client& client = clients_.at(number);
  std::erase(client.sessions, session.shared_from_this());
  if (!client.sessions.empty()) return;
  if (!client.groups.empty()) core_.shard.Leave(number, "", /*said_so=*/false);
  if (const auto mover = movers_.find(client.name); mover != movers_.end() && mover->second == number)
    movers_.erase(mover);
  clients_.erase(number);
}

void ConsumeMembers::OnHeartbeat(Session& session) {
  Client& client = Attach(session);
  absl::btree_set<std::string> left = std::exchange(client.groups, {});
  for (const ConsumerGroup& group : session.heartbeat().consumer_groups) {
    left.erase(group.name);
    client.groups.insert(group.name);
    core_.shard.Join(MemberOf(session, group, client.number));
  }
  for (const std::string& group : left) core_.shard.Leave(client.number, group, /*said_so=*/true);
  StopWaiting(session);
}

void ConsumeMembers::OnLeave(Session& session, const std::string& group) {
  const auto known = numbers_.find(&session);
  if (known == numbers_.end() || clients_.at(known->second).groups.erase(group) == 0) return;
  core_.shard.Leave(known->second, group, /*said_so=*/true);
}

void ConsumeMembers::OnEnd(Session& session) {
  waiting_.erase(&session);
  Detach(session);
}

bool ConsumeMembers::AwaitsName(const Call& call) const {
  const Session& session = *call.session;
  if (!MovesBetweenAddresses(session) || !broker::IsUnnamed(session.client_id()) || session.has_ended()) return false;
  const std::string_view group = call.fields().Text("consumerGroup");
  const security::Address& host = session.peer().address;
  for (auto each = movers_.lower_bound(Name(host, "")); each != movers_.end() && each->first.first == host; ++each) {
    const Client& client = clients_.at(each->second);
    if (client.groups.contains(group) && !client.HasConnectionTo(session.local())) return true;
  }
  return false;
}

void ConsumeMembers::AfterHeartbeat(Session& session, absl::AnyInvocable<void() &&> then) {
  const auto [waiting, is_first] = waiting_.try_emplace(&session);
  waiting->second.push_back(std::move(then));
  if (!is_first) return;
  core_.loop.After(kHeartbeatAfterMove, [this, alive = std::weak_ptr<bool>(alive_), weak = session.weak_from_this()] {
    if (const auto still = weak.lock(); still != nullptr && !alive.expired()) StopWaiting(*still);
  });
}

void ConsumeMembers::StopWaiting(const Session& session) {
  const auto waiting = waiting_.extract(&session);
  if (waiting.empty()) return;
  for (absl::AnyInvocable<void() &&>& then : waiting.mapped()) std::move(then)();
}

std::shared_ptr<Session> ConsumeMembers::SessionOf(uint64_t connection) const {
  const auto found = clients_.find(connection);
  return found == clients_.end() ? nullptr : found->second.sessions.back();
}

void ConsumeMembers::Tell(uint64_t connection, const broker::NewPlaces& places) {
  const std::shared_ptr<Session> session = SessionOf(connection);
  if (session == nullptr) return;
  Frame notice;
  notice.code = kResetConsumerClientOffset;
  notice.fields.Add("topic", places.topic);
  notice.fields.Add("group", places.group);
  notice.fields.Add("timestamp", "0");  // clients need it, but only for their logs
  notice.fields.Add("isForce", "true");
  notice.body = common::SharedBytes(PlacesText(places, core_.shard_name, session->language()));
  session->Tell(std::move(notice));
}

void ConsumeMembers::Tell(uint64_t connection, const std::string& group) {
  const std::shared_ptr<Session> session = SessionOf(connection);
  if (session == nullptr) return;
  Frame notice;
  notice.code = kNotifyConsumerIdsChanged;
  notice.fields.Add("consumerGroup", group);
  session->Tell(std::move(notice));
}

void ConsumeMembers::List(Call call, Reply reply) {
  const absl::StatusOr<std::string> group = call.fields().Required("consumerGroup");
  absl::Status allowed = group.ok() ? call.caller.CheckGroup(*group) : group.status();
  if (!allowed.ok()) return std::move(reply)(ErrorAnswer(allowed));
  if (call.fields().Has("ns")) {
    FULMAR_LOG_EVERY(absl::Minutes(1), kWarn, "namespace_v2_ignored",
                     {{"group", *group},
                      {"client", call.session->client_id()},
                      {"remedy", "setNamespaceV2 separates nothing: use setNamespace"}});
  }
  core_.shard.ListMembers(
      call.session->client(), *group,
      OnLoop<absl::StatusOr<std::vector<std::string>>>(
          core_.loop, [reply = std::move(reply)](const absl::StatusOr<std::vector<std::string>>& members) mutable {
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
void ConsumeMembers::CheckClient(Call call, Reply reply) {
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

}  // namespace fulmar::classic
