#ifndef FULMAR_ADMIN_PROBLEM_CAUSES_H_
#define FULMAR_ADMIN_PROBLEM_CAUSES_H_

#include <algorithm>
#include <string>
#include <string_view>
#include <vector>

#include "fulmar/admin/v1/admin.pb.h"
#include "services/common/base/released_errors.h"

// Why a process has a problem. Its text in ServiceStatus is for people, and these causes are for programs.
namespace fulmar::admin {

// The reason of a cause that the survey adds to a process, when it has reached another one and that process cannot.
inline constexpr char kCannotReach[] = "cannot_reach";

inline v1::ProblemCause MakeCause(Reason reason, std::string_view detail, std::string_view issuer = {}) {
  v1::ProblemCause cause;
  cause.set_reason(EncodeErrorFields({.reason = reason}));
  cause.set_detail(std::string(detail));
  cause.set_issuer(std::string(issuer));
  return cause;
}

inline Reason ReasonOfCause(const v1::ProblemCause& cause) { return DecodeErrorFields(cause.reason()).reason; }

// Also for a process of an earlier version, which sends only the text.
inline std::vector<v1::ProblemCause> CausesOf(const v1::ServiceStatus& process) {
  std::vector<v1::ProblemCause> causes(process.causes().begin(), process.causes().end());
  if (!causes.empty()) return causes;
  const auto read = process.serving() ? released::CausesOfWarnings : released::CausesOfFailure;
  for (const released::Cause& one : read(process.problem()))
    causes.push_back(MakeCause(one.reason, one.detail, one.issuer));
  return causes;
}

inline bool HasCause(const v1::ServiceStatus& process, Reason reason) {
  return std::ranges::count(CausesOf(process), reason, ReasonOfCause) > 0;
}

inline Reason ReasonOfProblem(const v1::ShardStatus& shard) {
  return released::FieldsOfAnswer(shard.problem_reason(), shard.problem()).reason;
}

}  // namespace fulmar::admin

#endif  // FULMAR_ADMIN_PROBLEM_CAUSES_H_
