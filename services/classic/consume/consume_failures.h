#ifndef FULMAR_CLASSIC_CONSUME_FAILURES_H_
#define FULMAR_CLASSIC_CONSUME_FAILURES_H_

#include "services/classic/base/calls.h"

namespace fulmar::classic {

// CONSUMER_SEND_MSG_BACK: a message that a consumer could not process comes again later, or becomes a dead letter.
void AddFailureHandler(Calls& calls);

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_CONSUME_FAILURES_H_
