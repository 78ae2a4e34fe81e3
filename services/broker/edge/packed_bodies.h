#ifndef FULMAR_BROKER_EDGE_PACKED_BODIES_H_
#define FULMAR_BROKER_EDGE_PACKED_BODIES_H_

#include <cstddef>
#include <vector>

#include "services/broker/api/shard.h"
#include "services/broker/edge/digest/body_digest.h"
#include "services/v2/client_traits.h"

namespace fulmar::broker {

// Bodies are stored as their producers compressed them. This unpacks those that the client cannot unpack itself.
//
// A body that is damaged, or would make a record of more than `max_record_bytes` (0: a body of more than 4 MiB), stays
// as it is. A client that would fail the whole answer for it gets it as plain bytes, with the property
// FULMAR_COMPRESSED. A zlib body of up to 4 MiB that does not fit becomes gzip, if the client can unpack that.
//
// Returns how many of the messages are ready, at least one: the work for one answer is bounded.
size_t UnpackBodies(const v2edge::ClientTraits& client, size_t max_record_bytes, BodyDigester& digester,
                    std::vector<Delivered>& messages);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_EDGE_PACKED_BODIES_H_
