#ifndef FULMAR_MIRROR_LOOSE_JSON_H_
#define FULMAR_MIRROR_LOOSE_JSON_H_

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "nlohmann/json.hpp"

namespace fulmar::mirror {

// A JSON object as RocketMQ writes it: keys that are numbers have no quotes, as in {0:17,1:4}.
// Errors: InvalidArgument; `what` names the text.
absl::StatusOr<nlohmann::json> ParseLooseJson(std::string_view text, std::string_view what);

// Members of an object. One that is absent or has another type is empty, 0 or false.
const nlohmann::json& ObjectIn(const nlohmann::json& object, const char* name);
const nlohmann::json& ListIn(const nlohmann::json& object, const char* name);
std::string TextIn(const nlohmann::json& object, const char* name);
int64_t NumberIn(const nlohmann::json& object, const char* name);
bool FlagIn(const nlohmann::json& object, const char* name);
std::map<std::string, int64_t> NumbersIn(const nlohmann::json& object, const char* name);

// The address of each broker's master, of brokers as name servers list them. Empty: it has none now.
std::map<std::string, std::string> MastersOf(const nlohmann::json& brokers);

}  // namespace fulmar::mirror

#endif  // FULMAR_MIRROR_LOOSE_JSON_H_
