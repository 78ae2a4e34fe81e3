#ifndef FULMAR_FULMAR_SECURE_NEXT_STEPS_H_
#define FULMAR_FULMAR_SECURE_NEXT_STEPS_H_

#include <set>
#include <string>

#include "services/fulmar/secure/authority_change.h"
#include "services/fulmar/secure/plan.h"

namespace fulmar::secure {

// What a run has done to a folder.
struct Outcome {
  Plan before;
  Plan after;
  std::set<std::string> changed_files = {};  // that machines from before need, such as "tls.crt"
  AuthorityStep authority = AuthorityStep::kNone;
};

// Tells the operator what to do now. Commands, and lines for a file, are indented by four blanks.
std::string NextSteps(const std::string& folder, const Outcome& outcome);

}  // namespace fulmar::secure

#endif  // FULMAR_FULMAR_SECURE_NEXT_STEPS_H_
