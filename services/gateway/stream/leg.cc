#include "services/gateway/stream/leg.h"

#include <string_view>
#include <utility>

#include "services/broker/stream/stream_handler.h"
#include "services/common/base/status_fields.h"
#include "services/gateway/passed_call_handler.h"

namespace fulmar::gateway {
namespace {

// The error as the shard has made it, with its code and its fields.
absl::Status EndOfLeg(const absl::Status& status, int v2_code, std::string_view leader) {
  if (status.ok()) return status;
  const absl::Status made = ErrorWithV2Code(v2_code, status.code(), status.message());
  if (HasV2Code(made)) return WithFields(made, FieldsOf(status));
  if (absl::IsAborted(status)) return errors::HaNotAvailable(status.message());
  return WithFields(ErrorOf(status, leader), FieldsOf(status));
}

}  // namespace

Leg::Leg(const ShardsClient::Leader& leader, const char* method, const common::CallContext& client,
         ShardCall::Wake wake)
    : leader_(leader),
      call_(ShardCall::Start(
          *leader.link, {.service = broker::kStreamService, .method = method, .client = &client, .tells_address = true},
          std::move(wake))) {}

void Leg::Cancel(const absl::Status& why) {
  if (!call_->end().has_value()) cancelled_ = why;
  call_->Leave();
}

std::optional<absl::Status> Leg::end() const {
  if (call_->has_message()) return std::nullopt;
  if (cancelled_.has_value() || !call_->end().has_value()) return cancelled_;
  return EndOfLeg(*call_->end(), call_->v2_code(), leader_.name);
}

}  // namespace fulmar::gateway
