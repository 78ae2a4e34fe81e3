#include "services/gateway/passed_unary_handler.h"

#include <utility>

#include "apache/rocketmq/v2/definition.pb.h"
#include "services/broker/edge/wire_replies.h"
#include "services/common/base/errors.h"

namespace fulmar::gateway {
namespace {

// A topic that the gateway does not know yet, perhaps because this very call creates it, may lie on other shards.
absl::Status WrongShardIn(std::string_view answer) {
  if (broker::wire::CodeIn(answer) != apache::rocketmq::v2::TOPIC_NOT_FOUND) return absl::OkStatus();
  if (broker::wire::ReasonIn(answer) != Reason::kTopicOnOtherShards) return absl::OkStatus();
  return errors::HaNotAvailable(broker::wire::TextIn(answer));
}

}  // namespace

void PassedUnary::Ask(const ShardsClient::Leader& leader, absl::Duration timeout) {
  AskOne(leader, timeout);
  if (method().answer != Answer::kOfAny) return;
  for (const ShardsClient::Leader& other : all().shards.All())
    if (other.shard != leader.shard) AskOne(other, timeout);
}

void PassedUnary::AskOne(const ShardsClient::Leader& leader, absl::Duration timeout) {
  silent_.push_back(PassTo(leader, timeout, [this, name = leader.name](ShardCall& shard) {
    if (shard.end().has_value()) OnShardEnd(shard, name);
  }));
}

void PassedUnary::OnShardEnd(ShardCall& shard, std::string_view name) {
  std::erase(silent_, shard.shared_from_this());
  const bool answered = shard.end()->ok() && shard.has_message();
  if (!silent_.empty() && !(answered && broker::wire::CodeIn(shard.front()) == kV2Ok)) return;
  for (const std::shared_ptr<ShardCall>& other : std::exchange(silent_, {})) other->Ignore();  // they are to be told all the same
  absl::Status error = answered ? ErrorIn(shard.front()) : ErrorOf(*shard.end(), name);
  if (answered && error.ok() && target().shard.empty()) error = WrongShardIn(shard.front());
  if (error.ok()) Reply(*shard.Next());
  else Fail(error);
}

void PassedUnary::Leave() {
  for (const std::shared_ptr<ShardCall>& shard : std::exchange(silent_, {})) shard->Leave();
}

}  // namespace fulmar::gateway
