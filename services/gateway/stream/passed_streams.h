#ifndef FULMAR_GATEWAY_STREAM_PASSED_STREAMS_H_
#define FULMAR_GATEWAY_STREAM_PASSED_STREAMS_H_

#include "services/broker/stream/stream_handler.h"
#include "services/gateway/stream/gateway_session.h"

namespace fulmar::gateway {

// The sessions with which a registry serves fulmar.stream.v1. Call it before the first announcement. `gateways` outlive
// the server's Shutdown().
broker::StreamHandler::Sessions PassedStreams(const common::PerLoop<StreamGateway>& gateways);

}  // namespace fulmar::gateway

#endif  // FULMAR_GATEWAY_STREAM_PASSED_STREAMS_H_
