#ifndef FULMAR_FULMAR_PEERS_H_
#define FULMAR_FULMAR_PEERS_H_

#include "absl/status/status.h"
#include "services/fulmar/config/process_options.h"

namespace fulmar {

// Writes server.peers into the lists of all three services, which then need not know that they share a process. It does
// nothing if there are no peers.
void SpreadPeers(ProcessOptions& options);

// Unless server.advertise is set, sets it to the one peer that leads to server.listen on this machine. So all machines
// can have the same configuration. It may wait for the name service.
// Errors: InvalidArgument (the list is wrong, or it does not say clearly which peer this is).
absl::Status FindOwnPeer(ServerOptions& server);

}  // namespace fulmar

#endif  // FULMAR_FULMAR_PEERS_H_
