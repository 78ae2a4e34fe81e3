#ifndef FULMAR_GATEWAY_CLASSIC_SHARDS_H_
#define FULMAR_GATEWAY_CLASSIC_SHARDS_H_

#include <cstddef>
#include <memory>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "services/classic/base/calls.h"
#include "services/classic/base/kept_ends.h"
#include "services/gateway/classic_client.h"
#include "services/gateway/shards_client.h"
#include "services/registry/route_source.h"

namespace fulmar::gateway {

// Decides which shards get the request of a classic client, for whom all of them have this registry's address.
//
//   about a queue              the shard that it names
//   heartbeat, good-bye        all, since the client sends one for each address
//   a tool asks every broker   each shard in turn: the requests are alike, and the tool puts the answers together
//   a message by its position  all that have its topic
//   about a topic as a whole   the first one that has it
//   anything else              any: all know the same definitions and members
//
// Borrows: everything given. Threads: the loop's.
class ClassicShards {
 public:
  // Until the steady time `all_heard`, the directory may lack running shards, and calls wait for those that they need.
  ClassicShards(const classic::CallTable& calls, ClassicClients& clients, ShardsClient& leaders,
                registry::ShardDirectory& directory, absl::Duration all_heard = -absl::InfiniteDuration());

  void Pass(classic::Call call, classic::Reply reply);

 private:
  using Names = std::vector<std::string>;

  bool Knows(const classic::Session& session, const std::string& shard);
  bool KnowsShardsFor(const classic::Call& call);
  void PassEnd(classic::Call call, classic::Reply reply);
  void PassOnce(classic::Call call, classic::Reply reply);
  // Empty: the request goes to the shard that it names.
  std::string HomeOfSend(const classic::Frame& request);
  void PassToNamed(const std::string& shard, classic::Call call, classic::Reply reply);
  void PassUnnamed(const Names& all, classic::Call call, classic::Reply reply);
  void PassToAll(const Names& shards, const classic::Call& call, classic::Reply reply);
  void PassToFinder(const Names& shards, const classic::Call& call, classic::Reply reply);
  size_t TakeTurn(const classic::Call& call, size_t shards);
  // Those of `all` that have messages of the request's topic.
  Names HoldersFor(const classic::Call& call, const Names& all);

  ClassicClients& clients_;
  ShardsClient& leaders_;
  registry::ShardDirectory& directory_;
  common::Clock& clock_;
  const absl::Duration all_heard_;
  classic::HeldCalls early_;
  const std::shared_ptr<classic::KeptEnds> ends_;
  // For each client, how many shards have had a question, by its hash.
  absl::flat_hash_map<const classic::Session*, absl::flat_hash_map<size_t, size_t>> turns_;
};

}  // namespace fulmar::gateway

#endif  // FULMAR_GATEWAY_CLASSIC_SHARDS_H_
