#ifndef FULMAR_CLASSIC_ROUTE_JSON_H_
#define FULMAR_CLASSIC_ROUTE_JSON_H_

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "services/classic/wire/frame.h"

namespace fulmar::classic {

inline constexpr int32_t kReadable = 4, kWritable = 2, kInheritable = 1;  // the last one for TBW102 only

// A shard as classic clients know it: a broker.
struct RouteShard {
  std::string name;
  std::vector<std::pair<int64_t, std::string>> addresses;  // by broker id, HOST:PORT; 0 is the leader
  int32_t perm = kReadable | kWritable;
  int32_t queues = 0;
  int32_t unwritable = 0;  // So many of its last queues can only be read.
};

// Old clients want the ids of brokers without quotes, which is no JSON, and others cannot read that.
bool WantsQuotedIds(const Frame& request);
// The answer to GET_ROUTEINFO_BY_TOPIC. Without any space: Go clients cut it apart as text.
std::string RouteJson(const std::string& cluster, const std::vector<RouteShard>& shards, bool quoted_ids);

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_ROUTE_JSON_H_
