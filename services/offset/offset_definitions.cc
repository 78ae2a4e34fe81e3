// The definitions' part of OffsetCore.
#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/index/group_topics.h"
#include "services/index/notes/pop_marks.h"
#include "services/offset/offset_core.h"

namespace fulmar::offset {

using common::kShardThread;
using index::DefinitionEvent;
using index::GroupDefinition;
using index::TopicDefinition;

namespace {

constexpr size_t kChangesPerRound = 256;  // they share one sync
// Below are the ids that earlier versions counted from 1. A shard may still know one of them that this service has forgotten.
// New topics take turns by their ids on up to six shards, and on 10 or 12: the turn is the id's remainder.
constexpr uint64_t kTurns = 60, kFirstDrawnTopicId = 17477 * kTurns /* above 2^20 */, kTopicIdsEnd = uint64_t{1} << 32;

absl::Status NoSuchTopic(std::string_view name) {
  return errors::TopicNotFound(absl::StrCat("topic '", name, "' does not exist"));
}
absl::Status NoSuchGroup(std::string_view name) {
  return errors::ConsumerGroupNotFound(absl::StrCat("group '", name, "' does not exist"));
}

// Definitions are stored with microseconds.
absl::Time Stamp(const common::Clock& clock) { return absl::FromUnixMicros(absl::ToUnixMicros(clock.Now())); }

absl::Status TooMany(std::string_view kind, std::string_view name, size_t count) {
  return errors::TooManyRequests(absl::StrCat(kind, " '", name, "' does not exist, and with ", count, " ", kind, "s none is made by itself any more (definitions.auto_create_max_",
                                              kind, "s)"));
}

// `format_version` is 0 while no shard has called.
absl::Status CheckFormatHasChannels(uint32_t format_version) {
  if (format_version >= kFormatWithChannels) return absl::OkStatus();
  if (format_version == 0) return absl::UnavailableError("no broker has connected to the offset service yet");
  return absl::FailedPreconditionError("lite topics and --channels need format version 3: upgrade all processes of the cluster, and run `fulmarctl cluster finalize`");
}

std::optional<index::EarlierPlaces> EarlierPlacesAfter(const TopicDefinition& now, const TopicDefinition& topic) {
  const auto is_new = [&now](const std::string& shard) { return std::ranges::count(now.shards, shard) == 0; };
  const bool gets_queues = topic.queues > now.queues || std::ranges::any_of(topic.shards, is_new);
  if (now.earlier || !now.has_broadcasters || !gets_queues) return now.earlier;
  return index::EarlierPlaces{.queues = now.queues, .shards = now.shards};
}

bool NumbersNewChannels(const TopicDefinition& topic, uint32_t format_version) {
  return topic.type == index::TopicType::kLite && format_version >= kFormatWithChannelRuns;
}

absl::Status CheckChannelsKeepQueues(const TopicDefinition& now, const TopicDefinition& topic) {
  if (now.type != index::TopicType::kLite && topic.type != index::TopicType::kLite) return absl::OkStatus();
  // A client that came first has created it as mixed. AdminHandler has seen that it is empty.
  const bool stays = index::HoldersOf(now).size() == 1 && (topic.shards.empty() || topic.shards == now.shards);
  if (now.type == index::TopicType::kMixed && stays) return absl::OkStatus();
  if (topic.type != now.type) {
    return errors::BadRequest(absl::StrCat("the type of topic '", topic.name, "' cannot change to or from lite; only an empty mixed topic can become one, on its shard. ",
                                           "Make another topic, or delete this one first"));
  }
  if (topic.queues == now.queues) return absl::OkStatus();
  return errors::BadRequest(absl::StrCat("topic '", topic.name, "' has ", now.queues, " queues for good, because its channels are spread over them"));
}

}  // namespace

void OffsetCore::ReadDefinitions(std::string_view kinds, absl::AnyInvocable<void(absl::StatusOr<const OffsetState*>) &&> read) {
  constexpr size_t kFew = 256;
  const OffsetState::Sizes sizes = state_.GetSizes();
  const auto count = [kinds](char kind, size_t size) { return kinds.find(kind) == kinds.npos ? 0 : size; };
  const size_t subscriptions = count(index::kSubscriptionKind, state_.subscriptions().rows().size());
  if (count('t', sizes.topics) + count('g', sizes.groups) + count('x', sizes.deletions) + subscriptions + state_.deleted().rows().size() <= kFew) return std::move(read)(&state_);
  env_.reader.Post([copy = state_.CopyOf(kinds), read = std::move(read)]() mutable {
    const auto state = std::move(copy)();
    if (!state.ok()) return std::move(read)(state.status());
    std::move(read)(state->get());
  });
}

// --- Rounds.

void OffsetCore::Change(std::string object, Plan plan, WithStatus finish, WhileRecovering while_recovering) {
  WhenLeading([this, object = std::move(object), plan = std::move(plan), while_recovering,
               finish = std::move(finish)](absl::Status status) mutable {
    kShardThread.AssertHeld(env_.shard);
    if (status.ok() && definition_requests_.size() >= options_.max_waiting) {
      status = absl::ResourceExhaustedError("too many changes of definitions wait");
    }
    if (!status.ok()) return std::move(finish)(std::move(status));
    definition_requests_.push_back({std::move(object), std::move(plan), std::move(finish), while_recovering});
    RunDefinitions();
  });
}

void OffsetCore::RunDefinitions() {
  while (definitions_running_ == 0 && !gate_closed_ && phase_ == Phase::kLeading && !definition_requests_.empty()) {
    absl::btree_set<std::string> objects;
    DefinitionCounters counters = state_.counters();
    made_in_round_ = {};
    ++definitions_running_;  // until all of the round are appended: an answer may come before
    while (!definition_requests_.empty() && objects.size() < kChangesPerRound &&
           objects.insert(definition_requests_.front().object).second) {
      DefinitionRequest request = std::move(definition_requests_.front());
      definition_requests_.pop_front();
      if (!RunDefinition(std::move(request), counters)) break;
    }
    --definitions_running_;
  }
}

bool OffsetCore::RunDefinition(DefinitionRequest request, DefinitionCounters& counters) {
  PlanResult result = request.plan(counters);
  // A request that changes nothing is answered as usual. An error may come only from what the service has lost.
  if (request.while_recovering == WhileRecovering::kRefused && (!result.ok() || result->has_value())) {
    if (absl::Status refused = recovery_.CheckMayChange(); !refused.ok()) result = std::move(refused);
  }
  if (!result.ok() || !result->has_value()) {
    std::move(request.finish)(result.status());
    return true;
  }
  Planned& planned = **result;
  if (!planned.wait.ok()) {
    WaitForShards(std::move(request), planned.wait);
    return true;
  }
  const bool is_alone = !planned.leaves.empty();
  if (is_alone && definitions_running_ > 1) {
    definition_requests_.push_front(std::move(request));
    return false;
  }

  // From here on nobody may write progress of what goes: its record would come behind the deletion and stay for ever.
  const std::string name = is_alone ? planned.leaves : request.object.substr(1);
  const bool ends_group = planned.type == log::RecordType::kGroupDefinitionDeleted || planned.type == log::RecordType::kGroupDefinitionRenamed;
  uint32_t topic_id = 0;
  if (ends_group) groups_being_deleted_.insert(name);
  if (const TopicDefinition* const topic = state_.FindTopic(name); topic != nullptr && planned.type == log::RecordType::kTopicDefinitionDeleted) {
    topic_id = topic->topic_id;
    topics_being_deleted_.insert(topic_id);
  }

  ++definitions_running_;
  Append(planned.type, std::move(planned.body),
         [this, ends_group, name, topic_id, is_alone, repeats = planned.repeats, request = std::move(request)](absl::Status status) mutable {
           kShardThread.AssertHeld(env_.shard);
           if (ends_group) groups_being_deleted_.erase(name);
           topics_being_deleted_.erase(topic_id);
           --definitions_running_;
           if (status.ok()) ++counts_.definition_changes;
           if (status.ok() && is_alone) SettleDeletions();
           if (repeats) status.Update(refusal_);
           if (repeats && status.ok()) return definition_requests_.push_front(std::move(request));
           std::move(request.finish)(std::move(status));
         });
  return !is_alone;
}

// --- What is never given twice, also after the service has returned with older data, or with none.

// Counting would begin again where the older data ends, with ids under which shards keep messages of other topics.
uint32_t OffsetCore::NewTopicId(uint32_t turn) {
  for (;;) {
    const auto id = static_cast<uint32_t>(kFirstDrawnTopicId + kTurns * common::RandomBelow(env_.random, (kTopicIdsEnd - kFirstDrawnTopicId) / kTurns) + turn % kTurns);
    if (!state_.HasTopicId(id) && made_in_round_.topic_ids.insert(id).second) return id;
  }
}

// The clock brings a version above all that brokers have heard of before the service lost some of its changes: they pass over older ones.
uint64_t OffsetCore::NewVersion(DefinitionCounters& counters) const {
  const int64_t now = std::max<int64_t>(0, absl::ToUnixMicros(env_.clock.Now()));
  return counters.version = std::max(counters.version + 1, static_cast<uint64_t>(now));
}

// Until a shard has called, nobody knows whether the cluster is new or this service has lost its data. A low version
// lets a shard's group keep its name.
uint64_t OffsetCore::NewGroupVersion(DefinitionCounters& counters) const { return FormatVersionOrZero() == 0 ? ++counters.version : NewVersion(counters); }

// --- Topics.

OffsetCore::WithStatus OffsetCore::AnswerTopic(std::string name, index::Done<TopicDefinition> done) {
  return [this, name = std::move(name), done = std::move(done)](absl::Status status) mutable {
    kShardThread.AssertHeld(env_.shard);
    if (!status.ok()) return std::move(done)(std::move(status));
    const TopicDefinition* topic = state_.FindTopic(name);
    if (topic == nullptr || topic->deleted) return std::move(done)(NoSuchTopic(name));
    std::move(done)(*topic);
  };
}

void OffsetCore::EnsureTopic(TopicDefinition topic, index::Done<TopicDefinition> done) { MakeTopic(std::move(topic), SIZE_MAX, std::move(done)); }

void OffsetCore::AutoCreateTopic(TopicDefinition topic, index::Done<TopicDefinition> done) {
  MakeTopic(std::move(topic), options_.max_auto_topics, std::move(done));
}

void OffsetCore::MakeTopic(TopicDefinition topic, size_t max, index::Done<TopicDefinition> done) {
  std::string object = absl::StrCat("t", topic.name);
  // Until a shard has called, a restored service has no place for a topic, just like an empty one. Callers wait for that.
  auto finish = [this, needs_place = topic.shards.empty(), answer = AnswerTopic(topic.name, std::move(done))](absl::Status status) mutable {
    kShardThread.AssertHeld(env_.shard);
    if (needs_place && holders_.empty() && !status.ok() && status == recovery_.CheckMayChange()) status = absl::UnavailableError(status.message());
    std::move(answer)(std::move(status));
  };
  Change(
      std::move(object),
      [this, topic = std::move(topic), max](DefinitionCounters& counters) {
        kShardThread.AssertHeld(env_.shard);
        return PlanEnsureTopic(topic, max, counters);
      },
      std::move(finish));
}

PlanResult OffsetCore::PlanEnsureTopic(TopicDefinition topic, size_t max, DefinitionCounters& counters) {
  FULMAR_RETURN_IF_ERROR(index::CheckTopic(topic));
  if (state_.FindTopic(topic.name) != nullptr) return std::nullopt;
  if (topic.type == index::TopicType::kLite) FULMAR_RETURN_IF_ERROR(CheckFormatHasChannels(FormatVersionOrZero()));
  // The server makes the topics of a group again whenever it needs them.
  if (max != SIZE_MAX && index::GroupOfTopic(topic.name).empty()) FULMAR_RETURN_IF_ERROR(names_.CheckNoTopicWasDeleted(topic.name));
  if (PlanResult wait = names_.AwaitFree(index::DeletedRef::kTopic, topic.name); !wait.ok() || wait->has_value()) return wait;
  // With those of this round that are on their way.
  if (const size_t topics = state_.GetSizes().topics + made_in_round_.topic_ids.size(); topics >= max) {
    return TooMany("topic", topic.name, topics);
  }
  topic.closed.clear();
  topic.deleted.reset();
  topic.has_broadcasters = topic.has_ordered_listeners = false;
  topic.keys_moved = absl::UnixEpoch();
  topic.earlier.reset();
  topic.numbers_channels = NumbersNewChannels(topic, state_.format_version());
  FULMAR_RETURN_IF_ERROR(CheckShards(topic, /*now=*/{}));
  topic.topic_id = NewTopicId(counters.next_topic_id++);
  if (topic.shards.empty()) {
    FULMAR_ASSIGN_OR_RETURN(topic.shards, PlacesFor(topic));
  }
  topic.version = NewVersion(counters);
  topic.created = Stamp(env_.clock);
  return Planned{log::RecordType::kTopicDefinition, Encode(TopicRecord{counters, std::move(topic)})};
}

void OffsetCore::UpdateTopic(TopicDefinition topic, index::Done<TopicDefinition> done) {
  std::string object = absl::StrCat("t", topic.name), name = topic.name;
  Change(
      std::move(object),
      [this, topic = std::move(topic)](DefinitionCounters& counters) {
        kShardThread.AssertHeld(env_.shard);
        return PlanUpdateTopic(topic, counters);
      },
      AnswerTopic(std::move(name), std::move(done)));
}

PlanResult OffsetCore::PlanUpdateTopic(TopicDefinition topic, DefinitionCounters& counters) {
  FULMAR_RETURN_IF_ERROR(index::CheckTopic(topic));
  const TopicDefinition* now = state_.FindTopic(topic.name);
  if (now == nullptr) return NoSuchTopic(topic.name);
  if (topic.type == index::TopicType::kLite) FULMAR_RETURN_IF_ERROR(CheckFormatHasChannels(FormatVersionOrZero()));
  FULMAR_RETURN_IF_ERROR(CheckChannelsKeepQueues(*now, topic));
  if (topic.queues < now->queues) {
    return errors::BadRequest(absl::StrCat("topic '", topic.name, "' has ", now->queues,
                                           " queues, which cannot become ", topic.queues, ": they can only grow"));
  }
  // Whoever changes the type knows that the topic has no messages for which it matters: AdminHandler.
  if (topic.type == now->type && topic.queues != now->queues && index::HasMessageGroups(now->type)) {
    return errors::BadRequest(absl::StrCat("topic '", topic.name, "' has ", now->queues,
                                           " queues for good, because its message groups are spread over them"));
  }
  topic.topic_id = now->topic_id;
  if (topic.shards.empty() && topic.retention.latest_of_key && now->shards.size() == 1) topic.shards = now->shards;
  if (topic.shards.empty() && index::HasMessageGroups(topic.type) != index::HasMessageGroups(now->type)) {
    FULMAR_ASSIGN_OR_RETURN(topic.shards, PlacesFor(topic));
  }
  if (topic.shards.empty()) topic.shards = now->shards;
  topic.closed = now->closed;
  topic.deleted.reset();
  FULMAR_RETURN_IF_ERROR(CheckShards(topic, now->shards));
  FULMAR_RETURN_IF_ERROR(Move(*now, topic));
  topic.has_broadcasters = now->has_broadcasters;
  topic.has_ordered_listeners = now->has_ordered_listeners;
  const bool moves_keys = index::SpreadsKeysAnew(*now, topic) || index::MovesBack(*now, topic);
  topic.keys_moved = moves_keys && state_.format_version() >= kFormatWithKindsOfReaders ? Stamp(env_.clock) : now->keys_moved;
  topic.earlier = EarlierPlacesAfter(*now, topic);
  topic.numbers_channels = topic.type == now->type ? now->numbers_channels : NumbersNewChannels(topic, state_.format_version());
  topic.version = now->version;
  topic.created = now->created;
  if (topic == *now) return std::nullopt;
  topic.version = NewVersion(counters);
  return Planned{log::RecordType::kTopicDefinition, Encode(TopicRecord{counters, std::move(topic)})};
}

OffsetCore::WithStatus OffsetCore::ThenDeletePopMarks(std::string part, WithStatus done) {
  return [this, part = std::move(part), done = std::move(done)](absl::Status deleted) mutable {
    if (!deleted.ok()) return std::move(done)(std::move(deleted));
    kShardThread.AssertHeld(env_.shard);
    for (const std::string& mark : state_.TopicNames(index::kPopMarkPrefix)) {
      if (mark.find(part) != mark.npos) return DeleteTopic(mark, ThenDeletePopMarks(part, std::move(done)));
    }
    std::move(done)(absl::OkStatus());
  };
}

void OffsetCore::DeleteTopic(std::string name, index::DoneStatus done) {
  done = ThenDeletePopMarks(index::TopicInPopMark(name), std::move(done));
  std::string object = absl::StrCat("t", name);
  Change(
      std::move(object),
      [this, name = std::move(name)](DefinitionCounters& counters) {
        kShardThread.AssertHeld(env_.shard);
        return PlanDeleteTopic(name, counters);
      },
      std::move(done));
}

PlanResult OffsetCore::PlanDeleteTopic(const std::string& name, DefinitionCounters& counters) {
  const TopicDefinition* topic = state_.FindTopic(name);
  if (topic == nullptr || topic->deleted) return NoSuchTopic(name);
  if (KeepsDeleted() && !name.starts_with(index::kPopMarkPrefix)) return names_.Delete(*topic, counters);
  Deletion deletion{
      .kind = Deletion::Kind::kTopic, .name = name, .topic_id = topic->topic_id, .version = NewVersion(counters)};
  return Planned{log::RecordType::kTopicDefinitionDeleted,
                 Encode(DeletionRecord{.counters = counters, .deletion = std::move(deletion)})};
}

void OffsetCore::GetTopic(std::string name, index::Done<TopicDefinition> done) {
  WhenLeading(AnswerTopic(std::move(name), std::move(done)));
}

void OffsetCore::ListTopics(index::Done<std::vector<TopicDefinition>> done) {
  WhenLeading([this, done = std::move(done)](absl::Status status) mutable {
    kShardThread.AssertHeld(env_.shard);
    if (!status.ok()) return std::move(done)(std::move(status));
    ReadDefinitions("t", [done = std::move(done)](absl::StatusOr<const OffsetState*> state) mutable {
      if (!state.ok()) return std::move(done)(state.status());
      std::vector<TopicDefinition> topics = (*state)->Topics();
      std::erase_if(topics, [](const TopicDefinition& topic) { return topic.name.starts_with(index::kPopMarkPrefix); });
      std::move(done)(std::move(topics));
    });
  });
}

// --- Groups.

OffsetCore::WithStatus OffsetCore::AnswerGroup(std::string name, index::Done<GroupDefinition> done) {
  return [this, name = std::move(name), done = std::move(done)](absl::Status status) mutable {
    kShardThread.AssertHeld(env_.shard);
    if (!status.ok()) return std::move(done)(std::move(status));
    const GroupDefinition* group = state_.FindGroup(name);
    if (group == nullptr || group->deleted) return std::move(done)(NoSuchGroup(name));
    std::move(done)(*group);
  };
}

void OffsetCore::EnsureGroup(GroupDefinition group, index::Done<GroupDefinition> done) { MakeGroup(std::move(group), SIZE_MAX, std::move(done)); }

void OffsetCore::AutoCreateGroup(GroupDefinition group, index::Done<GroupDefinition> done) {
  MakeGroup(std::move(group), options_.max_auto_groups, std::move(done));
}

void OffsetCore::MakeGroup(GroupDefinition group, size_t max, index::Done<GroupDefinition> done) {
  std::string object = absl::StrCat("g", group.name), name = group.name;
  Change(
      std::move(object),
      [this, group = std::move(group), max](DefinitionCounters& counters) {
        kShardThread.AssertHeld(env_.shard);
        return PlanEnsureGroup(group, max, counters);
      },
      AnswerGroup(std::move(name), std::move(done)));
}

PlanResult OffsetCore::PlanEnsureGroup(GroupDefinition group, size_t max, DefinitionCounters& counters) {
  FULMAR_RETURN_IF_ERROR(index::CheckGroup(group));
  if (state_.FindGroup(group.name) != nullptr) return std::nullopt;
  if (group.channels != index::ChannelMode::kShared) FULMAR_RETURN_IF_ERROR(CheckFormatHasChannels(FormatVersionOrZero()));
  if (PlanResult wait = names_.AwaitFree(index::DeletedRef::kGroup, group.name); !wait.ok() || wait->has_value()) return wait;
  if (const size_t groups = state_.GetSizes().groups + made_in_round_.groups; groups >= max) return TooMany("group", group.name, groups);
  ++made_in_round_.groups;
  group.id = 0;
  group.deleted.reset();
  group.version = NewGroupVersion(counters);
  group.created = Stamp(env_.clock);
  if (max != SIZE_MAX) made_automatically_[group.name] = group.version;
  return Planned{log::RecordType::kGroupDefinition, Encode(GroupRecord{counters, std::move(group)})};
}

void OffsetCore::UpdateGroup(GroupDefinition group, index::Done<GroupDefinition> done) {
  std::string object = absl::StrCat("g", group.name), name = group.name;
  Change(
      std::move(object),
      [this, group = std::move(group)](DefinitionCounters& counters) {
        kShardThread.AssertHeld(env_.shard);
        return PlanUpdateGroup(group, counters);
      },
      AnswerGroup(std::move(name), std::move(done)));
}

PlanResult OffsetCore::PlanUpdateGroup(GroupDefinition group, DefinitionCounters& counters) {
  FULMAR_RETURN_IF_ERROR(index::CheckGroup(group));
  const GroupDefinition* now = state_.FindGroup(group.name);
  if (now == nullptr) return NoSuchGroup(group.name);
  if (group.channels != index::ChannelMode::kShared) FULMAR_RETURN_IF_ERROR(CheckFormatHasChannels(FormatVersionOrZero()));
  group.version = now->version;
  group.created = now->created;
  group.id = now->id;
  group.deleted.reset();
  if (group == *now) return std::nullopt;
  group.version = NewGroupVersion(counters);
  return Planned{log::RecordType::kGroupDefinition, Encode(GroupRecord{counters, std::move(group)})};
}

// The retry topic goes first in the log. So a crash in between leaves a group whose deletion can be repeated, and the
// retries of the next group of that name are never deleted.
void OffsetCore::DeleteGroup(std::string name, index::DoneStatus done) {
  done = ThenDeletePopMarks(index::GroupInPopMark(name), std::move(done));
  const std::string retries = absl::StrCat(index::kRetryPrefix, name);
  const auto plan_retries = [this, name, retries](DefinitionCounters& counters) -> absl::StatusOr<std::optional<Planned>> {
    kShardThread.AssertHeld(env_.shard);
    if (KeepsDeleted() || state_.FindGroup(name) == nullptr || state_.FindTopic(retries) == nullptr) return std::nullopt;
    return PlanDeleteTopic(retries, counters);
  };
  const auto plan_group = [this, name](DefinitionCounters& counters) {
    kShardThread.AssertHeld(env_.shard);
    return PlanDeleteGroup(name, counters);
  };
  Change(absl::StrCat("t", retries), plan_retries, [](const absl::Status&) {});  // what fails here fails for the group too
  Change(absl::StrCat("g", name), plan_group, std::move(done));
}

PlanResult OffsetCore::PlanDeleteGroup(const std::string& name, DefinitionCounters& counters) {
  const GroupDefinition* const group = state_.FindGroup(name);
  if (group == nullptr || group->deleted) return NoSuchGroup(name);
  made_automatically_.erase(name);
  if (KeepsDeleted()) return names_.Delete(*group, counters);
  Deletion deletion{.kind = Deletion::Kind::kGroup, .name = name, .version = NewVersion(counters)};
  return Planned{log::RecordType::kGroupDefinitionDeleted,
                 Encode(DeletionRecord{.counters = counters, .deletion = std::move(deletion)})};
}

void OffsetCore::GetGroup(std::string name, index::Done<GroupDefinition> done) {
  WhenLeading(AnswerGroup(std::move(name), std::move(done)));
}

void OffsetCore::ListGroups(index::Done<std::vector<GroupDefinition>> done) {
  WhenLeading([this, done = std::move(done)](absl::Status status) mutable {
    kShardThread.AssertHeld(env_.shard);
    if (!status.ok()) return std::move(done)(std::move(status));
    ReadDefinitions("g", [done = std::move(done)](absl::StatusOr<const OffsetState*> state) mutable {
      if (!state.ok()) return std::move(done)(state.status());
      std::move(done)((*state)->Groups());
    });
  });
}

// --- Watches.

std::unique_ptr<index::DefinitionStore::Watch> OffsetCore::WatchDefinitions(
    uint64_t since_version, absl::AnyInvocable<void(DefinitionEvent)> on_event) {
  auto watcher = std::make_shared<DefinitionWatcher>(std::move(on_event));
  // Not while the log is replayed: what it says then may be old.
  WhenLeading([this, since_version, weak = std::weak_ptr<DefinitionWatcher>(watcher)](const absl::Status& leads) {
    kShardThread.AssertHeld(env_.shard);
    if (!leads.ok() && end_watches_) return end_watches_();
    const std::shared_ptr<DefinitionWatcher> watcher = weak.lock();
    if (watcher == nullptr) return;
    watches_.Add(watcher);
    ReadDefinitions(OffsetState::kAllKinds, [this, watcher, since_version](absl::StatusOr<const OffsetState*> state) {
      if (state.ok()) return watcher->Begin((*state)->Events(since_version));
      env_.shard.Post([this, why = state.status()] { OnFault(why); });  // which ends the watches
    });
  });
  return std::make_unique<WatchHandle>(std::move(watcher));
}

}  // namespace fulmar::offset
