#ifndef FULMAR_V2_DOCTOR_ID_H_
#define FULMAR_V2_DOCTOR_ID_H_

#include <string_view>

namespace fulmar::v2edge {

// The client id of `fulmarctl doctor` begins with this.
inline constexpr std::string_view kDoctorIdPrefix = "fulmarctl-doctor@";

}  // namespace fulmar::v2edge

#endif  // FULMAR_V2_DOCTOR_ID_H_
