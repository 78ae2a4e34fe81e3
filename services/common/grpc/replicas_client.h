#ifndef FULMAR_COMMON_GRPC_REPLICAS_CLIENT_H_
#define FULMAR_COMMON_GRPC_REPLICAS_CLIENT_H_

#include <grpcpp/channel.h>
#include <grpcpp/support/status.h>

#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_set.h"
#include "absl/synchronization/mutex.h"
#include "absl/time/time.h"
#include "services/common/grpc/replica_channels.h"
#include "services/common/grpc/rpc_client.h"
#include "services/common/threads/executor.h"

namespace fulmar::common {

// Replicas of a service, one of which leads. A call goes to the one that answered last; when that does not lead any more, cannot be
// reached or says nothing, the next one is asked, until the call's time is over. So a call may be carried out twice: only for those that bear it.
// With one replica there is nobody else to ask, and its errors are told at once; a patient call first gives a failed connection a new
// attempt. The replicas may change: calls and streams at one that leaves are cancelled, and the calls go on elsewhere.
// A change to no replica at all is ignored.
// Owns:    the connections; Close() as RpcClient's, also for calls that wait between two replicas.
// Borrows: `timers`. To be made with std::make_shared. Threads: any; callbacks on the queue's behind `clients`, or on that of `timers`.
class ReplicasClient : public std::enable_shared_from_this<ReplicasClient> {
 public:
  ReplicasClient(RpcClients& clients, ReplicaChannels replicas, std::string service, Executor& timers);
  ~ReplicasClient() { Close(); }
  ReplicasClient(const ReplicasClient&) = delete;
  ReplicasClient& operator=(const ReplicasClient&) = delete;
  void Close();

  class Call;
  // One try of a call. `Failed()` once, if it failed: true when another try follows.
  struct Try {
    RpcClient& replica;
    absl::Duration timeout;
    std::shared_ptr<Call> call;
    bool Failed(const grpc::Status& status) const;
  };
  // When nobody leads: tell the caller, who has something else to do, or wait for the next leader.
  enum class Patience { kNone, kUntilTimeout };
  // `ask` makes the call, each time anew.
  void Ask(absl::Duration timeout, Patience patience, std::function<void(const Try&)> ask);

  // As RpcClient::Unary; `metadata` as UnaryBytes has it.
  template <class Response, class Request>
  void Unary(const std::string& method, const Request& request, absl::Duration timeout, Patience patience, RpcClient::Done<Response> done,
             const RpcMetadata& metadata = {}) {
    Ask(timeout, patience, [method, bytes = ToBytes(request), metadata,
                  done = std::make_shared<RpcClient::Done<Response>>(std::move(done))](const Try& one) {
      one.replica.UnaryBytes(method, bytes, metadata, one.timeout,
                             [one, done](const grpc::Status& status, const grpc::ClientContext& context, grpc::ByteBuffer& answer) {
                               if (!status.ok() && one.Failed(status)) return;
                               Response response;
                               const bool whole = !status.ok() || FromBytes(answer, response);
                               std::move(*done)(whole ? status : grpc::Status(grpc::StatusCode::INTERNAL, "the response cannot be parsed"), context, response);
                             });
    });
  }

  // For a stream, whose owner tries again by itself: the replica that has answered last, and with `tries` those after it.
  std::shared_ptr<RpcClient> ReplicaFor(size_t tries) const;

 private:
  struct Replica {
    std::shared_ptr<grpc::Channel> channel;
    std::shared_ptr<RpcClient> client;
  };
  void Use(const ReplicaChannels::List& channels);
  // The one to ask first, and how many there are.
  std::pair<std::shared_ptr<RpcClient>, size_t> Answering() const;
  // Whether the connection to that one has failed. If so, the next attempt begins now.
  bool BeginReconnecting();
  bool HasLeft(const RpcClient* replica) const;
  // `replica` does not answer as leader: the next one is asked first from now on, unless that is so already.
  void PassOver(const RpcClient* replica, bool was_silent);
  // False: closed, and it will not be woken.
  bool Pause(std::shared_ptr<Call> call);

  RpcClients& clients_;
  const ReplicaChannels channels_;
  const std::string service_;
  Executor& timers_;
  mutable absl::Mutex mutex_;
  std::vector<Replica> replicas_ ABSL_GUARDED_BY(mutex_);
  size_t answering_ ABSL_GUARDED_BY(mutex_) = 0;  // the one that is asked first
  // Left out for a while, or each round would wait for it again while the others elect its successor.
  const RpcClient* silent_ ABSL_GUARDED_BY(mutex_) = nullptr;
  std::chrono::steady_clock::time_point silent_until_ ABSL_GUARDED_BY(mutex_);
  bool closed_ ABSL_GUARDED_BY(mutex_) = false;
  absl::flat_hash_set<std::shared_ptr<Call>> paused_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_GRPC_REPLICAS_CLIENT_H_
