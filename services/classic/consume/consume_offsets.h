#ifndef FULMAR_CLASSIC_CONSUME_OFFSETS_H_
#define FULMAR_CLASSIC_CONSUME_OFFSETS_H_

#include "services/classic/base/calls.h"

namespace fulmar::classic {

// The place of a group in a queue, and the offsets of a queue: QUERY_CONSUMER_OFFSET, UPDATE_CONSUMER_OFFSET,
// GET_MAX_OFFSET, GET_MIN_OFFSET, SEARCH_OFFSET_BY_TIMESTAMP, GET_EARLIEST_MSG_STORETIME.
void AddOffsetHandlers(Calls& calls);

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_CONSUME_OFFSETS_H_
