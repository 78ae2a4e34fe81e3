#ifndef FULMAR_MIRROR_CHECK_CHECK_COMMAND_H_
#define FULMAR_MIRROR_CHECK_CHECK_COMMAND_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "services/mirror/broker_settings.h"
#include "services/mirror/mirror_options.h"

namespace fulmar::mirror {

struct CheckOptions {
  std::vector<std::string> broker_confs, plain_acls;  // paths
  std::vector<std::string> accepted;                  // ids of decisions, in which '*' stands for any text
  std::string folder;                                 // for Fulmar's files; empty: none are written
  bool json = false;
};

// `fulmar mirror check`: prints what a move to a Fulmar with these `defaults` would change, and writes Fulmar's files.
// Errors: InvalidArgument (options and files), FailedPrecondition (something is left to decide), and why RocketMQ
// cannot be read.
absl::Status RunCheck(const MirrorOptions& options, const CheckOptions& how, const BrokerSettings& defaults);

}  // namespace fulmar::mirror

#endif  // FULMAR_MIRROR_CHECK_CHECK_COMMAND_H_
