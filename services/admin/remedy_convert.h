#ifndef FULMAR_ADMIN_REMEDY_CONVERT_H_
#define FULMAR_ADMIN_REMEDY_CONVERT_H_

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "fulmar/admin/v1/admin.pb.h"
#include "services/broker/api/shard.h"

// Single deliveries, and the limits of a reset, as messages of the API.
namespace fulmar::admin {

// In one list, and in one call that delivers them now.
inline constexpr int kMostDeliveries = 10'000;

// Clients can say anything of themselves, and one field that is no UTF-8 would fail a whole answer.
std::string ClientText(std::string_view said);

v1::Delivery ToProto(const std::string& shard, const broker::OpenDelivery& delivery);

// Errors: InvalidArgument.
absl::Status CheckSettle(const v1::SettleDeliveriesRequest& request);
// With the deliveries of this shard.
broker::SettleDeliveriesCommand SettleFrom(const v1::SettleDeliveriesRequest& request, const std::string& shard);

// Errors: FailedPrecondition if so many messages are more than the request's `at_most` allows for this shard.
absl::Status CheckResetLimits(const v1::ResetGroupOffsetRequest& request, const std::string& shard, int64_t again,
                              int64_t skipped);

}  // namespace fulmar::admin

#endif  // FULMAR_ADMIN_REMEDY_CONVERT_H_
