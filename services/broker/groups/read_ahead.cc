#include "services/broker/groups/read_ahead.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "absl/container/btree_map.h"
#include "absl/container/flat_hash_map.h"
#include "services/common/base/status.h"

namespace fulmar::broker {
namespace {

constexpr size_t kReadAhead = 64;       // one seek of the index costs as much as some twenty entries
constexpr size_t kMostReadAhead = 512;  // for a group that has used up smaller windows: 28 KiB
constexpr int64_t kEntriesOfPage = 128;
constexpr size_t kMostPages = 2048;  // of 8 KiB each

}  // namespace

absl::StatusOr<const index::QueueEntry*> ReadAhead::Read(ShardState& state, const Queue& queue, int64_t offset,
                                                         Far far) {
  if (std::exchange(edits_, queue.edits) != queue.edits) window_.clear();
  if (const index::QueueEntry* const entry = Find(offset)) return entry;
  const bool reads_on = !window_.empty() && offset == window_.back().offset + 1;
  // The last window stays in memory while the queue is idle, so large ones end before it.
  const auto left = static_cast<size_t>(std::max<int64_t>(0, queue.counters.next - offset - int64_t{kReadAhead}));
  const size_t ahead = reads_on           ? std::clamp(std::min(2 * window_.size(), left), kReadAhead, kMostReadAhead)
                       : far == Far::kNot ? 1
                                          : kReadAhead;
  FULMAR_ASSIGN_OR_RETURN(window_, state.index().Read(queue.id, offset, queue.counters.next, ahead));
  if (const index::QueueEntry* const entry = Find(offset)) return entry;
  return absl::NotFoundError("removed by retention");
}

const index::QueueEntry* ReadAhead::Find(int64_t offset) const {
  if (window_.empty()) return nullptr;
  const auto without_gaps = static_cast<size_t>(offset - window_.front().offset);
  if (without_gaps < window_.size() && window_[without_gaps].offset == offset) return &window_[without_gaps];
  const auto found = std::ranges::lower_bound(window_, offset, {}, &index::QueueEntry::offset);
  return found != window_.end() && found->offset == offset ? &*found : nullptr;
}

struct EntryPages::Table {
  using Id = std::tuple<uint64_t, int32_t, int64_t>;  // the reader, the queue's number, and the first offset
  struct Page {
    std::vector<index::QueueEntry> entries;
    uint64_t edits = 0, sequence = 0;
    size_t uses = 0;
  };

  void Erase(const Id& id) {
    if (const auto page = pages.extract(id)) oldest_first.erase(page.mapped().sequence);
  }

  absl::flat_hash_map<Id, Page> pages;
  absl::btree_map<uint64_t, Id> oldest_first;
  uint64_t last_sequence = 0;
  index::QueueEntry found;
};

EntryPages::EntryPages() = default;
EntryPages::~EntryPages() = default;

void EntryPages::Clear() { table_.reset(); }

const index::QueueEntry* EntryPages::Find(ShardState& state, uint64_t reader, const Queue& queue, int64_t offset) {
  if (table_ == nullptr) table_ = std::make_unique<Table>();
  Table& table = *table_;
  const int64_t begin = offset - offset % kEntriesOfPage;
  const Table::Id id(reader, queue.id.queue, begin);
  auto page = table.pages.find(id);
  if (page == table.pages.end() || page->second.edits != queue.edits || page->second.entries.back().offset < offset) {
    table.Erase(id);
    const int64_t end = std::min(begin + kEntriesOfPage, queue.counters.next);
    auto entries = state.index().Read(queue.id, begin, end, kEntriesOfPage);
    if (!entries.ok() || entries->empty()) return nullptr;
    if (table.pages.size() >= kMostPages) table.Erase(Table::Id(table.oldest_first.begin()->second));
    table.oldest_first.emplace(++table.last_sequence, id);
    page = table.pages.emplace(id, Table::Page{*std::move(entries), queue.edits, table.last_sequence}).first;
  }
  const std::vector<index::QueueEntry>& entries = page->second.entries;
  const auto guess = static_cast<size_t>(offset - begin);
  const auto entry = guess < entries.size() && entries[guess].offset == offset
                         ? entries.begin() + static_cast<ptrdiff_t>(guess)
                         : std::ranges::lower_bound(entries, offset, {}, &index::QueueEntry::offset);
  if (entry == entries.end() || entry->offset != offset) return nullptr;
  table.found = *entry;
  if (++page->second.uses >= entries.size()) table.Erase(id);
  return &table.found;
}

}  // namespace fulmar::broker
