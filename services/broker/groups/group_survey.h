#ifndef FULMAR_BROKER_GROUPS_GROUP_SURVEY_H_
#define FULMAR_BROKER_GROUPS_GROUP_SURVEY_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/btree_set.h"
#include "absl/functional/any_invocable.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/groups/consumers.h"

namespace fulmar::broker {

// Tells topics that leave the shard which groups could miss their messages. One walk over all groups, in slices, serves
// all topics. It counts only groups that share their messages, and none of the system's.
class GroupSurvey {
 public:
  static constexpr size_t kMostNamed = 64;
  struct Result {
    // They have read nothing on any shard, so nobody knows their topics yet. Those that start earliest, with that time:
    // a topic that has nothing for them has nothing for the others.
    absl::btree_set<std::pair<absl::Time, std::string>> newcomers;
    std::vector<std::string> readers;  // the others, by name
    bool has_more_newcomers = false, has_more_readers = false;
  };

  // `ended`: a walk that took several steps is over.
  GroupSurvey(ShardContext& context, Consumers& consumers, absl::AnyInvocable<void()> ended)
      : context_(context), consumers_(consumers), ended_(std::move(ended)) {}

  // Begins a walk if the result is not current. With few groups, it is afterwards.
  const Result& Get();
  bool is_current() const;
  // Something may have changed. The result of a long walk stays for some seconds, or none would ever be current.
  void Doubt();
  void Stop();

 private:
  ShardContext& context_;
  Consumers& consumers_;
  absl::AnyInvocable<void()> ended_;
  Result result_, next_;
  int64_t current_until_ms_ = INT64_MIN;
  uint64_t groups_added_ = 0;  // ShardState's, when the last walk began
  bool walks_ = false, is_long_ = false;
  Lifetime life_{context_.env.shard};
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUPS_GROUP_SURVEY_H_
