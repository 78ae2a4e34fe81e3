#include "services/classic/wire/properties.h"

#include <algorithm>

#include "absl/strings/match.h"

namespace fulmar::classic {
namespace {

constexpr char kAfterName = '\x01', kAfterValue = '\x02';
constexpr size_t kUsualProperties = 8;

}  // namespace

std::vector<Property> ParseProperties(std::string_view text) {
  std::vector<Property> properties;
  ParseProperties(text, properties);
  return properties;
}

void ParseProperties(std::string_view text, std::vector<Property>& properties) {
  properties.clear();
  properties.reserve(kUsualProperties);
  while (!text.empty()) {
    const size_t end = std::min(text.find(kAfterValue), text.size());
    const std::string_view pair = text.substr(0, end);
    text.remove_prefix(std::min(end + 1, text.size()));
    const size_t name_end = pair.find(kAfterName);
    if (name_end == pair.npos || name_end == 0 || name_end + 1 == pair.size()) continue;
    properties.push_back({pair.substr(0, name_end), pair.substr(name_end + 1)});
  }
}

std::string_view FindProperty(const std::vector<Property>& properties, std::string_view name) {
  const auto found =
      std::find_if(properties.rbegin(), properties.rend(), [name](const Property& each) { return each.name == name; });
  return found == properties.rend() ? std::string_view() : found->value;
}

bool IsHalf(const std::vector<Property>& properties) {
  const std::string_view value = FindProperty(properties, property::kHalf);
  if (value == property::kHalfWhenDelivered) return FindProperty(properties, property::kCluster).empty();
  return absl::EqualsIgnoreCase(value, "true");
}

void AppendProperty(std::string& text, std::string_view name, std::string_view value) {
  if (name.empty() || value.empty()) return;
  text.append(name);
  text.push_back(kAfterName);
  text.append(value);
  text.push_back(kAfterValue);
}

}  // namespace fulmar::classic
