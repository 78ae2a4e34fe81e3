#ifndef FULMAR_BROKER_CLIENT_REF_H_
#define FULMAR_BROKER_CLIENT_REF_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "services/common/base/user_quota.h"
#include "services/index/may_create.h"

namespace fulmar::broker {

// The user who has signed a call. Threads: any.
class CallingUser {
 public:
  virtual ~CallingUser() = default;
  // Names the user in a half message. 0: the caller has shown no credentials.
  virtual uint64_t hash() const = 0;
  // Refuses, with a line in the audit log, if a denial keeps the topic's messages from the user.
  virtual absl::Status CheckNotDenied(std::string_view topic) const = 0;
};

// Who calls, as the edge learnt it from metadata and telemetry.
struct ClientRef {
  std::string client_id;        // not empty
  bool slow_heartbeat = false;  // language RUST: alive for 90 s without a call instead of 25 s
  bool may_lack_stream =
      false;  // languages GO, DOTNET: after a broken connection it has no telemetry stream for up to 5 minutes, or ever
  bool pauses_after_errors = false;  // of these DOTNET: it asks for messages a second later then
  // Only with the end of a telemetry stream: other calls of the client go on, so its connection lives and has lost
  // nothing.
  bool still_connected = false;
  // The same: the client has left the stream's connection for another one, and last asked over it so long ago.
  std::optional<int64_t> left_ago_ms;
  // Clients with one id and different nonces live and end each by itself. They share what outlasts them: the place in
  // a broadcast group, and quotas.
  uint64_t nonce = 0;
  // An open stream calls in the client's name, also if the client has died without closing its connection.
  bool by_stream = false;
  // Classic: this call's offset is what the library remembers, perhaps of a deleted topic. No application chose it.
  bool remembers_offset = false;
  // No library makes the ids of its messages, whatever they look like.
  bool chooses_ids = false;
  // It makes single calls, over HTTP. Others may have the same id, and its silence says nothing.
  bool has_no_session = false;
  // A guest is an operator's tool. It gets messages of a group, but its filter is not one of the group's
  // (GroupFilters).
  enum class Guest : uint8_t { kNo, kLooks, kConsumes };
  Guest guest = Guest::kNo;
  // WithUser() sets the last three.
  std::shared_ptr<const common::UserQuota> quota = nullptr;  // of the user who calls; null: none
  index::MayCreate may_create = index::MayCreate::kNo;
  std::shared_ptr<const CallingUser> user = nullptr;  // null without users, and where the server calls itself

  uint64_t user_hash() const { return user == nullptr ? 0 : user->hash(); }
  friend bool operator==(const ClientRef&, const ClientRef&) = default;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_CLIENT_REF_H_
