#ifndef FULMAR_GATEWAY_PASSED_UNARY_HANDLER_H_
#define FULMAR_GATEWAY_PASSED_UNARY_HANDLER_H_

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "services/gateway/passed_call_handler.h"

namespace fulmar::gateway {

// A call with one answer on its way through: of one shard, or of all, when the first that takes it answers for them.
class PassedUnary final : public PassedCall {
 public:
  using PassedCall::PassedCall;

 private:
  void Ask(const ShardsClient::Leader& leader, absl::Duration timeout) override;
  void Leave() override;
  absl::StatusOr<ShardsClient::Leader> Find(std::string_view last_choice) override;
  bool MayBeStored() const override { return !doubted_shard_.empty(); }
  void AskOne(const ShardsClient::Leader& leader, absl::Duration timeout);
  void OnShardEnd(ShardCall& shard, std::string_view name);
  // The shard that was asked last may have stored the send.
  void Doubt();

  std::vector<std::shared_ptr<ShardCall>> silent_;  // those that can still answer
  // A send that this shard may have stored goes to no other, and its leader is told to look for it. Empty: there is none.
  std::string doubted_shard_;
  std::optional<absl::Time> born_;  // that it gives to messages without a time of their own
};

}  // namespace fulmar::gateway

#endif  // FULMAR_GATEWAY_PASSED_UNARY_HANDLER_H_
