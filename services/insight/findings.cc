#include "services/insight/findings.h"

#include <algorithm>
#include <string_view>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "services/broker/api/client_times.h"
#include "services/common/encoding/shell_word.h"

namespace fulmar::insight {
namespace {

// These would remain if the log served again.
constexpr std::string_view kOwnCauses[] = {"file_refused", "object_storage_fails"};

// Any remedy may name these, and gets them as arguments, in seconds.
constexpr std::pair<std::string_view, int64_t> kTimes[] = {{"lock_time", broker::times::kLockMs},
                                                           {"start_time", broker::times::kAwaitsStartMs},
                                                           {"filter_time", broker::times::kFilterMemoryMs},
                                                           {"return_time", broker::times::kNextCallMs}};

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

// What stands between backticks is a command, which must work when it is pasted into a shell.
std::string Filled(std::string_view text, const Arguments& arguments) {
  std::vector<std::string> parts = absl::StrSplit(text, '`');
  for (size_t i = 0; i < parts.size(); ++i) {
    Arguments placeholders;
    for (const auto& [name, value] : arguments)
      placeholders[absl::StrCat("{", name, "}")] = i % 2 == 0 ? value : common::ShellWord(value);
    parts[i] = absl::StrReplaceAll(parts[i], placeholders);
  }
  return absl::StrJoin(parts, "`");
}

}  // namespace

v1::Finding FindingOf(const Cause& cause, Arguments arguments) {
  for (const auto& [name, ms] : kTimes) {
    if (absl::StrContains(cause.remedy, name)) arguments.emplace(name, absl::StrCat(ms / 1000));
  }
  v1::Finding finding;
  finding.set_code(cause.code);
  finding.mutable_arguments()->insert(arguments.begin(), arguments.end());
  finding.set_severity(cause.severity);
  finding.set_text(Filled(cause.text, arguments));
  finding.set_remedy(Filled(cause.remedy, arguments));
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
