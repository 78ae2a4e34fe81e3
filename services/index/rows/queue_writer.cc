#include "services/index/rows/queue_writer.h"

#include <algorithm>
#include <string>
#include <utility>

#include "services/common/base/status.h"
#include "services/index/rows/queue_rows.h"

namespace fulmar::index {

[[gnu::flatten]] void QueueWriter::Append(QueueId queue, const QueueEntry& entry) {
  const size_t at = appended_.size();
  appended_.push_back({entry});
  const auto chain = std::ranges::lower_bound(chains_, queue, {}, &Chain::queue);
  if (chain == chains_.end() || chain->queue != queue) {
    chains_.insert(chain, {queue, at, at});
  } else {
    appended_[std::exchange(chain->last, at)].next = at;
  }
}

void QueueWriter::Replace(QueueId queue, const QueueEntry& entry) { edits_[queue][entry.offset] = {entry, false}; }

void QueueWriter::Forget(QueueId queue, const QueueEntry& entry) { edits_[queue][entry.offset] = {entry, true}; }

void QueueWriter::Remove(QueueId queue) {
  std::erase_if(chains_, [queue](const Chain& chain) { return chain.queue == queue; });
  edits_.erase(queue);
  removed_.insert(queue);
  QueueIndex::Remove(batch_, queue);
}

absl::Status QueueWriter::CloseBlocks(QueueId queue, int64_t old_end, int64_t new_end) {
  const int64_t begin = groups_.BeginOfBlock(old_end), end = groups_.BeginOfBlock(new_end);
  if (begin == end) return absl::OkStatus();
  std::vector<GroupIndex::Member> members, with_keys;
  const auto add = [&](const QueueEntry& entry) {
    if (entry.fair_key() == 0 || entry.copy.value != 0 || entry.offset >= end || IsEdited(queue, entry.offset)) return;
    if (entry.group != 0) members.push_back({entry.group, entry.offset});
    if (entry.key != 0) with_keys.push_back({entry.key, entry.offset});
  };
  if (!removed_.contains(queue)) {
    FULMAR_ASSIGN_OR_RETURN(const auto stored, QueueIndex(kv_).Read(queue, begin, old_end, SIZE_MAX));
    members.reserve(stored.size());
    for (const QueueEntry& entry : stored) add(entry);
  }
  for (const Chain& chain : chains_) {
    for (size_t i = chain.first; chain.queue == queue && i != kNoLink; i = appended_[i].next) add(appended_[i].entry);
  }
  groups_.PutBlocks(batch_, queue, members);
  groups_.PutBlocks(batch_, RowsOf(queue, Grouping::kKey), with_keys);
  return absl::OkStatus();
}

absl::Status QueueWriter::Finish() {
  PackAppended();
  absl::Status status;
  for (const auto& [queue, edits] : edits_) {
    if (!removed_.contains(queue)) status.Update(SplitStoredRuns(queue, edits));
    WriteEdits(queue, edits);
    status.Update(EditGroupRows(queue, edits));
  }
  appended_.clear();
  chains_.clear();
  edits_.clear();
  removed_.clear();
  return status;
}

bool QueueWriter::IsEdited(QueueId queue, int64_t offset) const {
  const auto edits = edits_.find(queue);
  return edits != edits_.end() && edits->second.contains(offset);
}

// A replaced entry gets a single row, because it may belong to a block that was closed without it.
absl::Status QueueWriter::EditGroupRows(QueueId queue, const Edits& edits) {
  for (const auto& [offset, edit] : edits)
    (edit.is_forgotten ? QueueIndex::ForgetGroup : QueueIndex::PutGroup)(batch_, queue, edit.entry);
  if (removed_.contains(queue)) return absl::OkStatus();
  for (const Grouping by : kGroupings) {
    std::vector<GroupIndex::Member> members;
    for (const auto& [offset, edit] : edits) {
      if (edit.entry.hash(by) != 0) members.push_back({edit.entry.hash(by), offset});
    }
    FULMAR_RETURN_IF_ERROR(groups_.RemoveFromBlocks(batch_, RowsOf(queue, by), members));
  }
  return absl::OkStatus();
}

[[gnu::flatten]] void QueueWriter::PackAppended() {
  RowPacker packer(batch_, std::exchange(packs_held_, false) ? RowPacker::Held::kInRuns : RowPacker::Held::kSingle);
  for (const Chain& chain : chains_) {
    const auto edits = edits_.find(chain.queue);
    for (size_t i = chain.first; i != kNoLink; i = appended_[i].next) {
      const QueueEntry& entry = appended_[i].entry;
      if (edits == edits_.end() || !edits->second.contains(entry.offset)) packer.Add(chain.queue, entry);
    }
  }
  packer.EndRow();
}

// The old row need not be deleted: its key goes either to the last piece or to an edit.
absl::Status QueueWriter::SplitStoredRuns(QueueId queue, const Edits& edits) const {
  RowPacker packer(batch_);
  const auto row =
      kv_.Scan(QueueEntryKey(queue, edits.begin()->first), EndOfRowsBelow(queue, edits.rbegin()->first + 1));
  while (row->Valid()) {
    std::vector<QueueEntry> entries;
    FULMAR_RETURN_IF_ERROR(ForEachEntryOfRow(row->key(), row->value(), [&entries](const QueueEntry& entry) {
      entries.push_back(entry);
      return true;
    }));
    const auto edit = edits.upper_bound(entries.back().offset);
    if (std::erase_if(entries, [&edits](const QueueEntry& entry) { return edits.contains(entry.offset); }) > 0) {
      for (const QueueEntry& entry : entries) packer.Add(queue, entry);
      packer.EndRow();
    }
    if (edit == edits.end()) break;
    row->Next();  // often the right one, and cheaper than a seek
    if (const std::string key = QueueEntryKey(queue, edit->first); row->Valid() && row->key() < key) row->Seek(key);
  }
  return row->status();
}

void QueueWriter::WriteEdits(QueueId queue, const Edits& edits) {
  // A scan steps over deleted rows one by one, but jumps over a deleted range.
  constexpr int64_t kShortestRange = 32;
  for (auto edit = edits.begin(); edit != edits.end();) {
    const int64_t from = edit->first;
    if (!edit->second.is_forgotten) {
      batch_.Put(QueueEntryKey(queue, from), EncodeQueueEntry(edit++->second.entry));
      continue;
    }
    int64_t to = from;
    for (; edit != edits.end() && edit->first == to && edit->second.is_forgotten; ++edit) ++to;
    if (to - from >= kShortestRange) {
      QueueIndex::Trim(batch_, queue, from, to);
    } else {
      for (int64_t offset = from; offset < to; ++offset) batch_.Delete(QueueEntryKey(queue, offset));
    }
  }
}

}  // namespace fulmar::index
