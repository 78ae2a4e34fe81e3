#ifndef FULMAR_TOOLS_FULMARCTL_PRODUCTION_CHECKS_H_
#define FULMAR_TOOLS_FULMARCTL_PRODUCTION_CHECKS_H_

#include <vector>

#include "tools/fulmarctl/doctor_finding.h"
#include "tools/fulmarctl/session.h"

namespace fulmar::ctl::doctor {

// The items of docs/production.md that a server can be asked about. What cannot be found out counts as a problem.
// It changes nothing, and needs the right `view`.
std::vector<Finding> CheckForProduction(Session& session, bool takes_plaintext);

}  // namespace fulmar::ctl::doctor

#endif  // FULMAR_TOOLS_FULMARCTL_PRODUCTION_CHECKS_H_
