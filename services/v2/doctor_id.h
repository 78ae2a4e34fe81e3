#ifndef FULMAR_V2_DOCTOR_ID_H_
#define FULMAR_V2_DOCTOR_ID_H_

#include <string_view>

namespace fulmar::v2edge {

// The client id of `fulmarctl doctor` begins with this.
inline constexpr std::string_view kDoctorIdPrefix = "fulmarctl-doctor@";
// The client id of `fulmarctl send` when its user has given the ids of the messages.
inline constexpr std::string_view kGivenIdsClient = "fulmarctl@given-ids";

}  // namespace fulmar::v2edge

#endif  // FULMAR_V2_DOCTOR_ID_H_
