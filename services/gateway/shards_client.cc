#include "services/gateway/shards_client.h"

#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/broker/state/message_record.h"
#include "services/common/base/errors.h"
#include "services/index/dedup_shard.h"

namespace fulmar::gateway {

absl::StatusOr<ShardsClient::Leader> ShardsClient::Find(const CallTarget& target, std::string_view last_choice, Lane lane) {
  std::string shard = target.shard;
  if (shard.empty()) {
    const std::optional<index::TopicDefinition> topic = table_.FindTopic(target.topic);
    // The lower half of the hash chooses the queue there.
    if (topic && !target.message_group.empty()) shard = index::HomeOf(*topic, broker::MessageGroupHash(target.message_group) >> 32);
    if (shard.empty() && target.is_send && topic && !index::DedupShardOf(*topic).empty()) {
      const std::vector<std::string> familiar = table_.FamiliarShards(target.topic);
      shard = familiar.empty() ? index::DedupShardOf(*topic) : familiar.front();
    }
    if (shard.empty()) {
      if (const std::vector<std::string> familiar = table_.FamiliarShards(target.topic); !familiar.empty()) {
        absl::StatusOr<Leader> found = FindInTurn(target.topic, familiar, last_choice, lane);
        if (found.ok() && found->shard != last_choice) return found;
      }
      const std::vector<std::string> all;
      return FindInTurn(target.topic, topic ? index::ShardsForSends(*topic) : all, last_choice, lane);
    }
  }
  const std::optional<registry::BrokerView> leader = table_.LeaderOf(shard);
  if (!leader) return errors::HaNotAvailable(absl::StrCat("shard '", shard, "' has no leader now"));
  return Reach(*leader, lane);
}

absl::StatusOr<ShardsClient::Leader> ShardsClient::FindInTurn(std::string_view topic, const std::vector<std::string>& shards, std::string_view last_choice, Lane lane) {
  const std::vector<registry::BrokerView> leaders = table_.Leaders(shards);
  const size_t turn = turn_++;
  if (leaders.empty()) return errors::HaNotAvailable(absl::StrCat("topic '", topic, "': none of its shards has a leader now"));
  absl::StatusOr<Leader> found = Reach(leaders[turn % leaders.size()], lane);
  for (size_t i = 1; i < leaders.size() && (!found.ok() || found->shard == last_choice); ++i) {
    absl::StatusOr<Leader> next = Reach(leaders[(turn + i) % leaders.size()], lane);
    if (next.ok() || !found.ok()) found = std::move(next);
  }
  return found;
}

std::vector<ShardsClient::Leader> ShardsClient::All() {
  std::vector<Leader> all;
  for (const registry::BrokerView& leader : table_.Leaders({})) all.push_back(To(leader, Lane::kCalls));
  return all;
}

std::vector<ShardsClient::Leader> ShardsClient::HoldersOf(const std::string& topic, Lane lane) {
  std::vector<Leader> leaders;
  const std::optional<index::TopicDefinition> definition = table_.FindTopic(topic);
  if (!definition) return leaders;
  for (const registry::BrokerView& leader : table_.Leaders(index::HoldersOf(*definition))) leaders.push_back(To(leader, lane));
  return leaders;
}

std::vector<std::string> ShardsClient::NamesOfHolders(const std::string& topic) const {
  const std::optional<index::TopicDefinition> definition = table_.FindTopic(topic);
  return definition ? index::HoldersOf(*definition) : std::vector<std::string>();
}

std::string ShardsClient::HomeOfMoved(const std::string& topic) const {
  const std::optional<index::TopicDefinition> definition = table_.FindTopic(topic);
  const bool has_moved = definition && index::HasMessageGroups(definition->type) && !definition->closed.empty();
  return has_moved && definition->shards.size() == 1 ? index::HomeOf(*definition, 0) : "";
}

std::vector<std::string> ShardsClient::ChoicesOf(const std::string& topic) {
  const std::optional<index::TopicDefinition> definition = table_.FindTopic(topic);
  if (!definition || !index::DedupShardOf(*definition).empty()) return {};
  std::vector<std::string> names = definition->earlier ? definition->earlier->shards : index::HoldersOf(*definition);
  if (!names.empty()) return names;
  for (const Leader& leader : HoldersOf(topic)) names.push_back(leader.shard);
  return names;
}

void ShardsClient::OnNewLeader(std::function<void(const Leader& leader)> hear) {
  table_.OnNewLeader([this, hear = std::move(hear)](const registry::BrokerView& broker) {
    env_.loop.Post([this, hear, broker] {
      for (const Lane lane : {Lane::kCalls, Lane::kOffers, Lane::kBatches}) To(broker, lane).link->ForgetFailure();
      hear(To(broker, Lane::kCalls));
    });
  });
}

ShardsClient::Leader ShardsClient::To(const registry::BrokerView& broker, Lane lane) {
  Way& way = ways_[{broker.shard, lane}];
  if (way.link == nullptr || way.endpoint != broker.endpoint) {
    const std::string endpoint = registry::ToString(broker.endpoint);
    std::unique_ptr<ShardLink>& link = links_[{endpoint, lane}];
    if (link == nullptr) link = std::make_unique<ShardLink>(env_, *resolver_, common::HostPort{broker.endpoint.host, broker.endpoint.port}, lane);
    way = {.endpoint = broker.endpoint, .name = *names_.insert(absl::StrCat("shard '", broker.shard, "' at ", endpoint)).first, .link = link.get()};
  }
  return {.shard = broker.shard, .term = broker.term, .name = way.name, .link = way.link};
}

absl::StatusOr<ShardsClient::Leader> ShardsClient::Reach(const registry::BrokerView& broker, Lane lane) {
  Leader leader = To(broker, lane);
  const absl::Status& failure = leader.link->CheckReachable();
  if (failure.ok()) return leader;
  return errors::HaNotAvailable(absl::StrCat(leader.name, " cannot be reached now: ", failure.message()));
}

}  // namespace fulmar::gateway
