#include "services/insight/client_list.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "services/admin/remedy_convert.h"

namespace fulmar::insight {
namespace {

using Texts = google::protobuf::RepeatedPtrField<std::string>;

void Unite(const Texts& more, Texts& texts) {
  texts.MergeFrom(more);
  std::sort(texts.begin(), texts.end());
  texts.erase(std::unique(texts.begin(), texts.end()), texts.end());
}

void AddMembership(const v1::Client::Membership& more, v1::Client& client) {
  auto& all = *client.mutable_memberships();
  const auto known = std::find_if(all.begin(), all.end(), [&](const auto& one) { return one.group() == more.group(); });
  if (known == all.end()) {
    *all.Add() = more;
    return;
  }
  if (known->kind().empty()) known->set_kind(more.kind());
  if (known->topics().empty()) *known->mutable_topics() = more.topics();  // every shard is told the same
  known->mutable_queues()->MergeFrom(more.queues());
  known->set_holds(known->holds() + more.holds());
}

bool HasText(const v1::Client& client, const std::string& lower_case) {
  const auto has = [&](const std::string& text) { return absl::StrContains(absl::AsciiStrToLower(text), lower_case); };
  const auto membership_has = [&](const v1::Client::Membership& one) {
    return has(one.group()) || std::ranges::any_of(one.topics(), has, &v1::Client::Topic::name);
  };
  return has(client.id()) || std::ranges::any_of(client.addresses(), has) || std::ranges::any_of(client.users(), has) ||
         std::ranges::any_of(client.sends_to(), has) || std::ranges::any_of(client.producer_groups(), has) ||
         std::ranges::any_of(client.memberships(), membership_has);
}

bool IsIn(const v1::Client& client, const std::string& group) {
  return std::ranges::any_of(client.memberships(), [&](const auto& one) { return one.group() == group; });
}

}  // namespace

void ClientList::Add(const v1::Client& client) {
  v1::Client& known = by_id_[client.id()];
  known.set_id(client.id());
  Unite(client.addresses(), *known.mutable_addresses());
  Unite(client.users(), *known.mutable_users());
  Unite(client.sends_to(), *known.mutable_sends_to());
  Unite(client.producer_groups(), *known.mutable_producer_groups());
  if (known.language().empty() || !client.version().empty()) known.set_language(client.language());
  if (known.version().empty()) known.set_version(client.version());
  known.set_classic(known.classic() || client.classic());
  known.set_produces(known.produces() || client.produces());
  for (const v1::Client::Membership& membership : client.memberships()) AddMembership(membership, known);
}

void ClientList::Add(const std::string& shard, const broker::Holding& holding) {
  v1::Client client;
  client.set_id(admin::ClientText(holding.client_id));
  v1::Client::Membership& membership = *client.add_memberships();
  membership.set_group(holding.group);
  membership.set_holds(holding.messages);
  for (const broker::Holding::Queue& own : holding.queues) {
    v1::Client::Queue& queue = *membership.add_queues();
    queue.set_shard(shard);
    queue.set_topic(own.topic);
    queue.set_queue(own.queue);
  }
  Add(client);
}

void ClientList::KeepConsumersOf(const admin::Team& team) {
  for (auto& [id, client] : by_id_) {
    admin::KeepOnly(client.mutable_memberships(), [&team](const auto& one) { return team.HasGroup(one.group()); });
    admin::KeepOnly(client.mutable_sends_to(), [&team](const std::string& topic) { return team.HasTopic(topic); });
    client.clear_producer_groups();
  }
  std::erase_if(by_id_, [](const auto& entry) { return entry.second.memberships().empty(); });
}

v1::ListClientsResponse ClientList::Page(const v1::ListClientsRequest& request) && {
  constexpr uint32_t kUsual = 100, kMost = 1000;
  const auto max = static_cast<int>(request.max() == 0 ? kUsual : std::min(request.max(), kMost));
  const std::string filter = absl::AsciiStrToLower(request.filter());
  v1::ListClientsResponse page;
  for (auto& [id, client] : by_id_) {
    if ((!request.group().empty() && !IsIn(client, request.group())) || !HasText(client, filter)) continue;
    if (page.clients_size() == max) {
      page.set_more(true);
      break;
    }
    *page.add_clients() = std::move(client);
  }
  return page;
}

}  // namespace fulmar::insight
