#ifndef FULMAR_CLASSIC_LOOKUP_CALLS_H_
#define FULMAR_CLASSIC_LOOKUP_CALLS_H_

#include "services/classic/base/calls.h"
#include "services/index/ports.h"

namespace fulmar::classic {

// VIEW_MESSAGE_BY_ID and QUERY_MESSAGE: messages in queues, by where they lie, by their ids or by their keys. Both show
// messages of every group and need the right `admin`, as FindMessages of fulmar.admin.v1 does. Borrows: the
// definitions.
void AddLookupCalls(Calls& calls, index::DefinitionStore& definitions);

// Answers the message at this position, in the request's topic. Clients before version 5 name none: then in any.
void ViewMessageAt(const Core& core, index::DefinitionStore& definitions, const Call& call, LogPosition position,
                   Reply reply);

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_LOOKUP_CALLS_H_
