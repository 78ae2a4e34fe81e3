#ifndef FULMAR_GATEWAY_STREAM_LEG_H_
#define FULMAR_GATEWAY_STREAM_LEG_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "services/common/base/out_bytes.h"
#include "services/common/grpc/call_context.h"
#include "services/gateway/link/shard_call.h"
#include "services/gateway/shards_client.h"

namespace fulmar::gateway {

// One call of the StreamService to a leader, in a client's name. It stops reading while its responses are not taken.
// Threads: the loop's. The destructor cancels the call.
class Leg {
 public:
  // `wake` runs in a task of its own after a response or the end has come. It may destroy the leg.
  Leg(const ShardsClient::Leader& leader, const char* method, const common::CallContext& client, ShardCall::Wake wake);
  ~Leg() { call_->Leave(); }
  Leg(const Leg&) = delete;
  Leg& operator=(const Leg&) = delete;

  // Never waits, and does not copy the body.
  void Write(common::OutBytes request) { call_->Write(std::move(request)); }
  void WritesDone() { call_->WritesDone(); }
  // Ends the call with this error, unless it has ended.
  void Cancel(const absl::Status& why);

  std::optional<common::SharedBytes> Next() { return call_->Next(); }
  // Known once Next() has given all responses.
  std::optional<absl::Status> end() const;
  // An operator has ended it.
  bool is_disconnected() const {
    return end().has_value() && call_->v2_code() == 0 && absl::IsAborted(call_->end().value_or(absl::OkStatus()));
  }
  const std::string& shard() const { return leader_.shard; }
  uint64_t term() const { return leader_.term; }

 private:
  const ShardsClient::Leader leader_;
  const std::shared_ptr<ShardCall> call_;
  std::optional<absl::Status> cancelled_;
};

}  // namespace fulmar::gateway

#endif  // FULMAR_GATEWAY_STREAM_LEG_H_
