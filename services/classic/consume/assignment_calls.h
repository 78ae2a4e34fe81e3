#ifndef FULMAR_CLASSIC_ASSIGNMENT_CALLS_H_
#define FULMAR_CLASSIC_ASSIGNMENT_CALLS_H_

#include "services/classic/base/calls.h"
#include "services/index/last_answers.h"
#include "services/index/ports.h"

namespace fulmar::classic {

using LastTopics = index::LastAnswers<index::TopicDefinition>;

// QUERY_ASSIGNMENT, for consumers with setClientRebalance(false). They pull the queues that they would have chosen
// themselves, so both kinds can share a group; or they pop from every shard of the topic. Borrows: the definitions.
// All loops share `last`, so that the members of a group get the same answers.
void AddAssignmentCalls(Calls& calls, index::DefinitionStore& definitions, const LastTopics& last);

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_ASSIGNMENT_CALLS_H_
