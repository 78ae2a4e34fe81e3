#ifndef FULMAR_GATEWAY_SHARDS_CLIENT_H_
#define FULMAR_GATEWAY_SHARDS_CLIENT_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/node_hash_set.h"
#include "absl/status/statusor.h"
#include "services/common/threads/pool_executor.h"
#include "services/gateway/call_target.h"
#include "services/gateway/link/shard_link.h"
#include "services/registry/route_table.h"

namespace fulmar::gateway {

// The leaders of all shards, and the links to them, which are made when they are first used.
// Each loop has its own. Owns: the threads "resolver", with those of the other loops. Borrows: what `env` names, and the table.
// Threads: the loop's; the destructor after all loops have stopped.
class ShardsClient {
 public:
  struct Leader {
    std::string shard;
    uint64_t term = 0;
    std::string_view name;  // for people: "shard 'a' at host:port". Lasts as long as the link
    ShardLink* link = nullptr;
  };

  static std::shared_ptr<common::PoolExecutor> NewResolver() { return std::make_shared<common::PoolExecutor>("resolver", 4); }
  ShardsClient(LinkEnv env, registry::RouteTable& table, std::shared_ptr<common::PoolExecutor> resolver = NewResolver())
      : env_(std::move(env)), table_(table), resolver_(std::move(resolver)) {}
  ~ShardsClient() { resolver_->Stop(); }  // before the links go
  ShardsClient(const ShardsClient&) = delete;
  ShardsClient& operator=(const ShardsClient&) = delete;

  // The shard that the target names; else one that takes its topic's messages: the home of its message group or dedup window, or each in turn, and `last_choice` only when no other
  // can be reached. HaNotAvailable: it has no leader now, or none that can be reached.
  absl::StatusOr<Leader> Find(const CallTarget& target, std::string_view last_choice = {}, Lane lane = Lane::kCalls);
  std::vector<Leader> All();
  // Of the shards that have messages of the topic, new or old ones.
  std::vector<Leader> HoldersOf(const std::string& topic, Lane lane = Lane::kCalls);
  // The same, also those without a leader. None: the topic is unknown, or on all shards.
  std::vector<std::string> NamesOfHolders(const std::string& topic) const;
  // The one shard that takes the message groups of a topic that moves, or has moved. Empty for other topics.
  std::string HomeOfMoved(const std::string& topic) const;
  // The shards among which a producer of the topic may choose.
  std::vector<std::string> ChoicesOf(const std::string& topic);
  // As RouteTable::OnNewLeader, but `hear` runs on the loop.
  void OnNewLeader(std::function<void(const Leader& leader)> hear);

 private:
  // What To() has found for a shard and lane the last time.
  struct Way {
    registry::Endpoint endpoint;
    std::string_view name;
    ShardLink* link = nullptr;
  };

  // One of `shards`; none: of all.
  absl::StatusOr<Leader> FindInTurn(std::string_view topic, const std::vector<std::string>& shards, std::string_view last_choice, Lane lane);
  Leader To(const registry::BrokerView& broker, Lane lane);
  // HaNotAvailable: the last attempt to connect has failed. The next one is under way, or comes soon.
  absl::StatusOr<Leader> Reach(const registry::BrokerView& broker, Lane lane);

  const LinkEnv env_;
  registry::RouteTable& table_;
  absl::node_hash_set<std::string> names_;
  absl::flat_hash_map<std::pair<std::string, Lane>, Way> ways_;
  absl::flat_hash_map<std::pair<std::string, Lane>, std::unique_ptr<ShardLink>> links_;  // by endpoint
  const std::shared_ptr<common::PoolExecutor> resolver_;
  size_t turn_ = 0;
};

}  // namespace fulmar::gateway

#endif  // FULMAR_GATEWAY_SHARDS_CLIENT_H_
