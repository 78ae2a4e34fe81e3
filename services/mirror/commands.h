#ifndef FULMAR_MIRROR_COMMANDS_H_
#define FULMAR_MIRROR_COMMANDS_H_

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "services/mirror/caller.h"
#include "services/mirror/mirror_options.h"

// The caller has blocked SIGTERM and SIGINT in all threads.
namespace fulmar::mirror {

// `fulmar mirror`: copies until one of these signals comes. Errors: InvalidArgument (options), and why it cannot start.
absl::Status Run(const MirrorOptions& options);

// How RocketMQ is called. Errors: InvalidArgument (options), and why the secret cannot be read.
absl::StatusOr<Caller::Options> SourceOf(const MirrorOptions& options);

struct StatusOptions {
  bool json = false;
  absl::Duration wait;                              // at most so long, until Fulmar has all that RocketMQ has now
  bool final = false;                               // whether RocketMQ may be turned off
  std::string group;                                // only what this group would lack or get again counts
  int64_t accepted_loss = 0, accepted_repeats = 0;  // messages
};
// `fulmar mirror status`: prints how far the mirror with this folder is. Errors: what keeps it from working, or from
// being complete after the wait.
absl::Status ShowStatus(const MirrorOptions& options, const StatusOptions& how);

}  // namespace fulmar::mirror

#endif  // FULMAR_MIRROR_COMMANDS_H_
