#include "services/classic/wire/group_settings.h"

#include <algorithm>
#include <cstdint>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"

namespace fulmar::classic {
namespace {

// A group is bound to no topic here, and may read the channels of any.
bool IsServedAttribute(std::string_view name, const std::string& value) {
  if (name == "lite.sub.model") return value == "Shared" || value == "Exclusive";
  if (name == "lite.sub.wildcard") return value != "false";
  return name == "lite.bind.topic" || (name.starts_with("lite.sub.reset.offset.") && value == "false");
}

}  // namespace

std::vector<std::string> TakeLackingGroupSettings(nlohmann::json& config) {
  std::vector<std::string> lacking;
  // Without retry queues, RocketMQ drops every message that fails.
  if (const auto queues = config.find("retryQueueNums"); queues != config.end() && queues->is_number() && *queues < 1) {
    lacking.push_back(absl::StrCat("retryQueueNums=", queues->dump()));
    config.erase(queues);
  }
  if (const auto attributes = config.find("attributes"); attributes != config.end() && attributes->is_object()) {
    for (auto each = attributes->begin(); each != attributes->end();) {
      const std::string value = TextIn(*attributes, each.key().c_str());
      const bool sets_it = !each.key().starts_with('-') && each->is_string();
      const bool is_lacking = sets_it && !IsServedAttribute(absl::StripPrefix(each.key(), "+"), value);
      if (is_lacking) lacking.push_back(absl::StrCat(each.key(), "=", value));
      each = is_lacking ? attributes->erase(each) : std::next(each);
    }
    if (attributes->empty()) config.erase(attributes);
  }
  return lacking;
}

// Requests have "+" or "-" before a name, and exported groups have neither.
std::string_view ChannelsOf(const nlohmann::json& config, std::string_view before) {
  const auto attributes = config.find("attributes");
  if (attributes == config.end() || !attributes->is_object()) return before;
  if (attributes->contains("+lite.sub.wildcard") || attributes->contains("lite.sub.wildcard")) return "all";
  for (const char* const name : {"+lite.sub.model", "lite.sub.model"}) {
    if (attributes->contains(name)) return TextIn(*attributes, name) == "Exclusive" ? "exclusive" : "shared";
  }
  return attributes->contains(before == "all" ? "-lite.sub.wildcard" : "-lite.sub.model") ? "shared" : before;
}

std::vector<absl::Duration> RetryDelaysOf(const nlohmann::json& config) {
  const auto at = [&config](const std::string& path) {
    const nlohmann::json::json_pointer pointer("/groupRetryPolicy/" + path);
    return config.contains(pointer) ? &config[pointer] : nullptr;
  };
  const auto number = [&at](const std::string& path, int64_t absent) {
    const nlohmann::json* const found = at(path);
    return found != nullptr && found->is_number_integer() ? found->get<int64_t>() : absent;
  };
  std::vector<absl::Duration> delays;
  if (at("type") != nullptr && *at("type") == "EXPONENTIAL") {
    const absl::Duration last = absl::Milliseconds(number("exponentialRetryPolicy/max", 7'200'000));
    delays.push_back(std::min(last, absl::Milliseconds(number("exponentialRetryPolicy/initial", 5000))));
    while (delays.back() < last && delays.size() < kMostRetryDelays)
      delays.push_back(std::min(last, delays.back() * number("exponentialRetryPolicy/multiplier", 2)));
    return delays;
  }
  // Its list counts as delay levels do, of which the first retry has the third.
  while (delays.size() < kMostRetryDelays + 2) {
    const int64_t ms = number(absl::StrCat("customizedRetryPolicy/next/", delays.size()), -1);
    if (ms < 0) break;
    delays.push_back(absl::Milliseconds(ms));
  }
  if (!delays.empty()) delays.erase(delays.begin(), delays.begin() + std::min<int64_t>(2, std::ssize(delays) - 1));
  return delays;
}

}  // namespace fulmar::classic
