#ifndef FULMAR_CLASSIC_GROUP_SETTINGS_H_
#define FULMAR_CLASSIC_GROUP_SETTINGS_H_

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "absl/time/time.h"
#include "services/classic/wire/json_body.h"

namespace fulmar::classic {

// Removes from the configuration of a group what changes deliveries in RocketMQ, but not in Fulmar, and returns it as
// NAME=VALUE. The server refuses such settings, and the mirror leaves them out and names them.
std::vector<std::string> TakeLackingGroupSettings(nlohmann::json& config);

// Returns the setting `channels` that the attributes give to a group which had `before`: shared, exclusive or all.
std::string_view ChannelsOf(const nlohmann::json& config, std::string_view before = "shared");

inline constexpr size_t kMostRetryDelays = 64;

// Returns what a group of RocketMQ 5 says about the delays of its retries. None: it has the defaults.
std::vector<absl::Duration> RetryDelaysOf(const nlohmann::json& config);

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_GROUP_SETTINGS_H_
