#include "services/offset/definitions/topics.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/index/group_topics.h"
#include "services/index/notes/pop_marks.h"
#include "services/offset/core/joined.h"

namespace fulmar::offset {

using index::DeletedRef;
using index::TopicDefinition;

namespace {

// Stored topics may have counted ids below 2^20, and a shard may know one that this service has forgotten.
// New topics take turns by their ids on up to six shards, and on 10 or 12: the turn is the id's remainder.
constexpr uint64_t kTurns = 60, kFirstDrawnTopicId = 17477 * kTurns, kTopicIdsEnd = uint64_t{1} << 32;
constexpr size_t kTopicsAtOnce = 256;  // that leave a shard together, so that other changes come between

std::optional<index::EarlierPlaces> EarlierPlacesAfter(const TopicDefinition& now, const TopicDefinition& topic) {
  const auto is_new = [&now](const std::string& shard) { return std::ranges::count(now.shards, shard) == 0; };
  const bool gets_queues = topic.queues > now.queues || std::ranges::any_of(topic.shards, is_new);
  if (now.earlier || !now.has_broadcasters || !gets_queues) return now.earlier;
  return index::EarlierPlaces{.queues = now.queues, .shards = now.shards};
}

absl::Status CheckChannelsKeepQueues(const TopicDefinition& now, const TopicDefinition& topic) {
  if (now.type != index::TopicType::kLite && topic.type != index::TopicType::kLite) return absl::OkStatus();
  // A client that came first has created it as mixed. AdminHandler has seen that it is empty.
  const bool stays = index::HoldersOf(now).size() == 1 && (topic.shards.empty() || topic.shards == now.shards);
  if (now.type == index::TopicType::kMixed && stays) return absl::OkStatus();
  if (topic.type != now.type) {
    return errors::BadRequest(
        absl::StrCat("the type of topic '", topic.name,
                     "' cannot change to or from lite; only an empty mixed topic can become one, on its shard. ",
                     "Make another topic, or delete this one first"));
  }
  if (topic.queues == now.queues) return absl::OkStatus();
  return errors::BadRequest(absl::StrCat("topic '", topic.name, "' has ", now.queues,
                                         " queues for good, because its channels are spread over them"));
}

absl::Status CheckQueues(const TopicDefinition& now, const TopicDefinition& topic) {
  FULMAR_RETURN_IF_ERROR(CheckChannelsKeepQueues(now, topic));
  if (topic.queues < now.queues) {
    return errors::BadRequest(absl::StrCat("topic '", topic.name, "' has ", now.queues, " queues, which cannot become ",
                                           topic.queues, ": they can only grow"));
  }
  // Whoever changes the type knows that the topic has no messages for which it matters: AdminHandler.
  if (topic.type == now.type && topic.queues != now.queues && index::HasMessageGroups(now.type)) {
    return errors::BadRequest(absl::StrCat("topic '", topic.name, "' has ", now.queues,
                                           " queues for good, because its message groups are spread over them"));
  }
  return absl::OkStatus();
}

}  // namespace

void Topics::Get(const std::string& name, index::Done<TopicDefinition> done) const {
  const TopicDefinition* const topic = context_.state.FindTopic(name);
  if (topic == nullptr || topic->deleted) return std::move(done)(NoSuchTopic(name));
  std::move(done)(*topic);
}

index::DoneStatus Topics::ThenGet(std::string name, index::Done<TopicDefinition> done) const {
  return [this, name = std::move(name), done = std::move(done)](const absl::Status& status) mutable {
    if (!status.ok()) return std::move(done)(status);
    Get(name, std::move(done));
  };
}

void Topics::List(index::Done<std::vector<TopicDefinition>> done) const {
  context_.ReadDefinitions("t", [done = std::move(done)](absl::StatusOr<const OffsetState*> state) mutable {
    if (!state.ok()) return std::move(done)(state.status());
    std::vector<TopicDefinition> topics = (*state)->Topics();
    std::erase_if(topics, [](const TopicDefinition& topic) { return topic.name.starts_with(index::kPopMarkPrefix); });
    std::move(done)(std::move(topics));
  });
}

void Topics::Ensure(TopicDefinition topic, Creation creation, index::Done<TopicDefinition> done) {
  // Until a shard has called, a restored service has no place for a topic, just like an empty one. Callers wait for
  // that.
  auto finish = [this, needs_place = topic.shards.empty(),
                 answer = ThenGet(topic.name, std::move(done))](absl::Status status) mutable {
    if (needs_place && !status.ok() && claimants_.Heard().empty() && status == recovery_.CheckMayChange())
      status = absl::UnavailableError(status.message());
    std::move(answer)(std::move(status));
  };
  rounds_.Add({ObjectOf(DeletedRef::kTopic, topic.name),
               [this, topic = std::move(topic), creation](Round& round) { return PlanNew(topic, creation, round); },
               std::move(finish)});
}

// Counting would begin again where older data ends, with ids under which shards keep messages of other topics.
uint32_t Topics::NewId(Round& round) const {
  const uint64_t turn = round.counters.next_topic_id++ % kTurns;
  for (;;) {
    const uint64_t drawn = common::RandomBelow(context_.env.random, (kTopicIdsEnd - kFirstDrawnTopicId) / kTurns);
    const auto id = static_cast<uint32_t>(kFirstDrawnTopicId + (kTurns * drawn) + turn);
    if (!context_.state.HasTopicId(id) && round.topic_ids.insert(id).second) return id;
  }
}

PlanResult Topics::PlanNew(TopicDefinition topic, Creation creation, Round& round) const {
  FULMAR_RETURN_IF_ERROR(index::CheckTopic(topic));
  FULMAR_RETURN_IF_ERROR(CheckFitsFormat(topic, context_.state));
  if (context_.state.FindTopic(topic.name) != nullptr) return std::nullopt;
  const bool is_automatic = creation == Creation::kAutomatic;
  // The server makes the topics of a group again whenever it needs them.
  if (is_automatic && index::GroupOfTopic(topic.name).empty())
    FULMAR_RETURN_IF_ERROR(names_.CheckNoTopicWasDeleted(topic.name));
  if (PlanResult wait = names_.AwaitFree(DeletedRef::kTopic, topic.name); !IsNothing(wait)) return wait;
  const size_t topics = context_.state.GetSizes().topics + round.topic_ids.size();
  if (is_automatic && topics >= context_.options.max_auto_topics) return TooMany("topic", topic.name, topics);
  topic.closed.clear();
  topic.deleted.reset();
  topic.has_broadcasters = topic.has_ordered_listeners = false;
  topic.keys_moved = absl::UnixEpoch();
  topic.earlier.reset();
  topic.numbers_channels = topic.type == index::TopicType::kLite;
  FULMAR_RETURN_IF_ERROR(placement_.CheckShards(topic, /*now=*/{}));
  topic.topic_id = NewId(round);
  if (topic.shards.empty()) {
    FULMAR_ASSIGN_OR_RETURN(topic.shards, placement_.PlacesFor(topic));
  }
  topic.version = context_.NewVersion(round.counters);
  topic.created = context_.Now();
  return Planned{log::RecordType::kTopicDefinition, Encode(TopicRecord{round.counters, std::move(topic)})};
}

void Topics::Update(TopicDefinition topic, index::Done<TopicDefinition> done) {
  const std::string name = topic.name;
  rounds_.Add({ObjectOf(DeletedRef::kTopic, name),
               [this, topic = std::move(topic)](Round& round) { return PlanUpdate(topic, round); },
               ThenGet(name, std::move(done))});
}

PlanResult Topics::PlanUpdate(TopicDefinition topic, Round& round) const {
  FULMAR_RETURN_IF_ERROR(index::CheckTopic(topic));
  FULMAR_RETURN_IF_ERROR(CheckFitsFormat(topic, context_.state));
  const TopicDefinition* const now = context_.state.FindTopic(topic.name);
  if (now == nullptr) return NoSuchTopic(topic.name);
  FULMAR_RETURN_IF_ERROR(CheckQueues(*now, topic));
  topic.topic_id = now->topic_id;
  if (topic.shards.empty() && topic.retention.latest_of_key && now->shards.size() == 1) topic.shards = now->shards;
  if (topic.shards.empty() && index::HasMessageGroups(topic.type) != index::HasMessageGroups(now->type)) {
    FULMAR_ASSIGN_OR_RETURN(topic.shards, placement_.PlacesFor(topic));
  }
  if (topic.shards.empty()) topic.shards = now->shards;
  topic.closed = now->closed;
  topic.deleted.reset();
  FULMAR_RETURN_IF_ERROR(placement_.CheckShards(topic, now->shards));
  FULMAR_RETURN_IF_ERROR(placement_.Move(*now, topic));
  topic.has_broadcasters = now->has_broadcasters;
  topic.has_ordered_listeners = now->has_ordered_listeners;
  const bool moves_keys = index::SpreadsKeysAnew(*now, topic) || index::MovesBack(*now, topic);
  topic.keys_moved = moves_keys ? context_.Now() : now->keys_moved;
  topic.earlier = EarlierPlacesAfter(*now, topic);
  topic.numbers_channels = topic.type == now->type ? now->numbers_channels : topic.type == index::TopicType::kLite;
  topic.version = now->version;
  topic.created = now->created;
  return PlanChanged(*now, std::move(topic), round);
}

PlanResult Topics::PlanChanged(const TopicDefinition& now, TopicDefinition topic, Round& round) const {
  FULMAR_CHECK(topic.topic_id == now.topic_id && topic.queues >= now.queues, "a topic keeps its id and its queues");
  if (topic == now) return std::nullopt;
  topic.version = context_.NewVersion(round.counters);
  return Planned{log::RecordType::kTopicDefinition, Encode(TopicRecord{round.counters, std::move(topic)})};
}

void Topics::ReportHolder(index::HolderReport report, index::Done<TopicDefinition> done) {
  if (const absl::Status named = index::CheckShardName(report.shard); !named.ok()) return std::move(done)(named);
  const TopicDefinition* const topic = context_.state.FindTopic(report.topic_id);
  if (topic == nullptr) return std::move(done)(NoSuchTopic(report.topic_id));
  rounds_.Add({ObjectOf(DeletedRef::kTopic, topic->name),
               [this, report = std::move(report)](Round& round) { return PlanReport(report, round); },
               ThenGet(topic->name, std::move(done))});
}

PlanResult Topics::PlanReport(const index::HolderReport& report, Round& round) {
  const TopicDefinition* const now = context_.state.FindTopic(report.topic_id);
  if (now == nullptr || now->deleted) return NoSuchTopic(report.topic_id);
  TopicDefinition topic = *now;
  placement_.TakeReport(report, topic);
  if (topic != *now) FULMAR_RETURN_IF_ERROR(index::CheckTopic(topic));
  return PlanChanged(*now, std::move(topic), round);
}

void Topics::Drain(const std::string& shard, bool drain, index::DoneStatus done) {
  if (const absl::Status allowed = placement_.CheckDrain(shard, drain); !allowed.ok()) return std::move(done)(allowed);
  drains_.Mark(shard, drain, [this, shard, drain, done = std::move(done)](const absl::Status& stored) mutable {
    if (!stored.ok() || !drain) return std::move(done)(stored);
    std::vector<std::string> names;
    for (const TopicDefinition& topic : context_.state.Topics()) {
      if (absl::c_linear_search(topic.shards, shard)) names.push_back(topic.name);
    }
    MoveOff(std::move(names), std::move(done));
  });
}

void Topics::MoveOff(std::vector<std::string> names, index::DoneStatus done) {
  if (names.empty()) return std::move(done)(absl::OkStatus());
  const std::vector<std::string> next(names.end() - static_cast<ptrdiff_t>(std::min(kTopicsAtOnce, names.size())),
                                      names.end());
  names.resize(names.size() - next.size());
  const Joined all([this, names = std::move(names), done = std::move(done)](const absl::Status& moved) mutable {
    if (!moved.ok()) return std::move(done)(moved);
    MoveOff(std::move(names), std::move(done));
  });
  for (const std::string& name : next) {
    const auto plan = [this, name](Round& round) -> PlanResult {
      const TopicDefinition* const topic = context_.state.FindTopic(name);
      if (topic == nullptr) return std::nullopt;  // It was deleted meanwhile.
      return PlanUpdate(*topic, round);
    };
    rounds_.Post({ObjectOf(DeletedRef::kTopic, name), plan, all.Part()});
  }
  all.Close();
}

}  // namespace fulmar::offset
