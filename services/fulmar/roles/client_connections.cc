#include "services/fulmar/roles/client_connections.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/admin/remedy_convert.h"
#include "services/v2/call_info_convert.h"

namespace fulmar {
namespace {

using admin::ClientText;
using ClientRow = admin::v1::Client;
using Settings = v2edge::pb::Settings;

void AddUser(const security::Caller& caller, ClientRow& row) {
  if (caller.user() != nullptr) row.add_users(std::string(caller.name()));
}

ClientRow RowOfCall(const common::CallContext& call) {
  const v2edge::CallInfo info = v2edge::CallInfoOf(call);
  ClientRow row;
  row.set_id(ClientText(info.client_id));
  row.set_language(ClientText(info.language));
  AddUser(info.caller, row);
  // With users, only a gateway that has shown the service's secret can speak for another address.
  const std::string_view said = call.Header(v2edge::kAddressHeader);
  row.add_addresses(ClientText(info.caller.user() != nullptr ? std::string_view(info.caller.address())
                               : said.empty()                ? std::string_view(call.peer())
                                                             : said));
  return row;
}

const char* KindOfConsumer(const Settings& settings) {
  if (settings.client_type() == v2edge::pb::PUSH_CONSUMER || settings.client_type() == v2edge::pb::LITE_PUSH_CONSUMER)
    return "push";
  return settings.client_type() == v2edge::pb::PULL_CONSUMER ? "pull" : "simple";
}

ClientRow RowOfTelemetry(const common::CallContext& call, const Settings& settings) {
  const v2edge::CallInfo info = v2edge::CallInfoOf(call);
  ClientRow row = RowOfCall(call);
  row.set_version(ClientText(settings.user_agent().version()));
  // Node.js says HTTP in the header.
  if (const auto language = settings.user_agent().language(); language != v2edge::pb::LANGUAGE_UNSPECIFIED)
    row.set_language(v2edge::pb::Language_Name(language));
  std::vector<std::string> topics = v2edge::TopicsOf(settings, info);
  if (!settings.has_subscription()) {
    row.set_produces(settings.has_publishing());
    row.mutable_sends_to()->Add(topics.begin(), topics.end());
    return row;
  }
  ClientRow::Membership& membership = *row.add_memberships();
  membership.set_group(v2edge::GroupOf(settings, info));
  membership.set_kind(KindOfConsumer(settings));
  for (const v2edge::pb::SubscriptionEntry& entry : settings.subscription().subscriptions()) {
    ClientRow::Topic& topic = *membership.add_topics();
    topic.set_name(v2edge::WholeName(v2edge::EffectiveNamespace(entry.topic().resource_namespace(), info.name_space),
                                     entry.topic().name()));
    topic.set_filter(ClientText(entry.expression().expression()));
  }
  return row;
}

// The protocol counts RocketMQ's releases and their snapshots, with ten of each digit; 4.0.0 is 213. Only in Java is
// that the client's own version.
std::string VersionOfClassic(const classic::Contact& client) {
  constexpr int32_t kBeforeFour = 212;
  const int32_t release = (client.version() - kBeforeFour) / 2;
  if (client.version() < kBeforeFour) return absl::StrCat("protocol ", client.version());
  return absl::StrCat(client.language() == classic::kJava ? "" : "protocol ", 4 + release / 100, ".", release / 10 % 10,
                      ".", release % 10);
}

ClientRow RowOfClassic(const classic::Contact& client) {
  ClientRow row;
  row.set_id(ClientText(client.client_id()));
  row.set_classic(true);
  row.set_language(std::string(classic::NameOf(client.language())));
  row.set_version(VersionOfClassic(client));
  row.add_addresses(client.peer().ToText());
  AddUser(client.caller(), row);
  for (const std::string& group : client.heartbeat().producer_groups) {
    if (group != "CLIENT_INNER_PRODUCER") row.add_producer_groups(ClientText(group));  // every Java client has that
  }
  row.set_produces(!row.producer_groups().empty());
  for (const classic::ConsumerGroup& group : client.heartbeat().consumer_groups) {
    ClientRow::Membership& membership = *row.add_memberships();
    membership.set_group(ClientText(group.name));
    membership.set_kind(group.is_broadcast ? "broadcast" : group.type == "CONSUME_ACTIVELY" ? "pull" : "push");
    for (const classic::Subscription& subscription : group.subscriptions) {
      if (subscription.topic.starts_with(index::kRetryPrefix)) continue;
      ClientRow::Topic& topic = *membership.add_topics();
      topic.set_name(ClientText(subscription.topic));
      topic.set_filter(ClientText(subscription.expression));
    }
  }
  return row;
}

}  // namespace

void ClientConnections::List(const std::string& group, index::Done<std::vector<ClientRow>> done) const {
  const auto add_of_loop = [all = *this, group](std::vector<ClientRow>& rows) {
    all.telemetry.ForEachStream([&](const common::CallContext& call, const Settings& settings) {
      if (group.empty() || v2edge::GroupOf(settings, v2edge::CallInfoOf(call)) == group)
        rows.push_back(RowOfTelemetry(call, settings));
    });
    all.streams.ForEachStream([&](const common::CallContext& call, bool publishes) {
      if (group.empty() || !publishes) rows.emplace_back(RowOfCall(call)).set_produces(publishes);
    });
    if (!all.loops.first().IsCurrent()) return;
    all.classic.ForEach([&](const classic::Contact& client) {
      const auto& groups = client.heartbeat().consumer_groups;
      if (group.empty() || std::ranges::find(groups, group, &classic::ConsumerGroup::name) != groups.end())
        rows.push_back(RowOfClassic(client));
    });
  };
  loops.VisitInTurn(std::vector<ClientRow>(), add_of_loop, std::move(done));
}

void ClientConnections::Close(const std::string& client_id, index::Done<bool> done) const {
  const auto close_of_loop = [all = *this, client_id](bool& had_one) {
    had_one |= all.streams.Disconnect(client_id);
    if (!all.loops.first().IsCurrent()) return;
    had_one |= all.telemetry.Disconnect(client_id);
    all.classic.ForEach([&](const classic::Contact& client) {
      if (client.client_id() != client_id) return;
      client.Disconnect();
      had_one = true;
    });
  };
  loops.VisitInTurn(false, close_of_loop, std::move(done));
}

}  // namespace fulmar
