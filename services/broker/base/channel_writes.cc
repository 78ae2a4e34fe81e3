#include "services/broker/base/channel_writes.h"

#include <algorithm>

#include "services/common/base/errors.h"

namespace fulmar::broker {

void ChannelWrites::WriteTogether(std::vector<ChannelRow> rows) {
  if (rows.empty()) return;
  const uint64_t write = ++last_write_;
  std::string record = EncodeChannelRows(rows);
  std::vector<std::string> keys;
  keys.reserve(rows.size());
  for (ChannelRow& row : rows) {
    unapplied_[row.key] = {std::move(row.value), write};
    keys.push_back(std::move(row.key));
  }
  unanswered_[write] = context_.env.clock.Steady();
  context_.log->Append(log::RecordType::kChannelRows, std::move(record), log::Durability::kSync,
                       log::AppendClass::kInternal,
                       [this, write, keys = std::move(keys)](const absl::StatusOr<log::RecordPlace>& place) {
                         OnAnswer(write, keys, place.status());
                       });
}

void ChannelWrites::Write(std::vector<ChannelRow> rows) {
  constexpr size_t kRecordBytes = 64 << 10;
  std::ranges::sort(rows, {}, &ChannelRow::key);  // Each then finds its neighbours in the processor's cache.
  for (auto row = rows.begin(); row != rows.end();) {
    std::vector<ChannelRow> some;
    for (size_t bytes = 0; row != rows.end() && bytes < kRecordBytes; ++row) {
      bytes += row->key.size() + row->value.size();
      some.push_back(std::move(*row));
    }
    WriteTogether(std::move(some));
  }
}

void ChannelWrites::OnAnswer(uint64_t write, const std::vector<std::string>& keys, const absl::Status& status) {
  unanswered_.erase(write);
  for (const std::string& key : keys) {
    const auto row = unapplied_.find(key);
    if (row == unapplied_.end() || row->second.write != write) continue;
    status.ok() ? void(unapplied_.erase(row)) : refused_.push_back(key);
  }
  std::vector<DoneStatus> answered;
  const uint64_t first_open = !status.ok() || unanswered_.empty() ? UINT64_MAX : unanswered_.begin()->first;
  for (; !waiting_.empty() && waiting_.front().first < first_open; waiting_.pop_front())
    answered.push_back(std::move(waiting_.front().second));
  for (DoneStatus& done : answered) std::move(done)(status.ok() ? status : errors::HaNotAvailable(status.message()));
}

void ChannelWrites::RepeatRefused() {
  std::vector<ChannelRow> rows;
  for (const std::string& key : std::exchange(refused_, {})) {
    if (const auto row = unapplied_.find(key); row != unapplied_.end()) rows.push_back({key, row->second.value});
  }
  Write(std::move(rows));
}

void ChannelWrites::WhenKept(DoneStatus done) {
  RepeatRefused();
  if (!refused_.empty()) return std::move(done)(errors::HaNotAvailable("the log takes no positions of channels"));
  if (unanswered_.empty()) return std::move(done)(absl::OkStatus());
  waiting_.emplace_back(last_write_, std::move(done));
}

void ChannelWrites::Clear() {
  unapplied_.clear();
  refused_.clear();
}

std::string ChannelWrites::ValueOf(const std::string& key) const {
  if (const auto row = unapplied_.find(key); row != unapplied_.end()) return row->second.value;
  absl::StatusOr<std::string> value = context_.state.channels().ValueOf(key);
  context_.state.ReportDamage(value.status());
  return std::move(value).value_or("");
}

bool ChannelWrites::IsWriting(const std::string& prefix) const {
  const auto row = unapplied_.lower_bound(prefix);
  return row != unapplied_.end() && row->first.starts_with(prefix);
}

bool ChannelWrites::IsBehind(absl::Duration time) const {
  return !refused_.empty() ||
         (!unanswered_.empty() && context_.env.clock.Steady() - unanswered_.begin()->second > time);
}

}  // namespace fulmar::broker
