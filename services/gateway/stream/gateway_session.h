#ifndef FULMAR_GATEWAY_STREAM_GATEWAY_SESSION_H_
#define FULMAR_GATEWAY_STREAM_GATEWAY_SESSION_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "services/broker/stream/stream_session.h"
#include "services/common/grpc/call_context.h"
#include "services/common/system/clock.h"
#include "services/gateway/shards_client.h"
#include "services/gateway/stream/leg.h"
#include "services/registry/route_source.h"
#include "services/registry/route_table.h"
#include "services/v2/call_info.h"

namespace fulmar::gateway {

class GatewaySession;

// What the streams of one loop of a registry share. Borrows: all references. Threads: the loop's.
struct StreamGateway {
  common::Executor& loop;
  common::Clock& clock;
  ShardsClient& shards;
  registry::RouteTable& table;
  registry::ShardDirectory& directory;
  std::atomic<size_t>& request_bytes;  // of the streams of all loops, until they are answered

  uint64_t last_session = 0;
  std::map<uint64_t, GatewaySession*> sessions = {};  // that have not ended
};

// How long a request waits for a leader.
inline constexpr absl::Duration kLeaderPatience = absl::Seconds(10);

// A client's stream, and its legs to the shards of its topic.
class GatewaySession : public broker::StreamSession {
 public:
  GatewaySession(StreamGateway& gateway, broker::StreamLine& line, const common::CallContext& context);

  // Compares the legs with the route table. It also happens by itself, every second or sooner.
  void Look();

 protected:
  virtual void OnLook() {}

  // The topic is created where a route query would do that. topic_ is set later, or the stream ends.
  void FindTopic(const std::string& name);
  Leg& OpenLeg(const ShardsClient::Leader& leader, const char* method);
  // For whoever waits for a shard to be reachable, which nobody announces.
  void LookSoon();
  // NotFound: neither the topic nor any broker has that name. A shard that is away, or has lost the topic, passes.
  absl::Status CheckShardExists(std::string_view shard) const;
  // What the client is told of a leg that has ended too early.
  absl::Status FailureOf(const Leg& leg) const;

  // Counts a request until it is answered. Errors: TooManyRequests.
  absl::Status Charge(size_t bytes);
  void Discharge(size_t bytes);
  bool HasRoomForBytes() const;

  StreamGateway& gateway_;
  const v2edge::CallInfo call_;
  std::optional<index::TopicDefinition> topic_;
  std::map<std::string, Leg, std::less<>> legs_;  // by shard

 private:
  void LookAfter(absl::Duration pause);
  void OnEnd(broker::StreamEnd how) final;

  const common::CallContext& context_;
  const uint64_t number_;
  size_t request_bytes_ = 0;
  common::Executor::TimerId look_ = 0;
  bool looks_soon_ = false;
};

std::shared_ptr<GatewaySession> MakePassedPublish(StreamGateway& gateway, broker::StreamLine& line,
                                                  const common::CallContext& context);
std::shared_ptr<GatewaySession> MakePassedConsume(StreamGateway& gateway, broker::StreamLine& line,
                                                  const common::CallContext& context);

}  // namespace fulmar::gateway

#endif  // FULMAR_GATEWAY_STREAM_GATEWAY_SESSION_H_
