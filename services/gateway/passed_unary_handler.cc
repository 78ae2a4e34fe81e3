#include "services/gateway/passed_unary_handler.h"

#include <utility>

#include "apache/rocketmq/v2/definition.pb.h"
#include "services/broker/edge/passing_wire.h"
#include "services/broker/edge/wire_replies.h"
#include "services/common/base/errors.h"
#include "services/common/base/status_fields.h"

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

absl::StatusOr<ShardsClient::Leader> PassedUnary::Find(std::string_view last_choice) {
  return doubted_shard_.empty() ? PassedCall::Find(last_choice) : all().shards.Find({.shard = doubted_shard_});
}

void PassedUnary::AskOne(const ShardsClient::Leader& leader, absl::Duration timeout) {
  if (target().lacks_birth && !born_) born_ = all().clock.Now();
  broker::Passing passing{.born = born_, .first_passed_ago = std::nullopt};
  if (!doubted_shard_.empty()) passing.first_passed_ago = all().clock.Steady() - started();
  auto wake = [this, name = leader.name](ShardCall& shard) {
    if (shard.end().has_value()) OnShardEnd(shard, name);
  };
  silent_.push_back(PassTo(leader, timeout, std::move(wake), broker::EncodePassing(passing)));
}

void PassedUnary::Doubt() {
  if (target().is_send) doubted_shard_ = asked().shard;
}

void PassedUnary::OnShardEnd(ShardCall& shard, std::string_view name) {
  std::erase(silent_, shard.shared_from_this());
  const bool answered = shard.end()->ok() && shard.has_message();
  if (!silent_.empty() && !(answered && broker::wire::CodeIn(shard.front()) == kV2Ok)) return;
  for (const std::shared_ptr<ShardCall>& other : std::exchange(silent_, {})) other->Ignore();  // they are to be told all the same
  absl::Status error = answered ? ErrorIn(shard.front()) : ErrorOf(*shard.end(), name);
  if (answered && error.ok() && target().shard.empty()) error = WrongShardIn(shard.front());
  if (error.ok()) return Reply(*shard.Next());
  if (answered ? broker::wire::CodeIn(shard.front()) == apache::rocketmq::v2::SLAVE_PERSISTENCE_TIMEOUT : !shard.was_unheard()) Doubt();
  // The shard has looked in vain, and takes no more messages of the topic.
  if (answered && broker::wire::ReasonIn(shard.front()) == Reason::kTopicOnOtherShards) {
    doubted_shard_.clear();
    error = WithReason(std::move(error), Reason::kTopicOnOtherShards);
  }
  Fail(error);
}

void PassedUnary::Leave() {
  if (!silent_.empty()) Doubt();
  for (const std::shared_ptr<ShardCall>& shard : std::exchange(silent_, {})) shard->Leave();
}

}  // namespace fulmar::gateway
