// What follows when the log says that a topic or group has lost its name, or has come back.
#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/broker/base/slices.h"
#include "services/broker/shard_impl.h"
#include "services/broker/state/records.h"
#include "services/common/base/errors.h"

namespace fulmar::broker {

void ShardImpl::EndDeletedTopics() {
  for (const auto& [name, topic_id] : changes_.deleted_topics) {
    const bool is_kept = std::ranges::count(changes_.renamed_topics, topic_id) > 0;
    consumers_.RemoveTopic(topic_id, name, is_kept ? Consumers::Progress::kKept : Consumers::Progress::kEnds);
    if (is_kept) context_.conflicts.erase(name);
    // Its subscriptions are dropped in slices, but what is under way in them ends now.
    const auto of_the_topic = [this](std::vector<uint64_t> ids) {
      std::erase_if(ids, [this](uint64_t id) { return consumers_.Find(id) != nullptr; });
      return ids;
    };
    member_queues_.OnDeleted(of_the_topic(member_queues_.Subscriptions()), MemberQueues::Deleted::kTopicOrSubscription);
    delivery_.EndOf(of_the_topic(delivery_.Subscriptions()),
                    context_.state.FindTopic(name) != nullptr
                        ? errors::MessageNotFound("another topic has the name now")
                        : errors::TopicNotFound(absl::StrCat("topic '", name, "' was deleted")));
    context_.observer().OnTopicDeleted(name);
    if (is_kept && context_.state.FindTopic(topic_id) != nullptr) consumers_.ReturnTopic(topic_id);
  }
  Slices::Run(context_, common::Work::kGroups, [this] { return context_.observer().ForgetSome(); });
}

void ShardImpl::EndDeletedGroup(const std::string& name) {
  own_progress_.erase(own_progress_.lower_bound({name, 0, ""}), own_progress_.lower_bound({name + '\0', 0, ""}));
  const Group* kept = nullptr;
  for (const auto& [from, to] : changes_.renamed_groups) {
    if (from == name) kept = context_.state.FindStoredGroup(to);
  }
  Consumers::Ended ended = kept == nullptr ? consumers_.RemoveGroup(name) : consumers_.RenameGroup(name, *kept);
  member_queues_.OnDeleted(ended.subscriptions, MemberQueues::Deleted::kGroup);
  if (kept != nullptr) member_queues_.OnUndeleted(kept->definition.name);
  delivery_.EndOf(ended.subscriptions, errors::ConsumerGroupNotFound(absl::StrCat("group '", name, "' was deleted")));
  StoreEnd(ended);
  context_.observer().OnGroupDeleted(name);
}

// If the log refuses the copies, the offset service still has all but the last acknowledgements.
void ShardImpl::StoreEnd(Consumers::Ended& ended) {
  constexpr size_t kRecordBytes = 256 << 10;
  if (!ServesGroups()) return;
  progress_.Forget(std::move(ended.forget));
  for (auto copy = ended.kept.begin(); copy != ended.kept.end();) {
    std::vector<std::string> entries;
    for (size_t bytes = 0; copy != ended.kept.end() && bytes < kRecordBytes; ++copy)
      bytes += entries.emplace_back(index::Encode(*copy)).size();
    log_->Append(log::RecordType::kProgressBatch, EncodeProgressBatch(entries), log::Durability::kSync,
                 log::AppendClass::kInternal, [](const auto&) {});
  }
}

// The offset service may have lost what belongs to them, and the shard gives back only what is in use.
void ShardImpl::ResumeUndeleted() {
  const auto is_topic = [this](uint32_t id) { return context_.state.FindTopic(id) != nullptr; };
  const auto is_group = [](const auto& renamed) { return !index::IsHiddenName(renamed.second); };
  if (std::ranges::none_of(changes_.renamed_topics, is_topic) &&
      std::ranges::none_of(changes_.renamed_groups, is_group))
    return;
  progress_.WriteAll();
  subscriptions_.Compare();
  // This empty record comes behind all notes of skipped retries that are still on their way.
  log_->Append(log::RecordType::kProgressBatch, EncodeProgressBatch({}), log::Durability::kSync,
               log::AppendClass::kInternal, [this](const auto&) {
                 if (duties_ != nullptr) duties_->returning_retries.Start();
               });
}

}  // namespace fulmar::broker
