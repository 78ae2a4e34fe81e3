#ifndef FULMAR_CLASSIC_ADMIN_MEMBER_CALLS_H_
#define FULMAR_CLASSIC_ADMIN_MEMBER_CALLS_H_

#include "services/classic/base/calls.h"
#include "services/classic/base/clients.h"
#include "services/index/ports.h"

namespace fulmar::classic {

// What tools want from running consumers. GET_CONSUMER_RUNNING_INFO and CONSUME_MESSAGE_DIRECTLY are passed on to one
// of them, and SET_MESSAGE_REQUEST_MODE makes a group pop or pull. Borrows: everything given.
void AddAdminMemberCalls(Calls& calls, index::DefinitionStore& definitions, const Clients& clients);

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_ADMIN_MEMBER_CALLS_H_
