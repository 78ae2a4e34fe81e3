#ifndef FULMAR_BROKER_GROUPS_ORPHANED_FILTERS_H_
#define FULMAR_BROKER_GROUPS_ORPHANED_FILTERS_H_

#include <cstdint>
#include <deque>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/groups/takers.h"

namespace fulmar::broker {

// The filters of members whose subscription, group or topic was deleted under them. The first member to ask again
// makes all of that anew, and must not skip the messages of one that is still busy. They count only while a
// connected client of the group has not asked, up to ShardOptions::auto_renew_limit.
// Leader only. Crash: they are gone.
class OrphanedFilters {
 public:
  explicit OrphanedFilters(const ShardContext& context) : context_(context) {}

  void Keep(const std::string& group, const std::string& topic, Takers& takers);
  // `takers` are those of a new place.
  void GiveTo(const std::string& group, const std::string& topic, Takers& takers);
  void Clear() {
    kept_.clear();
    by_age_.clear();
  }

 private:
  using Names = std::pair<std::string, std::string>;  // group, topic
  struct Kept {
    int64_t since_ms = 0;
    std::vector<std::pair<Filter, uint64_t>> filters;  // each with Taker::max_bytes
  };
  int64_t OldestMs() const;
  void ForgetOld();

  const ShardContext& context_;
  absl::btree_map<Names, Kept> kept_;
  std::deque<std::pair<int64_t, Names>> by_age_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUPS_ORPHANED_FILTERS_H_
