#ifndef FULMAR_GATEWAY_CLASSIC_CLIENT_H_
#define FULMAR_GATEWAY_CLASSIC_CLIENT_H_

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "services/classic/base/calls.h"
#include "services/common/system/clock.h"
#include "services/gateway/shards_client.h"

namespace fulmar::gateway {

class ClassicLine;

inline bool IsAboutLocks(const classic::Frame& request) {
  return request.code == classic::kLockBatchMessageQueue || request.code == classic::kUnlockBatchMessageQueue;
}

// Passes on what RocketMQ's classic clients say to a registry, as if each had connected to the shard itself. A client
// has a line of its own to the leader of each shard that it uses. When another one leads, it gets the client's last
// heartbeat and whatever is not answered yet; such a repeat is marked, so that no send is stored twice.
// Borrows: the shards, the clock, and the loop, on which everything but the constructor runs.
class ClassicClients {
 public:
  // How long a call waits for a leader: less than the three seconds after which clients give up.
  static constexpr absl::Duration kPatience = absl::Milliseconds(2500);

  ClassicClients(ShardsClient& shards, common::Executor& loop, common::Clock& clock);
  ~ClassicClients();

  // To the leader of this shard.
  void Pass(const std::string& shard, classic::Call call, classic::Reply reply);
  // The shards to which this client has lines, in the order in which it got them.
  std::vector<std::string_view> ShardsOf(const classic::Session& session) const;
  // Ends all lines, and answers what waits.
  void Stop();

 private:
  friend class ClassicLine;
  std::shared_ptr<ClassicLine> LineTo(const std::string& shard, const std::shared_ptr<classic::Session>& session);

  ShardsClient& shards_;
  common::Executor& loop_;
  common::Clock& clock_;
  absl::flat_hash_map<const classic::Session*, std::vector<std::shared_ptr<ClassicLine>>> lines_;
  bool stopped_ = false;
};

}  // namespace fulmar::gateway

#endif  // FULMAR_GATEWAY_CLASSIC_CLIENT_H_
