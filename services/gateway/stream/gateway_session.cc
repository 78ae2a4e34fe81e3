#include "services/gateway/stream/gateway_session.h"

#include <algorithm>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "services/broker/edge/with_user.h"
#include "services/common/base/errors.h"
#include "services/v2/call_info_convert.h"

namespace fulmar::gateway {
namespace {

constexpr absl::Duration kLookPeriod = absl::Seconds(1), kLookSoon = absl::Milliseconds(200);
// Of requests without an answer. A stream waits while it has more than the first, or has any while all streams have
// more than the second. Above the third, requests are refused.
constexpr size_t kBytesOfStream = 8 << 20, kBytesOfAllStreams = 64 << 20, kMostBytesOfAllStreams = 256 << 20;

}  // namespace

GatewaySession::GatewaySession(StreamGateway& gateway, broker::StreamLine& line, const common::CallContext& context)
    : StreamSession(line, gateway.loop),
      gateway_(gateway),
      call_(v2edge::CallInfoOf(context)),
      context_(context),
      number_(++gateway.last_session) {
  gateway.sessions[number_] = this;
}

void GatewaySession::FindTopic(const std::string& name) {
  gateway_.directory.FindTopic(name, broker::MayCreateOf(call_.caller),
                               OnLoop([this](absl::StatusOr<index::TopicDefinition> topic) {
                                 if (!topic.ok()) return End(topic.status());
                                 topic_ = *std::move(topic);
                                 Look();
                               }));
}

void GatewaySession::Look() {
  if (has_ended() || !topic_.has_value()) return;
  looks_soon_ = false;
  LookAfter(kLookPeriod);
  if (std::optional<index::TopicDefinition> now = gateway_.table.FindTopic(topic_->name)) topic_ = std::move(now);
  // A leader that is frozen or cut off does not end its calls.
  for (auto& [shard, leg] : legs_) {
    const std::optional<registry::BrokerView> leader = gateway_.table.LeaderOf(shard);
    if (leader.has_value() && leader->term > leg.term())
      leg.Cancel(errors::HaNotAvailable(absl::StrCat("shard '", shard, "' has a new leader")));
  }
  OnLook();
  GoOn();
}

void GatewaySession::LookSoon() {
  if (!std::exchange(looks_soon_, true)) LookAfter(kLookSoon);
}

void GatewaySession::LookAfter(absl::Duration pause) {
  gateway_.loop.Cancel(look_);
  look_ = gateway_.loop.After(pause, [this, self = shared_from_this()] { Look(); });
}

Leg& GatewaySession::OpenLeg(const ShardsClient::Leader& leader, const char* method) {
  return legs_.try_emplace(leader.shard, leader, method, context_, [this](ShardCall&) { GoOn(); }).first->second;
}

absl::Status GatewaySession::CheckShardExists(std::string_view shard) const {
  if (shard.empty() || index::IsHeldBy(*topic_, shard)) return absl::OkStatus();
  for (const registry::ShardPlace& place : gateway_.table.Places({})) {
    if (place.name == shard) return absl::OkStatus();
  }
  constexpr size_t kMostShownBytes = 64;
  return errors::NotFound(absl::StrCat("shard '", absl::CHexEscape(shard.substr(0, kMostShownBytes)),
                                       "' does not exist; leave the shard out, or see `fulmarctl shard list`"));
}

absl::Status GatewaySession::FailureOf(const Leg& leg) const {
  const absl::Status end = *leg.end();
  const bool moves = !topic_->closed.empty() || !index::IsHeldBy(*topic_, leg.shard());
  if (!end.ok() && !(moves && absl::IsNotFound(end))) return end;
  return errors::HaNotAvailable(absl::StrCat("shard '", leg.shard(), "' has ended the stream: ", end.message()));
}

absl::Status GatewaySession::Charge(size_t bytes) {
  if (gateway_.request_bytes + bytes > kMostBytesOfAllStreams) {
    return errors::TooManyRequests(
        absl::StrCat("streams with ", gateway_.request_bytes.load(), " bytes are under way, which is the limit"));
  }
  request_bytes_ += bytes;
  gateway_.request_bytes += bytes;
  return absl::OkStatus();
}

void GatewaySession::Discharge(size_t bytes) {
  request_bytes_ -= bytes;
  gateway_.request_bytes -= bytes;
}

bool GatewaySession::HasRoomForBytes() const {
  return request_bytes_ == 0 || (request_bytes_ < kBytesOfStream && gateway_.request_bytes < kBytesOfAllStreams);
}

void GatewaySession::OnEnd(broker::StreamEnd /*how*/) {
  gateway_.loop.Cancel(look_);
  gateway_.sessions.erase(number_);
  Discharge(request_bytes_);
  legs_.clear();
}

}  // namespace fulmar::gateway
