#include "services/broker/progress/topic_readers.h"

#include <algorithm>
#include <utility>

#include "absl/container/btree_set.h"
#include "services/broker/base/slices.h"
#include "services/index/notes/progress_notes.h"

namespace fulmar::broker {
namespace {

constexpr absl::Duration kAskForReadersAgain = absl::Seconds(1);

bool WaitsForReaders(const Topic& topic) {
  return topic.definition.retention.unconsumed > absl::ZeroDuration() && !topic.left && !topic.deleting;
}

// Retries are read from their oldest message anyway.
bool IsAlsoElsewhere(const Topic& topic) {
  const size_t holders = topic.definition.shards.size() + topic.definition.closed.size();
  return holders > 1 && !topic.left && !topic.deleting && !topic.definition.name.starts_with(index::kRetryPrefix);
}

bool NeedsReaders(const Topic& topic) { return WaitsForReaders(topic) || IsAlsoElsewhere(topic); }

}  // namespace

bool TopicReaders::IsNews(ShardState& state, const index::QueueProgress& entry) {
  return index::IsReaderElsewhere(entry) || state.FindGroup(entry.group) == nullptr;
}

void TopicReaders::Start(const Claimed& claimed) {
  // The last leader may have ended between the arrival of a topic and that of its readers.
  for (const auto& [name, topic] : context_.state.topics()) {
    if (IsAlsoElsewhere(*topic) && !consumers_.IsRead(topic->definition.topic_id, [](const auto&) { return true; }))
      consumers_.Arrives(*topic, Consumers::Since::kOldest);
  }
  Take(claimed, Current());
}

void TopicReaders::OnTopics(const std::vector<std::string>& names) {
  for (const std::string& name : names) {
    const Topic* const topic = context_.state.FindTopic(name);
    // By then the other shards have written who has asked them until now.
    if (topic != nullptr && !KnowsAllOf(*topic)) AskAfter(2 * context_.options.progress_flush_interval);
    if (topic == nullptr || !IsAlsoElsewhere(*topic) || HasAskedFor(*topic)) continue;  // retention repeats definitions
    consumers_.Arrives(*topic, Consumers::Since::kNow);
    AskAfter(std::max(kAskForReadersAgain, 2 * context_.options.progress_flush_interval));  // one call for many topics
  }
}

bool TopicReaders::KnowsAllOf(const Topic& topic) const {
  return !topic.definition.deleted && (!WaitsForReaders(topic) || HasAskedFor(topic));
}

bool TopicReaders::HasAskedFor(const Topic& topic) const {
  const auto known = known_.find(topic.definition.topic_id);
  return known != known_.end() && known->second == topic.definition.version;
}

TopicReaders::Versions TopicReaders::Current() const {
  Versions versions;
  for (const auto& [name, topic] : context_.state.topics()) {
    if (NeedsReaders(*topic)) versions[topic->definition.topic_id] = topic->definition.version;
  }
  return versions;
}

void TopicReaders::AskAfter(absl::Duration pause) {
  if (std::exchange(asking_, true)) return;
  life_.After(pause, [this] { Ask(); });
}

void TopicReaders::Ask() {
  auto take = [this, versions = Current()](absl::StatusOr<Claimed> claimed) {
    if (!claimed.ok()) {
      asking_ = false;
      return AskAfter(kAskForReadersAgain);  // ClaimKeeper reacts to a refusal
    }
    auto sift = [this, versions, all = *std::move(claimed), news = Claimed(), at = size_t{0}]() mutable {
      for (const common::SliceBudget budget; at < all.size(); ++at) {
        if (budget.spent()) return false;
        common::CountVisits(1);
        if (IsNews(context_.state, all[at])) news.push_back(std::move(all[at]));
      }
      common::Discard(all, context_.env.reader);
      asking_ = false;
      Take(news, std::move(versions));
      return true;
    };
    Slices::Run(context_, life_.watch(), common::Work::kGroups, std::move(sift));
  };
  if (!context_.MayServe()) return take(absl::UnavailableError("another replica may lead"));
  context_.env.progress.ReadAll(context_.Self(), context_.term,
                                life_.OnShard<absl::StatusOr<Claimed>>(std::move(take)));
}

void TopicReaders::Take(const Claimed& claimed, Versions asked_for) {
  known_ = std::move(asked_for);
  absl::btree_set<std::string> unknown_groups;
  for (const index::QueueProgress& entry : claimed) {
    Topic* const topic = context_.state.FindTopic(entry.topic_id);
    if (topic == nullptr || !NeedsReaders(*topic) || index::IsHiddenName(entry.group)) continue;
    Group* const group = context_.state.FindGroup(entry.group);
    if (group == nullptr) {
      known_.erase(entry.topic_id);
      unknown_groups.insert(entry.group);
    } else if (index::IsReaderElsewhere(entry)) {
      GivePlace(*group, *topic, entry);
    }
  }
  for (const auto& [name, topic] : context_.state.topics()) {
    if (!NeedsReaders(*topic) || HasAskedFor(*topic)) consumers_.Arrived(topic->definition.topic_id);
  }
  // The watch may have passed over them at a change of leader.
  for (const std::string& group : unknown_groups) definitions_.WithCurrentGroup(group, [](const auto&) {});
  if (known_ != Current()) AskAfter(kAskForReadersAgain);
}

void TopicReaders::GivePlace(Group& group, Topic& topic, const index::QueueProgress& elsewhere) {
  const auto* const stored = context_.state.subscriptions().Find({group.definition.name, topic.definition.topic_id});
  if (stored != nullptr && stored->removed) return;  // the other shard has not heard of that yet
  const Subscription* const added = consumers_.AddReader(group, topic, elsewhere);
  if (added == nullptr) return;
  // The next leader would find a group's start again, but not that of a broadcast client.
  for (const auto& queue : added->queues())
    added->instance == nullptr ? flusher_.MarkInBackground(*queue) : flusher_.MarkChanged(*queue);
}

}  // namespace fulmar::broker
