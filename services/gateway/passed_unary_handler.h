#ifndef FULMAR_GATEWAY_PASSED_UNARY_HANDLER_H_
#define FULMAR_GATEWAY_PASSED_UNARY_HANDLER_H_

#include <memory>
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
  void AskOne(const ShardsClient::Leader& leader, absl::Duration timeout);
  void OnShardEnd(ShardCall& shard, std::string_view name);

  std::vector<std::shared_ptr<ShardCall>> silent_;  // those that can still answer
};

}  // namespace fulmar::gateway

#endif  // FULMAR_GATEWAY_PASSED_UNARY_HANDLER_H_
