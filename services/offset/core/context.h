#ifndef FULMAR_OFFSET_CORE_CONTEXT_H_
#define FULMAR_OFFSET_CORE_CONTEXT_H_

#include <cstdint>
#include <memory>
#include <string_view>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "services/offset/core/options.h"
#include "services/offset/state/offset_state.h"

namespace fulmar::offset {

// What all parts of the service borrow. They get it as const, so only a record in the log can change the state.
// Threads: the shard executor.
struct Context {
  // Returns the time as definitions store it, in whole microseconds.
  absl::Time Now() const { return absl::FromUnixMicros(absl::ToUnixMicros(env.clock.Now())); }
  // Raises the version in `counters` and returns it. Versions follow the clock, because brokers pass over those that
  // are lower than one which the service has given and lost.
  uint64_t NewVersion(DefinitionCounters& counters) const;
  // Calls `read` with the state: at once if it has few definitions, else on a reader thread with a copy of those
  // `kinds` (OffsetState::CopyOf()).
  using Read = absl::AnyInvocable<void(absl::StatusOr<const OffsetState*>) &&>;
  void ReadDefinitions(std::string_view kinds, Read read) const;

  const OffsetCoreOptions options;
  const OffsetEnv env;
  OffsetState state{env.kv, options.max_deletions};
  std::unique_ptr<log::ReplicatedLog> log = nullptr;  // It is open before any part is called.
};

}  // namespace fulmar::offset

#endif  // FULMAR_OFFSET_CORE_CONTEXT_H_
