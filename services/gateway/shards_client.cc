#include "services/gateway/shards_client.h"

#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/broker/state/message_record.h"
#include "services/common/errors.h"
#include "services/v2/call_info.h"

namespace fulmar::gateway {
namespace {

grpc::ChannelArguments ArgumentsFor(WritesAhead writes_ahead) {
  grpc::ChannelArguments arguments;
  if (writes_ahead == WritesAhead::kYes) return arguments;
  arguments.SetInt(GRPC_ARG_HTTP2_STREAM_LOOKAHEAD_BYTES, 5);  // the least that the library takes; no answer is as short
  arguments.SetInt(GRPC_ARG_HTTP2_BDP_PROBE, 0);               // would make that more
  return arguments;
}

}  // namespace

absl::StatusOr<ShardsClient::Leader> ShardsClient::Find(const CallTarget& target, std::string_view last_choice) {
  std::string shard = target.shard;
  if (shard.empty()) {
    const std::optional<index::TopicDefinition> topic = table_.FindTopic(target.topic);
    // The lower half of the hash chooses the queue there.
    if (topic && !target.message_group.empty()) shard = index::HomeOf(*topic, broker::MessageGroupHash(target.message_group) >> 32);
    if (shard.empty()) {
      if (const std::vector<std::string> familiar = table_.FamiliarShards(target.topic); !familiar.empty()) {
        absl::StatusOr<Leader> found = FindInTurn(target.topic, familiar, last_choice);
        if (found.ok() && found->shard != last_choice) return found;
      }
      return FindInTurn(target.topic, topic ? topic->shards : std::vector<std::string>(), last_choice);
    }
  }
  const std::optional<registry::BrokerView> leader = table_.LeaderOf(shard);
  if (!leader) return errors::HaNotAvailable(absl::StrCat("shard '", shard, "' has no leader now"));
  return Reach(*leader);
}

absl::StatusOr<ShardsClient::Leader> ShardsClient::FindInTurn(std::string_view topic, const std::vector<std::string>& shards, std::string_view last_choice) {
  const std::vector<registry::BrokerView> leaders = table_.Leaders(shards);
  size_t turn = 0;
  {
    absl::MutexLock lock(&mutex_);
    turn = turn_++;
  }
  absl::StatusOr<Leader> found = errors::HaNotAvailable(absl::StrCat("topic '", topic, "': none of its shards has a leader now"));
  for (size_t i = 0; i < leaders.size() && (!found.ok() || found->shard == last_choice); ++i) {
    absl::StatusOr<Leader> next = Reach(leaders[(turn + i) % leaders.size()]);
    if (next.ok() || !found.ok()) found = std::move(next);
  }
  return found;
}

std::vector<ShardsClient::Leader> ShardsClient::All() {
  std::vector<Leader> all;
  for (const registry::BrokerView& leader : table_.Leaders({})) all.push_back(To(leader));
  return all;
}

std::vector<ShardsClient::Leader> ShardsClient::HoldersOf(const std::string& topic, WritesAhead writes_ahead) {
  std::vector<Leader> leaders;
  const std::optional<index::TopicDefinition> definition = table_.FindTopic(topic);
  if (!definition) return leaders;
  for (const registry::BrokerView& leader : table_.Leaders(index::HoldersOf(*definition))) leaders.push_back(To(leader, writes_ahead));
  return leaders;
}

std::vector<std::string> ShardsClient::NamesOfHolders(const std::string& topic) const {
  const std::optional<index::TopicDefinition> definition = table_.FindTopic(topic);
  return definition ? index::HoldersOf(*definition) : std::vector<std::string>();
}

void ShardsClient::OnNewLeader(std::function<void(const Leader& leader)> hear) {
  table_.OnNewLeader([this, hear = std::move(hear)](const registry::BrokerView& broker) {
    const Leader leader = To(broker);
    grpc::experimental::ChannelResetConnectionBackoff(leader.channel);  // it is there: no pause after attempts that failed
    hear(leader);
  });
}

ShardsClient::Leader ShardsClient::To(const registry::BrokerView& broker, WritesAhead writes_ahead) {
  const std::string endpoint = registry::ToString(broker.endpoint);
  absl::MutexLock lock(&mutex_);
  Connection& connection = connections_[{endpoint, writes_ahead}];
  if (connection.client == nullptr) {
    connection.channel = make_channel_(endpoint, ArgumentsFor(writes_ahead));
    connection.client = std::make_unique<common::RpcClient>(clients_, connection.channel, v2edge::kMessagingService);
    connection.lines = std::make_unique<common::RpcClient>(clients_, connection.channel, "fulmar.classic.v1.Lines");
    connection.streams = std::make_unique<common::RpcClient>(clients_, connection.channel, "fulmar.stream.v1.StreamService");
  }
  return {.shard = broker.shard,
          .term = broker.term,
          .name = absl::StrCat("shard '", broker.shard, "' at ", endpoint),
          .client = connection.client.get(),
          .lines = connection.lines.get(),
          .streams = connection.streams.get(),
          .channel = connection.channel.get()};
}

absl::StatusOr<ShardsClient::Leader> ShardsClient::Reach(const registry::BrokerView& broker) {
  Leader leader = To(broker);
  if (leader.channel->GetState(/*try_to_connect=*/true) != GRPC_CHANNEL_TRANSIENT_FAILURE) return leader;
  return errors::HaNotAvailable(absl::StrCat(leader.name, " cannot be reached now"));
}

}  // namespace fulmar::gateway
