#include "services/classic/wire/route_json.h"

#include "absl/strings/str_cat.h"
#include "services/classic/wire/json_text.h"

namespace fulmar::classic {
namespace {

constexpr int32_t kReadsQuotedIds = 401;  // 4.9.4

std::string Quoted(const std::string& text) {
  std::string out;
  AppendJsonText(out, text);
  return out;
}

std::string Addresses(const RouteShard& shard, bool quoted_ids) {
  const char* const quote = quoted_ids ? "\"" : "";
  std::string out;
  for (const auto& [id, address] : shard.addresses)
    absl::StrAppend(&out, out.empty() ? "" : ",", quote, id, quote, ":", Quoted(address));
  return out;
}

}  // namespace

bool WantsQuotedIds(const Frame& request) {
  return request.version >= kReadsQuotedIds || request.fields.Flag("acceptStandardJsonOnly");
}

std::string RouteJson(const std::string& cluster, const std::vector<RouteShard>& shards, bool quoted_ids) {
  std::string brokers, queues;
  for (const RouteShard& shard : shards) {
    const char* const comma = brokers.empty() ? "" : ",";
    absl::StrAppend(&brokers, comma, R"({"brokerAddrs":{)", Addresses(shard, quoted_ids), R"(},"brokerName":)",
                    Quoted(shard.name), R"(,"cluster":)", Quoted(cluster), R"(,"enableActingMaster":false})");
    absl::StrAppend(&queues, comma, R"({"brokerName":)", Quoted(shard.name), R"(,"perm":)", shard.perm,
                    R"(,"readQueueNums":)", shard.queues, R"(,"topicSysFlag":0,"writeQueueNums":)",
                    shard.queues - shard.unwritable, "}");
  }
  return absl::StrCat(R"({"brokerDatas":[)", brokers, R"(],"filterServerTable":{},"queueDatas":[)", queues, "]}");
}

}  // namespace fulmar::classic
