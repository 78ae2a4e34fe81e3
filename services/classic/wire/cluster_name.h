#ifndef FULMAR_CLASSIC_CLUSTER_NAME_H_
#define FULMAR_CLASSIC_CLUSTER_NAME_H_

#include <algorithm>
#include <string>
#include <string_view>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"

// The name under which classic clients and tools know the cluster.
namespace fulmar::classic {

inline constexpr char kDefaultClusterName[] = "DefaultCluster";
inline constexpr char kClusterNameRule[] = "1 to 100 letters, digits, - and _";

// It becomes part of a topic's name.
inline bool IsClusterName(std::string_view name) {
  const auto belongs = [](unsigned char c) { return absl::ascii_isalnum(c) || c == '-' || c == '_'; };
  return !name.empty() && name.size() <= 100 && std::ranges::all_of(name, belongs);
}

// The topic that a consumer sends its reply to. It is only a name: a reply goes straight to the client that waits for
// it, and is stored nowhere.
inline std::string ReplyTopicOf(std::string_view cluster) { return absl::StrCat(cluster, "_REPLY_TOPIC"); }

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_CLUSTER_NAME_H_
