#ifndef FULMAR_BROKER_API_MERGING_TOPIC_H_
#define FULMAR_BROKER_API_MERGING_TOPIC_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "absl/strings/str_cat.h"

namespace fulmar::broker {

// Until `topic merge` has ended, the topic that was set aside has a name that no client uses. It ends with the
// topic's own id, which nobody knew when a topic with such a name was created.
struct MergingTopic {
  static constexpr std::string_view kInfix = "-merging-";

  static std::optional<MergingTopic> Parse(std::string_view name, uint64_t topic_id) {
    const std::string suffix = absl::StrCat(kInfix, topic_id);
    if (!name.ends_with(suffix)) return std::nullopt;
    return MergingTopic{std::string(name.substr(0, name.size() - suffix.size())), topic_id};
  }
  std::string Name() const { return absl::StrCat(into, kInfix, id); }

  std::string into;
  uint64_t id = 0;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_API_MERGING_TOPIC_H_
