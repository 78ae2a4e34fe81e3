#ifndef FULMAR_GATEWAY_PASSED_STREAM_HANDLER_H_
#define FULMAR_GATEWAY_PASSED_STREAM_HANDLER_H_

#include <memory>
#include <string_view>

#include "services/gateway/passed_call_handler.h"

namespace fulmar::gateway {

// One ReceiveMessage or PullMessage on its way through. Only its first part is read; parts that come together go on together, and the shard gets new
// room when the client has taken them. When the client leaves, the shard hears it, and gives what it had not written to others. After the first part
// the call belongs to its leader.
class PassedStream : public PassedCall {
 public:
  using PassedCall::PassedCall;
  // A parked one is answered as empty.
  void Stop() final;

 protected:
  void Ask(const ShardsClient::Leader& leader, absl::Duration timeout) override;
  std::shared_ptr<ShardCall> ListenTo(const ShardsClient::Leader& leader, absl::Duration timeout, std::string_view suffix = {});
  void Leave() override;
  virtual bool is_asking() const { return shard_ != nullptr; }

  // Something has come from the leader with this name.
  virtual void OnWake(ShardCall& shard, std::string_view name);

  std::shared_ptr<ShardCall> shard_;  // while the client listens to it

 private:
  void OnWriteDone(bool ok) override;
};

}  // namespace fulmar::gateway

#endif  // FULMAR_GATEWAY_PASSED_STREAM_HANDLER_H_
