// No file and no answer crashes the check, and every server takes the file of users that it writes.
#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

#include "services/common/base/status.h"
#include "services/common/security/acl.h"
#include "services/mirror/check/broker_conf.h"
#include "services/mirror/check/plain_acl.h"
#include "services/mirror/check/stored_users.h"
#include "services/mirror/check/users_file.h"

namespace {

void Convert(const std::vector<fulmar::mirror::Account>& accounts) {
  const fulmar::mirror::UsersFile file = fulmar::mirror::UsersFileOf(accounts, "DefaultCluster_REPLY_TOPIC");
  const auto acl = fulmar::security::Acl::Parse(file.text, "users.yaml");
  FULMAR_CHECK(acl.ok() && (*acl)->users().size() == file.users && (*acl)->Find("") == nullptr);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  namespace mirror = fulmar::mirror;
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  if (const auto conf = mirror::BrokerConf::Parse(text, "broker.conf"); conf.ok()) {
    const mirror::BrokerSettings running = mirror::ParseBrokerSettings(text);
    conf->CompareWith({{"a", {running}}});
    mirror::CompareSettings({conf->settings, running}, {conf->settings});
  }
  if (const auto acl = mirror::PlainAcl::Parse(text, "plain_acl.yml"); acl.ok()) Convert(acl->accounts);
  if (const auto accounts = mirror::AccountsOf("a", {text, text}); accounts.ok()) Convert(*accounts);
  return 0;
}
