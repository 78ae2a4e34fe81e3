#ifndef FULMAR_FULMAR_CLASSIC_EDGE_H_
#define FULMAR_FULMAR_CLASSIC_EDGE_H_

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "services/admin/admin_local_handler.h"
#include "services/broker/api/shard.h"
#include "services/classic/base/calls.h"
#include "services/classic/base/clients.h"
#include "services/classic/consume/consume_calls.h"
#include "services/classic/consume/pop_calls.h"
#include "services/classic/send/held_calls.h"
#include "services/classic/server.h"
#include "services/common/threads/event_loops.h"
#include "services/fulmar/nodes/shard_metrics.h"
#include "services/fulmar/process/process.h"
#include "services/index/ports.h"
#include "services/registry/route_source.h"

namespace fulmar {

// Serves RocketMQ's classic clients on every port of a process that has a shard, also while another replica leads it.
// Borrows: everything given; all outlive it.
class ClassicEdge {
 public:
  // Before process.Serve() and before the shard starts.
  // `ask_others`: how producers of other protocols are asked about their half messages.
  // `replica`: which one of the shard's this is; 0: it is the only one.
  ClassicEdge(Process& process, broker::Shard& shard, registry::RouteSource& routes, broker::AskProducer ask_others,
              uint64_t replica = 0, const classic::PassToReplica& pass = nullptr);

  // One of these, before process.Serve(): the clients' name server is this server, or these registries.
  void AnswerRoutes(registry::ShardDirectory& directory);
  void SendToRegistries(const std::vector<std::string>& registries);

  // For clients that registries pass on. Only a loop may ask.
  classic::CallTable& calls_here() { return parts_.here().calls; }

  const classic::Clients& clients() const { return clients_; }

  // What tools ask for, and the queues that the server assigns. Before process.Serve(). `metrics`: of the shard.
  void Administer(index::DefinitionStore& definitions, const ShardMetrics& metrics);

  // Lets the admin API find messages by the offsetMsgId that their producers got.
  admin::LocalAdminView::ResolveId OffsetIdResolver(index::DefinitionStore& definitions);

  // After the shard has stopped, which answers whatever waits, and before process.Shutdown().
  void Stop();

 private:
  // The handlers of one loop.
  struct Part {
    Part(ClassicEdge& edge, common::EventLoop& loop, classic::Core core, const classic::PassToReplica& pass);
    classic::Calls calls;
    classic::ConsumeCalls consume;
    classic::PopCalls pops;
  };

  void AskProducersOfBothKinds(broker::Shard& shard, broker::AskProducer ask_others);

  Process& process_;
  const std::shared_ptr<classic::SharedBounds> bounds_;
  classic::Clients clients_;
  classic::ConsumeMembers members_;
  classic::Server server_;
  const common::PerLoop<Part> parts_;
};

// Opens the second port of a standalone server, as server.classic_listen says. Before process.Serve().
// Fails if the key names an address on which the process cannot listen.
absl::Status ListenOnClassicPort(Process& process);

// Gives `server` the classic connections of all ports. Also opens the VIP port of each, where it is free, unless
// server.classic_listen is "none". Just before process.Serve().
void TakeClassicConnections(Process& process, classic::Server& server);

// For the log: where classic clients are told to go on.
std::string DescribeToldAddress(const std::string& configured);

}  // namespace fulmar

#endif  // FULMAR_FULMAR_CLASSIC_EDGE_H_
