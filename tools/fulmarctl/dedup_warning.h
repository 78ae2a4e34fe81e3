#ifndef FULMAR_TOOLS_FULMARCTL_DEDUP_WARNING_H_
#define FULMAR_TOOLS_FULMARCTL_DEDUP_WARNING_H_

#include <optional>
#include <string>

#include "absl/strings/str_cat.h"
#include "tools/fulmarctl/session.h"

namespace fulmar::ctl {

struct DedupWarning {
  std::string what, advice;
};

// Returns a warning if the topic has a dedup window that some producers can miss.
inline std::optional<DedupWarning> DedupWarningOf(const admin::v1::Topic& topic) {
  if (topic.dedup_window().seconds() == 0 || topic.shards_size() < 2) return std::nullopt;
  return DedupWarning{
      .what = absl::StrCat("topic '", topic.name(), "' has a dedup window and is on ", topic.shards_size(),
                           " shards. Classic producers choose a shard for each attempt, so their repeats can be stored "
                           "twice. All other producers send only to ",
                           topic.shards(0)),
      .advice = absl::StrCat("if it has classic producers, give it one shard: fulmarctl topic update ", topic.name(),
                             " --shards ", topic.shards(0))};
}

}  // namespace fulmar::ctl

#endif  // FULMAR_TOOLS_FULMARCTL_DEDUP_WARNING_H_
