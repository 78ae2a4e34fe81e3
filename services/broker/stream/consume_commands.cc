#include "services/broker/stream/consume_commands.h"

#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "services/broker/edge/call_names_convert.h"
#include "services/broker/edge/with_user.h"
#include "services/broker/state/batch_handle.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/v2/status_convert.h"

namespace fulmar::broker {
namespace {

// stream.proto promises these.
constexpr uint32_t kDefaultWindow = 4, kMaxWindow = 64, kDefaultMessages = 32;
constexpr uint32_t kDefaultResponseBytes = 4 << 20, kMinResponseBytes = 1 << 20;
// More than the shard's name and a handle with one run.
constexpr uint32_t kAroundBatchBytes = 1024;

absl::StatusOr<SettleCommand::Action> ToSettleAction(stream::v1::Settle::Action action) {
  switch (action) {
    case stream::v1::Settle::DONE:
      return SettleCommand::Action::kDone;
    case stream::v1::Settle::RETRY:
      return SettleCommand::Action::kRetry;
    case stream::v1::Settle::DEAD_LETTER:
      return SettleCommand::Action::kDeadLetter;
    case stream::v1::Settle::KEEP:
      return SettleCommand::Action::kKeep;
    default:
      return errors::BadRequest(absl::StrCat("this server does not know the action ", static_cast<int>(action)));
  }
}

}  // namespace

uint32_t WindowOf(const stream::v1::Subscribe& request) {
  return request.has_window() ? std::min(request.window(), kMaxWindow) : kDefaultWindow;
}

absl::StatusOr<ReceiveCommand> ToStreamReceive(const stream::v1::Subscribe& request, const v2edge::CallInfo& call,
                                               FilterCache& filters) {
  ReceiveCommand command;
  command.client =
      WithUser({.client_id = std::string(call.client_id), .nonce = call.nonce, .by_stream = true}, call.caller);
  command.topic = v2edge::WholeName(call.name_space, request.topic());
  command.group = v2edge::WholeName(call.name_space, request.group());
  FULMAR_RETURN_IF_ERROR(CheckConsumer(call, command.topic, command.group));
  const FilterKind kind = request.filter().type() == apache::rocketmq::v2::SQL ? FilterKind::kSql : FilterKind::kTag;
  FULMAR_ASSIGN_OR_RETURN(command.filter, filters.Get(kind, request.filter().expression()));
  command.max_messages = static_cast<int32_t>(
      request.max_messages() == 0 ? kDefaultMessages : std::min(request.max_messages(), kMaxBatchMessages));
  command.auto_renew = !request.has_invisible_duration();
  command.stream_prefetches = request.prefetches();
  command.invisible_duration = v2edge::FromProto(request.invisible_duration());
  const uint32_t max_bytes = request.max_bytes() == 0 ? kDefaultResponseBytes : request.max_bytes();
  if (max_bytes < kMinResponseBytes) {
    return errors::BadRequest(absl::StrCat("max_bytes is ", max_bytes, ", at least ", kMinResponseBytes,
                                           " are needed; for smaller batches, set max_messages"));
  }
  command.max_bytes = max_bytes - kAroundBatchBytes;
  return command;
}

StreamRef StreamOf(const ReceiveCommand& receive) {
  return {.client = receive.client,
          .topic = receive.topic,
          .group = receive.group,
          .id = receive.stream,
          .auto_renew = receive.auto_renew};
}

absl::StatusOr<SettleCommand> ToSettleCommand(const stream::v1::Settle& request, const ReceiveCommand& receive) {
  FULMAR_ASSIGN_OR_RETURN(const SettleCommand::Action action, ToSettleAction(request.action()));
  SettleCommand command{.stream = StreamOf(receive), .action = action, .handle = request.handle()};
  for (const stream::v1::Range& range : request.ranges()) command.ranges.push_back({range.first(), range.count()});
  if (action == SettleCommand::Action::kRetry && (request.unseen() || request.has_pause())) {
    command.action = SettleCommand::Action::kUnseen;
    if (request.has_pause()) command.duration = v2edge::FromProto(request.pause());
    return command;
  }
  if (receive.auto_renew) return command;
  if (action == SettleCommand::Action::kKeep) command.duration = receive.invisible_duration;
  if (request.has_duration()) command.duration = v2edge::FromProto(request.duration());
  return command;
}

}  // namespace fulmar::broker
