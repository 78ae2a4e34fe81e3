#ifndef FULMAR_FULMAR_CLASSIC_REGISTRY_H_
#define FULMAR_FULMAR_CLASSIC_REGISTRY_H_

#include <atomic>
#include <map>
#include <memory>
#include <string>

#include "services/classic/base/calls.h"
#include "services/classic/server.h"
#include "services/common/threads/event_loops.h"
#include "services/fulmar/process/process.h"
#include "services/gateway/classic_client.h"
#include "services/gateway/classic_shards.h"
#include "services/index/ports.h"
#include "services/registry/route_source.h"
#include "services/registry/route_table.h"

namespace fulmar {

// A registry as RocketMQ's classic clients see it. With direct routes it is their name server: it tells them where the
// shards are, and they talk to these; only messages that find no leader come here. Else it is also their broker, and
// passes on what they say. Borrows: everything given; all outlive it.
class ClassicRegistry {
 public:
  // Before process.Serve().
  ClassicRegistry(Process& process, registry::ShardDirectory& directory, const registry::RouteTable& table,
                  index::DefinitionStore& definitions, const common::PerLoop<gateway::ShardsClient>& shards);

  // The brokers have announced themselves. Until then, requests for routes that might lack a shard wait, because
  // clients use a route for half a minute. Any thread.
  void SetReady() { is_ready_ = true; }

  // Before process.Shutdown().
  void Stop();

 private:
  // The handlers of one loop, and the lines of its clients.
  struct Part {
    Part(ClassicRegistry& all, common::EventLoop& loop, registry::ShardDirectory& directory,
         index::DefinitionStore& definitions, gateway::ShardsClient& leaders);
    classic::CallTable calls;
    gateway::ClassicClients passed;
    gateway::ClassicShards shards;
  };

  // Where each shard is for this client.
  std::map<std::string, std::string> BrokersFor(const classic::Session& session) const;
  // Whether a question about shards is due: the registry is ready, or should refuse it before the client gives up.
  bool HasWaitedForShards(absl::Duration since) const;
  // Whether this request for a route is due before that. Java waits only 3 s for one.
  bool NeedsNoOtherShards(const classic::Call& call) const;
  void StandIn(classic::Call call, classic::Reply reply);
  void PassMessage(classic::Call call, classic::Reply reply);

  Process& process_;
  const registry::RouteTable& table_;
  const absl::Duration started_;
  std::atomic<bool> is_ready_ = false;
  const std::unique_ptr<registry::ShardDirectory> directory_;
  const std::shared_ptr<classic::SharedBounds> bounds_;
  classic::Server server_;
  const common::PerLoop<Part> parts_;
};

}  // namespace fulmar

#endif  // FULMAR_FULMAR_CLASSIC_REGISTRY_H_
