#include "services/admin/dead_letter_retention.h"

#include <algorithm>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/common/log.h"
#include "services/index/inherited_time.h"

namespace fulmar::admin {
namespace {

bool HasATime(const index::Retention& retention) {
  return std::max(retention.time, retention.unconsumed) > absl::ZeroDuration();
}

// Goes through the topics of dead letters one by one. Each pending callback owns it.
class DeadLetterKeeper : public std::enable_shared_from_this<DeadLetterKeeper> {
 public:
  DeadLetterKeeper(index::DefinitionStore& definitions, AdminView& view, Deleted deleted, index::DoneStatus done)
      : definitions_(definitions), view_(view), deleted_(std::move(deleted)), done_(std::move(done)) {}

  // A look at one topic saves most deletions the list of all.
  void Start() {
    definitions_.GetTopic(
        deleted_.group.empty() ? deleted_.topic : absl::StrCat(index::kDeadLetterPrefix, deleted_.group),
        Then(&DeadLetterKeeper::OnFirstLook));
  }

 private:
  template <class T>
  index::Done<T> Then(void (DeadLetterKeeper::*step)(const absl::StatusOr<T>&)) {
    return [self = shared_from_this(), step](const absl::StatusOr<T>& result) { ((*self).*step)(result); };
  }

  void OnFirstLook(const absl::StatusOr<index::TopicDefinition>& topic) {
    if (!topic.ok()) return Finish(absl::IsNotFound(topic.status()) ? absl::OkStatus() : topic.status());
    if (deleted_.group.empty() && !HasATime(topic->retention)) return Finish(absl::OkStatus());
    definitions_.ListTopics(Then(&DeadLetterKeeper::OnTopics));
  }

  void OnTopics(const absl::StatusOr<std::vector<index::TopicDefinition>>& topics) {
    if (!topics.ok()) return Finish(topics.status());
    for (const index::TopicDefinition& topic : *topics) {
      if (HasATime(topic.retention)) retentions_[topic.name] = topic.retention;
      const bool inherits = topic.name.starts_with(index::kDeadLetterPrefix) && topic.retention == index::Retention();
      if (inherits && (deleted_.group.empty() || GroupOf(topic) == deleted_.group)) waiting_.push_back(topic);
    }
    Next();
  }

  void Next() {
    if (waiting_.empty() || retentions_.empty()) return Finish(absl::OkStatus());
    current_ = std::move(waiting_.back());
    waiting_.pop_back();
    view_.DescribeTopic(current_.name, Then(&DeadLetterKeeper::OnDeadLetters));
  }

  void OnDeadLetters(const absl::StatusOr<v1::DescribeTopicResponse>& state) {
    if (!state.ok()) return OnNoDescription(state.status());
    const auto is_empty = [](const v1::QueueState& queue) { return queue.min_offset() == queue.next_offset(); };
    if (std::all_of(state->queues().begin(), state->queues().end(), is_empty)) return Next();
    for (const v1::ShardRetention& shard : state->shard_retentions())
      server_times_[shard.shard()] = absl::Seconds(shard.server_time().seconds());
    view_.DescribeGroup(GroupOf(current_), Then(&DeadLetterKeeper::OnGroup));
  }

  void OnGroup(const absl::StatusOr<v1::DescribeGroupResponse>& group) {
    if (!group.ok()) return OnNoDescription(group.status());
    std::map<std::string, absl::Duration> before, after;  // by shard
    for (const v1::GroupQueueState& queue : group->queues()) {
      const auto found = retentions_.find(queue.topic());
      if (found == retentions_.end()) continue;
      const std::string& shard = queue.shard();
      const absl::Duration time = index::InheritedTime(found->second, server_times_[shard]);
      before[shard] = std::max(before[shard], time);
      after[shard] = std::max(after[shard], Stays(queue.topic()) ? time : absl::ZeroDuration());
      current_.retention.unconsumed = std::max(current_.retention.unconsumed, time);
    }
    if (before == after) return Next();
    definitions_.UpdateTopic(current_, Then(&DeadLetterKeeper::OnUpdated));
  }

  void OnUpdated(const absl::StatusOr<index::TopicDefinition>& topic) {
    if (absl::IsNotFound(topic.status())) return Next();
    if (!topic.ok()) return Finish(topic.status());
    FULMAR_LOG(kInfo, "dead_letters_keep_their_retention",
               {{"topic", topic->name}, {"time", absl::FormatDuration(topic->retention.unconsumed)}});
    // A shard that describes a topic has fetched its definition.
    view_.DescribeTopic(topic->name, [self = shared_from_this()](const auto& /*description*/) { self->Next(); });
  }

  // Each further topic would wait for the same shard.
  void OnNoDescription(const absl::Status& status) {
    if (absl::IsNotFound(status)) return Next();
    FULMAR_LOG(kWarn, "dead_letters_may_lose_their_retention", {{"topic", current_.name}, {"error", status}});
    Finish(absl::OkStatus());
  }

  static std::string GroupOf(const index::TopicDefinition& dead_letters) {
    return dead_letters.name.substr(index::kDeadLetterPrefix.size());
  }
  bool Stays(const std::string& topic) const { return deleted_.group.empty() && topic != deleted_.topic; }
  void Finish(absl::Status status) { std::move(done_)(std::move(status)); }

  index::DefinitionStore& definitions_;
  AdminView& view_;
  const Deleted deleted_;
  index::DoneStatus done_;
  std::map<std::string, index::Retention> retentions_;  // of the topics that have a time
  std::map<std::string, absl::Duration> server_times_;  // by shard
  std::vector<index::TopicDefinition> waiting_;
  index::TopicDefinition current_;
};

}  // namespace

void KeepDeadLetters(index::DefinitionStore& definitions, AdminView& view, Deleted deleted, index::DoneStatus done) {
  std::make_shared<DeadLetterKeeper>(definitions, view, std::move(deleted), std::move(done))->Start();
}

}  // namespace fulmar::admin
