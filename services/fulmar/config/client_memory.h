#ifndef FULMAR_FULMAR_CLIENT_MEMORY_H_
#define FULMAR_FULMAR_CLIENT_MEMORY_H_

#include <cstddef>
#include <cstdint>

#include "services/common/system/memory_limit.h"
#include "services/fulmar/config/process_options.h"

namespace fulmar {

// The one budget for what clients make this process hold: server.client_memory_bytes, or a quarter of what the process
// may use.
size_t ClientMemoryBytes(const ServerOptions& server, int64_t memory_limit = common::MemoryLimitBytes());

}  // namespace fulmar

#endif  // FULMAR_FULMAR_CLIENT_MEMORY_H_
