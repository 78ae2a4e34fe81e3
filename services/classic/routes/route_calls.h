#ifndef FULMAR_CLASSIC_ROUTE_CALLS_H_
#define FULMAR_CLASSIC_ROUTE_CALLS_H_

#include <cstdint>
#include <string>
#include <string_view>

#include "services/classic/base/calls.h"
#include "services/classic/wire/cluster_name.h"
#include "services/registry/route_source.h"

namespace fulmar::classic {

// Producers take its route for a topic that does not exist yet.
inline constexpr std::string_view kTemplateTopic = "TBW102";

struct RouteOptions {
  std::string cluster = kDefaultClusterName;
  bool auto_create_topics = true;
  int32_t auto_create_queues = 4;
  // Clients send everything to this server: it is the shard `own_shard`, or, if that is empty, passes on what they say.
  // Clients for which it cannot do that (CanPassOn) get direct routes.
  bool takes_everything = false;
  std::string own_shard;
  std::string advertised;  // HOST:PORT of this server; empty: the address that each client has connected to
};

// Where this client reaches this server: HOST:PORT.
std::string AddressFor(const Session& session, const std::string& advertised);

// Whether this client says in each request about a queue which broker it means, so that several can have one address.
// Java does since 4.9.5, but not in 5.0.0.
bool NamesShards(Language language, int32_t version);
// Whether a registry can tell for which of so many shards a request of this client is.
bool CanPassOn(Language language, int32_t version, size_t shards);

// GET_ROUTEINFO_BY_TOPIC: the port of a registry or a standalone server is a name server.
//
// Clients ask for a topic before it exists, and again only 30 s later. So where topics are created automatically,
// a missing one has a route, except for tools. Its first use creates it; with several shards or direct routes, this
// request does. Some names have a route though they are no topics:
//
//   TBW102            what producers take instead of a topic that is unknown; they need it only where topics are not
//                     made automatically, and then it does not exist either
//   %RETRY%<group>    where failed messages of a group come again; a consumer must not wait for the first one to fail.
//                     It is on all shards, and therefore each consumer announces itself to all, which then know the
//                     same members
//
// A producer repeats a failed send at another broker, and asks for routes each 30 s only. If its topic is on a single
// shard, this server is such a broker, for writing, with one queue, which is the shard's first one. On several shards,
// they stand in for each other.
//
// A shard is one broker. Its id 0 is the leader, and the replica R has the id R + 1 besides, which stays the same when
// another one leads (SuggestedBroker). Borrows: everything given.
void AddRouteCalls(CallTable& calls, common::Executor& loop, registry::ShardDirectory& directory, RouteOptions options);
// The same handler, for a server that adds it to its table by itself.
CallTable::Handler RouteHandler(common::Executor& loop, registry::ShardDirectory& directory, RouteOptions options);

// Where a client is to pull next: the replica with this number; 0: there is only one.
constexpr int64_t SuggestedBroker(uint64_t replica) { return replica == 0 ? 0 : static_cast<int64_t>(replica) + 1; }

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_ROUTE_CALLS_H_
