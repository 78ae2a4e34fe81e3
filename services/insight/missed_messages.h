#ifndef FULMAR_INSIGHT_MISSED_MESSAGES_H_
#define FULMAR_INSIGHT_MISSED_MESSAGES_H_

#include "services/insight/findings.h"
#include "services/insight/summary.h"

namespace fulmar::insight {

// Adds a problem for each of the first few subscriptions that have got a filter too late for some of its messages.
void AddMissedMessages(const Summary& summary, Findings& problems);

}  // namespace fulmar::insight

#endif  // FULMAR_INSIGHT_MISSED_MESSAGES_H_
