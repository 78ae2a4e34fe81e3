#include "services/admin/remedy_convert.h"

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "services/common/base/cut_text.h"
#include "services/common/encoding/wire_reader.h"
#include "services/v2/status_convert.h"

namespace fulmar::admin {

std::string ClientText(std::string_view said) {
  constexpr size_t kLongest = 1024;
  return common::CutText(wire::IsUtf8(said) ? std::string(said) : absl::CHexEscape(said), kLongest);
}

v1::Delivery ToProto(const std::string& shard, const broker::OpenDelivery& delivery) {
  v1::Delivery out;
  out.set_shard(shard);
  out.set_topic(delivery.topic);
  out.set_queue(delivery.queue);
  out.set_offset(delivery.offset);
  out.set_state(static_cast<v1::Delivery::State>(delivery.state));  // same numbers
  out.set_attempt(delivery.attempt);
  out.set_client_id(ClientText(delivery.client_id));
  if (delivery.stored) *out.mutable_stored() = v2edge::ToProto(*delivery.stored);
  if (delivery.since) *out.mutable_since() = v2edge::ToProto(*delivery.since);
  if (delivery.due) *out.mutable_due() = v2edge::ToProto(*delivery.due);
  out.set_is_next(delivery.is_next);
  out.set_held_behind(delivery.held_behind);
  out.set_mark(delivery.mark);
  return out;
}

absl::Status CheckSettle(const v1::SettleDeliveriesRequest& request) {
  using Request = v1::SettleDeliveriesRequest;
  constexpr int kMostEnded = 100;  // each may be read and stored again
  if (request.action() == Request::UNSPECIFIED || !Request::Action_IsValid(request.action()))
    return absl::InvalidArgumentError("action must be DELIVER_NOW, SKIP or DEAD_LETTER");
  const int most = request.action() == Request::DELIVER_NOW ? kMostDeliveries : kMostEnded;
  if (request.deliveries().empty() || request.deliveries_size() > most) {
    return absl::InvalidArgumentError(
        absl::StrCat("the request names ", request.deliveries_size(), " deliveries; expected 1 to ", most));
  }
  for (const v1::Delivery& delivery : request.deliveries()) {
    const bool has_state =
        delivery.state() != v1::Delivery::UNSPECIFIED && v1::Delivery::State_IsValid(delivery.state());
    if (delivery.shard().empty() || delivery.mark() == 0 || !has_state)
      return absl::InvalidArgumentError("each delivery must be as ListDeliveries gave it, with shard, state and mark");
  }
  return absl::OkStatus();
}

broker::SettleDeliveriesCommand SettleFrom(const v1::SettleDeliveriesRequest& request, const std::string& shard) {
  broker::SettleDeliveriesCommand command;
  command.group = request.group();
  command.action = static_cast<broker::SettleDeliveriesCommand::Action>(request.action());  // same numbers
  for (const v1::Delivery& delivery : request.deliveries()) {
    if (delivery.shard() != shard) continue;
    command.deliveries.push_back({.topic = delivery.topic(),
                                  .queue = delivery.queue(),
                                  .offset = delivery.offset(),
                                  .state = static_cast<broker::OpenDelivery::State>(delivery.state()),
                                  .client_id = delivery.client_id(),
                                  .held_behind = delivery.held_behind(),
                                  .mark = delivery.mark()});
    if (delivery.has_stored()) command.deliveries.back().stored = v2edge::FromProto(delivery.stored());
  }
  return command;
}

absl::Status CheckResetLimits(const v1::ResetGroupOffsetRequest& request, const std::string& shard, int64_t again,
                              int64_t skipped) {
  if (request.at_most().empty()) return absl::OkStatus();
  v1::ResetLimit limit;
  limit.set_again(0);
  for (const v1::ResetLimit& one : request.at_most()) {
    if (one.shard() == shard) limit = one;
  }
  if ((!limit.has_again() || again <= limit.again()) && skipped <= limit.skipped()) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat("on shard '", shard, "', this reset of group '", request.group(),
                                                    "' would now repeat ", again, " messages and skip ", skipped,
                                                    ", which is more than at_most allows; nothing was changed there"));
}

}  // namespace fulmar::admin
