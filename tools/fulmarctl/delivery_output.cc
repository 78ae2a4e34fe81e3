#include "tools/fulmarctl/delivery_output.h"

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "tools/fulmarctl/output.h"
#include "tools/fulmarctl/session.h"

namespace fulmar::ctl {
namespace {

using admin::v1::Delivery;
using nlohmann::ordered_json;

const char* DeliveryStateText(const Delivery& delivery) {
  if (delivery.state() == Delivery::UNSPECIFIED) return "not begun";
  if (delivery.state() == Delivery::FETCHED) return "fetched";
  return delivery.state() == Delivery::HELD ? "held" : "waiting";
}

}  // namespace

ordered_json DeliveryJson(const Delivery& delivery) {
  ordered_json out = {{"topic", delivery.topic()},
                      {"shard", delivery.shard()},
                      {"queue", delivery.queue()},
                      {"offset", delivery.offset()},
                      {"state", DeliveryStateText(delivery)},
                      {"attempt", delivery.attempt()},
                      {"clientId", delivery.client_id()},
                      {"isNext", delivery.is_next()},
                      {"heldBehind", delivery.held_behind()}};
  if (delivery.has_stored()) out["stored"] = TimeText(TimeOf(delivery.stored()));
  if (delivery.has_since()) out["since"] = TimeText(TimeOf(delivery.since()));
  if (delivery.has_due()) out["due"] = TimeText(TimeOf(delivery.due()));
  return out;
}

std::string DeliveryText(const Delivery& delivery) {
  const absl::Time now = absl::Now();
  std::string state = DeliveryStateText(delivery);
  if (delivery.has_since()) absl::StrAppend(&state, " for ", AgeText(now - TimeOf(delivery.since())));
  if (delivery.has_due() && TimeOf(delivery.due()) > now)
    absl::StrAppend(&state, ", due in ", AgeText(TimeOf(delivery.due()) - now));
  return state;
}

}  // namespace fulmar::ctl
