#ifndef FULMAR_CLIENT_PRODUCER_BALANCERS_H_
#define FULMAR_CLIENT_PRODUCER_BALANCERS_H_

#include "fulmar/client/balancer.h"

namespace fulmar::client::internal {

// False for the library's balancers that only look at the shards. No message has to be decoded for them.
bool ReadsMessages(const Balancer& balancer);

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_PRODUCER_BALANCERS_H_
