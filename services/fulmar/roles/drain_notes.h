#ifndef FULMAR_FULMAR_DRAIN_NOTES_H_
#define FULMAR_FULMAR_DRAIN_NOTES_H_

#include <map>
#include <memory>
#include <string>

#include "services/common/grpc/replica_channels.h"
#include "services/common/grpc/rpc_client.h"
#include "services/fulmar/process/process.h"
#include "services/offset/drain_memory.h"

namespace fulmar {

// A broker's part of offset::DrainMemory: keeps the marks in a file beside its log, and exchanges them with each
// replica of the offset service. Outlives the shutdown of the process. Threads: control.
class DrainNotes {
 public:
  DrainNotes(Process& process, common::ReplicaChannels offset_replicas);
  ~DrainNotes() { channels_.Leave(this); }
  void Start();

 private:
  using Channel = std::shared_ptr<grpc::Channel>;
  void Follow(const common::ReplicaChannels::List& channels);
  void Exchange(const std::weak_ptr<common::RpcClient>& replica);
  void Take(const offset::DrainMarks& marks);

  Process& process_;
  const common::ReplicaChannels channels_;
  const std::string path_;
  offset::DrainMarks marks_;
  bool unwritten_ = false;
  std::map<Channel, std::shared_ptr<common::RpcClient>> replicas_;
};

}  // namespace fulmar

#endif  // FULMAR_FULMAR_DRAIN_NOTES_H_
