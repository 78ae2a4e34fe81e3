#ifndef FULMAR_COMMON_BASE_CLIENT_ROLES_H_
#define FULMAR_COMMON_BASE_CLIENT_ROLES_H_

#include <cstdint>
#include <string_view>

// The official protocol has no field in which a client says what it is. So our own programs end their client ids with
// their role: HOST@PID@ROLE. Only this file knows how roles are spelled; released programs spell them the same way.
namespace fulmar {

enum class ClientRole : uint8_t {
  kApplication,
  kArchive,         // It also gets expired messages, and learns which ones are gone.
  kStalledArchive,  // An archive that makes no progress joins its group a second time, with this role.
};

inline constexpr const char* kArchiveRole = "fulmar-archive";
inline constexpr const char* kStalledArchiveRole = "archive-stalled";

inline ClientRole RoleOfClient(std::string_view client_id) {
  const size_t at = client_id.rfind('@');
  const std::string_view role = at == std::string_view::npos ? "" : client_id.substr(at + 1);
  if (role == kArchiveRole) return ClientRole::kArchive;
  return role == kStalledArchiveRole ? ClientRole::kStalledArchive : ClientRole::kApplication;
}

inline std::string_view HostOfClient(std::string_view client_id) { return client_id.substr(0, client_id.find('@')); }

}  // namespace fulmar

#endif  // FULMAR_COMMON_BASE_CLIENT_ROLES_H_
