#ifndef FULMAR_BROKER_QUEUE_OFFSET_MAP_H_
#define FULMAR_BROKER_QUEUE_OFFSET_MAP_H_

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"

namespace fulmar::broker {

// An ordered map from the offsets of a queue to values, for work that goes from one offset to the next. It has a page
// for each 64 offsets and remembers the last one, so most calls neither search nor allocate.
// Memory: about 130 bytes a page. Only the page that was changed last has room for more than twice its values.
// Adding or erasing a value makes all references void. Threads: one, also for const calls.
template <class Value>
class OffsetMap {
 public:
  size_t size() const { return size_; }

  [[gnu::always_inline]] const Value* Find(int64_t offset) const { return ValueAt(offset); }
  [[gnu::always_inline]] Value* Find(int64_t offset) { return ValueAt(offset); }

  // No offset from here on has a value.
  int64_t End() const { return pages_.empty() ? 0 : pages_.rbegin()->first + int64_t{kSlots}; }

  // Adds the value if it is missing.
  Value& operator[](int64_t offset) {
    Page& page = PageOf(offset) != nullptr ? *PageOf(offset) : AddPage(offset);
    page.rests = false;
    if (const size_t slot = page.slots[SlotOf(offset)]; slot != 0) return page.values[slot - 1];
    // While pages take turns, each gets only the room that it may keep.
    const size_t growth = changed_ == &page ? kGrowth : 2;
    WillChange(page);
    if (page.values.size() == page.values.capacity()) Repack(page, std::min(kSlots, growth * page.count));
    Value& value = page.values.emplace_back();
    page.slots[SlotOf(offset)] = static_cast<uint8_t>(page.values.size());
    ++page.count;
    ++size_;
    return value;
  }

  // The offset must have a value.
  void Erase(int64_t offset) {
    Page& page = *PageOf(offset);
    page.slots[SlotOf(offset)] = 0;
    --size_;
    if (--page.count > 0) return WillChange(page);
    if (changed_ == &page) changed_ = nullptr;
    found_ = nullptr;
    pages_.erase(BeginOf(offset));
  }

  // All offsets in [begin, end) must have values.
  void EraseRun(int64_t begin, int64_t end) {
    while (begin < end) {
      const int64_t last = std::min(end, BeginOf(begin) + int64_t{kSlots}) - 1;
      const auto others = static_cast<size_t>(last - begin);
      Page& page = *PageOf(begin);
      std::fill_n(page.slots.begin() + SlotOf(begin), others, uint8_t{0});
      page.count -= static_cast<uint32_t>(others);
      size_ -= others;
      Erase(last);
      begin = last + 1;
    }
  }

  void Clear() {
    pages_.clear();
    found_ = changed_ = nullptr;
    size_ = 0;
  }

  // The lowest offset that has a value and is not below `from`.
  std::optional<int64_t> FirstFrom(int64_t from) const {
    for (auto it = pages_.lower_bound(BeginOf(from)); it != pages_.end(); ++it) {
      for (size_t slot = it->first < from ? SlotOf(from) : 0; slot < kSlots; ++slot) {
        if (it->second->slots[slot] != 0) return it->first + static_cast<int64_t>(slot);
      }
    }
    return std::nullopt;
  }

  // Calls `visit(value)` for the offsets in [begin, end), until one has none or it returns false. Returns that offset.
  template <class Visit>
  int64_t VisitRun(int64_t begin, int64_t end, Visit visit) {
    while (Page* const page = begin < end ? PageOf(begin) : nullptr) {
      Value* const values = page->values.data();
      for (const int64_t stop = std::min(end, BeginOf(begin) + int64_t{kSlots}); begin < stop; ++begin) {
        const size_t slot = page->slots[SlotOf(begin)];
        if (slot == 0 || !visit(values[slot - 1])) return begin;
      }
    }
    return begin;
  }

