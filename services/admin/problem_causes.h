#ifndef FULMAR_ADMIN_PROBLEM_CAUSES_H_
#define FULMAR_ADMIN_PROBLEM_CAUSES_H_

#include <algorithm>
#include <string>
#include <string_view>

#include "fulmar/admin/v1/admin.pb.h"
#include "services/common/base/error_fields.h"

// Why a process has a problem. Its text in ServiceStatus is for people, and these causes are for programs.
namespace fulmar::admin {

// The reason of a cause that the survey adds to a process, when it has reached another one and that process cannot.
inline constexpr char kCannotReach[] = "cannot_reach";
inline bool IsUnreached(const v1::ProblemCause& cause) { return cause.reason() == kCannotReach; }

inline v1::ProblemCause MakeCause(Reason reason, std::string_view detail, std::string_view issuer = {}) {
  v1::ProblemCause cause;
  cause.set_reason(EncodeErrorFields({.reason = reason}));
  cause.set_detail(std::string(detail));
  cause.set_issuer(std::string(issuer));
  return cause;
}

inline Reason ReasonOfCause(const v1::ProblemCause& cause) { return DecodeErrorFields(cause.reason()).reason; }

inline bool HasCause(const v1::ServiceStatus& process, Reason reason) {
  return std::ranges::count(process.causes(), reason, ReasonOfCause) > 0;
}

inline Reason ReasonOfProblem(const v1::ShardStatus& shard) { return DecodeErrorFields(shard.problem_reason()).reason; }

}  // namespace fulmar::admin

#endif  // FULMAR_ADMIN_PROBLEM_CAUSES_H_
