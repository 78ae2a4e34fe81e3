#ifndef FULMAR_FULMAR_PEERS_H_
#define FULMAR_FULMAR_PEERS_H_

#include <string_view>

#include "absl/status/status.h"
#include "services/fulmar/config/process_options.h"

namespace fulmar {

// Writes server.peers into the lists of all three services, which then need not know that they share a process. It does
// nothing if there are no peers.
void SpreadPeers(ProcessOptions& options);

// Finds the one entry in the role's list of replicas that leads to server.listen on this machine, unless the options
// say which it is. So all machines can have the same configuration. That entry becomes server.advertise. It may wait
// for the name service.
// Errors: InvalidArgument (the list of peers is wrong, or it does not say clearly which one this is), Unavailable (it
//         may be one whose name does not resolve now).
absl::Status FindItself(std::string_view role, ProcessOptions& options);

}  // namespace fulmar

#endif  // FULMAR_FULMAR_PEERS_H_
