#include "services/mirror/broker_settings.h"

#include <algorithm>
#include <cstdint>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "services/classic/wire/cluster_name.h"
#include "services/classic/wire/delay_levels.h"

namespace fulmar::mirror {
namespace {

enum class ValueType { kSwitch, kNumber, kLevels, kText };

// When RocketMQ's value makes a difference.
enum class When { kOther, kMore, kLess, kOn, kNotEmpty, kNotReadWrite, kPop, kNever };

struct SettingRule {
  std::string_view name;
  ValueType type;
  When when;
  std::string_view effect = {};
  std::string_view key = {};  // of Fulmar's configuration; empty: there is none
  std::string_view unit = {};
  int64_t least = 0, most = 0;  // of the numbers that the key takes
};

constexpr int64_t kMsOfDay = 86'400'000, kHoursOfCentury = 876'600;
constexpr SettingRule kSettingRules[] = {
    {"brokerClusterName", ValueType::kText, When::kOther, "scripts that name the cluster would find no broker",
     "server.cluster_name"},
    {"messageDelayLevel", ValueType::kLevels, When::kOther, "delayed messages and retries would come at other times",
     "broker.delay.levels"},
    {"fileReservedTime", ValueType::kNumber, When::kMore, "messages would be deleted earlier", "broker.retention.time",
     "h", 1, kHoursOfCentury},
    {"timerMaxDelaySec", ValueType::kNumber, When::kMore, "the longest delays would be refused", "broker.delay.horizon",
     "s", 1, kHoursOfCentury * 3600},
    {"transactionTimeOut", ValueType::kNumber, When::kOther,
     "producers would first be asked about a transaction at another time", "broker.transaction.first_check", "ms", 100,
     kMsOfDay},
    {"transactionCheckInterval", ValueType::kNumber, When::kOther,
     "producers would be asked about a transaction at other intervals", "broker.transaction.check_interval", "ms", 100,
     kMsOfDay},
    {"transactionCheckMax", ValueType::kNumber, When::kOther,
     "producers would be asked about a transaction more or less often", "broker.transaction.max_checks", "", 1,
     1'000'000},
    {"autoCreateTopicEnable", ValueType::kSwitch, When::kOther, "only one of them creates the topics that clients name",
     "definitions.auto_create_topics"},
    {"autoCreateSubscriptionGroup", ValueType::kSwitch, When::kOther,
     "only one of them creates the groups that clients name", "definitions.auto_create_groups"},
    // Producers ask for four queues, and RocketMQ's number only limits that.
    {"defaultTopicQueueNums", ValueType::kNumber, When::kLess, "new topics would get more queues",
     "definitions.auto_create_queues", "", 1, 1024},
    {"maxMessageSize", ValueType::kNumber, When::kMore,
     "larger messages would be refused; make sure that no producer sends any"},
    {"enableLmq", ValueType::kSwitch, When::kOn,
     "Fulmar has lite topics, but no other light message queues; make sure that no program uses those"},
    {"enableMultiDispatch", ValueType::kSwitch, When::kOn,
     "Fulmar refuses messages with INNER_MULTI_DISPATCH; make sure that no producer sends any"},
    {"rejectTransactionMessage", ValueType::kSwitch, When::kOn, "Fulmar takes transactions from every producer"},
    {"rejectPullConsumerEnable", ValueType::kSwitch, When::kOn, "Fulmar serves pull consumers too"},
    {"brokerPermission", ValueType::kNumber, When::kNotReadWrite,
     "Fulmar's shards both take and deliver messages; use rights to forbid either"},
    {"defaultMessageRequestMode", ValueType::kText, When::kPop,
     "in Fulmar, classic consumers pop only after mqadmin setConsumeMode; run that for their groups"},
    {"messageStorePlugIn", ValueType::kText, When::kNotEmpty,
     "Fulmar has no plug-ins; if it is tiered storage, set broker.tier.location and a longer retention"},
    {"authenticationWhitelist", ValueType::kText, When::kNotEmpty, "Fulmar asks for credentials in these calls too"},
    {"authorizationWhitelist", ValueType::kText, When::kNotEmpty, "Fulmar checks the rights in these calls too"},
    {"aclEnable", ValueType::kSwitch, When::kNever},
    {"authenticationEnabled", ValueType::kSwitch, When::kNever},
    {"authorizationEnabled", ValueType::kSwitch, When::kNever},
    {"authenticationMetadataProvider", ValueType::kText, When::kNever},
    {"authorizationMetadataProvider", ValueType::kText, When::kNever},
    {"traceTopicEnable", ValueType::kSwitch, When::kNever},
};

const SettingRule* RuleOf(std::string_view name) {
  const auto* const found = std::ranges::find(kSettingRules, name, &SettingRule::name);
  return found == std::end(kSettingRules) ? nullptr : found;
}

int64_t NumberOf(std::string_view meaning) {
  int64_t number = 0;
  return absl::SimpleAtoi(meaning, &number) ? number : 0;
}

// The values that brokers have for one setting, by their meaning. Those that RocketMQ cannot read are left out.
using SettingValues = std::map<std::string, std::string>;

SettingValues ValuesOf(const SettingRule& rule, const std::vector<BrokerSettings>& brokers) {
  SettingValues values;
  for (const BrokerSettings& settings : brokers) {
    const auto found = settings.find(std::string(rule.name));
    if (found == settings.end()) continue;
    if (const auto meaning = MeaningOf(rule.name, found->second); meaning.ok())
      values.emplace(*meaning,
                     rule.type == ValueType::kLevels ? classic::DelayLevels::Parse(found->second)->text() : *meaning);
  }
  return values;
}

bool IsFeatureUsed(When when, std::string_view meaning) {
  return (when == When::kOn && meaning == "true") || (when == When::kNotEmpty && !meaning.empty()) ||
         (when == When::kNotReadWrite && (NumberOf(meaning) & 6) != 6) || (when == When::kPop && meaning == "POP");
}

bool Differs(When when, std::string_view theirs, std::string_view ours) {
  return (when == When::kOther && theirs != ours) || (when == When::kMore && NumberOf(theirs) > NumberOf(ours)) ||
         (when == When::kLess && NumberOf(theirs) < NumberOf(ours));
}

std::string Shown(const SettingRule& rule, const std::string& value) {
  return rule.type == ValueType::kLevels ? absl::StrCat("'", value, "'") : value;
}

// `all` are the values of RocketMQ's brokers, of which `theirs` differs from `ours`.
Finding FindingOf(const SettingRule& rule, const SettingValues& all, const std::string& theirs,
                  const std::string& ours) {
  const std::string id(rule.name);
  const std::string text = absl::StrCat("RocketMQ has ", id, "=", Shown(rule, theirs), " and Fulmar ",
                                        Shown(rule, ours), ", so ", rule.effect);
  if (rule.key.empty()) return Decision(id, text);
  if (all.size() > 1 && rule.when != When::kMore)
    return Decision(id, absl::StrCat(text, "; RocketMQ's brokers differ in it, so choose a value for ", rule.key));
  if (rule.type == ValueType::kNumber && (NumberOf(theirs) < rule.least || NumberOf(theirs) > rule.most))
    return Decision(id, absl::StrCat(text, "; choose a value for ", rule.key, ", which takes ", rule.least, rule.unit,
                                     " to ", rule.most, rule.unit));
  if (rule.type == ValueType::kText && !classic::IsClusterName(theirs))  // Only that text has a key.
    return Decision(id,
                    absl::StrCat(text, "; choose a value for ", rule.key, ", which takes ", classic::kClusterNameRule));
  const std::string value = absl::StrCat(theirs, rule.unit);
  return {Finding::Kind::kSetting, id, absl::StrCat(text, "; set ", rule.key, " to ", Shown(rule, value)),
          std::string(rule.key), value};
}

void CompareSetting(const SettingRule& rule, SettingValues theirs, const SettingValues& ours, Findings& findings) {
  if (rule.when == When::kMore && !theirs.empty())
    theirs = {*std::ranges::max_element(theirs, {}, [](const auto& value) { return NumberOf(value.first); })};
  for (const auto& [meaning, value] : theirs) {
    // A text could hold anything, also a secret.
    if (IsFeatureUsed(rule.when, meaning))
      findings.insert(Decision(std::string(rule.name),
                               absl::StrCat("RocketMQ has ", rule.name, rule.when == When::kNotEmpty ? "" : "=" + value,
                                            ", but ", rule.effect)));
    for (const auto& [our_meaning, our_value] : ours) {
      if (Differs(rule.when, meaning, our_meaning)) findings.insert(FindingOf(rule, theirs, value, our_value));
    }
  }
}

}  // namespace

BrokerSettings ParseBrokerSettings(std::string_view text) {
  BrokerSettings settings;
  for (const std::string_view line : absl::StrSplit(text, '\n')) {
    const std::pair<std::string, std::string> setting = absl::StrSplit(line, absl::MaxSplits('=', 1));
    settings.insert(setting);
  }
  return settings;
}

std::string_view SettingIn(const BrokerSettings& settings, const std::string& name) {
  const auto found = settings.find(name);
  return found == settings.end() ? std::string_view() : found->second;
}

bool IsOn(const BrokerSettings& settings, const std::string& name) {
  return absl::EqualsIgnoreCase(SettingIn(settings, name), "true");
}

bool StoresUsers(const BrokerSettings& settings) {
  return IsOn(settings, "authenticationEnabled") || !SettingIn(settings, "authenticationMetadataProvider").empty();
}

bool StoresPolicies(const BrokerSettings& settings) {
  return IsOn(settings, "authorizationEnabled") || !SettingIn(settings, "authorizationMetadataProvider").empty();
}

bool Matters(std::string_view name) { return RuleOf(name) != nullptr; }

// RocketMQ removes blanks only from texts. With one after a number it keeps its default, and after "true" it reads
// false.
absl::StatusOr<std::string> MeaningOf(std::string_view name, std::string_view value) {
  const std::string_view stripped = absl::StripAsciiWhitespace(value);
  switch (Matters(name) ? RuleOf(name)->type : ValueType::kText) {
    case ValueType::kSwitch:
      if (absl::EqualsIgnoreCase(value, "true") || absl::EqualsIgnoreCase(value, "false"))
        return absl::AsciiStrToLower(value);
      return absl::InvalidArgumentError("true or false");
    case ValueType::kNumber:
      if (int64_t number = 0; stripped == value && absl::SimpleAtoi(value, &number)) return absl::StrCat(number);
      return absl::InvalidArgumentError("a whole number");
    case ValueType::kLevels:
      if (const auto levels = classic::DelayLevels::Parse(value))
        return absl::StrJoin(levels->delays(), " ",
                             [](std::string* out, absl::Duration delay) { out->append(absl::FormatDuration(delay)); });
      return absl::InvalidArgumentError("delays such as 1s 5m 2h 1d");
    case ValueType::kText:
      break;
  }
  return std::string(stripped);
}

Findings CompareSettings(const std::vector<BrokerSettings>& rocketmq, const std::vector<BrokerSettings>& fulmar) {
  Findings findings;
  for (const SettingRule& rule : kSettingRules)
    CompareSetting(rule, ValuesOf(rule, rocketmq), ValuesOf(rule, fulmar), findings);
  const auto has_users = [](const BrokerSettings& settings) {
    return IsOn(settings, "aclEnable") || StoresUsers(settings);
  };
  if (std::ranges::any_of(rocketmq, has_users) && !std::ranges::all_of(fulmar, has_users))
    findings.insert({Finding::Kind::kSetting, "security.acl",
                     "RocketMQ admits only its users and Fulmar everybody; set security.acl to the file of users that "
                     "`fulmar mirror check` writes"});
  return findings;
}

}  // namespace fulmar::mirror
