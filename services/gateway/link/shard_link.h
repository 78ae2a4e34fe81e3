#ifndef FULMAR_GATEWAY_LINK_SHARD_LINK_H_
#define FULMAR_GATEWAY_LINK_SHARD_LINK_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "services/common/grpc/rpc_service.h"
#include "services/common/http2/http2_client.h"
#include "services/common/net/host_port.h"
#include "services/common/security/access_control.h"
#include "services/common/threads/event_loop.h"

namespace fulmar::gateway {

// A gateway has up to three connections to a broker.
enum class Lane : uint8_t {
  kCalls,
  // The broker can write no message before ShardCall::GoOn(). If the call is cancelled instead, the broker knows that
  // nobody has its messages, and takes them back.
  kOffers,
  // For the stream API, so that single calls do not wait behind its batches.
  kBatches,
};

// How far a broker may write ahead on one call. A whole batch of 256 KiB fits, with its handles.
inline constexpr uint32_t kCallWindowBytes = 512 << 10;

using Addresses = absl::StatusOr<std::vector<common::SocketAddress>>;

// What all links of a loop share.
struct LinkEnv {
  common::EventLoop& loop;
  security::AccessControl* access = nullptr;  // signs our calls; null: they have no signature
  // Asked for each new connection. A null result means plaintext.
  std::function<std::shared_ptr<const common::TlsContext>()> tls = [] { return nullptr; };
  // May block.
  std::function<Addresses(const common::HostPort&)> resolve = common::Resolve;
  // The broker that advertises this address runs in the same process, and `dispatcher` takes its calls on this loop.
  std::string own_broker = {};
  common::RpcDispatcher* dispatcher = nullptr;
};

// One connection to a broker, which the first call opens. Its name is looked up for each new connection, because a pod
// gets a new address at each start. Borrows: `env`, and `resolver` for the look-ups. Threads: the loop's. Destroy it
// after the loop and the resolver have stopped. The link to the broker in this process never connects.
class ShardLink {
 public:
  ShardLink(const LinkEnv& env, common::Executor& resolver, common::HostPort broker, Lane lane);
  ~ShardLink();

  // Why the last attempt to connect has failed, or OK. While somebody keeps asking, the link keeps trying.
  const absl::Status& CheckReachable();
  // The broker is known to be there, so the next call tries at once.
  void ForgetFailure();
  // Opens the connection ahead of a call. Returns false if it is open already. Otherwise `done` hears when the broker
  // has greeted or the attempt has failed, and must not use the link before it returns.
  using Connected = absl::AnyInvocable<void(absl::Status) &&>;
  bool BeginConnecting(Connected done);
  bool is_connecting() const { return client_.is_connecting(); }

 private:
  friend class ShardCall;
  friend class RemoteCall;
  void LookUp();
  void OnLookedUp(const Addresses& addresses);
  void OnConnect(const absl::Status& status);

  const LinkEnv& env_;
  common::Executor& resolver_;
  const common::HostPort broker_;
  const std::string endpoint_;
  const Lane lane_;
  const bool is_own_, is_tls_;
  Addresses addresses_;  // the last ones that were found
  bool is_looking_up_ = false;
  absl::Status failure_;
  absl::Duration pause_;      // before the next attempt
  int unasked_attempts_ = 0;  // since CheckReachable()
  common::Executor::TimerId look_up_timer_ = 0, retry_timer_ = 0;
  std::vector<Connected> waiting_;  // for the present attempt
  common::Http2Client client_;
};

}  // namespace fulmar::gateway

#endif  // FULMAR_GATEWAY_LINK_SHARD_LINK_H_
