#ifndef FULMAR_MIRROR_DIFFERENCES_H_
#define FULMAR_MIRROR_DIFFERENCES_H_

#include <map>
#include <string>
#include <vector>

#include "services/mirror/broker_facts.h"
#include "services/mirror/finding.h"
#include "services/mirror/plan.h"

namespace fulmar::mirror {

// Finds all that would be different for programs after the move of `plan`: in the settings of the brokers, in those of
// topics and groups, and for the clients that are connected. `fulmar mirror check` compares with Fulmar's defaults, and
// the mirror with the shards that it copies to.
Findings DifferencesOf(const Plan& plan, const std::map<std::string, BrokerFacts>& brokers,
                       const std::vector<BrokerSettings>& fulmar);

}  // namespace fulmar::mirror

#endif  // FULMAR_MIRROR_DIFFERENCES_H_
