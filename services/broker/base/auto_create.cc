#include "services/broker/base/auto_create.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/broker/base/outdated_deletion.h"
#include "services/broker/state/records.h"
#include "services/common/base/errors.h"
#include "services/common/base/status_fields.h"
#include "services/common/monitoring/log.h"
#include "services/index/group_topics.h"

namespace fulmar::broker {
namespace {

constexpr absl::Duration kDeletionRetry = absl::Seconds(1);
constexpr absl::Duration kWatchAgainAfter = absl::Seconds(5);  // a new watch repeats all definitions
// How long the watch may take to bring what an answer has told already.
constexpr absl::Duration kNewsPause = absl::Milliseconds(50);
constexpr int kNewsPauses = 40;
// A shard hears of a new topic within this time.
constexpr absl::Duration kNewTopicFor = absl::Seconds(5);

// What the log's refusal means to a client.
absl::Status AppendError(const absl::Status& status) {
  if (absl::IsResourceExhausted(status)) return errors::TooManyRequests(status.message());
  if (absl::IsDataLoss(status)) return errors::InternalServerError(status.message());
  return errors::HaNotAvailable(status.message());
}

absl::Status StoreError(std::string_view what, std::string_view name, const absl::Status& status) {
  // The store's own word on names and limits reaches the client as it is.
  if (absl::IsInvalidArgument(status) || absl::IsPermissionDenied(status) || absl::IsResourceExhausted(status)) return status;
  return errors::HaNotAvailable(absl::StrCat(what, " '", name, "' cannot be looked up: ", status.message()));
}

absl::Status DeletionNotHeard(std::string_view what, std::string_view name) {
  return errors::HaNotAvailable(absl::StrCat("the offset service does not know ", what, " '", name, "', but has not told this shard to delete it"));
}

// True when what was copied is to be deleted: the record that says so is on its way behind the copy.
template <class Definition>
bool Arrived(ComingByName<Definition>& coming, const std::string& name) {
  const auto it = coming.find(name);
  const bool deleted = it->second.deleted;
  if (--it->second.copies == 0) coming.erase(it);
  return deleted;
}

template <class Definition, class Known>
const Definition* NewestCopy(const ComingByName<Definition>& coming, const std::string& name, const Known* known) {
  if (const auto it = coming.find(name); it != coming.end()) return it->second.deleted ? nullptr : &it->second.last;
  return known == nullptr || known->deleting ? nullptr : &known->definition;
}

absl::Status OnOtherShards(const index::TopicDefinition& topic, const std::string& shard) {
  return WithReason(errors::TopicNotFound(absl::StrCat("topic '", topic.name, "' is not on shard '", shard, "', but on '", absl::StrJoin(topic.shards, "', '"), "'")),
                    Reason::kTopicOnOtherShards);
}

}  // namespace

void AutoCreate::Start() {
  names_.Start();
  Watch();
}

void AutoCreate::Watch() {
  // All deletions: this shard may have newer definitions from a time in which the authority had lost them.
  watch_ = context_.env.definitions.WatchDefinitions(
      0, context_.OnShardRepeatedly<index::DefinitionEvent>([this](index::DefinitionEvent event) {
        OnEvent(std::move(event));
      }));
}

absl::AnyInvocable<void(absl::Status) &&> AutoCreate::WatchAgainIfRefused() {
  return [this](const absl::Status& copied) {
    const bool may_pass = absl::IsResourceExhausted(copied) || absl::IsUnavailable(copied);
    if (!may_pass || watch_ == nullptr || std::exchange(watches_again_soon_, true)) return;
    context_.After(kWatchAgainAfter, [this] {
      watches_again_soon_ = false;
      if (watch_ != nullptr) Watch();
    });
  };
}

const index::TopicDefinition* AutoCreate::NewestTopic(const std::string& name) const {
  const auto known = context_.state.topics().find(name);
  return names_.IsChangingTopic(name) ? nullptr : NewestCopy(coming_topics_, name, known == context_.state.topics().end() ? nullptr : known->second.get());
}

const index::GroupDefinition* AutoCreate::NewestGroup(const std::string& name) const {
  return names_.IsChangingGroup(name) ? nullptr : NewestCopy(coming_groups_, name, context_.state.FindStoredGroup(name));
}

void AutoCreate::Stop(const absl::Status& why) {
  watch_.reset();
  names_.Stop(why);
  for (auto& [name, waiting] : std::exchange(waiting_topics_, {})) {
    for (UseTopic& use : waiting.uses) std::move(use)(why);
  }
  for (auto& [name, waiting] : std::exchange(waiting_groups_, {})) {
    for (UseGroup& use : waiting.uses) std::move(use)(why);
  }
}

void AutoCreate::WithTopic(const std::string& name, index::MayCreate may_create, UseTopic use) {
  // The topics of a group are the server's own, and their consumers may start before the first message.
  const bool has_right = HasRight(may_create) || context_.state.FindGroup(std::string(index::GroupOfTopic(name))) != nullptr;
  ResolveTopic(name, has_right ? Creation::kAsAllowed : Creation::kLacksRight, std::move(use));
}

void AutoCreate::WithDeadLetterTopic(const std::string& group, UseTopic use) {
  ResolveTopic(index::DeadLetterTopicOf(group), Creation::kAlways, std::move(use));
}

void AutoCreate::WithRetryTopic(const std::string& group, UseTopic use) {
  ResolveTopic(absl::StrCat(kRetryPrefix, group), Creation::kAlways, std::move(use));
}

void AutoCreate::WithCurrentTopic(const std::string& name, UseTopic use) { WithCurrentTopic(name, kNewsPauses, std::move(use)); }

void AutoCreate::WithCurrentTopic(const std::string& name, int pauses, UseTopic use) {
  const auto answer = [this, name](UseTopic waiting, const absl::Status& status) {
    Topic* topic = context_.state.FindTopic(name);
    if (topic != nullptr && !topic->deleting) return std::move(waiting)(topic);
    std::move(waiting)(status.ok() ? errors::TopicNotFound(absl::StrCat("topic '", name, "' does not exist")) : status);
  };
  context_.env.definitions.GetTopic(
      name, context_.OnShard<absl::StatusOr<index::TopicDefinition>>([this, name, pauses, answer, use = std::move(use)](absl::StatusOr<index::TopicDefinition> topic) mutable {
        const auto pause = [&] {
          context_.After(kNewsPause, [this, name, pauses, use = std::move(use)]() mutable { WithCurrentTopic(name, pauses - 1, std::move(use)); });
        };
        const Topic* known = context_.state.FindTopic(name);
        if (absl::IsNotFound(topic.status())) {
          if (known != nullptr && pauses > 0) return pause();
          if (known != nullptr && !known->deleting) return std::move(use)(DeletionNotHeard("topic", name));
          return std::move(use)(errors::TopicNotFound(absl::StrCat("topic '", name, "' does not exist")));
        }
        if (!topic.ok()) return answer(std::move(use), StoreError("topic", name, topic.status()));
        const bool news = known == nullptr || known->definition.version < topic->version;
        if (known == nullptr && !HeldHere(*topic)) return answer(std::move(use), OnOtherShards(*topic, context_.options.name));
        if (!news || !HeldHere(*topic)) return answer(std::move(use), absl::OkStatus());
        if (known != nullptr && known->definition.topic_id != topic->topic_id && !known->deleting && pauses > 0) return pause();  // made again just now
        CopyAnswer({.kind = index::DefinitionEvent::kTopic, .topic = *topic}, [answer, use = std::move(use)](const absl::Status& status) mutable { answer(std::move(use), status); });
      }));
}

void AutoCreate::WithCurrentGroup(const std::string& name, UseGroup use) { WithCurrentGroup(name, kNewsPauses, std::move(use)); }

void AutoCreate::WithCurrentGroup(const std::string& name, int pauses, UseGroup use) {
  const auto answer = [this, name](UseGroup waiting, const absl::Status& status) {
    Group* group = context_.state.FindGroup(name);
    if (group != nullptr && !group->deleting) return std::move(waiting)(group);
    std::move(waiting)(status.ok() ? errors::ConsumerGroupNotFound(absl::StrCat("group '", name, "' does not exist")) : status);
  };
  context_.env.definitions.GetGroup(
      name, context_.OnShard<absl::StatusOr<index::GroupDefinition>>([this, name, pauses, answer, use = std::move(use)](absl::StatusOr<index::GroupDefinition> group) mutable {
        const auto pause = [&] {
          context_.After(kNewsPause, [this, name, pauses, use = std::move(use)]() mutable { WithCurrentGroup(name, pauses - 1, std::move(use)); });
        };
        const Group* known = context_.state.FindGroup(name);
        if (absl::IsNotFound(group.status())) {
          if (known != nullptr && pauses > 0) return pause();
          if (known != nullptr && !known->deleting) return std::move(use)(DeletionNotHeard("group", name));
          return std::move(use)(errors::ConsumerGroupNotFound(absl::StrCat("group '", name, "' does not exist")));
        }
        if (!group.ok()) return answer(std::move(use), StoreError("group", name, group.status()));
        if (known != nullptr && known->definition.version >= group->version) return answer(std::move(use), absl::OkStatus());
        if (known != nullptr && known->definition.created != group->created && !known->deleting && pauses > 0) return pause();  // made again just now
        CopyAnswer({.kind = index::DefinitionEvent::kGroup, .group = *group}, [answer, use = std::move(use)](const absl::Status& status) mutable { answer(std::move(use), status); });
      }));
}

void AutoCreate::ResolveTopic(const std::string& name, Creation creation, UseTopic use) {
  // Dead letters in a topic that has left this shard would never be found.
  if (Topic* topic = context_.state.FindTopic(name); topic != nullptr && !(topic->left && creation == Creation::kAlways)) {
    if (topic->deleting) return std::move(use)(errors::TopicNotFound(absl::StrCat("topic '", name, "' is being deleted")));
    return std::move(use)(topic);
  }
  if (creation != Creation::kAlways) {
    if (absl::Status status = index::CheckTopicName(name); !status.ok()) return std::move(use)(status);
  }
  WaitingForName<UseTopic>& waiting = waiting_topics_[name];
  waiting.creation = std::max(waiting.creation, creation);
  waiting.uses.push_back(std::move(use));
  if (waiting.uses.size() > 1) return;
  context_.env.definitions.GetTopic(
      name, context_.OnShard<absl::StatusOr<index::TopicDefinition>>([this, name](absl::StatusOr<index::TopicDefinition> topic) {
        OnTopic(name, /*made=*/false, std::move(topic));
      }));
}

void AutoCreate::OnTopic(const std::string& name, bool made, absl::StatusOr<index::TopicDefinition> topic, bool joined) {
  if (!waiting_topics_.contains(name)) return;  // stopped meanwhile
  const Creation creation = waiting_topics_.at(name).creation;
  if (absl::IsNotFound(topic.status()) && !made) {
    if (creation != Creation::kAlways && !context_.options.auto_create_topics) {
      return AnswerTopic(name, errors::TopicNotFound(absl::StrCat("topic '", name, "' does not exist")));
    }
    if (creation == Creation::kLacksRight) return AnswerTopic(name, index::TopicNeedsCreating(name));
    index::TopicDefinition wanted = index::DefaultTopic(name, context_.options.auto_create_queues);
    auto ensured = context_.OnShard<absl::StatusOr<index::TopicDefinition>>([this, name](absl::StatusOr<index::TopicDefinition> answer) {
      OnTopic(name, /*made=*/true, std::move(answer));
    });
    if (creation == Creation::kAlways) return context_.env.definitions.EnsureTopic(std::move(wanted), std::move(ensured));
    return context_.env.definitions.AutoCreateTopic(std::move(wanted), std::move(ensured));
  }
  if (absl::IsNotFound(topic.status()) && creation != Creation::kAlways) return AnswerTopic(name, topic.status());  // it was deleted
  if (!topic.ok()) return AnswerTopic(name, StoreError("topic", name, topic.status()));
  // A dead-letter topic may be older than this shard.
  if (!HeldHere(*topic) && creation == Creation::kAlways && !joined) return JoinTopic(name, *topic);
  if (!HeldHere(*topic)) return AnswerTopic(name, OnOtherShards(*topic, context_.options.name));
  if (made) FULMAR_LOG(kInfo, "topic_created", {{"topic", name}, {"queues", topic->queues}});
  CopyAnswer({.kind = index::DefinitionEvent::kTopic, .topic = *topic}, [this, name](const absl::Status& status) { AnswerTopic(name, status); });
}

void AutoCreate::JoinTopic(const std::string& name, const index::TopicDefinition& topic) {
  context_.env.definitions.ReportHolder(
      {.shard = context_.options.name, .topic_id = topic.topic_id, .what = index::HolderReport::What::kHolds, .ends = {}},
      context_.OnShard<absl::StatusOr<index::TopicDefinition>>([this, name](absl::StatusOr<index::TopicDefinition> updated) {
        OnTopic(name, /*made=*/true, std::move(updated), /*joined=*/true);
      }));
}

void AutoCreate::AnswerTopic(const std::string& name, const absl::Status& status) {
  auto it = waiting_topics_.find(name);
  if (it == waiting_topics_.end()) return;
  std::vector<UseTopic> waiting = std::move(it->second.uses);
  waiting_topics_.erase(it);
  for (UseTopic& use : waiting) {
    Topic* topic = status.ok() ? context_.state.FindTopic(name) : nullptr;
    if (topic != nullptr && !topic->deleting) {
      std::move(use)(topic);
    } else {
      std::move(use)(status.ok() ? errors::TopicNotFound(absl::StrCat("topic '", name, "' was deleted")) : status);
    }
  }
}

void AutoCreate::WithGroup(const std::string& name, index::MayCreate may_create, UseGroup use) {
  // The watch may bring a new group before the answer does. A later call must not overtake those that wait for that.
  if (Group* group = context_.state.FindGroup(name); group != nullptr && !waiting_groups_.contains(name)) {
    if (group->deleting) {
      return std::move(use)(errors::ConsumerGroupNotFound(absl::StrCat("group '", name, "' is being deleted")));
    }
    return std::move(use)(group);
  }
  if (absl::Status status = index::CheckGroupName(name); !status.ok()) return std::move(use)(status);
  WaitingForName<UseGroup>& waiting = waiting_groups_[name];
  if (HasRight(may_create)) waiting.creation = Creation::kAsAllowed;
  waiting.uses.push_back(std::move(use));
  if (waiting.uses.size() > 1) return;
  context_.env.definitions.GetGroup(
      name, context_.OnShard<absl::StatusOr<index::GroupDefinition>>(
                [this, name](absl::StatusOr<index::GroupDefinition> group) { OnGroup(name, /*made=*/false, std::move(group)); }));
}

void AutoCreate::OnGroup(const std::string& name, bool made, absl::StatusOr<index::GroupDefinition> group) {
  if (!waiting_groups_.contains(name)) return;
  if (absl::IsNotFound(group.status()) && !made) {
    if (!context_.options.auto_create_groups) {
      return AnswerGroup(name, errors::ConsumerGroupNotFound(absl::StrCat("group '", name, "' does not exist")));
    }
    if (waiting_groups_.at(name).creation == Creation::kLacksRight) return AnswerGroup(name, index::GroupNeedsCreating(name));
    index::GroupDefinition wanted;
    wanted.name = name;
    context_.env.definitions.AutoCreateGroup(
        std::move(wanted), context_.OnShard<absl::StatusOr<index::GroupDefinition>>(
                               [this, name](absl::StatusOr<index::GroupDefinition> ensured) { OnGroup(name, /*made=*/true, std::move(ensured)); }));
    return;
  }
  if (!group.ok()) return AnswerGroup(name, StoreError("group", name, group.status()));
  if (made) FULMAR_LOG(kInfo, "group_created", {{"group", name}});
  CopyAnswer({.kind = index::DefinitionEvent::kGroup, .group = *group}, [this, name](const absl::Status& status) { AnswerGroup(name, status); });
}

void AutoCreate::AnswerGroup(const std::string& name, const absl::Status& status) {
  auto it = waiting_groups_.find(name);
  if (it == waiting_groups_.end()) return;
  std::vector<UseGroup> waiting = std::move(it->second.uses);
  waiting_groups_.erase(it);
  for (UseGroup& use : waiting) {
    Group* group = status.ok() ? context_.state.FindGroup(name) : nullptr;
    if (group != nullptr && !group->deleting) {
      std::move(use)(group);
    } else {
      std::move(use)(status.ok() ? errors::ConsumerGroupNotFound(absl::StrCat("group '", name, "' was deleted")) : status);
    }
  }
}

void AutoCreate::OnEvent(index::DefinitionEvent event) {
  if (watch_ == nullptr) return;  // an event of before Stop()
  names_.Follow(std::move(event), [this](const absl::StatusOr<index::DefinitionEvent*>& named) {
    if (!named.ok()) return WatchAgainIfRefused()(AppendError(named.status()));
    if (*named != nullptr) OnNamedEvent(std::move(**named));
  });
}

void AutoCreate::CopyAnswer(index::DefinitionEvent answer, absl::AnyInvocable<void(absl::Status) &&> done) {
  names_.Follow(std::move(answer), [this, done = std::move(done)](const absl::StatusOr<index::DefinitionEvent*>& named) mutable {
    if (!named.ok()) return std::move(done)(AppendError(named.status()));
    if (*named == nullptr) return std::move(done)(absl::OkStatus());
    if ((*named)->kind == index::DefinitionEvent::kTopic) return Copy(std::move((*named)->topic), std::move(done));
    Copy(std::move((*named)->group), std::move(done));
  });
}

void AutoCreate::OnTopicArrived(const std::string& name) {
  if (Topic* made = context_.state.FindTopic(name); Arrived(coming_topics_, name) && made != nullptr) made->deleting = true;
  names_.Resume();
}

void AutoCreate::OnNamedEvent(index::DefinitionEvent event) {
  switch (event.kind) {
    case index::DefinitionEvent::kTopic: {
      Topic* const known = context_.state.FindTopic(event.topic.name);
      const bool is_news = known == nullptr || known->definition.version < event.topic.version;
      if (is_news && !HeldHere(event.topic)) NoteElsewhere(event.topic);
      if (known != nullptr && !known->deleting && compare_ != nullptr && compare_(*known, event.topic)) return;
      if (is_news && HeldHere(event.topic)) Copy(std::move(event.topic), WatchAgainIfRefused());
      return;
    }
    case index::DefinitionEvent::kTopicDeleted: return DeleteTopic(event.topic);
    case index::DefinitionEvent::kGroup: {
      const Group* known = context_.state.FindGroup(event.group.name);
      if (known != nullptr && known->definition.version >= event.group.version) return;
      return Copy(event.group, WatchAgainIfRefused());
    }
    case index::DefinitionEvent::kGroupDeleted: return DeleteGroup(event.group);
    case index::DefinitionEvent::kSubscription: return Copy(event.subscription, WatchAgainIfRefused());
    case index::DefinitionEvent::kFormat: return RaiseFormat(event.format_version);
    case index::DefinitionEvent::kAllNamed: return;
  }
}

void AutoCreate::RaiseFormat(uint32_t version) {
  if (version <= context_.state.format_version() || version > kNewestFormatVersion) return;  // for the latter, the claim is refused
  context_.log->Append(log::RecordType::kShardFormat, index::EncodeFormatRecord(version), log::Durability::kSync, log::AppendClass::kInternal,
                       [this, version, term = context_.term](const absl::StatusOr<log::RecordPlace>& place) {
                         if (place.ok()) return;
                         context_.After(kDeletionRetry, [this, version, term] {
                           if (watch_ != nullptr && context_.term == term) RaiseFormat(version);
                         });
                       });
}

// An authority that has lost a subscription lets it be made again, or knows only its predecessor. A shard that knows better gives that back.
void AutoCreate::Copy(const index::SubscriptionDefinition& subscription, absl::AnyInvocable<void(absl::Status) &&> done) {
  const index::SubscriptionDefinition* const known = context_.state.subscriptions().Find(subscription.id());
  if (known != nullptr && known->version >= subscription.version) return std::move(done)(absl::OkStatus());
  // A service with older data has the subscriptions of another group under this name.
  const index::GroupDefinition* const newest = NewestGroup(subscription.group);
  if (newest == nullptr || newest->created != subscription.group_created) return std::move(done)(absl::OkStatus());
  const Group* const group = context_.state.FindGroup(subscription.group);
  if (known == nullptr || group == nullptr || group->deleting) return Log(subscription, std::move(done));
  index::SubscriptionDefinition merged = index::Merge(group->definition, *known, subscription);
  if (merged.start != subscription.start || merged.created != subscription.created) {
    ++merged.version;  // above the authority's, so that the next comparison repeats this if it gets lost
    context_.env.definitions.PutSubscription(merged, [](const auto&) {});
  }
  Log(merged, std::move(done));
}

void AutoCreate::Log(const index::SubscriptionDefinition& subscription, absl::AnyInvocable<void(absl::Status) &&> done) {
  // A new group of that name has another time of creation, and its subscriptions follow the deletion.
  const Group* const group = context_.state.FindGroup(subscription.group);
  const bool of_new_group = group != nullptr && group->definition.created != subscription.group_created;
  if (context_.state.IsEnding(subscription.id()) && !of_new_group) return std::move(done)(absl::OkStatus());
  ++coming_subscriptions_;
  context_.log->Append(log::RecordType::kSubscriptionCopy, index::Encode(subscription), log::Durability::kSync, log::AppendClass::kInternal,
                       [this, done = std::move(done)](const absl::StatusOr<log::RecordPlace>& place) mutable {
                         --coming_subscriptions_;
                         std::move(done)(place.ok() ? absl::OkStatus() : AppendError(place.status()));
                       });
}

// From here on nothing is appended to the topic, so that its last message stands before its deletion in the log.
void AutoCreate::DeleteTopic(const index::TopicDefinition& gone) {
  Topic* topic = context_.state.FindTopic(gone.name);
  const bool known = topic != nullptr && IsMeantBy(gone, *topic);
  const bool is_old_news = gone.version <= context_.state.definitions_version() && context_.state.subscriptions().OfTopic(gone.topic_id).empty();
  if (!known && is_old_news && !coming_topics_.contains(gone.name)) return;  // the watch repeats all deletions
  const auto coming = coming_topics_.find(gone.name);
  if (coming != coming_topics_.end() && coming->second.last.version <= gone.version) {
    coming->second.deleted = true;  // its copy is applied before the record that is appended now
  } else if (known ? topic->deleting : coming_subscriptions_ == 0 && context_.state.subscriptions().OfTopic(gone.topic_id).empty()) {
    return;  // the shard also has the subscriptions of topics that are elsewhere
  }
  if (known) {
    topic->deleting = true;
    FULMAR_LOG(kInfo, "topic_deleted_here", {{"shard", context_.options.name}, {"topic", gone.name}, {"messages", topic->messages()}});
  }
  AppendDeletion(log::RecordType::kTopicDeleted, EncodeTopicDeleted({known ? topic->definition.topic_id : gone.topic_id, gone.version, gone.name}));
}

void AutoCreate::DeleteGroup(const index::GroupDefinition& gone) {
  Group* group = context_.state.FindGroup(gone.name);
  // A group that was made again has a higher version than the deletion.
  const bool known = group != nullptr && group->definition.version <= gone.version;
  const auto coming = coming_groups_.find(gone.name);
  if (coming != coming_groups_.end() && coming->second.last.version > gone.version) return;
  if (known && !group->deleting && IsDeletionOfGroupOutdated(context_, *group, gone.version, names_.follows_since()))
    return KeepGroup(group->definition, gone.version);
  if (coming != coming_groups_.end()) {
    coming->second.deleted = true;
  } else if (!known || group->deleting) {
    return;
  }
  if (known) {
    FULMAR_LOG(kInfo, "group_deleted_here", {{"shard", context_.options.name}, {"group", gone.name}});
    context_.state.MarkDeleting(*group);
  }
  AppendDeletion(log::RecordType::kGroupDeleted, EncodeGroupDeleted({gone.version, gone.name}));
}

// The group's version follows right after the deletion's, so a group that was created again since then keeps the name.
void AutoCreate::KeepGroup(index::GroupDefinition group, uint64_t deletion) {
  FULMAR_LOG(kWarn, "group_kept",
             {{"shard", context_.options.name},
              {"group", group.name},
              {"why",
               "it was in use, or this shard took messages for it, before the shard heard of its deletion; delete it "
               "again if nobody needs it"}});
  group.version = deletion + 1;
  Copy(group, [this, group](const absl::Status& logged) {
    if (!logged.ok()) return;  // The next leader hears of the deletion again.
    context_.env.definitions.Remind({.topics = {}, .groups = {group}}, context_.OnShard<absl::Status>([this](const absl::Status&) { on_given_back_(); }));
  });
}

// The authority does not say it twice: what the log refuses is repeated as long as this replica leads. The next leader hears of every
// deletion again when it begins to watch.
void AutoCreate::AppendDeletion(log::RecordType type, const std::string& body) {
  context_.log->Append(type, body, log::Durability::kSync, log::AppendClass::kInternal,
                       [this, type, body, term = context_.term](const absl::StatusOr<log::RecordPlace>& place) {
                         if (place.ok()) return;
                         FULMAR_LOG_EVERY(absl::Seconds(10), kWarn, "deletion_not_logged",
                                          {{"shard", context_.options.name}, {"error", place.status()}});
                         context_.After(kDeletionRetry, [this, type, body, term] {
                           if (watch_ != nullptr && context_.term == term) AppendDeletion(type, body);
                         });
                       });
}

void AutoCreate::NoteElsewhere(const index::TopicDefinition& topic) {
  new_elsewhere_[topic.topic_id] = topic.created;
  const absl::Time old = context_.env.clock.Now() - kNewTopicFor;
  while (!new_elsewhere_.empty() && new_elsewhere_.begin()->second < old) new_elsewhere_.erase(new_elsewhere_.begin());
}

void AutoCreate::NoteChangeOfShards(const Topic* known, const index::TopicDefinition& topic) {
  const bool was_here = known != nullptr && known->definition.topic_id == topic.topic_id;
  // A member that starts now may reach the topic's new shard long before this one.
  const bool begins_to_leave = was_here && index::FindClosed(topic, context_.options.name) != nullptr &&
                               index::FindClosed(known->definition, context_.options.name) == nullptr;
  if ((was_here && !known->left && !begins_to_leave) || index::HoldersOf(topic).size() <= 1) return;
  const bool is_new_everywhere = !was_here && !new_elsewhere_.contains(topic.topic_id) && context_.env.clock.Now() - topic.created < kNewTopicFor;
  if (is_new_everywhere) return;
  const int64_t until_ms = context_.members_come_until_ms[topic.topic_id] = context_.NowMs() + absl::ToInt64Milliseconds(context_.options.filter_memory);
  context_.After(context_.options.filter_memory, [this, id = topic.topic_id, until_ms] {
    const auto found = context_.members_come_until_ms.find(id);
    if (found != context_.members_come_until_ms.end() && found->second == until_ms) context_.members_come_until_ms.erase(found);
  });
}

void AutoCreate::KeepEnds(const Topic& known, index::TopicDefinition& topic) const {
  for (index::ClosedShard& closed : topic.closed) {
    if (closed.shard != context_.options.name || !closed.ends.empty()) continue;
    const index::ClosedShard* const before = index::FindClosed(known.definition, closed.shard);
    closed.ends = known.ends.empty() && before != nullptr ? before->ends : known.ends;
  }
}

void AutoCreate::Copy(index::TopicDefinition topic, absl::AnyInvocable<void(absl::Status) &&> done) {
  if (names_.IsChangingTopic(topic.name)) return std::move(done)(errors::HaNotAvailable(absl::StrCat("topic '", topic.name, "' is being deleted")));
  const index::TopicDefinition* const newest = NewestTopic(topic.name);
  if (newest != nullptr && newest->topic_id == topic.topic_id && newest->version > topic.version) topic = *newest;
  const Topic* known = context_.state.FindTopic(topic.name);
  if (known != nullptr && known->definition.topic_id == topic.topic_id) KeepEnds(*known, topic);
  if (known != nullptr && known->definition == topic && !known->deleting) return std::move(done)(absl::OkStatus());
  NoteChangeOfShards(known, topic);
  coming_topics_[topic.name].Add(topic);
  context_.log->Append(log::RecordType::kTopicCopy, EncodeTopicCopy(topic), log::Durability::kSync, log::AppendClass::kInternal,
                       [this, name = topic.name, done = std::move(done)](const absl::StatusOr<log::RecordPlace>& place) mutable {
                         OnTopicArrived(name);
                         std::move(done)(place.ok() ? absl::OkStatus() : AppendError(place.status()));
                       });
}

void AutoCreate::Copy(index::GroupDefinition group, absl::AnyInvocable<void(absl::Status) &&> done) {
  if (const index::GroupDefinition* const newest = NewestGroup(group.name); newest != nullptr && newest->version > group.version) group = *newest;
  const Group* known = context_.state.FindGroup(group.name);
  if (known != nullptr && known->definition == group && !known->deleting) return std::move(done)(absl::OkStatus());
  coming_groups_[group.name].Add(group);
  context_.log->Append(log::RecordType::kGroupCopy, EncodeGroupCopy(group), log::Durability::kSync, log::AppendClass::kInternal,
                       [this, name = group.name, done = std::move(done)](const absl::StatusOr<log::RecordPlace>& place) mutable {
                         if (Group* made = context_.state.FindGroup(name); Arrived(coming_groups_, name) && made != nullptr) context_.state.MarkDeleting(*made);
                         names_.Resume();
                         std::move(done)(place.ok() ? absl::OkStatus() : AppendError(place.status()));
                       });
}

bool AutoCreate::HeldHere(const index::TopicDefinition& topic) const { return index::IsHeldBy(topic, context_.options.name); }

}  // namespace fulmar::broker
