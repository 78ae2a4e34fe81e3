#ifndef FULMAR_CLASSIC_SEND_CALLS_H_
#define FULMAR_CLASSIC_SEND_CALLS_H_

#include "services/classic/base/calls.h"
#include "services/classic/base/clients.h"
#include "services/classic/base/record_convert.h"

namespace fulmar::classic {

// SEND_MESSAGE, SEND_MESSAGE_V2, SEND_BATCH_MESSAGE.
void AddSendCalls(Calls& calls, Clients& clients, SendLimits limits);

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_SEND_CALLS_H_
