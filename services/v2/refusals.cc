#include "services/v2/refusals.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/common/base/cut_text.h"
#include "services/common/base/errors.h"
#include "services/common/encoding/wire_reader.h"

namespace fulmar::v2edge {
namespace {

constexpr size_t kLongestName = 255, kLongestError = 400;

common::MetricLabels LabelsOf(const Refusals::Run& run) {
  const char* const call = run.call == CallKind::kSend      ? "send"
                           : run.call == CallKind::kReceive ? "receive"
                                                            : "prepare";
  return {{"call", call}, {"topic", run.topic}, {"group", run.group}, {"reason", run.reason}};
}

common::MetricLabels LabelsWithClient(const Refusals::Run& run) {
  common::MetricLabels labels = LabelsOf(run);
  labels["client"] = run.client;
  return labels;
}

// "host@1234 (shop, 10.0.0.7)"
std::string ClientTextOf(const Refusals::Refusal& refusal) {
  std::vector<std::string> known;
  for (const std::string_view part : {refusal.client_id, refusal.user, refusal.address}) {
    if (!part.empty() && part != "-") known.push_back(ShownText(part, kLongestName));
  }
  if (known.size() < 2) return known.empty() ? "?" : known.front();
  return absl::StrCat(known.front(), " (", absl::StrJoin(known.begin() + 1, known.end(), ", "), ")");
}

}  // namespace

std::string ShownText(std::string_view text, size_t most) {
  std::string cut = common::CutText(text, most);
  const bool is_plain =
      wire::IsUtf8(cut) && std::ranges::none_of(cut, [](unsigned char one) { return absl::ascii_iscntrl(one); });
  return is_plain ? cut : absl::CHexEscape(cut);
}

void Refusals::Count(const Refusal& refusal) {
  const absl::Time now = clock_.Now();
  absl::MutexLock lock(&mutex_);
  Row& row = RowOf(refusal, now);
  Run& run = row.run;
  row.total->Add();
  if (now - run.last > kRunEnds) {
    HideLasting(row);
    row.moments = 0;
    run.calls = 0;
    run.first = now;
  }
  ++run.calls;
  run.last = now;
  if (now - row.last_moment >= kMoment) {
    ++row.moments;
    row.last_moment = now;
    run.error = ShownText(refusal.error, kLongestError);
  }
  const bool is_lasting =
      row.lasting != nullptr || row.moments >= kLastingMoments || (run.calls >= kLastingCalls && !refusal.is_outage);
  if (!is_lasting) return;
  // An alert begins anew when its labels change, so the client that is named stays for a minute.
  if (row.lasting == nullptr || now - row.client_since > kRunEnds) {
    HideLasting(row);
    run.client = ClientTextOf(refusal);
    run.error = ShownText(refusal.error, kLongestError);
    row.client_since = now;
    ShowLasting(row);
  }
  row.lasting->Set(absl::ToDoubleSeconds(now - absl::UnixEpoch()));
}

void Refusals::CountCut(const absl::Status& why, std::string_view address, std::string_view client_id) {
  Count({.wish = {},
         .reason = V2CodeName(V2CodeOf(why)),
         .error = absl::StrCat("nothing, because its connection is closed (", why.message(), ")"),
         .client_id = client_id,
         .address = address});
}

std::vector<Refusals::Run> Refusals::Lasting() const {
  const absl::Time now = clock_.Now();
  std::vector<Run> runs;
  absl::MutexLock lock(&mutex_);
  for (const auto& [key, row] : rows_) {
    if (row.lasting != nullptr && now - row.run.last <= kRunEnds) runs.push_back(row.run);
  }
  std::ranges::stable_sort(runs, std::greater<>(), &Run::calls);
  runs.resize(std::min(runs.size(), kMaxListed));
  return runs;
}

Refusals::Row& Refusals::RowOf(const Refusal& refusal, absl::Time now) {
  ForgetOldRows(now);
  const Wish& wish = refusal.wish;
  Key key(wish.call, ShownText(wish.topic, kLongestName), ShownText(wish.group, kLongestName), refusal.reason);
  if (rows_.size() >= kMaxRows && !rows_.contains(key)) std::get<1>(key) = std::get<2>(key) = "other";
  Row& row = rows_[key];
  if (row.total != nullptr) return row;
  std::tie(row.run.call, row.run.topic, row.run.group, row.run.reason) = key;
  row.total = &metrics_.AddCounter("fulmar_refused_calls_total",
                                   "Refused calls of clients in all protocols, by call (send, receive or prepare), "
                                   "topic, group and reason. A series may go after a quiet quarter of an hour",
                                   LabelsOf(row.run));
  return row;
}

void Refusals::ForgetOldRows(absl::Time now) {
  if (now - swept_ < kRunEnds) return;
  swept_ = now;
  for (auto it = rows_.begin(); it != rows_.end();) {
    if (now - it->second.run.last <= kRowIsKept) {
      ++it;
      continue;
    }
    HideLasting(it->second);
    metrics_.Remove("fulmar_refused_calls_total", LabelsOf(it->second.run));
    it = rows_.erase(it);
  }
}

void Refusals::ShowLasting(Row& row) {
  row.lasting = &metrics_.AddGauge("fulmar_refused_lasting_timestamp_seconds",
                                   "When a call was last refused that keeps being refused, by call, topic, group and "
                                   "reason. The label client names one of the callers",
                                   LabelsWithClient(row.run));
}

void Refusals::HideLasting(Row& row) {
  if (std::exchange(row.lasting, nullptr) != nullptr)
    metrics_.Remove("fulmar_refused_lasting_timestamp_seconds", LabelsWithClient(row.run));
}

}  // namespace fulmar::v2edge
