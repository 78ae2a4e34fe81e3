#ifndef FULMAR_ADMIN_PROBLEM_KINDS_H_
#define FULMAR_ADMIN_PROBLEM_KINDS_H_

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

namespace fulmar::admin {

enum class Severity : uint8_t {
  kNote,      // may well be as it should
  kDegraded,  // everything serves, but something is missing or wrong
  kDown,      // a shard or the offset service does not serve, or refuses sends
};
// "note", "degraded", "down".
const char* SeverityText(Severity severity);

// Scripts and translations rely on the code and on the names of the arguments, so these never change.
struct ProblemKind {
  std::string_view code;
  Severity severity;
  std::string_view text, remedy;  // in English; "{name}" stands for an argument
};

struct Problem {
  std::string code;
  // `log` is a shard's name or "offset". `log_name` and `process` are English phrases; for other languages, the
  // arguments `log`, `role`, `replica` and `endpoint` come with them.
  std::map<std::string, std::string> arguments;
  Severity severity = Severity::kNote;
  std::string text, remedy;
};
// `code` is that of a kind in problem_kinds.cc.
Problem MakeProblem(std::string_view code, std::map<std::string, std::string> arguments);

// These words begin lines of ServiceStatus.problem.
inline constexpr std::string_view kStorageFails = "object storage fails: ";
inline constexpr std::string_view kIssuerAway =
    "no keys from the issuer ";  // "NAME: why" follows; there may be several
inline constexpr std::string_view kDoubtfulRights = "doubtful rights: ";

}  // namespace fulmar::admin

#endif  // FULMAR_ADMIN_PROBLEM_KINDS_H_
