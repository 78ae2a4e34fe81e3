#ifndef FULMAR_REGISTRY_ROUTE_SERVICE_H_
#define FULMAR_REGISTRY_ROUTE_SERVICE_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "services/common/monitoring/metrics.h"
#include "services/index/last_answers.h"
#include "services/index/ports.h"
#include "services/registry/route_source.h"
#include "services/registry/route_table.h"

namespace fulmar::registry {

// Whose address a route names. kGateway: the registries', exactly as the client named them, so that port mapping, NAT and load balancers need no
// configuration. Every registry passes on what comes, and waits for the next leader when one is gone. kDirect: the leader's own, for those clients that
// can do without it when it dies.
enum class RouteMode : uint8_t { kDirect, kGateway };

struct RouteServiceOptions {
  RouteMode mode = RouteMode::kDirect;
  bool auto_create_topics = true;
  bool auto_create_groups = true;
  int32_t auto_create_queues = 4;
};

// Answers routes and assignments from the table; asks the authority of definitions only for what no broker has announced. A topic that is not there
// either is made, where that is allowed, for clients ask before they send or receive. Nobody knows yet what will be sent to it, so it takes every
// type that a mixed topic takes.
// Borrows: table, definitions; both outlive it and every answer under way.
// Threads: any.
class RouteService : public RouteSource, public ShardDirectory {
 public:
  RouteService(RouteServiceOptions options, RouteTable& table, index::DefinitionStore& definitions)
      : options_(options), table_(table), definitions_(definitions) {}

  // Topics that are made here are counted; to be called before the first query.
  void CountIn(common::Metrics& metrics);

  // Assignments then go on while an authority in another process has no leader. To be called before the first query.
  void RememberGroups(common::Executor& timers) { groups_.emplace(timers); }

  // Asks the authority about the topics that the table doubts (RouteTable::OnDoubts), one after the other, until an answer fails.
  void CheckDoubts();

  void QueryRoute(RouteQuery query, absl::AnyInvocable<void(absl::StatusOr<Route>) &&> done) override;
  // Every consumer of a group gets every broker and they compete by receive; an ordered group gets one entry per queue.
  void QueryAssignment(AssignmentQuery query, absl::AnyInvocable<void(absl::StatusOr<Assignment>) &&> done) override;

  using TopicDone = absl::AnyInvocable<void(absl::StatusOr<index::TopicDefinition>) &&>;
  void FindTopic(const std::string& name, index::MayCreate may_create, TopicDone done) override;
  void LookUpTopic(const std::string& name, TopicDone done) override;
  std::vector<ShardPlace> Shards(const std::vector<std::string>& names) override { return table_.Places(names); }
  size_t CountShards() override { return table_.CountShards(); }

 private:
  void MakeTopic(const std::string& name, index::MayCreate may_create, TopicDone done);
  // Consumers of dead letters or retries may start before the first one: their topic is there as soon as the group is.
  void MakeTopicOfGroup(const std::string& name, index::MayCreate may_create, TopicDone done);
  // Logs and counts the topic that was made.
  TopicDone Made(TopicDone done);
  // Whether a client reaches this shard of the topic through the registries only.
  bool IsPassedOn(const index::TopicDefinition& topic, const std::string& shard, const Habits& habits) const;
  // Whether a client can be better off with the registries: to go on with another replica, or to wait for messages of several shards.
  bool MayNeedRegistries(const index::TopicDefinition& topic, const std::string& shard) const;
  static void AddLeader(RouteBroker broker, const std::vector<Endpoint>& requested, bool with_detour, Route& route);
  // When a route names shards that have replicas but no leader. Push consumers wait at all shards at once, and drop those that an answer lacks until they ask
  // again. Simple consumers ask one shard after the other, and would lose time at one that has no majority.
  enum class Leaderless : uint8_t { kAlways, kAsLastResort };
  absl::StatusOr<Route> RouteOf(const index::TopicDefinition& topic, const std::vector<Endpoint>& requested, const Habits& habits, Leaderless leaderless) const;

  const RouteServiceOptions options_;
  RouteTable& table_;
  index::DefinitionStore& definitions_;
  common::Counter* made_ = nullptr;
  std::optional<index::LastAnswers<index::GroupDefinition>> groups_;
};

}  // namespace fulmar::registry

#endif  // FULMAR_REGISTRY_ROUTE_SERVICE_H_
