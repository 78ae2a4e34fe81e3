#ifndef FULMAR_COMMON_BASE_SHORTAGE_H_
#define FULMAR_COMMON_BASE_SHORTAGE_H_

#include <cerrno>
#include <string_view>

#include "absl/status/status.h"
#include "services/common/base/status_fields.h"

// A shortage is a lack of file descriptors or memory. It says nothing about a disk, and the call that has met it can be
// repeated.
namespace fulmar {

inline constexpr int kErrnosOfShortage[] = {EMFILE, ENFILE, ENOMEM, ENOBUFS};

constexpr bool IsShortageErrno(int error) {
  for (const int one : kErrnosOfShortage)
    if (error == one) return true;
  return false;
}

inline absl::Status ShortageError(std::string_view text) {
  return WithReason(absl::UnavailableError(text), Reason::kShortage);
}

inline bool IsShortage(const absl::Status& status) {
  return absl::IsUnavailable(status) && ReasonOf(status) == Reason::kShortage;
}

// Whether a write that has failed in this way can be repeated: the disk was full, or there was a shortage.
inline bool IsFullOrShort(const absl::Status& status) {
  return absl::IsResourceExhausted(status) || IsShortage(status);
}

}  // namespace fulmar

#endif  // FULMAR_COMMON_BASE_SHORTAGE_H_
