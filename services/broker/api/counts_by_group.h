#ifndef FULMAR_BROKER_API_COUNTS_BY_GROUP_H_
#define FULMAR_BROKER_API_COUNTS_BY_GROUP_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "absl/functional/any_invocable.h"
#include "services/common/threads/long_work.h"

namespace fulmar::broker {

// What an observer of a shard counts for each group in each topic.
//
// A topic can have any number of groups, so its rows are removed in slices. Nobody sees them after ForgetTopic(), and a
// new topic with the same name begins with new rows.
// Threads: one at a time.
template <class Row>
class CountsByGroup {
 public:
  using Name = std::string_view;
  using Removed = absl::AnyInvocable<void(const std::string& topic, const std::string& group, Row&)>;

  CountsByGroup() = default;
  // `removed` is told of each row that goes, and always before another one is made for the same names.
  explicit CountsByGroup(Removed removed) : removed_(std::move(removed)) {}

  // Calls `make()` if there is no such row. The result is valid until the next change of the table.
  template <class Make>
  Row& Of(Name topic, Name group, Make make) {
    const auto found = rows_.find(Names(topic, group));
    if (found != rows_.end() && !IsForgotten(*found)) return found->second.row;
    if (found != rows_.end()) Remove(found);
    topics_of_groups_.emplace(group, topic);
    return rows_.emplace(Key(topic, group), Numbered{++last_number_, make()}).first->second.row;
  }
  Row& Of(Name topic, Name group) {
    return Of(topic, group, [] { return Row(); });
  }

  // Calls `visit(topic, group, row)`, in the order of these names. An empty name stands for all.
  template <class Visit>
  void ForEach(Name topic, Name group, Visit visit) const {
    const auto show = [&](const Entry& entry) {
      common::CountVisits(1);
      if ((topic.empty() || entry.first.first == topic) && !IsForgotten(entry))
        visit(entry.first.first, entry.first.second, entry.second.row);
    };
    if (group.empty()) {
      auto it = rows_.lower_bound(Names(topic, ""));
      for (; it != rows_.end() && (topic.empty() || it->first.first == topic); ++it) show(*it);
      return;
    }
    auto it = topics_of_groups_.lower_bound(Names(group, ""));
    for (; it != topics_of_groups_.end() && it->first == group; ++it) show(*rows_.find(Names(it->second, group)));
  }

  void ForgetGroup(Name group) {
    for (auto it = topics_of_groups_.lower_bound(Names(group, "")); it != topics_of_groups_.end() && it->first == group;
         it = topics_of_groups_.lower_bound(Names(group, "")))
      Remove(rows_.find(Names(it->second, group)));
  }
  // Call ForgetSome() afterwards, until it returns true.
  void ForgetTopic(Name topic) { forgotten_[std::string(topic)] = {.last_number = last_number_, .next_group = ""}; }
  bool ForgetSome() {
    for (const common::SliceBudget budget; !forgotten_.empty() && !budget.spent();) {
      common::CountVisits(1);
      auto& [topic, sweep] = *forgotten_.begin();
      const auto next = rows_.lower_bound(Names(topic, sweep.next_group));
      if (next == rows_.end() || next->first.first != topic) {
        forgotten_.erase(forgotten_.begin());
        continue;
      }
      sweep.next_group = next->first.second + '\0';
      if (IsForgotten(*next)) Remove(next);
    }
    return forgotten_.empty();
  }

 private:
  using Key = std::pair<std::string, std::string>;
  using Names = std::pair<Name, Name>;
  struct Order {
    using is_transparent = void;
    bool operator()(const Names& one, const Names& other) const { return one < other; }
  };
  struct Numbered {
    uint64_t number = 0;  // grows with each new row
    Row row;
  };
  struct Sweep {
    uint64_t last_number = 0;  // rows up to this one are of the deleted topic
    std::string next_group;
  };
  using Rows = absl::btree_map<Key, Numbered, Order>;  // by topic and group
  using Entry = typename Rows::value_type;
  static constexpr size_t kVisitsPerRemoval = 4;

  bool IsForgotten(const Entry& entry) const {
    const auto sweep = forgotten_.find(entry.first.first);
    return sweep != forgotten_.end() && entry.second.number <= sweep->second.last_number;
  }
  void Remove(typename Rows::iterator entry) {
    common::CountVisits(kVisitsPerRemoval);
    const auto& [topic, group] = entry->first;
    if (removed_ != nullptr) removed_(topic, group, entry->second.row);
    topics_of_groups_.erase(Names(group, topic));
    rows_.erase(entry);
  }

  Removed removed_;
  Rows rows_;
  absl::btree_set<Key, Order> topics_of_groups_;   // the keys of `rows_`, with the group first
  absl::btree_map<std::string, Sweep> forgotten_;  // by topic
  uint64_t last_number_ = 0;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_API_COUNTS_BY_GROUP_H_
