#ifndef FULMAR_CLASSIC_JSON_BODY_H_
#define FULMAR_CLASSIC_JSON_BODY_H_

#include <cstddef>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "nlohmann/json.hpp"

namespace fulmar::classic {

// Objects, lists, and what is in them. A subscription has about 12.
inline constexpr size_t kMaxJsonParts = 256 * 1024;

// The JSON object that a client has sent as a body. An empty list of two bytes becomes more than fifty, so a body with
// too many parts is refused before memory is used for it.
// Errors: InvalidArgument says what is wrong; `what` names the body: "the heartbeat".
absl::StatusOr<nlohmann::json> ParseJsonBody(std::string_view body, std::string_view what);

// A member of the object. Empty: it is absent, or no text.
std::string TextIn(const nlohmann::json& object, const char* name);

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_JSON_BODY_H_
