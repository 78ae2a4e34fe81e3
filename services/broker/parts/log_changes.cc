#include "services/broker/parts/log_changes.h"

#include <algorithm>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/broker/base/slices.h"
#include "services/broker/retention/inherited_times.h"
#include "services/broker/state/records.h"
#include "services/common/base/errors.h"

namespace fulmar::broker {

void LogChanges::TellRules() {
  if (!changes_.deleted_topics.empty()) EndDeletedTopics();
  for (const std::string& name : changes_.deleted_groups) EndDeletedGroup(name);
  for (const index::SubscriptionId& id : changes_.removed_subscriptions) EndSubscription(id);
  // Also while the progress is being adopted, which takes many steps.
  if (phase_ == Phase::kServing || phase_.Claims(context_.term)) {
    const auto with_receives = [this] { return rules_.delivery.Subscriptions(); };
    const auto end = [this](const std::vector<uint64_t>& outdated) {
      rules_.delivery.EndOf(outdated, errors::MessageNotFound("the order or the mode of the group was changed"));
    };
    rules_.consumers.Follow(changes_, {.subscriptions = with_receives, .end = end});
  }
  if (phase_ == Phase::kServing) {
    for (const auto& [queue, from] : changes_.moved) rules_.removals.OnMoved(*queue, from);
    rules_.duties()->retry_owners.OnChanges(changes_);
    if (!changes_.subscriptions.empty()) rules_.duties()->returning_retries.OnSubscriptions(changes_.subscriptions);
    if (!changes_.renamed_topics.empty() || !changes_.renamed_groups.empty()) ResumeUndeleted();
    for (const auto& [line, due] : changes_.held) {
      if (line == HeldLine::kTimers) rules_.duties()->timers.Add(due);
      if (line == HeldLine::kHalves) rules_.duties()->transaction_checks.Add(due);
    }
    if (!changes_.topics.empty() || !changes_.groups.empty()) {
      rules_.duties()->readers.OnTopics(changes_.topics);
      rules_.duties()->progress_copies.OnTopics(changes_.topics);
      rules_.duties()->claim_keeper.OnTopics(changes_.topics);
      rules_.duties()->retention.OnRulesChanged(changes_.retention);
      rules_.moves.OnTopics(changes_.topics);
      rules_.capacity.OnTopics(changes_.topics);
    }
  }
  if (phase_.ServesGroups()) {
    for (const std::string& name : changes_.groups) {  // it may have been resumed
      rules_.delivery.WakeGroup(name);
      rules_.pulls.WakeGroup(name);
    }
    if (!changes_.groups.empty()) rules_.member_queues.OnGroupsChanged();
    rules_.subscriptions.OnChanges(changes_);
    NoteInheritedTimes(context_, rules_.consumers, changes_);
    uint32_t woken = 0;
    for (const Queue* queue : changes_.grown) {
      if (queue->id.topic_id == woken) continue;  // waking twice costs little; runs of one topic are the rule
      woken = queue->id.topic_id;
      rules_.delivery.WakeTopic(woken);
    }
    rules_.pulls.Wake(changes_.grown);
  }
}

void LogChanges::EndDeletedTopics() {
  for (const auto& [name, topic_id] : changes_.deleted_topics) {
    const bool is_kept = std::ranges::count(changes_.renamed_topics, topic_id) > 0;
    rules_.consumers.RemoveTopic(topic_id, name, is_kept ? Consumers::Progress::kKept : Consumers::Progress::kEnds);
    // Its subscriptions are dropped in slices, but what is under way in them ends now.
    const auto of_the_topic = [this](std::vector<uint64_t> ids) {
      std::erase_if(ids, [this](uint64_t id) { return rules_.consumers.Find(id) != nullptr; });
      return ids;
    };
    rules_.member_queues.OnDeleted(of_the_topic(rules_.member_queues.Subscriptions()),
                                   MemberQueues::Deleted::kTopicOrSubscription);
    rules_.delivery.EndOf(of_the_topic(rules_.delivery.Subscriptions()),
                          context_.state.FindTopic(name) != nullptr
                              ? errors::MessageNotFound("another topic has the name now")
                              : errors::TopicNotFound(absl::StrCat("topic '", name, "' was deleted")));
    context_.observer().OnTopicDeleted(name);
    if (is_kept && context_.state.FindTopic(topic_id) != nullptr) rules_.consumers.ReturnTopic(topic_id);
  }
  Slices::Run(context_, common::Work::kGroups, [this] { return context_.observer().ForgetSome(); });
}

void LogChanges::EndDeletedGroup(const std::string& name) {
  adoption_.ForgetOwnProgressOf(name);
  const Group* kept = nullptr;
  for (const auto& [from, to] : changes_.renamed_groups) {
    if (from == name) kept = context_.state.FindStoredGroup(to);
  }
  Consumers::Ended ended =
      kept == nullptr ? rules_.consumers.RemoveGroup(name) : rules_.consumers.RenameGroup(name, *kept);
  rules_.member_queues.OnDeleted(ended.subscriptions, MemberQueues::Deleted::kGroup);
  if (kept != nullptr) rules_.member_queues.OnUndeleted(kept->definition.name);
  rules_.delivery.EndOf(ended.subscriptions,
                        errors::ConsumerGroupNotFound(absl::StrCat("group '", name, "' was deleted")));
  rules_.StoreEnd(ended);
  context_.observer().OnGroupDeleted(name);
}

void LogChanges::EndSubscription(const index::SubscriptionId& id) {
  Consumers::Ended ended = rules_.consumers.RemoveSubscription(id);
  rules_.member_queues.OnDeleted(ended.subscriptions, MemberQueues::Deleted::kTopicOrSubscription);
  rules_.delivery.EndOf(ended.subscriptions, errors::MessageNotFound("the subscription was deleted"));
  rules_.StoreEnd(ended);
  if (!ended.freed.empty()) rules_.delivery.WakeGroup(id.group);
}

// The offset service may have lost what belongs to them, and the shard gives back only what is in use.
void LogChanges::ResumeUndeleted() {
  const auto is_topic = [this](uint32_t id) { return context_.state.FindTopic(id) != nullptr; };
  const auto is_group = [](const auto& renamed) { return !index::IsHiddenName(renamed.second); };
  if (std::ranges::none_of(changes_.renamed_topics, is_topic) &&
      std::ranges::none_of(changes_.renamed_groups, is_group))
    return;
  rules_.progress.WriteAll();
  rules_.subscriptions.Compare();
  // This empty record comes behind all notes of skipped retries that are still on their way.
  context_.log->Append(log::RecordType::kProgressBatch, EncodeProgressBatch({}), log::Durability::kSync,
                       log::AppendClass::kInternal, [this](const auto&) {
                         if (rules_.duties() != nullptr) rules_.duties()->returning_retries.Start();
                       });
}

}  // namespace fulmar::broker
