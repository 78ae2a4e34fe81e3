// The parts of TopicMoves and AutoCreate for a topic that the offset service knows under another id.
#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/broker/delivery/topic_moves.h"
#include "services/broker/merging/twin_settings.h"
#include "services/broker/state/records.h"

namespace fulmar::broker {

// The authority's topic is the present one. But its limits remove nothing that was sent under others.
index::TopicDefinition TopicMoves::SetLike(const index::TopicDefinition& of_authority, index::TopicDefinition own,
                                           absl::Duration usual_retention) {
  own.dedup_window = of_authority.dedup_window;
  own.quota = of_authority.quota;
  return KeepingWhatEitherKeeps(std::move(own), of_authority, usual_retention);
}

absl::Status TopicMoves::TwinProblem(const Topic& topic, const index::TopicDefinition& of_authority) {
  return absl::FailedPreconditionError(
      absl::StrCat("this shard keeps messages of topic '", of_authority.name, "' under the id ",
                   topic.definition.topic_id, ", and the offset service knows it under ", of_authority.topic_id,
                   ". Consumers get both, but in no common order, and those here may come again after a restart. Here, "
                   "`topic update` can raise a limit but not lower it. Deleting the topic deletes both. See \"A topic "
                   "with two ids\" in docs/repair.md"));
}

absl::Duration TopicMoves::Outrank(const Topic& topic, const index::TopicDefinition& of_authority, Leaving& leaving) {
  if (topic.definition.version <= of_authority.version) {  // it was changed after the authority had lost this one
    index::TopicDefinition raised =
        KeepingWhatEitherKeeps(topic.definition, of_authority, context_.options.retention_time);
    raised.version = of_authority.version + 1;
    FULMAR_LOG(
        kWarn, "topic_change_overruled",
        {{"shard", context_.options.name},
         {"topic", raised.name},
         {"effect", "the offset service had an earlier topic of this name; of its changes, only higher limits stay"}});
    definitions_.LogOwn(std::move(raised));
    return kInAMoment;
  }
  const absl::Duration now = context_.env.clock.Steady();
  if (now < leaving.next_join) return kLookPeriod;
  leaving.next_join = now + kLookPeriod;
  definitions_.GiveBack({.topics = {topic.definition}, .groups = {}});
  return kLookPeriod;
}

// In one record, so that consumers never hear that the topic does not exist.
void AutoCreate::Replace(const Topic& own, const index::TopicDefinition& of_authority) {
  const std::string name = own.definition.name;
  coming_topics_[name].Add(of_authority);
  const auto catch_up = [this, name](absl::StatusOr<index::TopicDefinition> now) {
    const Topic* const topic = context_.state.FindTopic(name);
    if (now.ok() && topic != nullptr && !topic->deleting) Hear(*std::move(now));  // otherwise the watch brings it
  };
  context_.log->Append(
      log::RecordType::kTopicCopy, EncodeTopicCopy(of_authority), log::Durability::kSync, log::AppendClass::kInternal,
      [this, name, catch_up](const absl::StatusOr<log::RecordPlace>& place) {
        OnTopicArrived(name);
        if (!place.ok()) return;  // the next leader tries again
        context_.conflicts.erase(name);
        context_.env.definitions.GetTopic(name, context_.OnShard<absl::StatusOr<index::TopicDefinition>>(catch_up));
      });
}

}  // namespace fulmar::broker
