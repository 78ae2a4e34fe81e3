#ifndef FULMAR_GATEWAY_STREAM_LEG_H_
#define FULMAR_GATEWAY_STREAM_LEG_H_

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "services/common/executor.h"
#include "services/common/grpc/call_context.h"
#include "services/common/out_bytes.h"
#include "services/gateway/shards_client.h"

namespace fulmar::gateway {

// The arguments of channels for legs: a shard can send only a little more than a leg has read.
grpc::ChannelArguments LegArguments(grpc::ChannelArguments arguments);

// One call of the StreamService to a leader, in a client's name. It stops reading while its responses are not taken.
// Threads: the loop's. The destructor cancels the call.
class Leg {
 public:
  // `wake` runs in a task of its own after a response or the end has come. It may destroy the leg.
  Leg(const ShardsClient::Leader& leader, const char* method, const common::CallContext& client, common::Executor& loop,
      std::function<void()> wake);
  ~Leg();
  Leg(const Leg&) = delete;
  Leg& operator=(const Leg&) = delete;

  // Never waits, and does not copy the body.
  void Write(const common::OutBytes& request);
  void WritesDone();
  // Ends the call with this error, unless it has ended.
  void Cancel(const absl::Status& why);

  std::optional<common::SharedBytes> Next();
  // Known once Next() has given all responses.
  std::optional<absl::Status> end() const { return responses_.empty() ? end_ : std::nullopt; }
  const std::string& shard() const { return shard_; }
  uint64_t term() const { return term_; }

 private:
  class Call;
  const std::string shard_;
  const uint64_t term_;
  const std::shared_ptr<Call> call_;
  std::deque<common::SharedBytes> responses_;
  std::optional<absl::Status> end_;
};

}  // namespace fulmar::gateway

#endif  // FULMAR_GATEWAY_STREAM_LEG_H_
