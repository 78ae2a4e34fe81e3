#ifndef FULMAR_CLASSIC_BASE_COUNTED_REFUSAL_H_
#define FULMAR_CLASSIC_BASE_COUNTED_REFUSAL_H_

#include <string_view>

#include "services/classic/base/calls.h"
#include "services/v2/refusals.h"

namespace fulmar::classic {

// Returns a reply that also counts the refusal of a send, a receive, or a request that prepares them. It does so for
// one-way requests too, whose clients never hear of it. Other requests keep their reply.
Reply CountingRefusal(const Call& call, v2edge::Refusals& refusals, Reply reply);

// Returns the client's id, or an empty text before its first heartbeat.
std::string_view NameOfClient(const Session& session);

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_BASE_COUNTED_REFUSAL_H_
