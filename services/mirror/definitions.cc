#include "services/mirror/definitions.h"

#include <algorithm>
#include <cstdint>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/classic/wire/group_settings.h"
#include "services/mirror/loose_json.h"

namespace fulmar::mirror {
namespace {

// What `fulmarctl apply` takes.
constexpr int64_t kMostDefinedQueues = 1024, kMostAttempts = 1000;
constexpr size_t kLongestGroupName = 120;
constexpr absl::Duration kLongestRetryDelay = absl::Hours(24);

std::string TopicLine(const std::string& name, const TopicPlan& topic, Findings& findings) {
  if (topic.queue_count() > kMostDefinedQueues) {
    findings.insert(Decision(absl::StrCat("topic:", name, ":queues"),
                             absl::StrCat("topic '", name, "' has ", topic.queue_count(),
                                          " queues, and a file of definitions takes at most ", kMostDefinedQueues,
                                          "; let the mirror create it, or create it with fewer")));
    return "";
  }
  return absl::StrCat("  ", InQuotes(name), ": {type: ", absl::AsciiStrToLower(topic.type()),
                      ", queues: ", topic.queue_count(), "}\n");
}

std::string GroupSettings(const std::string& name, const std::string& json, Findings& findings) {
  const auto decide = [&](std::string_view what, const std::string& text) {
    findings.insert(Decision(absl::StrCat("group:", name, ":", what), absl::StrCat("group '", name, "' ", text)));
  };
  const nlohmann::json config = ParseLooseJson(json, "").value_or(nlohmann::json::object());
  const auto says = [&config](const char* key, bool value) { return config.contains(key) && config[key] == value; };
  std::vector<std::string> settings;
  if (says("consumeMessageOrderly", true)) settings.push_back("order: fifo");
  if (says("consumeEnable", false)) settings.push_back("suspended: true");
  if (const std::string_view channels = classic::ChannelsOf(config); channels != "shared")
    settings.push_back(absl::StrCat("channels: ", channels));
  if (config.contains("retryMaxTimes") && NumberIn(config, "retryMaxTimes") != kDefaultRetries) {
    const int64_t retries = NumberIn(config, "retryMaxTimes"),
                  kept = std::clamp<int64_t>(retries, 0, kMostAttempts - 1);
    settings.push_back(absl::StrCat("max-attempts: ", kept + 1));
    if (kept != retries)
      decide("retryMaxTimes",
             absl::StrCat("has retryMaxTimes=", retries, ", but its definition has ", kept, " retries"));
  }
  std::vector<std::string> delays;
  for (const absl::Duration delay : classic::RetryDelaysOf(config)) {
    const absl::Duration kept = std::clamp(delay, absl::ZeroDuration(), kLongestRetryDelay);
    delays.push_back(absl::FormatDuration(kept));
    if (kept != delay) decide("groupRetryPolicy", "has retry delays above 24h, which its definition shortens");
  }
  if (!delays.empty()) settings.push_back(absl::StrCat("retry-delays: [", absl::StrJoin(delays, ", "), "]"));
  return absl::StrJoin(settings, ", ");
}

std::string GroupLine(const std::string& name, const SourceGroup& group, Findings& findings) {
  if (name.size() > kLongestGroupName) {
    findings.insert(Decision(absl::StrCat("group:", name, ":name"),
                             absl::StrCat("group '", name, "' cannot move, because its name has more than ",
                                          kLongestGroupName, " characters; give its consumers a shorter one")));
    return "";
  }
  const std::string settings = GroupSettings(name, group.settings, findings);
  for (const std::string& json : group.settings_of_brokers) {
    if (const std::string other = GroupSettings(name, json, findings); other != settings)
      findings.insert(Decision(absl::StrCat("group:", name, ":brokers"),
                               absl::StrCat("group '", name, "' gets {", settings, "}, but another broker has {", other,
                                            "}; give it the same settings on all")));
  }
  return absl::StrCat("  ", InQuotes(name), ": {", settings, "}\n");
}

}  // namespace

Definitions DefinitionsOf(const Plan& plan) {
  Definitions definitions;
  std::string topics, groups;
  for (const auto& [name, topic] : plan.topics) {
    if (!IsOfGroup(name)) topics += TopicLine(name, topic, definitions.findings);  // the others come with their groups
  }
  for (const auto& [name, group] : plan.groups) groups += GroupLine(name, group, definitions.findings);
  definitions.file = absl::StrCat("topics:", topics.empty() ? " {}\n" : "\n", topics,  //
                                  "groups:", groups.empty() ? " {}\n" : "\n", groups);
  return definitions;
}

std::string InQuotes(std::string_view text) {
  return nlohmann::json(text).dump(-1, ' ', /*ensure_ascii=*/false, nlohmann::json::error_handler_t::replace);
}

}  // namespace fulmar::mirror
