#include "services/broker/held/producers.h"

#include <optional>
#include <utility>

#include "services/broker/state/message_record.h"

namespace fulmar::broker {
namespace {

// Memory for a topic of a client: the name is kept by client and by topic.
int64_t CostOf(std::string_view topic) { return static_cast<int64_t>(200 + 2 * topic.size()); }

}  // namespace

void Producers::Add(uint64_t client, std::string_view topic, Because why) {
  if (why == Because::kNamedIt && clients_.is_full()) return;
  auto& topics = of_client_[client];
  if (topics.contains(topic)) {
    if (why == Because::kSentHalf) of_topic_.find(topic)->second[client] = why;
    return;
  }
  if (topics.size() >= kMaxTopicsOfClient) {
    const std::string first = *topics.begin();
    topics.erase(topics.begin());
    Erase(client, first);
    clients_.Charge(client, -CostOf(first));
  }
  topics.emplace(topic);
  clients_.Charge(client, CostOf(topic));
  auto& clients = of_topic_[std::string(topic)];
  if (clients.size() >= kMaxOfTopic) {
    const auto oldest = of_client_.find(clients.begin()->first);
    clients_.Charge(oldest->first, -CostOf(topic));
    oldest->second.erase(oldest->second.find(topic));
    if (oldest->second.empty()) of_client_.erase(oldest);
    clients.erase(clients.begin());
  }
  clients[client] = why;
}

bool Producers::AddSender(uint64_t client_hash, std::string_view topic, uint64_t user) {
  const uint64_t client = clients_.NumberOf(client_hash);
  if (client == 0 || !clients_.Reachable(client) || !IsOf(client, user)) return false;
  Add(client, topic, Because::kSentHalf);
  return true;
}

uint64_t Producers::HashOf(std::string_view client_id, uint64_t sender) const {
  const uint64_t client = clients_.NumberOf(sender);
  return client != 0 && clients_.Reachable(client) == client_id ? sender : ClientHash(client_id);
}

void Producers::Erase(uint64_t client, std::string_view topic) {
  const auto it = of_topic_.find(topic);
  it->second.erase(client);
  if (it->second.empty()) of_topic_.erase(it);
}

void Producers::Remove(const std::vector<uint64_t>& clients) {
  for (const uint64_t client : clients) {
    const auto it = of_client_.find(client);
    if (it == of_client_.end()) continue;
    for (const std::string& topic : it->second) Erase(client, topic);
    of_client_.erase(it);
  }
}

std::vector<Producers::Producer> Producers::Reachable(std::string_view topic, uint64_t user) const {
  std::vector<Producer> reachable;
  const auto it = of_topic_.find(topic);
  if (it == of_topic_.end()) return reachable;
  for (const auto& [client, why] : it->second) {
    if (std::optional<std::string> id = clients_.Reachable(client); id && IsOf(client, user)) reachable.push_back({client, *std::move(id), why});
  }
  return reachable;
}

}  // namespace fulmar::broker
