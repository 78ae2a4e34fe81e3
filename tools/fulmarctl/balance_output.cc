#include "tools/fulmarctl/balance_output.h"

#include <algorithm>
#include <array>
#include <map>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "tools/fulmarctl/output.h"

namespace fulmar::ctl {
namespace {

struct BalancePart {
  const char *key, *heading;
  int64_t (admin::v1::Balance::*messages)() const;
};
constexpr size_t kPartsAlwaysShown = 3;
constexpr std::array<BalancePart, 13> kBalanceParts = {{
    {"offered", "OFFERED", &admin::v1::Balance::offered},
    {"acknowledged", "ACKNOWLEDGED", &admin::v1::Balance::acknowledged},
    {"waiting", "WAITING", &admin::v1::Balance::waiting},
    {"filtered", "FILTERED OUT", &admin::v1::Balance::filtered},
    {"expired", "EXPIRED", &admin::v1::Balance::expired},
    {"dropped", "DROPPED", &admin::v1::Balance::dropped},
    {"removed", "REMOVED", &admin::v1::Balance::removed},
    {"compacted", "COMPACTED", &admin::v1::Balance::compacted},
    {"skipped", "SKIPPED", &admin::v1::Balance::skipped},
    {"dead", "DEAD", &admin::v1::Balance::dead},
    {"handedBack", "HANDED BACK", &admin::v1::Balance::handed_back},
    {"unread", "UNREAD", &admin::v1::Balance::unread},
    {"unexplained", "UNEXPLAINED", &admin::v1::Balance::unexplained},
}};

// By topic and client.
using BalanceSums = std::map<std::pair<std::string, std::string>, std::array<int64_t, kBalanceParts.size()>>;

BalanceSums SumBalances(const admin::v1::DescribeGroupResponse& group) {
  BalanceSums sums;
  for (const admin::v1::GroupQueueState& queue : group.queues()) {
    auto& sum = sums[{queue.topic(), queue.client_id()}];
    for (size_t part = 0; part < sum.size(); ++part) sum[part] += (queue.balance().*kBalanceParts[part].messages)();
  }
  return sums;
}

}  // namespace

nlohmann::ordered_json BalancesJson(const admin::v1::DescribeGroupResponse& group) {
  nlohmann::ordered_json rows = nlohmann::ordered_json::array();
  for (const auto& [of, sum] : SumBalances(group)) {
    nlohmann::ordered_json row = {{"topic", of.first}};
    if (!of.second.empty()) row["clientId"] = of.second;
    for (size_t part = 0; part < sum.size(); ++part) row[kBalanceParts[part].key] = sum[part];
    rows.push_back(std::move(row));
  }
  return rows;
}

std::string BalancesTable(const admin::v1::DescribeGroupResponse& group) {
  const BalanceSums sums = SumBalances(group);
  if (sums.empty()) return "";
  std::vector<std::string> headings = {"BALANCE IN"};
  std::vector<std::vector<std::string>> rows;
  for (const auto& [of, sum] : sums)
    rows.push_back({of.second.empty() ? of.first : absl::StrCat(of.first, " for ", of.second)});
  for (size_t part = 0; part < kBalanceParts.size(); ++part) {
    const auto has_some = [part](const auto& row) { return row.second[part] != 0; };
    if (part >= kPartsAlwaysShown && std::none_of(sums.begin(), sums.end(), has_some)) continue;
    headings.emplace_back(kBalanceParts[part].heading);
    auto row = rows.begin();
    for (const auto& [of, sum] : sums) (row++)->push_back(absl::StrCat(sum[part]));
  }
  const char* const note = std::ranges::count(headings, "UNREAD") == 0
                               ? ""
                               : "Unread messages are in channels without a subscriber. Those that are still stored "
                                 "wait again when one comes.\n";
  return absl::StrCat(Table(headings, rows), note, "\n");
}

}  // namespace fulmar::ctl
