#ifndef FULMAR_FULMAR_SHARD_WATCH_H_
#define FULMAR_FULMAR_SHARD_WATCH_H_

#include <functional>
#include <memory>

#include "absl/status/statusor.h"
#include "services/broker/api/shard.h"
#include "services/fulmar/nodes/nodes.h"
#include "services/fulmar/process/process.h"

namespace fulmar {

// Looks at the shard a few times a second: its health and its gauges.
class ShardWatch : public std::enable_shared_from_this<ShardWatch> {
 public:
  // `on_role` when the shard begins or ends to serve here.
  ShardWatch(Process& process, BrokerNode& node, std::function<void()> on_role)
      : process_(process), node_(node), on_role_(std::move(on_role)) {}
  void Start();
  // On any thread; nothing is looked at after it returns to the control thread.
  void Stop();

 private:
  void Look();
  void Seen(absl::StatusOr<broker::ShardStatus> status);
  void ShowMetrics(broker::ShardStatus status);

  Process& process_;
  BrokerNode& node_;
  const std::function<void()> on_role_;
  bool serving_ = false;  // the following on the control thread
  bool claiming_ = false;
  int looks_ = 0;
  absl::Duration period_ = absl::Milliseconds(4);  // between two looks; it grows
  bool collects_lag_ = false;                      // or rests after that
  bool stopped_ = false;
};

}  // namespace fulmar

#endif  // FULMAR_FULMAR_SHARD_WATCH_H_
