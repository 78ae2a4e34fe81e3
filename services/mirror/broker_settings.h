#ifndef FULMAR_MIRROR_BROKER_SETTINGS_H_
#define FULMAR_MIRROR_BROKER_SETTINGS_H_

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "services/mirror/finding.h"

namespace fulmar::mirror {

// The settings of a broker under the names of RocketMQ's broker.conf, which Fulmar's shards also use in their answer.
// Some hold secrets.
using BrokerSettings = std::map<std::string, std::string>;

// Reads a broker's answer, which has lines of NAME=VALUE.
BrokerSettings ParseBrokerSettings(std::string_view text);

// Empty: the broker has no such setting.
std::string_view SettingIn(const BrokerSettings& settings, const std::string& name);
bool IsOn(const BrokerSettings& settings, const std::string& name);

// Whether the broker keeps the users or the policies of ACL 2.0. It may leave it to a proxy to check them.
bool StoresUsers(const BrokerSettings& settings);
bool StoresPolicies(const BrokerSettings& settings);

// Whether CompareSettings() or the conversion of users looks at this setting.
bool Matters(std::string_view name);

// Reads the value of a setting that matters as RocketMQ does, and returns a text that is the same for all values with
// this meaning. Errors: InvalidArgument says what was expected, without the value.
absl::StatusOr<std::string> MeaningOf(std::string_view name, std::string_view value);

// Finds each setting with which one of Fulmar's shards would treat programs in another way than one of RocketMQ's
// brokers does.
Findings CompareSettings(const std::vector<BrokerSettings>& rocketmq, const std::vector<BrokerSettings>& fulmar);

}  // namespace fulmar::mirror

#endif  // FULMAR_MIRROR_BROKER_SETTINGS_H_
