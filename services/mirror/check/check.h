#ifndef FULMAR_MIRROR_CHECK_CHECK_H_
#define FULMAR_MIRROR_CHECK_CHECK_H_

#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "services/mirror/caller.h"
#include "services/mirror/check/broker_conf.h"
#include "services/mirror/check/plain_acl.h"
#include "services/mirror/check/users_file.h"

namespace fulmar::mirror {

struct CheckInput {
  std::optional<Caller::Options> source;  // nullopt: only the files are checked
  std::vector<std::string> topics;        // empty: all
  std::vector<BrokerConf> confs;
  std::vector<PlainAcl> acls;
  BrokerSettings defaults;  // of Fulmar
};

struct CheckResult {
  std::vector<std::string> brokers;
  size_t topics = 0, groups = 0, connected_groups = 0;
  Findings findings;
  std::optional<std::string> definitions;  // for `fulmarctl apply`; nullopt: no cluster was read
  std::optional<UsersFile> users;          // nullopt: RocketMQ admits everybody
};

// Reads RocketMQ, and changes nothing there. Errors: a part of it cannot be read, so the result would be incomplete.
absl::StatusOr<CheckResult> Check(const CheckInput& input, const common::Clock& clock);

}  // namespace fulmar::mirror

#endif  // FULMAR_MIRROR_CHECK_CHECK_H_
