#include "services/fulmar/config/client_memory.h"

#include <algorithm>
#include <cstdint>

namespace fulmar {

size_t ClientMemoryBytes(const ServerOptions& server, int64_t memory_limit) {
  constexpr int64_t kLeast = 16 << 20;
  if (server.client_memory_bytes > 0) return static_cast<size_t>(server.client_memory_bytes);
  return static_cast<size_t>(std::max(memory_limit / 4, kLeast));
}

}  // namespace fulmar
