#include <algorithm>
#include <iostream>
#include <nlohmann/json.hpp>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/common/base/status.h"
#include "tools/fulmarctl/commands.h"
#include "tools/fulmarctl/insight_commands.h"
#include "tools/fulmarctl/output.h"

namespace fulmar::ctl {
namespace {

using nlohmann::ordered_json;
using ListedClient = admin::v1::Client;

struct ClientArguments {
  std::string id, group, filter;
  uint32_t max = 100;
};

std::vector<std::string> TextsOf(const google::protobuf::RepeatedPtrField<std::string>& texts) {
  return {texts.begin(), texts.end()};
}

ordered_json MembershipJson(const ListedClient::Membership& membership) {
  ordered_json topics = ordered_json::array(), queues = ordered_json::array();
  for (const ListedClient::Topic& topic : membership.topics())
    topics.push_back({{"topic", topic.name()}, {"filter", topic.filter()}});
  for (const ListedClient::Queue& queue : membership.queues())
    queues.push_back({{"topic", queue.topic()}, {"shard", queue.shard()}, {"queue", queue.queue()}});
  return {{"group", membership.group()},
          {"kind", membership.kind()},
          {"topics", topics},
          {"queues", queues},
          {"holds", membership.holds()}};
}

ordered_json ClientJson(const ListedClient& client) {
  ordered_json memberships = ordered_json::array();
  for (const ListedClient::Membership& membership : client.memberships())
    memberships.push_back(MembershipJson(membership));
  return {{"id", client.id()},
          {"addresses", TextsOf(client.addresses())},
          {"users", TextsOf(client.users())},
          {"language", client.language()},
          {"version", client.version()},
          {"classic", client.classic()},
          {"produces", client.produces()},
          {"sendsTo", TextsOf(client.sends_to())},
          {"producerGroups", TextsOf(client.producer_groups())},
          {"memberships", memberships}};
}

// One for sending, and one for each group.
void AddClientRows(const ListedClient& client, std::vector<std::vector<std::string>>& rows) {
  const auto add = [&](const std::string& role, const std::string& group, const std::string& topics,
                       const std::string& queues, const std::string& holds) {
    std::vector<std::string>& row = rows.emplace_back();
    for (const std::string& cell :
         {client.id(), absl::StrJoin(client.addresses(), ","), absl::StrJoin(client.users(), ","),
          absl::StrCat(client.classic() ? "classic " : "", client.language(), client.version().empty() ? "" : " ",
                       client.version()),
          role, group, topics, queues, holds})
      row.push_back(CellText(cell));
  };
  if (client.produces() || client.memberships().empty())
    add(client.produces() ? "producer" : "", absl::StrJoin(client.producer_groups(), ","),
        absl::StrJoin(client.sends_to(), ","), "", "");
  for (const ListedClient::Membership& membership : client.memberships()) {
    const std::string topics =
        absl::StrJoin(membership.topics(), ",", [](std::string* out, const ListedClient::Topic& topic) {
          absl::StrAppend(
              out, topic.name(),
              topic.filter().empty() || topic.filter() == "*" ? "" : absl::StrCat("[", topic.filter(), "]"));
        });
    const auto queues = std::ranges::count_if(
        membership.queues(), [](const ListedClient::Queue& queue) { return !queue.topic().starts_with("%RETRY%"); });
    add(absl::StrCat(membership.kind(), membership.kind().empty() ? "" : " ", "consumer"), membership.group(), topics,
        client.classic() ? absl::StrCat(queues) : "all", absl::StrCat(membership.holds()));
  }
}

absl::Status ListClients(Session& session, const ClientArguments& arguments, bool json) {
  admin::v1::ListClientsRequest request;
  request.set_group(arguments.group);
  request.set_filter(arguments.filter);
  request.set_max(arguments.max);
  FULMAR_ASSIGN_OR_RETURN(const auto list, CallInsight(session, &InsightStub::ListClients, request));
  ordered_json out = ordered_json::array();
  std::vector<std::vector<std::string>> rows;
  for (const ListedClient& client : list.clients()) {
    out.push_back(ClientJson(client));
    AddClientRows(client, rows);
  }
  std::cout << (json ? out.dump() + "\n"
                     : Table({"CLIENT", "ADDRESS", "USER", "LIBRARY", "ROLE", "GROUP", "TOPICS", "QUEUES", "HOLDS"},
                             rows));
  if (list.more()) std::cerr << "there are more: use --max or --filter\n";
  if (list.missing().empty()) return absl::OkStatus();
  return absl::UnavailableError(absl::StrCat("the clients of shard '", list.missing(0).shard(), "' were left out"));
}

absl::Status DisconnectClient(Session& session, const ClientArguments& arguments, bool json) {
  admin::v1::DisconnectClientRequest request;
  request.set_client_id(arguments.id);
  FULMAR_RETURN_IF_ERROR(CallAdmin(session, &admin::v1::AdminService::Stub::DisconnectClient, request).status());
  const ordered_json out = {{"id", arguments.id}, {"result", "disconnected"}};
  std::cout << (json ? out.dump()
                     : absl::StrCat("client ", arguments.id, " disconnected; if it lives, it connects again"))
            << "\n";
  return absl::OkStatus();
}

}  // namespace

void AddClientCommands(CLI::App& app, Invocation& invocation) {
  CLI::App& all = *app.add_subcommand("client", "See who is connected, and disconnect one")->require_subcommand(1);

  CLI::App& list = *all.add_subcommand("list", "List the producers and consumers that are connected");
  ClientArguments& which = Runs(list, invocation, ListClients);
  list.add_option("--group", which.group, "Only the consumers of this group");
  list.add_option("--filter", which.filter, "Only those with this text in their id, address, user, groups or topics");
  list.add_option("--max", which.max, "At most this many; without it, 100")->check(CLI::Range(1, 1000));

  CLI::App& disconnect =
      *all.add_subcommand("disconnect", "Close a client's connections. What a push consumer holds goes to the others");
  disconnect.add_option("ID", Runs(disconnect, invocation, DisconnectClient).id, "The client's id")->required();
}

}  // namespace fulmar::ctl