  // Calls `visit(offset, value)` in ascending order. It must not add or erase values.
  template <class Visit>
  void ForEach(Visit visit) {
    VisitAs<Value&>(visit);
  }
  template <class Visit>
  void ForEach(Visit visit) const {
    VisitAs<const Value&>(visit);
  }

  // The same for the values that are `active`, which must be the same question in each call. It passes over pages in
  // which it has found none before, so a value may become active only after an operator[].
  template <class Active, class Visit>
  void ForEachActive(Active active, Visit visit) const {
    for (const auto& [begin, page] : pages_) {
      if (std::exchange(page->rests, true)) continue;
      for (size_t slot = 0; slot < kSlots; ++slot) {
        if (page->slots[slot] == 0 || !active(page->values[page->slots[slot] - 1])) continue;
        page->rests = false;
        visit(begin + static_cast<int64_t>(slot), page->values[page->slots[slot] - 1]);
      }
    }
  }

 private:
  static constexpr size_t kSlots = 64, kGrowth = 8;
  struct Page {
    std::array<uint8_t, kSlots> slots{};  // 1 + the index in `values`; 0: none
    std::vector<Value> values;            // erased ones stay until Repack()
    uint32_t count = 0;
    bool rests = false;  // ForEachActive() has found nothing here
  };

  static size_t SlotOf(int64_t offset) { return static_cast<size_t>(offset) % kSlots; }
  static int64_t BeginOf(int64_t offset) { return offset - static_cast<int64_t>(SlotOf(offset)); }

  [[gnu::always_inline]] Page* PageOf(int64_t offset) const {
    if (BeginOf(offset) != found_begin_) Search(BeginOf(offset));
    return found_;
  }
  [[gnu::noinline]] void Search(int64_t begin) const {
    const auto it = pages_.find(begin);
    found_begin_ = begin;
    found_ = it == pages_.end() ? nullptr : it->second.get();
  }
  [[gnu::always_inline]] Value* ValueAt(int64_t offset) const {
    Page* const page = PageOf(offset);
    const size_t slot = page == nullptr ? 0 : page->slots[SlotOf(offset)];
    return slot == 0 ? nullptr : &page->values[slot - 1];
  }

  [[gnu::noinline]] Page& AddPage(int64_t offset) {
    found_begin_ = BeginOf(offset);
    found_ = (pages_[found_begin_] = std::make_unique<Page>()).get();
    // After a page with many values, this one will probably fill up, too.
    found_->values.reserve(changed_ != nullptr && changed_->count >= kGrowth ? kSlots : 1);
    return *found_;
  }
  void WillChange(Page& page) {
    Page* const left = std::exchange(changed_, &page);
    if (left != &page && left != nullptr && left->values.capacity() > 2 * left->count) Repack(*left, left->count);
  }
  [[gnu::noinline]] static void Repack(Page& page, size_t room) {
    std::vector<Value> values;
    values.reserve(room);
    for (uint8_t& slot : page.slots) {
      if (slot == 0) continue;
      values.push_back(std::move(page.values[slot - 1]));
      slot = static_cast<uint8_t>(values.size());
    }
    page.values = std::move(values);
  }

  template <class Reference, class Visit>
  void VisitAs(Visit& visit) const {
    for (const auto& [begin, page] : pages_) {
      for (size_t slot = 0, left = page->count; left > 0; ++slot) {
        if (page->slots[slot] == 0) continue;
        --left;
        visit(begin + static_cast<int64_t>(slot), static_cast<Reference>(page->values[page->slots[slot] - 1]));
      }
    }
  }

  absl::btree_map<int64_t, std::unique_ptr<Page>> pages_;  // by their first offset; none is empty
  size_t size_ = 0;
  mutable int64_t found_begin_ = 0;
  mutable Page* found_ = nullptr;  // the page that begins there, if there is one
  Page* changed_ = nullptr;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_QUEUE_OFFSET_MAP_H_
