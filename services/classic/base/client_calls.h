#ifndef FULMAR_CLASSIC_CLIENT_CALLS_H_
#define FULMAR_CLASSIC_CLIENT_CALLS_H_

#include "services/classic/base/calls.h"

namespace fulmar::classic {

// HEART_BEAT, UNREGISTER_CLIENT: who is there, in which groups. Watchers are added before.
void AddClientCalls(Calls& calls);

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_CLIENT_CALLS_H_
