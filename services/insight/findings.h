#ifndef FULMAR_INSIGHT_FINDINGS_H_
#define FULMAR_INSIGHT_FINDINGS_H_

#include <map>
#include <string>
#include <string_view>

#include "services/admin/problem_kinds.h"
#include "services/insight/reports.h"

namespace fulmar::insight {

using Findings = google::protobuf::RepeatedPtrField<v1::Finding>;

// One kind of finding. "{name}" stands for an argument. The console translates each code, in
// services/console/web/src/text.
struct Cause {
  const char* code;
  v1::Finding::Severity severity;
  const char* text;
  const char* remedy;
};
using Arguments = std::map<std::string, std::string>;

v1::Finding FindingOf(const Cause& cause, Arguments arguments);
v1::Finding FindingOf(const admin::Problem& problem);
inline bool Is(const v1::Finding& finding, const Cause& cause) { return finding.code() == cause.code; }
inline bool IsWorse(const v1::Finding& a, const v1::Finding& b) { return a.severity() > b.severity(); }
// Empty: the finding has no such argument.
std::string_view ArgumentOf(const v1::Finding& finding, const std::string& name);

// Sorts the worst first, and marks each problem that has the same cause as an earlier one as a part of that.
void SortAndFold(Findings& problems);

}  // namespace fulmar::insight

#endif  // FULMAR_INSIGHT_FINDINGS_H_
