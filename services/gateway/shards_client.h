#ifndef FULMAR_GATEWAY_SHARDS_CLIENT_H_
#define FULMAR_GATEWAY_SHARDS_CLIENT_H_

#include <grpcpp/support/channel_arguments.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/status/statusor.h"
#include "absl/synchronization/mutex.h"
#include "services/common/grpc/rpc_client.h"
#include "services/gateway/call_target.h"
#include "services/registry/route_table.h"

namespace fulmar::gateway {

// Whether a shard may write an answer before anybody reads it. kNo: it knows what has not been read, and takes that back when the call is cancelled.
enum class WritesAhead : uint8_t { kYes, kNo };

// The leaders of all shards, as a client of the MessagingService calls them: one connection to each address, or two, made when they are first used.
// Borrows: the data plane behind `clients`, the table. Threads: any; the destructor not on the data plane's.
class ShardsClient {
 public:
  using MakeChannel = std::function<std::shared_ptr<grpc::Channel>(const std::string& endpoint, const grpc::ChannelArguments& arguments)>;
  struct Leader {
    std::string shard;
    uint64_t term = 0;
    std::string name;  // for people: "shard 'a' at host:port"
    common::RpcClient* client = nullptr;
    common::RpcClient* lines = nullptr;  // for classic clients: ClassicLinesHandler
    common::RpcClient* streams = nullptr;  // fulmar.stream.v1
    grpc::Channel* channel = nullptr;  // of the client
  };

  ShardsClient(common::RpcClients& clients, registry::RouteTable& table, MakeChannel make_channel)
      : clients_(clients), table_(table), make_channel_(std::move(make_channel)) {}

  // The shard that the target names; else one that takes its topic's messages: the home of its message group, or each in turn, and `last_choice` only when no other
  // can be reached. HaNotAvailable: it has no leader now, or none that can be reached.
  absl::StatusOr<Leader> Find(const CallTarget& target, std::string_view last_choice = {});
  std::vector<Leader> All();
  // Of the shards that have messages of the topic, new or old ones.
  std::vector<Leader> HoldersOf(const std::string& topic, WritesAhead writes_ahead);
  // The same, also those without a leader. None: the topic is unknown, or on all shards.
  std::vector<std::string> NamesOfHolders(const std::string& topic) const;
  // As RouteTable::OnNewLeader.
  void OnNewLeader(std::function<void(const Leader& leader)> hear);

 private:
  struct Connection {
    std::shared_ptr<grpc::Channel> channel;
    std::unique_ptr<common::RpcClient> client, lines, streams;
  };
  // One of `shards`; none: of all.
  absl::StatusOr<Leader> FindInTurn(std::string_view topic, const std::vector<std::string>& shards, std::string_view last_choice);
  Leader To(const registry::BrokerView& broker, WritesAhead writes_ahead = WritesAhead::kYes);
  // HaNotAvailable: the last attempt to connect has failed. The next one is under way, or comes soon.
  absl::StatusOr<Leader> Reach(const registry::BrokerView& broker);

  common::RpcClients& clients_;
  registry::RouteTable& table_;
  const MakeChannel make_channel_;
  absl::Mutex mutex_;
  absl::flat_hash_map<std::pair<std::string, WritesAhead>, Connection> connections_ ABSL_GUARDED_BY(mutex_);  // by endpoint
  size_t turn_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace fulmar::gateway

#endif  // FULMAR_GATEWAY_SHARDS_CLIENT_H_
