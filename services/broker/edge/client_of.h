#ifndef FULMAR_BROKER_EDGE_CLIENT_OF_H_
#define FULMAR_BROKER_EDGE_CLIENT_OF_H_

#include "services/broker/api/shard.h"
#include "services/v2/call_info.h"

namespace fulmar::broker {

// Who is calling, as the shard must know it. Every path to the shard uses this function, because the shard believes the
// latest call: one path that leaves something out undoes what the others said.
ClientRef ClientOf(const v2edge::CallInfo& call);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_EDGE_CLIENT_OF_H_
