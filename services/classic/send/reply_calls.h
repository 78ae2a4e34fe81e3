#ifndef FULMAR_CLASSIC_REPLY_CALLS_H_
#define FULMAR_CLASSIC_REPLY_CALLS_H_

#include "services/classic/base/calls.h"
#include "services/classic/base/clients.h"

namespace fulmar::classic {

// SEND_REPLY_MESSAGE, SEND_REPLY_MESSAGE_V2: passes a reply on to the producer that made the request. If that producer
// is not connected here, the answer makes the client try another broker.
void AddReplyCalls(Calls& calls, const Clients& clients);

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_REPLY_CALLS_H_
