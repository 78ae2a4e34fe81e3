#ifndef FULMAR_COMMON_V2_CALL_INFO_H_
#define FULMAR_COMMON_V2_CALL_INFO_H_

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/time/time.h"
#include "services/common/security/access_control.h"

namespace fulmar::v2edge {

inline constexpr const char* kMessagingService = "apache.rocketmq.v2.MessagingService";
// With a call that a gateway passes on: the id of the client's connection to it.
inline constexpr const char* kConnectionHeader = "x-fulmar-connection";
// With a stream that a gateway passes on: where the client is. Only for people to read.
inline constexpr const char* kAddressHeader = "x-fulmar-client-address";
// From our C++ client: a random number that tells it from other clients with its id.
inline constexpr const char* kNonceHeader = "x-fulmar-client-nonce";
// From fulmarctl: the caller is no member of the group that it reads. The value is "looks" or "consumes".
inline constexpr const char* kGuestHeader = "x-fulmar-guest";

// Who makes a call of the v2 protocol, from its metadata. Views live until the call is answered.
struct CallInfo {
  std::string_view client_id;   // x-mq-client-id, trimmed; empty: missing
  std::string_view name_space;  // x-mq-namespace
  std::string_view language;    // x-mq-language, as sent ("JAVA", "HTTP", "RUST", ...)
  absl::Duration remaining = absl::InfiniteDuration();  // until the caller's deadline
  security::Caller caller = {};  // what he may do
  uint64_t connection = 0;       // over which the client makes it: to this server, or to a gateway before it
  uint64_t nonce = 0;            // kNonceHeader; 0: missing
  std::string_view address = {};  // where the call comes from
  bool is_passed_on = false;     // by a gateway
  std::string_view guest = {};   // kGuestHeader
};

// The namespace that holds for a resource: its own, else the one of the call's metadata (Node sends it only there).
inline std::string_view EffectiveNamespace(std::string_view of_resource, std::string_view of_call) {
  return of_resource.empty() ? of_call : of_resource;
}

// The name under which the server knows a topic or group: "namespace%name", or "name" without a namespace. A dead-letter or retry prefix stays
// in front ("%DLQ%namespace%group"), and a name that carries the namespace already is left alone. An empty name stays empty.
std::string WholeName(std::string_view name_space, std::string_view name);

// The other way round, for showing a stored name to a caller that uses `name_space`.
std::string NameWithin(std::string_view name_space, std::string_view whole_name);

}  // namespace fulmar::v2edge

#endif  // FULMAR_COMMON_V2_CALL_INFO_H_
