#ifndef FULMAR_CLASSIC_ADMIN_RESET_CALLS_H_
#define FULMAR_CLASSIC_ADMIN_RESET_CALLS_H_

#include "services/classic/base/calls.h"

namespace fulmar::classic {

// INVOKE_BROKER_TO_RESET_OFFSET: a group goes on in a topic where it was at some time. The shard makes the members
// follow.
void AddAdminResetCalls(Calls& calls);

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_ADMIN_RESET_CALLS_H_
