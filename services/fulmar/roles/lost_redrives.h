#ifndef FULMAR_FULMAR_LOST_REDRIVES_H_
#define FULMAR_FULMAR_LOST_REDRIVES_H_

#include <deque>
#include <memory>
#include <set>
#include <string>

#include "services/common/grpc/replicas_client.h"
#include "services/fulmar/process/process.h"
#include "services/index/ports.h"

namespace fulmar {

// A restored or recovered shard may have lost dead letters that other shards have sent to it, and marked as sent.
// Nobody knows which. So its broker has the other shards forget all these marks, and tries until each has done so.
// Its resets name no topic, so dismissed letters stay dismissed.
//
// Borrows: everything given. Outlives the shutdown of the process. Threads: one step at a time, on any.
// Crash: the next start repeats it all.
class LostRedrives {
 public:
  LostRedrives(Process& process, index::DefinitionStore& definitions);
  // Does nothing unless the log says that it was restored.
  void Start(const common::ReplicaChannels& registries);

 private:
  struct Marks {
    std::string shard, group;
  };
  void FindShards();
  void FindGroups(std::set<std::string> shards);
  void ResetNext();
  void ResetAt(const std::string& leader);
  void OnReset(const grpc::Status& status);
  void Later(std::string_view why, void (LostRedrives::*step)());

  Process& process_;
  index::DefinitionStore& definitions_;
  const std::string note_;
  std::deque<Marks> left_;
  std::shared_ptr<common::ReplicasClient> registries_;
  std::unique_ptr<common::RpcClient> leader_;
};

}  // namespace fulmar

#endif  // FULMAR_FULMAR_LOST_REDRIVES_H_
