#ifndef FULMAR_FULMAR_ROLES_FENCE_H_
#define FULMAR_FULMAR_ROLES_FENCE_H_

#include <map>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "fulmar/members/v1/members.pb.h"
#include "services/backup/server_notes.h"
#include "services/common/grpc/rpc_client.h"
#include "services/common/grpc/rpc_service.h"
#include "services/fulmar/process/process.h"

namespace fulmar {

// Keeps a lost cluster from serving beside the one that has replaced it. services/members/README.md has the rules.
//
//   new server, with fence.json ── Fence(histories), each second ──► old server: writes log/fenced, and ends
//
// Each process plays both parts. Borrows: the process, whose shutdown it outlives.
// Threads: the constructor and Start() on that of the process's start. All files are used on the control thread.
class Fence final : public common::RpcService {
 public:
  // After process.Bind() and before process.Serve().
  explicit Fence(Process& process);

  // After process.Serve(). Tells the old servers for as long as the data folder has a note that asks for it.
  void Start();

 private:
  struct OldServer {
    OldServer(Process& process, const std::string& address);
    common::RpcClient client;
    bool is_called = false;
    grpc::StatusCode outcome = grpc::StatusCode::UNKNOWN;  // of the last call
  };

  void Answer(common::UnaryCall* call, const members::v1::FenceRequest* request, members::v1::FenceResponse* response);
  absl::Status StopIfNamed(const members::v1::FenceRequest& request, const std::string& caller,
                           members::v1::FenceResponse& response);

  // By the folder of the log. A note that was copied here from another data folder is left out.
  std::map<std::string, backup::FenceNote> OwnNotes();
  void Keep(const std::string& log_dir, const backup::FenceNote& note);
  void TellAll();
  void Tell(const std::string& address, const members::v1::FenceRequest& request);
  void TakeAnswer(const std::string& address, const grpc::Status& status, const members::v1::FenceResponse& response);

  Process& process_;
  const std::vector<std::string> log_dirs_;
  std::map<std::string, OldServer> old_servers_;  // by address
};

// For the start of a server. Errors: FailedPrecondition (one of its logs was fenced; says how to undo that), as Files.
absl::Status CheckIsNotFenced(common::Files& files, Role role, const std::string& data);

}  // namespace fulmar

#endif  // FULMAR_FULMAR_ROLES_FENCE_H_
