#ifndef FULMAR_COMMON_BASE_STATUS_FIELDS_H_
#define FULMAR_COMMON_BASE_STATUS_FIELDS_H_

#include <cstdint>
#include <string_view>
#include <utility>

#include "absl/status/status.h"
#include "services/common/base/error_fields.h"

// The fields of an absl::Status. Annotate() keeps them. Whoever makes a new status from the text of another one drops
// them, unless they are copied with WithFields(made, FieldsOf(other)).
namespace fulmar {

// Returns `status` unchanged if it is OK or if `fields` has no reason.
absl::Status WithFields(absl::Status status, const ErrorFields& fields);
ErrorFields FieldsOf(const absl::Status& status);

inline absl::Status WithReason(absl::Status status, Reason reason, uint64_t number = 0) {
  return WithFields(std::move(status), {reason, number});
}
inline Reason ReasonOf(const absl::Status& status) { return FieldsOf(status).reason; }

// The error of the table in errors.h that has this v2 code. If there is none, an error with `code`.
absl::Status ErrorWithV2Code(int v2_code, absl::StatusCode code, std::string_view message);
// Whether the error is one of that table.
bool HasV2Code(const absl::Status& status);

}  // namespace fulmar

#endif  // FULMAR_COMMON_BASE_STATUS_FIELDS_H_
