#include "services/insight/ranking.h"

#include <algorithm>
#include <cstdint>
#include <limits>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "services/index/notes/pop_marks.h"

namespace fulmar::insight {
namespace {

constexpr uint32_t kDefaultRows = 50, kMaxRows = 1000;

// The highest comes first. Nothing: the row is left out.
std::optional<double> ScoreOf(const v1::TopicFigures& topic, v1::RankRequest::Order order) {
  if (order == v1::RankRequest::RATE) return topic.in_rate();
  if (order == v1::RankRequest::LAG) return topic.lag();
  if (order == v1::RankRequest::MESSAGES) return topic.messages();
  return 0;
}

std::optional<double> ScoreOf(const v1::GroupFigures& group, v1::RankRequest::Order order) {
  if (group.deleted() && order != v1::RankRequest::DEAD_LETTERS) return std::nullopt;
  const v1::Backlog& backlog = group.backlog();
  if (order == v1::RankRequest::RATE) return backlog.done_rate();
  if (order == v1::RankRequest::LAG) return backlog.lag();
  if (order == v1::RankRequest::AGE) {
    if (backlog.has_oldest()) return -backlog.oldest().seconds();
    // The start page lists the first few, and must show a group that is suspended or loses messages without a lag.
    return std::numeric_limits<int64_t>::min() / (group.causes().empty() ? 1 : 2);
  }
  if (order != v1::RankRequest::DEAD_LETTERS) return 0;
  if (group.dead_letters() == 0) return std::nullopt;
  return group.waiting_dead_letters();
}

bool IsWanted(const std::string& name, const std::string& lower_filter) {
  if (name.starts_with(index::kPopMarkPrefix)) return false;
  if (name.starts_with('%') && !absl::StrContains(lower_filter, '%')) return false;
  return lower_filter.empty() || absl::StrContains(absl::AsciiStrToLower(name), lower_filter);
}

// Returns how many rows match.
template <class Rows>
int32_t CopyPage(const Rows& rows, const v1::RankRequest& request, Rows& page) {
  const std::string filter = absl::AsciiStrToLower(request.filter());
  std::vector<std::pair<double, int>> ranks;  // the negative score, and the row's index
  for (int i = 0; i < rows.size(); ++i) {
    const std::optional<double> score = ScoreOf(rows[i], request.order());
    if (score && IsWanted(rows[i].name(), filter)) ranks.emplace_back(-*score, i);
  }
  const size_t wanted = request.max() == 0 ? kDefaultRows : std::min(request.max(), kMaxRows);
  const size_t end = std::min(ranks.size(), request.skip() + wanted);
  std::partial_sort(ranks.begin(), ranks.begin() + static_cast<ptrdiff_t>(end), ranks.end());
  for (size_t i = request.skip(); i < end; ++i) *page.Add() = rows[ranks[i].second];
  return static_cast<int32_t>(ranks.size());
}

}  // namespace

v1::RankTopicsResponse TopicsPage(const Summary& summary, const v1::RankRequest& request) {
  v1::RankTopicsResponse page;
  page.set_total(CopyPage(summary.topics, request, *page.mutable_topics()));
  *page.mutable_missing() = summary.missing;
  return page;
}

v1::RankGroupsResponse GroupsPage(const Summary& summary, const v1::RankRequest& request) {
  v1::RankGroupsResponse page;
  page.set_total(CopyPage(summary.groups, request, *page.mutable_groups()));
  *page.mutable_missing() = summary.missing;
  *page.mutable_totals() = summary.totals;
  return page;
}

}  // namespace fulmar::insight
