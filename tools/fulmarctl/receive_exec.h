#ifndef FULMAR_TOOLS_FULMARCTL_RECEIVE_EXEC_H_
#define FULMAR_TOOLS_FULMARCTL_RECEIVE_EXEC_H_

#include <cstddef>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "fulmar/client/consumer.h"
#include "tools/fulmarctl/session.h"

namespace fulmar::ctl {

struct ExecOptions {
  std::string group;
  client::Subscription subscription;
  std::vector<std::string> channels;  // of a lite topic
  std::string command;
  size_t parallel = 1;
  absl::Duration idle = absl::InfiniteDuration();  // It ends when no program has run for so long.
};

// `receive --exec`: a push consumer that runs the command for each message. So the client library keeps the message
// invisible, keeps each message group's order, and follows the leaders. It takes a message only when it can start the
// program. After SIGINT or SIGTERM, the programs that run finish first.
// Errors: a program has failed, or the consumer could not receive when it ended.
absl::Status ReceiveAndExec(Session& session, const ExecOptions& options);

}  // namespace fulmar::ctl

#endif  // FULMAR_TOOLS_FULMARCTL_RECEIVE_EXEC_H_
