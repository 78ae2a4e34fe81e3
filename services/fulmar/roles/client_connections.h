#ifndef FULMAR_FULMAR_ROLES_CLIENT_CONNECTIONS_H_
#define FULMAR_FULMAR_ROLES_CLIENT_CONNECTIONS_H_

#include <string>
#include <vector>

#include "fulmar/admin/v1/insight.pb.h"
#include "services/broker/stream/stream_handler.h"
#include "services/classic/base/clients.h"
#include "services/common/threads/event_loops.h"
#include "services/index/ports.h"
#include "services/v2/telemetry_handler.h"

namespace fulmar {

// The clients of all three protocols that a process with a shard has, also through gateways.
// Borrows everything, so it can be copied. Threads: any; `done` runs on one of the loops.
struct ClientConnections {
  // As insight::ListConnections.
  void List(const std::string& group, index::Done<std::vector<admin::v1::Client>> done) const;
  // Answers whether the client had a stream or connection.
  void Close(const std::string& client_id, index::Done<bool> done) const;

  const common::EventLoops& loops;
  v2edge::TelemetryHandler& telemetry;
  broker::StreamHandler& streams;
  const classic::Clients& classic;
};

}  // namespace fulmar

#endif  // FULMAR_FULMAR_ROLES_CLIENT_CONNECTIONS_H_
