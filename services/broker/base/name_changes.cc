#include "services/broker/base/name_changes.h"

#include "services/broker/base/outdated_deletion.h"
#include "services/broker/state/records.h"
#include "services/common/base/history.h"
#include "services/common/threads/long_work.h"
#include "services/index/deleted.h"
#include "services/index/notes/log_notes.h"

namespace fulmar::broker {
namespace {

constexpr uint32_t kFormatWithSettledNames = 3;

ShardState::ProgressId IdOfNamesNote() { return {index::kNamesGroup, {0, 0}, "", 0}; }

// Returns the term in which the log has last caught up.
std::optional<Term> TermOfNamesNote(const ShardContext& context) {
  const auto note = context.state.logged_progress().find(IdOfNamesNote());
  if (note == context.state.logged_progress().end()) return std::nullopt;
  return Term{static_cast<int64_t>(note->second.sequence)};
}

// PrepareMigration() writes a note without a term.
bool HasUnsettledNames(const ShardContext& context) { return TermOfNamesNote(context) == Term(); }

bool HasNotCaughtUp(const ShardContext& context) {
  return IsBeforeRestore(TermOfNamesNote(context).value_or(Term()), context.epoch());
}

void AppendNamesNote(ShardContext& context, Term term, absl::Time restored, DoneStatus done) {
  context.log->Append(log::RecordType::kProgressBatch,
                      EncodeProgressBatch({index::Encode(index::NamesNote(term, restored))}), log::Durability::kSync,
                      log::AppendClass::kInternal,
                      [done = std::move(done)](const absl::StatusOr<log::RecordPlace>& place) mutable {
                        std::move(done)(place.status());
                      });
}

}  // namespace

// ---- the line of events

void NameChanges::Follow(index::DefinitionEvent event, Then then) {
  waiting_.emplace_back(std::move(event), std::move(then));
  if (waiting_.size() == 1) Resume();
}

void NameChanges::Resume() {
  for (const common::SliceBudget budget; !waiting_.empty() && !changing_;) {
    if (budget.spent()) return context_.Post([this] { Resume(); });
    common::CountVisits(1);
    const Next next = Step(waiting_.front().first);
    if (next == Next::kWait) return;
    Finish(next);
  }
}

void NameChanges::Finish(absl::StatusOr<Next> next) {
  auto [event, then] = std::move(waiting_.front());
  waiting_.pop_front();
  if (!next.ok()) return std::move(then)(next.status());
  std::move(then)(*next == Next::kPassOn ? &event : nullptr);
}

void NameChanges::Stop(const absl::Status& why) {
  catching_up_.reset();
  life_.Renew();
  for (auto& [event, then] : std::exchange(waiting_, {})) std::move(then)(why);
}

// ---- the rules

// An event is looked at again after each record that it has caused.
NameChanges::Next NameChanges::Step(const index::DefinitionEvent& event) {
  ShardState& state = context_.state;
  // What is on its way may be the very topic or group.
  if ((index::IsHiddenName(event.topic.name) || index::IsHiddenName(event.group.name)) && is_copying_())
    return Next::kWait;
  switch (event.kind) {
    case index::DefinitionEvent::kTopic:
      return StepOfDefinition(event.topic, state.FindStoredTopic(event.topic.topic_id),
                              state.FindTopic(event.topic.name));
    case index::DefinitionEvent::kGroup:
      return StepOfDefinition(event.group, state.FindStoredGroup(index::IdOf(event.group)),
                              state.FindGroup(event.group.name));
    case index::DefinitionEvent::kTopicDeleted:
      return StepOfPurge(event.topic);
    case index::DefinitionEvent::kGroupDeleted:
      return StepOfPurge(event.group);
    default:
      return Next::kPassOn;
  }
}

// `own` has the id of `heard`, and `holder` has its name.
template <class Stored, class Definition>
NameChanges::Next NameChanges::StepOfDefinition(const Definition& heard, Stored* own, Stored* holder) {
  if (!heard.deleted && (own == holder || (own == nullptr && holder->deleting))) return Next::kPassOn;
  if (own != nullptr && index::OnlyShareTheirId(heard, own->definition)) {
    FULMAR_LOG(kError, "id_has_two_topics",
               {{"shard", context_.options.name},
                {"own", index::LastNameOf(own->definition)},
                {"refused", index::LastNameOf(heard)},
                {"remedy", "copy the messages of both to new topics, before you delete either"}});
    return Next::kDone;
  }
  if (own != nullptr && !index::Outranks(heard, own->definition)) return Next::kDone;
  if (is_copying_()) return Next::kWait;
  if (holder != nullptr && !holder->deleting) return StepOfNamesakes(heard, *holder);
  const std::optional<Definition> wanted = Wanted(heard, own);
  if (!wanted || (own != nullptr && own->definition == *wanted)) return Next::kDone;
  return Log(*wanted, own);
}

// If the shard's own keeps the name, the service has lost it. The service gets it back with the next reminder, and then
// sets the other one aside by KeepsName(). So a migrated one that is to keep the name needs the higher version.
template <class Stored, class Definition>
NameChanges::Next NameChanges::StepOfNamesakes(const Definition& heard, Stored& holder) {
  const bool is_higher = index::KeepsName(holder.definition, heard);
  const bool goes_by_creation = HasUnsettledNames(context_) && holder.definition.created != heard.created;
  if (goes_by_creation ? holder.definition.created < heard.created : !is_higher) {
    FULMAR_LOG(kWarn, "name_has_two_ids",
               {{"shard", context_.options.name},
                {"name", heard.name},
                {"keeps_the_name", index::IdOf(heard)},
                {"set_aside", index::IdOf(holder.definition)}});
    return Log(index::SetAside(holder.definition, context_.env.clock.Now()), &holder);
  }
  if (is_higher) return Next::kDone;
  Definition raised = holder.definition;
  raised.version = heard.version + 1;
  return Log(raised, &holder);
}

std::optional<index::TopicDefinition> NameChanges::Wanted(const index::TopicDefinition& heard, const Topic* own) const {
  if (!index::IsHeldBy(heard, context_.options.name)) {
    if (own == nullptr) return std::nullopt;
    // It has left this shard, and only the shard's own copy says how.
    index::TopicDefinition left = index::Named(own->definition, heard.name);
    left.deleted = heard.deleted;
    return left;
  }
  index::TopicDefinition wanted = heard;
  if (heard.deleted && heard.deleted->group_id == 0 && own != nullptr && HasLateMessages(*own, heard.version))
    wanted.deleted->until = absl::InfiniteFuture();
  return wanted;
}

bool NameChanges::HasLateMessages(const Topic& topic, uint64_t deletion) const {
  const std::optional<index::Deleted>& deleted = topic.definition.deleted;
  if (deleted && !index::WaitsForOperator(*deleted)) return false;
  return IsDeletionOfTopicOutdated(context_, topic, deletion, follows_since_);
}

// Deletions from before format version 3 have no hidden name. AutoCreate follows them, unless the topic is set aside.
NameChanges::Next NameChanges::StepOfPurge(const index::TopicDefinition& gone) {
  Topic* own = context_.state.FindStoredTopic(gone.topic_id);
  if (Topic* const named = context_.state.FindTopic(gone.name); own == nullptr && named && IsMeantBy(gone, *named))
    own = named;
  if (own == nullptr) return Next::kPassOn;
  if (own->definition.version >= gone.version) return Next::kDone;
  if (!own->deleting && HasLateMessages(*own, gone.version)) {
    if (is_copying_()) return Next::kWait;
    index::TopicDefinition kept = index::SetAside(own->definition, context_.env.clock.Now());
    kept.version = gone.version;
    return Log(kept, own);
  }
  if (!index::IsHiddenName(gone.name) && !own->definition.deleted) return Next::kPassOn;
  FULMAR_LOG(
      kInfo, "topic_purged_here",
      {{"shard", context_.options.name}, {"topic", index::LastNameOf(own->definition)}, {"messages", own->messages()}});
  own->deleting = true;
  const std::string& name = own->definition.name;
  return Append(name, log::RecordType::kTopicDeleted, EncodeTopicDeleted({gone.topic_id, gone.version, name}), {});
}

NameChanges::Next NameChanges::StepOfPurge(const index::GroupDefinition& gone) {
  if (!index::IsHiddenName(gone.name)) return Next::kPassOn;
  Group* const own = context_.state.FindStoredGroup(index::IdInHiddenName(gone.name));
  if (own == nullptr || own->definition.version >= gone.version) return Next::kDone;
  context_.state.MarkDeleting(*own);
  const std::string& name = own->definition.name;
  return Append(name, log::RecordType::kGroupDeleted, EncodeGroupDeleted({gone.version, name}), {});
}

// ---- the records

NameChanges::Next NameChanges::Log(const index::TopicDefinition& topic, Topic* own) {
  if (own == nullptr || own->definition.name == topic.name)
    return Append(topic.name, log::RecordType::kTopicCopy, EncodeTopicCopy(topic), topic.deleted);
  FULMAR_LOG(kInfo, topic.deleted ? "topic_deleted_here" : "topic_undeleted_here",
             {{"shard", context_.options.name}, {"topic", index::LastNameOf(topic)}, {"messages", own->messages()}});
  return Append(own->definition.name, log::RecordType::kTopicRenamed, EncodeTopicCopy(topic), topic.deleted);
}

NameChanges::Next NameChanges::Log(const index::GroupDefinition& group, Group* own) {
  if (own == nullptr || own->definition.name == group.name)
    return Append(group.name, log::RecordType::kGroupCopy, EncodeGroupCopy(group), group.deleted);
  FULMAR_LOG(kInfo, group.deleted ? "group_deleted_here" : "group_undeleted_here",
             {{"shard", context_.options.name}, {"group", index::LastNameOf(group)}});
  context_.state.MarkDeleting(*own);  // What followed under its name would belong to the next group.
  const std::string& from = own->definition.name;
  return Append(from, log::RecordType::kGroupRenamed, EncodeGroupRenamed({from, group}), group.deleted);
}

NameChanges::Next NameChanges::Append(const std::string& name, log::RecordType type, std::string body,
                                      const std::optional<index::Deleted>& deleted) {
  const bool is_group = type == log::RecordType::kGroupCopy || type == log::RecordType::kGroupRenamed ||
                        type == log::RecordType::kGroupDeleted;
  changing_ = Changing{name, is_group};
  auto logged = [this, life = life_.watch(), deleted](const absl::StatusOr<log::RecordPlace>& place) {
    if (!place.ok()) OnRefused(place.status());
    if (!place.ok() && !life.is_over()) Finish(place.status());
    changing_.reset();
    if (place.ok() && deleted && index::WaitsForOperator(*deleted)) {
      on_news_(News::kSetAside);
    } else if (place.ok() && deleted && !deleted->is_confirmed) {
      on_news_(News::kDeletion);
    }
    Resume();
  };
  context_.log->Append(type, std::move(body), log::Durability::kSync, log::AppendClass::kInternal, std::move(logged));
  return Next::kWait;
}

void NameChanges::OnRefused(const absl::Status& why) {
  FULMAR_LOG_EVERY(absl::Seconds(10), kWarn, "deletion_not_logged", {{"shard", context_.options.name}, {"error", why}});
  if (changing_->is_group) {
    if (Group* const group = context_.state.FindStoredGroup(changing_->name)) context_.state.UnmarkDeleting(*group);
  } else if (const auto topic = context_.state.topics().find(changing_->name); topic != context_.state.topics().end()) {
    topic->second->deleting = false;
  }
}

// ---- after a restore or a migration

absl::Duration TimeSinceRestore(const ShardContext& context) {
  if (HasNotCaughtUp(context)) return absl::ZeroDuration();
  if (!context.state.logged_progress().contains(IdOfNamesNote())) return absl::InfiniteDuration();
  const absl::StatusOr<index::QueueProgress> note = context.state.ReadLoggedProgress(IdOfNamesNote());
  return note.ok() ? context.env.clock.Now() - index::TimeOfNamesNote(*note) : absl::ZeroDuration();
}

void NameChanges::PrepareMigration(DoneStatus done) {
  const bool has_names = !context_.state.topics().empty() || !context_.state.groups().empty();
  if (context_.state.format_version() >= kFormatWithSettledNames || !has_names)
    return std::move(done)(absl::OkStatus());
  AppendNamesNote(context_, Term(), absl::UnixEpoch(), std::move(done));
}

bool NameChanges::MustCatchUp() const { return HasUnsettledNames(context_) || HasNotCaughtUp(context_); }

void NameChanges::CatchUp(absl::AnyInvocable<void() &&> done) {
  Start();
  caught_up_ = std::move(done);
  RepeatCatchUp();
}

void NameChanges::RepeatCatchUp() {
  if (catching_up_ != nullptr && !waiting_.empty()) return;
  const auto at_end = [this](const absl::StatusOr<index::DefinitionEvent*>& event) {
    if (!event.ok()) return catching_up_.reset();  // The log has refused a record, so all names must come again.
    if (*event == nullptr) return;
    using Event = index::DefinitionEvent;
    if ((*event)->kind == Event::kAllNamed) return OnAllNamed();
    // Otherwise, a successor would set aside what was deleted for good.
    if ((*event)->kind == Event::kTopicDeleted || (*event)->kind == Event::kGroupDeleted)
      delete_for_good_(std::move(**event));
  };
  const auto hear = [this, at_end](index::DefinitionEvent event) {
    if (catching_up_ != nullptr) Follow(std::move(event), at_end);
  };
  catching_up_ = context_.env.definitions.WatchDefinitions(0, life_.OnShardRepeatedly<index::DefinitionEvent>(hear));
}

void NameChanges::OnAllNamed() {
  if (std::exchange(catching_up_, nullptr) == nullptr) return;
  // If the log refuses the note, the next leader catches up again.
  const absl::Time restored = HasNotCaughtUp(context_) ? context_.env.clock.Now() : absl::UnixEpoch();
  AppendNamesNote(context_, context_.term, restored, [](const absl::Status&) {});
  std::exchange(caught_up_, nullptr)();
}

}  // namespace fulmar::broker
