#include "services/insight/findings.h"

#include <algorithm>
#include <string_view>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"

namespace fulmar::insight {
namespace {

// These would remain if the log served again.
constexpr std::string_view kOwnCauses[] = {"file_refused", "object_storage_fails"};

std::string_view LogOf(const v1::Finding& finding) { return ArgumentOf(finding, "log"); }

bool Explains(const v1::Finding& cause, const v1::Finding& other) {
  if (cause.code() == "topic_full") {
    const std::string_view reason = ArgumentOf(other, "reason");
    return other.code() == "sends_refused" && ArgumentOf(other, "topic") == ArgumentOf(cause, "topic") &&
           (reason == "TOO_MANY_REQUESTS" || reason == "SYSTEM_BUSY");
  }
  return cause.severity() == v1::Finding::DOWN && !LogOf(cause).empty() && LogOf(cause) == LogOf(other) &&
         !absl::c_linear_search(kOwnCauses, other.code());
}

}  // namespace

v1::Finding FindingOf(const Cause& cause, const Arguments& arguments) {
  Arguments placeholders;
  for (const auto& [name, value] : arguments) placeholders[absl::StrCat("{", name, "}")] = value;
  v1::Finding finding;
  finding.set_code(cause.code);
  finding.mutable_arguments()->insert(arguments.begin(), arguments.end());
  finding.set_severity(cause.severity);
  finding.set_text(absl::StrReplaceAll(cause.text, placeholders));
  finding.set_remedy(absl::StrReplaceAll(cause.remedy, placeholders));
  return finding;
}

v1::Finding FindingOf(const admin::Problem& problem) {
  v1::Finding finding;
  finding.set_code(problem.code);
  finding.mutable_arguments()->insert(problem.arguments.begin(), problem.arguments.end());
  finding.set_severity(static_cast<v1::Finding::Severity>(problem.severity));  // same numbers
  finding.set_text(problem.text);
  finding.set_remedy(problem.remedy);
  return finding;
}

std::string_view ArgumentOf(const v1::Finding& finding, const std::string& name) {
  const auto found = finding.arguments().find(name);
  return found == finding.arguments().end() ? std::string_view() : std::string_view(found->second);
}

void SortAndFold(Findings& problems) {
  std::stable_sort(problems.pointer_begin(), problems.pointer_end(),
                   [](const v1::Finding* a, const v1::Finding* b) { return IsWorse(*a, *b); });
  for (int part = 1; part < problems.size(); ++part) {
    for (int cause = 0; cause < part && !problems[part].has_part_of(); ++cause) {
      if (!problems[cause].has_part_of() && Explains(problems[cause], problems[part]))
        problems[part].set_part_of(cause);
    }
  }
}

}  // namespace fulmar::insight
