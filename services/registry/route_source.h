#ifndef FULMAR_REGISTRY_ROUTE_SOURCE_H_
#define FULMAR_REGISTRY_ROUTE_SOURCE_H_

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "services/index/definitions.h"
#include "services/index/may_create.h"

namespace fulmar::registry {

enum class AddressScheme : uint8_t { kIpv4 = 1, kIpv6 = 2, kDomainName = 3 };  // v2 numbers

struct Endpoint {
  AddressScheme scheme = AddressScheme::kIpv4;
  std::string host;
  int32_t port = 0;
  friend bool operator==(const Endpoint&, const Endpoint&) = default;
};
// "host:port", "[::1]:port"; the scheme follows from the host. InvalidArgument says what was expected.
absl::StatusOr<Endpoint> ParseEndpoint(std::string_view text);
std::string ToString(const Endpoint& endpoint);

// The name of a second way to a shard, "shard-0@registry": there the registry passes on what comes.
std::string NameOfDetour(std::string_view shard);
std::string_view ShardInName(std::string_view name);

enum class Permission : uint8_t { kRead = 2, kWrite = 3, kReadWrite = 4 };  // v2 numbers

// One broker shard that holds the topic, as a client may use it: always the leader (broker id 0).
struct RouteBroker {
  std::string name;                 // the shard, or NameOfDetour()
  std::vector<Endpoint> endpoints;  // of one scheme; the client uses whichever answers
  int32_t queues = 0;               // ids 0 .. queues-1
  Permission permission = Permission::kReadWrite;  // kRead: older messages wait there, new ones go elsewhere
};

// Stable in order and content between answers while nothing changed (the order is a hash ring for clients).
struct Route {
  index::TopicDefinition topic;
  std::vector<RouteBroker> brokers;  // never empty
};

// What clients of some languages do with a route.
struct Habits {
  bool keeps_addresses = false;  // Node.js: uses the addresses that it was told first for as long as it runs
  bool avoids_failures = false;  // Java, C#: repeat a failed send at another address, and send nothing more to the first one until it answers again
};

struct RouteQuery {
  std::string topic;                // whole name
  std::vector<Endpoint> requested;  // how the client reaches the registries, as it says it: some clients compare it with the route
  Habits habits = {};
  index::MayCreate may_create = index::MayCreate::kNo;
};

struct AssignmentQuery {
  std::string topic, group;
  std::vector<Endpoint> requested;
  Habits habits = {};
  index::MayCreate may_create = index::MayCreate::kNo;
};
struct AssignedQueue {
  RouteBroker broker;
  int32_t queue = -1;  // -1: any queue of that broker
};
struct Assignment {
  index::TopicDefinition topic;
  std::vector<AssignedQueue> queues;
};

// Answers where topics are. Threads: any; callbacks once, on any thread, maybe inside the call.
// Errors: TopicNotFound, IllegalTopic, ConsumerGroupNotFound, HaNotAvailable (no shard of the topic is there now).
class RouteSource {
 public:
  virtual ~RouteSource() = default;
  virtual void QueryRoute(RouteQuery query, absl::AnyInvocable<void(absl::StatusOr<Route>) &&> done) = 0;
  virtual void QueryAssignment(AssignmentQuery query, absl::AnyInvocable<void(absl::StatusOr<Assignment>) &&> done) = 0;
};

// One shard with the addresses of all its replicas.
struct ShardPlace {
  std::string name;
  Endpoint leader;  // while there is none: a replica that will know the next one
  std::vector<std::pair<uint64_t, Endpoint>> replicas;  // those that are there, by id; the leader, too
};

// The same for clients that put a route together from topics and shards, as those of the classic protocol do. They keep what they were told for half a minute, so a
// shard is named as long as a topic needs it, whether it has a leader now or not. Threads: any.
class ShardDirectory {
 public:
  virtual ~ShardDirectory() = default;
  // Errors and callbacks as RouteSource's.
  virtual void FindTopic(const std::string& name, index::MayCreate may_create, absl::AnyInvocable<void(absl::StatusOr<index::TopicDefinition>) &&> done) = 0;
  // The same, but a missing topic is never created, not even that of a group. A directory whose FindTopic() creates topics must override it.
  virtual void LookUpTopic(const std::string& name, absl::AnyInvocable<void(absl::StatusOr<index::TopicDefinition>) &&> done) { FindTopic(name, index::MayCreate::kNo, std::move(done)); }
  // Those of `names` that have ever been there, in this order; no names: all, by name.
  virtual std::vector<ShardPlace> Shards(const std::vector<std::string>& names) = 0;
  // Also counts stopped shards that topics still name. A client that cannot name shards must not take the last running one for the only one.
  virtual size_t CountShards() { return Shards({}).size(); }
};

}  // namespace fulmar::registry

#endif  // FULMAR_REGISTRY_ROUTE_SOURCE_H_
