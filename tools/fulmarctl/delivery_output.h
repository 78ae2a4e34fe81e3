#ifndef FULMAR_TOOLS_FULMARCTL_DELIVERY_OUTPUT_H_
#define FULMAR_TOOLS_FULMARCTL_DELIVERY_OUTPUT_H_

#include <nlohmann/json.hpp>
#include <string>

#include "fulmar/admin/v1/admin.pb.h"

namespace fulmar::ctl {

nlohmann::ordered_json DeliveryJson(const admin::v1::Delivery& delivery);
// Its state, such as "held for 3s" or "waiting, due in 10s".
std::string DeliveryText(const admin::v1::Delivery& delivery);

}  // namespace fulmar::ctl

#endif  // FULMAR_TOOLS_FULMARCTL_DELIVERY_OUTPUT_H_
