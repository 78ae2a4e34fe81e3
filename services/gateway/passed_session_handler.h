#ifndef FULMAR_GATEWAY_PASSED_SESSION_HANDLER_H_
#define FULMAR_GATEWAY_PASSED_SESSION_HANDLER_H_

#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/flat_hash_set.h"
#include "apache/rocketmq/v2/service.pb.h"
#include "services/common/grpc/rpc_call.h"
#include "services/common/threads/executor.h"
#include "services/gateway/link/shard_call.h"
#include "services/gateway/shards_client.h"

namespace fulmar::gateway {

class PassedSession;

// The telemetry streams of a gateway's clients on one loop.
struct PassedSessions {
  common::Executor& loop;
  ShardsClient& shards;
  absl::flat_hash_set<PassedSession*> open = {};

  // Each session gets a stream to it, and leaves the leader before it.
  void OnNewLeader(const ShardsClient::Leader& leader);
  // A client says that it goes. Go's leaves its stream open, which must not announce it to later leaders.
  void OnTermination(const common::CallContext& call, std::string_view request);
  // Ends them: clients connect again, here or elsewhere.
  void Stop();
};

// A client's telemetry stream on its way through. Behind it is one to the leader of each shard, in the client's name, as the client itself would have
// to each broker: so every shard knows its settings, can ask it (about a half message), and hears when it goes. The client gets the first
// answer to its settings, later ones that bring another retry policy, and all commands. One that may overlook the first answer gets them all: shards repeat
// it for that reason. A stream to a shard that ends is opened again; the client's lives on.
// Owns: itself, until the call is over. Threads: its loop.
class PassedSession final : public common::ServerStream<apache::rocketmq::v2::TelemetryCommand, apache::rocketmq::v2::TelemetryCommand>,
                            public std::enable_shared_from_this<PassedSession> {
 public:
  using Command = apache::rocketmq::v2::TelemetryCommand;

  static void Begin(common::ServerCall& call, PassedSessions& all);
  PassedSession(common::ServerCall& call, PassedSessions& all);

  // A stream to this leader, which begins with the settings, unless there is one.
  void Connect(const ShardsClient::Leader& leader);
  // Forgets the settings, if they are those of this client and group.
  void Forget(const common::CallContext& call, const std::string& group);
  // Writes what waits, then ends the stream. Of several ends the first one counts.
  void End(grpc::Status status);

 private:
  struct ToShard {
    uint64_t term = 0;
    std::shared_ptr<ShardCall> call;
  };
  void ConnectAll();
  void ConnectLater();
  // Takes commands while the client has room for them, and drops the streams that have ended.
  void ReadShards();
  void OnCommand(const Command& command);
  void OnShardEnd(const absl::Status& status);
  void WriteNext();
  void ReadNext();
  void OnReadDone(bool ok) override;
  void OnWriteDone(bool ok) override;
  void OnCancel() override;
  void OnDone() override;

  PassedSessions& all_;
  const bool gets_repeated_settings_;
  std::shared_ptr<PassedSession> self_;  // until the call is over
  Command heard_;
  std::optional<Command> settings_;      // the last ones, for shards that come later
  bool settings_asked_ = false;          // they wait for an answer
  std::string policy_;                   // for retries, as the client was told it last
  absl::btree_map<std::string, ToShard> shards_;  // by name
  common::Executor::TimerId connect_timer_ = 0;
  std::deque<Command> waiting_;          // for the client
  bool writing_ = false;
  bool wants_read_ = false;              // once the client has read what waits for it
  std::optional<grpc::Status> ending_;
};

}  // namespace fulmar::gateway

#endif  // FULMAR_GATEWAY_PASSED_SESSION_HANDLER_H_
