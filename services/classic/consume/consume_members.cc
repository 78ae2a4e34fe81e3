#include "services/classic/consume/consume_members.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/broker/filter/filter.h"
#include "services/classic/wire/json_body.h"
#include "services/classic/wire/json_text.h"

namespace fulmar::classic {
namespace {

broker::GroupMember MemberOf(const Session& session, const ConsumerGroup& group, uint64_t connection) {
  broker::GroupMember member{.client = session.client(), .group = group.name, .connection = connection, .topics = {}};
  for (const Subscription& each : group.subscriptions)
    member.topics.push_back({each.topic, each.expression, each.is_sql});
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

}  // namespace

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
  core_.shard.TellMembersBy(
      [this, &loop = core_.loop, alive = std::weak_ptr<bool>(alive_)](uint64_t connection, const std::string& group) {
        loop.Post([this, alive, connection, group] {
          if (!alive.expired()) Tell(connection, group);
        });
      });
}

ConsumeMembers::~ConsumeMembers() = default;

void ConsumeMembers::OnHeartbeat(Session& session) {
  Connection& connection = connections_[&session];
  if (connection.number == 0) {
    connection.number = ++last_number_;
    connection.session = session.weak_from_this();
    by_number_[connection.number] = connection.session;
  }
  absl::btree_set<std::string> left = std::exchange(connection.groups, {});
  for (const ConsumerGroup& group : session.heartbeat().consumer_groups) {
    left.erase(group.name);
    connection.groups.insert(group.name);
    core_.shard.Join(MemberOf(session, group, connection.number));
  }
  for (const std::string& group : left) core_.shard.Leave(connection.number, group, /*said_so=*/true);
}

void ConsumeMembers::OnLeave(Session& session, const std::string& group) {
  const auto found = connections_.find(&session);
  if (found == connections_.end() || found->second.groups.erase(group) == 0) return;
  core_.shard.Leave(found->second.number, group, /*said_so=*/true);
}

void ConsumeMembers::OnEnd(Session& session) {
  const auto found = connections_.find(&session);
  if (found == connections_.end()) return;
  if (!found->second.groups.empty()) core_.shard.Leave(found->second.number, "", /*said_so=*/false);
  by_number_.erase(found->second.number);
  connections_.erase(found);
}

void ConsumeMembers::Tell(uint64_t connection, const std::string& group) {
  const auto found = by_number_.find(connection);
  const std::shared_ptr<Session> session = found == by_number_.end() ? nullptr : found->second.lock();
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
  core_.shard.ListMembers(
      *group,
      OnLoop<absl::StatusOr<std::vector<std::string>>>(
          core_.loop, [reply = std::move(reply)](const absl::StatusOr<std::vector<std::string>>& members) mutable {
            Answer answer;
            if (members.ok()) {
              answer.body = ListText(*members);
            } else {
              // With this code clients keep the queues that they have, and ask again.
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
  const auto filter = broker::Filter::Parse(is_sql ? broker::FilterKind::kSql : broker::FilterKind::kTag,
                                            text(subscription, "subString"));
  std::move(reply)(ErrorAnswer(filter.status()));
}

}  // namespace fulmar::classic
