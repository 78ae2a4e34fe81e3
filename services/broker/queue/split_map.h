#ifndef FULMAR_BROKER_QUEUE_SPLIT_MAP_H_
#define FULMAR_BROKER_QUEUE_SPLIT_MAP_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <utility>

#include "absl/container/flat_hash_map.h"

namespace fulmar::broker {

// A hash map with integer keys that grows and shrinks in short steps. To rehash a million elements would take 100 ms,
// so a large one consists of 256 tables. It has the names of the standard maps, and pointers instead of iterators.
// Adding or erasing an element makes all references void.
template <class Key, class Value>
class SplitMap {
 public:
  using Element = std::pair<const Key, Value>;

  // NOLINTBEGIN(readability-identifier-naming)
  size_t size() const { return size_; }
  static constexpr Element* end() { return nullptr; }
  Element* find(Key key) {
    if (last_ != nullptr && last_->first == key) return last_;
    Table& table = TableOf(key);
    const auto found = table.find(key);
    return last_ = found == table.end() ? nullptr : &*found;
  }
  const Element* find(Key key) const { return const_cast<SplitMap&>(*this).find(key); }
  bool contains(Key key) const { return find(key) != nullptr; }
  Value& at(Key key) { return TableOf(key).at(key); }
  const Value& at(Key key) const { return const_cast<SplitMap&>(*this).at(key); }

  std::pair<Element*, bool> try_emplace(Key key) {
    if (small_.size() == kSplitAt) Split();
    const auto [element, is_new] = TableOf(key).try_emplace(key);
    size_ += is_new ? 1 : 0;
    last_ = &*element;
    return {last_, is_new};
  }
  Value& operator[](Key key) { return try_emplace(key).first->second; }

  void erase(Key key) {
    Table& table = TableOf(key);
    size_ -= table.erase(key);
    last_ = nullptr;
    // A consumer that keeps up empties the map again and again, so a small table keeps its room.
    const bool may_shrink = large_ != nullptr || table.capacity() > kKeptCapacity;
    if (may_shrink && table.size() < table.capacity() / 16) table.rehash(0);
    if (size_ == 0) large_ = nullptr;
  }
  void clear() { *this = {}; }
  // NOLINTEND(readability-identifier-naming)

 private:
  using Table = absl::flat_hash_map<Key, Value>;
  static constexpr size_t kKeptCapacity = 1024, kSplitAt = 7000, kTables = 256;

  // The last table gets twice as many keys as the first, so that they do not all grow in the same step.
  Table& TableOf(Key key) {
    if (large_ == nullptr) return small_;
    constexpr uint64_t kOne = 1 << 16;
    const uint64_t share = (static_cast<uint64_t>(key) * 0x9e3779b97f4a7c15) >> 48;  // of kOne
    return (*large_)[kTables * share * (4 * kOne - share) / (3 * kOne * kOne)];
  }
  [[gnu::noinline]] void Split() {
    large_ = std::make_unique<std::array<Table, kTables>>();
    for (auto& [key, value] : std::exchange(small_, {})) TableOf(key).emplace(key, std::move(value));
  }

  Table small_;  // is empty while there are large ones
  std::unique_ptr<std::array<Table, kTables>> large_;
  size_t size_ = 0;
  Element* last_ = nullptr;  // One message asks for its line several times in a row.
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_QUEUE_SPLIT_MAP_H_
