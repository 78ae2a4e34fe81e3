#ifndef FULMAR_COMMON_GRPC_ADDRESSEE_H_
#define FULMAR_COMMON_GRPC_ADDRESSEE_H_

#include <string_view>

namespace fulmar::common {

// A registry, a broker and an offset service can share a port, and have some methods in common. So a server says which
// of them it calls, as the first word of its user-agent: that is the one header that a gRPC channel can set for all its
// calls. It gives no rights, and a process that has only one of the three ignores it.
inline constexpr char kToRegistry[] = "fulmar-to-registry";
inline constexpr char kToBroker[] = "fulmar-to-broker";
inline constexpr char kToOffset[] = "fulmar-to-offset";

// Whether a call with this user-agent says that it comes from another server.
inline bool NamesAddressee(std::string_view user_agent) { return user_agent.starts_with("fulmar-to-"); }

// Who keeps the log of this name.
inline const char* AddresseeOfLog(std::string_view log) { return log == "offset" ? kToOffset : kToBroker; }

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_GRPC_ADDRESSEE_H_
