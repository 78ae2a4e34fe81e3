#ifndef FULMAR_GATEWAY_PASSED_CALL_HANDLER_H_
#define FULMAR_GATEWAY_PASSED_CALL_HANDLER_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "services/common/grpc/rpc_call.h"
#include "services/common/monitoring/metrics.h"
#include "services/common/system/clock.h"
#include "services/common/threads/executor.h"
#include "services/gateway/call_target.h"
#include "services/gateway/link/shard_call.h"
#include "services/gateway/shards_client.h"
#include "services/v2/rpc_metrics.h"

namespace fulmar::gateway {

struct PassedCallOptions {
  size_t max_streams = 20'000;                    // under way; more are refused with TOO_MANY_REQUESTS
  size_t max_request_bytes = 256 << 20;           // the same for what all calls under way carry, and 4 KiB for each
  absl::Duration timeout = absl::Seconds(10);     // of a call whose client sets none
  absl::Duration error_delay = absl::Seconds(1);  // before a refused stream is told so: some clients ask again at once, for ever
};

// HaNotAvailable, if another leader may have a better answer; else OK.
absl::Status ErrorIn(std::string_view answer);
// Of a call that ended without an answer.
absl::Status ErrorOf(const absl::Status& status, std::string_view shard);

class PassedCall;

// What PassedCallOptions limits, of all loops together.
struct PassedLoad {
  std::atomic<size_t> streams = 0, request_bytes = 0;
};

// The calls that are under way on one loop.
struct PassedCalls {
  const PassedCallOptions options;
  common::Executor& loop;
  common::Clock& clock;
  ShardsClient& shards;
  v2edge::RpcMetrics& metrics;
  common::Counter& waited;    // calls that found no leader at first
  common::Counter& repeated;  // how often one was passed on again
  PassedLoad& load;
  absl::flat_hash_set<PassedCall*> open = {};
  uint64_t last_number = 0;
  bool stopping = false;     // none waits any more

  // Calls that wait for it, or are still at an earlier one, go to this leader.
  void OnNewLeader(const ShardsClient::Leader& leader);
  // Answers all that wait.
  void Stop();

 private:
  std::vector<std::shared_ptr<PassedCall>> InOrder() const;
};

// A call on its way through, and its way to a leader that answers it.
//
//   Begin() ─► find the leader ─► Ask() ─► answered
//                ▲   │ none, or out of reach   │ gone, not leading, or another one has taken over
//                └───┴── a pause, which a new leader ends ◄┘         until the client's time is over: refused
//
// Owns: itself, until the call is over. Threads: its loop.
class PassedCall : public common::ServerReactor, public std::enable_shared_from_this<PassedCall> {
 public:
  // Inside the method's handler, whose request it takes over.
  PassedCall(common::ServerCall& call, PassedCalls& all, const PassedMethod& method);
  void Begin();
  void OnNewLeader(const ShardsClient::Leader& leader);
  virtual void Stop();
  uint64_t number() const { return number_; }  // in the order of their coming

 protected:
  // A leader gets the request, and says what comes of it within `timeout`: Reply(), BeginReply() or Fail().
  virtual void Ask(const ShardsClient::Leader& leader, absl::Duration timeout) = 0;
  // Whoever was asked is not listened to any more. Nothing, when nobody is.
  virtual void Leave() = 0;
  // Who is asked first. `last_choice`: a shard that had no answer.
  virtual absl::StatusOr<ShardsClient::Leader> Find(std::string_view last_choice) { return all_.shards.Find(target_, last_choice); }
  // Whether the call, which others have, is to begin anew now that this one leads.
  virtual bool IsConcernedBy(const ShardsClient::Leader& leader) const { return asked_.shard == leader.shard && asked_.term < leader.term; }
  // Whether a leader may have stored this send.
  virtual bool MayBeStored() const { return false; }

  // Passes the request on, with further fields in `suffix`.
  std::shared_ptr<ShardCall> PassTo(const ShardsClient::Leader& leader, absl::Duration timeout, ShardCall::Wake wake, std::string_view suffix = {});
  // All of the answer.
  void Reply(common::SharedBytes answer);
  // Its first part, which the caller writes.
  void BeginReply(std::string_view first);
  // No answer from the leader. For HaNotAvailable the call is passed on again.
  void Fail(const absl::Status& why);
  bool is_answered() const { return step_ == Step::kAnswered; }  // or has begun to be

  PassedCalls& all() const { return all_; }
  const PassedMethod& method() const { return method_; }
  const CallTarget& target() const { return target_; }
  absl::Duration started() const { return started_; }
  const ShardsClient::Leader& asked() const { return asked_; }  // the last one

 private:
  enum class Step { kLooking, kAsked, kRefused, kAnswered };

  bool is_stream() const { return method_.answer == Answer::kInParts; }
  void FindLeader();
  void Refuse(const absl::Status& why);
  void ReplyRefusal();
  void CancelTimer();
  void OnCancel() final;
  void OnDone() final;

  PassedCalls& all_;
  const PassedMethod& method_;
  const common::SharedBytes request_;
  const CallTarget target_;
  const uint64_t number_;
  const absl::Duration started_;
  absl::Duration until_;     // on the steady clock, as `started_`: the client's time, less the way back
  absl::Duration patience_;  // no longer than until then it looks for a leader
  Step step_ = Step::kLooking;
  ShardsClient::Leader asked_;  // the last one
  int tries_ = 0;
  bool waited_ = false;
  absl::Duration pause_;  // the next one
  absl::Status why_;      // there is no answer yet
  common::Executor::TimerId timer_ = 0;  // while looking, or refused
  int code_ = 0;                         // of the protocol, in the answer
  std::shared_ptr<PassedCall> self_;     // until the call is over
};

}  // namespace fulmar::gateway

#endif  // FULMAR_GATEWAY_PASSED_CALL_HANDLER_H_
