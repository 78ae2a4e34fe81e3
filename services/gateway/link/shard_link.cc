#include "services/gateway/link/shard_link.h"

#include <algorithm>
#include <utility>

#include "services/common/monitoring/log.h"

namespace fulmar::gateway {
namespace {

constexpr absl::Duration kConnectTimeout = absl::Seconds(2);
constexpr absl::Duration kPingAfter = absl::Seconds(8);  // so a silent broker is given up after 16 to 24 s
// If the name service takes longer, the last known addresses are tried.
constexpr absl::Duration kLookUpPatience = absl::Milliseconds(500);
constexpr absl::Duration kFirstRetry = absl::Milliseconds(100), kLongestRetry = absl::Seconds(1);
constexpr int kMostUnaskedAttempts = 60;

}  // namespace

ShardLink::ShardLink(const LinkEnv& env, common::Executor& resolver, common::HostPort broker, Lane lane)
    : env_(env),
      resolver_(resolver),
      broker_(std::move(broker)),
      endpoint_(common::FormatHostPort(broker_)),
      lane_(lane),
      is_own_(endpoint_ == env.own_broker),
      is_tls_(env.tls() != nullptr),
      client_(env.loop, endpoint_, {},
              {.window_bytes = lane == Lane::kOffers ? 0 : kCallWindowBytes,
               .ping_after = kPingAfter,
               .host = broker_.host,
               .connect_timeout = kConnectTimeout,
               .locate = [this] { LookUp(); },
               .on_connect = [this](const absl::Status& status) { OnConnect(status); }}) {}

ShardLink::~ShardLink() { client_.Close(); }

const absl::Status& ShardLink::CheckReachable() {
  unasked_attempts_ = 0;
  return failure_;
}

void ShardLink::ForgetFailure() {
  env_.loop.Cancel(retry_timer_);
  failure_ = absl::OkStatus();
  pause_ = absl::ZeroDuration();
}

bool ShardLink::BeginConnecting(Connected done) {
  if (is_own_) return false;
  client_.Connect();
  if (!is_connecting()) return false;
  waiting_.push_back(std::move(done));
  return true;
}

void ShardLink::LookUp() {
  if (addresses_.ok())
    look_up_timer_ = env_.loop.After(kLookUpPatience, [this] { client_.SetServer(addresses_, env_.tls()); });
  if (std::exchange(is_looking_up_, true)) return;
  resolver_.Post([this] { env_.loop.Post([this, addresses = env_.resolve(broker_)] { OnLookedUp(addresses); }); });
}

void ShardLink::OnLookedUp(const Addresses& addresses) {
  is_looking_up_ = false;
  env_.loop.Cancel(look_up_timer_);
  if (addresses.ok() || !addresses_.ok()) addresses_ = addresses;
  client_.SetServer(addresses_, env_.tls());
}

void ShardLink::OnConnect(const absl::Status& status) {
  if (absl::IsCancelled(status)) return;  // by the destructor
  for (Connected& done : std::exchange(waiting_, {})) std::move(done)(status);
  if (status.ok() || ++unasked_attempts_ > kMostUnaskedAttempts) return ForgetFailure();
  if (failure_.ok()) FULMAR_LOG(kWarn, "broker_unreachable", {{"address", endpoint_}, {"why", status}});
  failure_ = status;
  pause_ = std::clamp(2 * pause_, kFirstRetry, kLongestRetry);
  retry_timer_ = env_.loop.After(pause_, [this] { client_.Connect(); });
}

}  // namespace fulmar::gateway
