#ifndef FULMAR_BROKER_API_MERGING_TOPIC_H_
#define FULMAR_BROKER_API_MERGING_TOPIC_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"

namespace fulmar::broker {

// Until `topic merge` has ended, the topic that was set aside has a name that no client uses.
struct MergingTopic {
  static constexpr std::string_view kInfix = "-merging-";

  static std::optional<MergingTopic> Parse(std::string_view name) {
    const size_t at = name.rfind(kInfix);
    uint64_t id = 0;
    if (at == std::string_view::npos || !absl::SimpleAtoi(name.substr(at + kInfix.size()), &id)) return std::nullopt;
    return MergingTopic{std::string(name.substr(0, at)), id};
  }
  std::string Name() const { return absl::StrCat(into, kInfix, id); }

  std::string into;
  uint64_t id = 0;  // among the deleted topics
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_API_MERGING_TOPIC_H_
