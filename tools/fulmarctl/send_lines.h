#ifndef FULMAR_TOOLS_FULMARCTL_SEND_LINES_H_
#define FULMAR_TOOLS_FULMARCTL_SEND_LINES_H_

#include <functional>
#include <string>

#include "absl/status/status.h"
#include "fulmar/client/message.h"
#include "tools/fulmarctl/session.h"

namespace fulmar::ctl {

inline constexpr size_t kMaxBodyBytes = 4 << 20;

// `send --lines`: sends each line that is not empty as the body of a `blank()` message, and prints how many were
// stored. It stops reading at the first failure, whose line it names. An empty `path` or "-" is standard input.
absl::Status SendLines(Session& session, const std::string& path, const std::function<client::Message()>& blank,
                       bool json);

}  // namespace fulmar::ctl

#endif  // FULMAR_TOOLS_FULMARCTL_SEND_LINES_H_
