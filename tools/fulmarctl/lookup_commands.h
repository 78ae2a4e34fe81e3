#ifndef FULMAR_TOOLS_FULMARCTL_LOOKUP_COMMANDS_H_
#define FULMAR_TOOLS_FULMARCTL_LOOKUP_COMMANDS_H_

#include <set>
#include <string>

#include "absl/status/statusor.h"
#include "fulmar/admin/v1/insight.pb.h"
#include "tools/fulmarctl/session.h"

namespace fulmar::ctl {

inline constexpr int kPageMessages = 1000;  // what the server gives at once

// Reads the pages of one list of stored messages, from the shards that answer. Borrows the session.
class MessagePages {
 public:
  explicit MessagePages(Session& session) : session_(session) {}

  absl::StatusOr<admin::v1::FindMessagesResponse> Read(const admin::v1::SearchMessagesRequest& request);
  // Errors: IncompleteAnswer() (a page has lacked the messages of a shard).
  absl::Status CheckComplete() const;

 private:
  Session& session_;
  std::set<std::string> missing_;  // shards
};

}  // namespace fulmar::ctl

#endif  // FULMAR_TOOLS_FULMARCTL_LOOKUP_COMMANDS_H_
