// The part of OffsetState that moves the progress of a group to its new name, which it also gets when it is deleted.
//
// A broadcast group can have 500,000 rows, so they move in slices. Meanwhile the row 'M' names the group. A row that is
// under the old name and older than the renaming counts as one of the new name. Whatever writes under either name moves
// the rows in its way first. The rows keep their positions, so compaction writes them again before their records go.
#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/base/format_version.h"
#include "services/common/base/status.h"
#include "services/index/rows/keys.h"
#include "services/offset/state/offset_state.h"

namespace fulmar::offset {
namespace {

constexpr std::string_view kMoveKey = "M";
constexpr int64_t kMovedAtOnce = 256, kAllRows = INT64_MAX;
constexpr size_t kBytesLikeOneRow = 512;

}  // namespace

absl::Status OffsetState::RenameGroup(const std::string& from, const std::string& to, LogPosition position) {
  WriteBatch();  // as in RemoveProgressOfGroup()
  FinishMoveOf(from);
  FinishMoveOf(to);
  EraseGroup(from);
  subscriptions_.RenameGroup(from, to, batch_);
  ProgressMove move{from, to, position, ""};
  // Version 0.4.0 does not know the row. One group moves in slices at a time.
  const bool may_wait = format_version() >= kFormatWithSafeDefaults && !move_;
  FULMAR_ASSIGN_OR_RETURN(const bool is_moved, MoveRows(move, may_wait ? kMovedAtOnce : kAllRows));
  if (is_moved) return absl::OkStatus();
  batch_.Put(kMoveKey, index::EncodeStored(position, from + '\0' + to));
  move_ = std::move(move);
  return absl::OkStatus();
}

absl::StatusOr<std::optional<OffsetState::ProgressMove>> OffsetState::ReadMove() const {
  const std::optional<std::string> row = kv_.Get(kMoveKey);
  if (!row) return std::nullopt;
  FULMAR_ASSIGN_OR_RETURN(const index::Stored stored, index::DecodeStored(*row));
  const size_t end = stored.body.find('\0');
  if (end == std::string_view::npos) return absl::DataLossError("the offset index names no group whose progress moves");
  return ProgressMove{std::string(stored.body.substr(0, end)), std::string(stored.body.substr(end + 1)),
                      stored.position, ""};
}

absl::StatusOr<std::optional<std::string>> OffsetState::MoveRows(const ProgressMove& move, std::string_view shard,
                                                                 const std::string& begin, const std::string& end,
                                                                 int64_t& budget) {
  const size_t prefix = index::ShardGroupProgressPrefix(shard, move.from).size();
  const std::string new_prefix = index::ShardGroupProgressPrefix(shard, move.to);
  const auto row = kv_.Scan(begin, end);
  for (; row->Valid(); row->Next()) {
    if (budget <= 0) return std::string(row->key());
    budget -= static_cast<int64_t>(1 + (row->value().size() / kBytesLikeOneRow));
    FULMAR_ASSIGN_OR_RETURN(const index::Stored stored, index::DecodeStored(row->value()));
    if (stored.position >= move.position) continue;
    FULMAR_ASSIGN_OR_RETURN(index::QueueProgress progress, index::DecodeProgress(stored.body));
    progress.group = move.to;
    batch_.Put(absl::StrCat(new_prefix, row->key().substr(prefix)),
               index::EncodeStored(stored.position, index::Encode(progress)));
    batch_.Delete(row->key());
  }
  FULMAR_RETURN_IF_ERROR(row->status());
  return std::nullopt;
}

absl::StatusOr<bool> OffsetState::MoveRows(ProgressMove& move, int64_t budget) {
  // ShardsWithProgress() would pass all rows that the earlier slices have deleted.
  if (move.shards.empty()) move.shards = ShardsWithProgress();
  for (const std::string& shard : move.shards) {
    const std::string prefix = index::ShardGroupProgressPrefix(shard, move.from), end = index::PrefixEnd(prefix);
    if (end <= move.next_key) continue;
    FULMAR_ASSIGN_OR_RETURN(std::optional<std::string> next,
                            MoveRows(move, shard, std::max(prefix, move.next_key), end, budget));
    if (!next) continue;
    move.next_key = *std::move(next);
    return false;
  }
  return true;
}

void OffsetState::GoOnMoving(int64_t budget) {
  if (!move_) return;
  const absl::StatusOr<bool> is_moved = MoveRows(*move_, budget);
  kv_.ReportDamage(is_moved.status());
  if (is_moved.value_or(false)) batch_.Delete(kMoveKey);
  if (is_moved.value_or(true)) move_.reset();  // Damage ends the process, and the next one finds the row.
  WriteBatch();
}

void OffsetState::FinishMoveOf(std::string_view group) {
  if (IsMoving(group)) GoOnMoving(kAllRows);
}

void OffsetState::MoveQueueOf(const std::string& shard, const index::QueueProgress& entry) {
  if (!move_) return;
  const auto key_of = [&](uint64_t changes) {
    return index::ShardProgressKey(shard, move_->from, {entry.topic_id, entry.queue}, entry.instance, changes);
  };
  WriteBatch();  // as in RemoveProgressOfGroup()
  int64_t budget = kAllRows;
  kv_.ReportDamage(MoveRows(*move_, shard, key_of(0), key_of(0) + '\0', budget).status());
  kv_.ReportDamage(MoveRows(*move_, shard, key_of(1), key_of(UINT64_MAX), budget).status());
  WriteBatch();
}

}  // namespace fulmar::offset
