// The part of OffsetCore that gets definitions back from the shards, after the service was started with older data or
// with none.
#include <algorithm>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/offset/offset_core.h"

namespace fulmar::offset {

using common::kShardThread;
using index::GroupDefinition;
using index::TopicDefinition;

struct OffsetCore::Reminder {
  index::Definitions known;
  size_t topics = 0, groups = 0;  // so many were looked at
  size_t left = 1;                // one more while changes are asked for
  absl::Status status;
  std::vector<index::Conflict> conflicts;
  index::Done<std::vector<index::Conflict>> done;
  void Count(const std::string& name, const absl::Status& taken) {
    if (absl::IsFailedPrecondition(taken))
      conflicts.push_back({name, std::string(taken.message())});
    else
      status.Update(taken);
    if (--left > 0) return;
    if (status.ok())
      std::move(done)(std::move(conflicts));
    else
      std::move(done)(status);
  }
};

template <class Definition>
void OffsetCore::TakeBack(Definition given, WithStatus done) {
  constexpr bool kIsTopic = kKindOf<Definition> == index::DeletedRef::kTopic;
  const std::string object = absl::StrCat(kIsTopic ? "t" : "g", given.name);
  const auto plan = [this, given = std::move(given)](DefinitionCounters& counters) -> PlanResult {
    kShardThread.AssertHeld(env_.shard);
    FULMAR_ASSIGN_OR_RETURN(std::optional<Planned> planned, names_.TakeBack(given, counters));
    const uint64_t id = index::IdOf(given);
    if (!planned || (kIsTopic ? state_.HasTopicId(static_cast<uint32_t>(id)) : state_.FindGroup(id) != nullptr))
      return planned;
    // Another shard may give it back under another name.
    if (!made_in_round_.taken_back.insert(id).second)
      return absl::UnavailableError(absl::StrCat("the id ", id, " is being given"));
    if (!given.deleted) NoteLost(given);
    return planned;
  };
  Change(object, plan, std::move(done), WhileRecovering::kAllowed);
}

void OffsetCore::Remind(index::Definitions known, index::Done<std::vector<index::Conflict>> done) {
  RemindSome(std::make_shared<Reminder>(Reminder{.known = std::move(known), .done = std::move(done)}));
}

void OffsetCore::RemindSome(std::shared_ptr<Reminder> reminder) {
  WhenLeading([this, answer = std::move(reminder)](const absl::Status& status) {
    kShardThread.AssertHeld(env_.shard);
    if (!status.ok()) return answer->Count("", status);
    const common::SliceBudget budget;
    index::Definitions& known = answer->known;
    const auto take_back = [&](auto definition) {
      kShardThread.AssertHeld(env_.shard);
      ++answer->left;
      const auto count = [answer, name = definition.name](const absl::Status& taken) { answer->Count(name, taken); };
      if (KeepsDeleted()) return TakeBack(std::move(definition), count);
      Merge(std::move(definition), count);
    };
    while (answer->topics < known.topics.size() && !budget.spent()) {
      common::CountVisits(2);
      TopicDefinition& topic = known.topics[answer->topics++];
      if (KeepsDeleted() ? names_.Lacks(topic) : LacksTopic(topic)) take_back(std::move(topic));
    }
    while (answer->groups < known.groups.size() && !budget.spent()) {
      common::CountVisits(2);
      GroupDefinition& group = known.groups[answer->groups++];
      if (KeepsDeleted() ? names_.Lacks(group) : LacksGroup(group)) take_back(std::move(group));
    }
    if (budget.spent()) return RemindSome(answer);
    common::Discard(known.topics, env_.reader);
    common::Discard(known.groups, env_.reader);
    answer->Count("", absl::OkStatus());
  });
}

void OffsetCore::AcceptLoss(std::string log, index::DoneStatus done) {
  WhenLeading([this, log = std::move(log), done = std::move(done)](absl::Status status) mutable {
    kShardThread.AssertHeld(env_.shard);
    // A shard that is let in will report, so the service must go on waiting for it.
    if (status.ok() && recovery_.Overrule(log, kMissedCalls) && log != options_.log.shard_name)
      return std::move(done)(absl::OkStatus());
    const RecoveryRecord before = recovery_.record();
    if (status.ok()) status = recovery_.Accept(log);
    if (!status.ok()) return std::move(done)(std::move(status));
    if (state_.ClaimOf(log).has_value() && IsSilent(log)) recovery_.GiveUp(log);
    if (state_.ClaimOf(log).has_value() && !before.given_up.contains(log) && recovery_.record() == before) {
      return std::move(done)(absl::FailedPreconditionError(absl::StrCat(
          "nothing was changed: shard '", log,
          "' has no loss to accept, and has answered lately. If it has just stopped for good, try again shortly")));
    }
    SettleDeletions();
    StoreRecovery(state_.format_version(), std::move(done));
  });
}

void OffsetCore::StoreRecovery(uint32_t format_version, WithStatus done) {
  const bool is_stored = recovery_records_ == 0 && recovery_.record() == state_.recovery();
  if (is_stored || std::max(format_version, state_.format_version()) < kFormatWithLastingFilters)
    return std::move(done)(absl::OkStatus());
  ++recovery_records_;
  auto finish = [this, done = std::move(done)](absl::Status status) mutable {
    kShardThread.AssertHeld(env_.shard);
    --recovery_records_;
    std::move(done)(std::move(status));
  };
  PassGate([this, finish = std::move(finish)](absl::Status gate) mutable {
    kShardThread.AssertHeld(env_.shard);
    if (!gate.ok()) return finish(std::move(gate));
    Append(log::RecordType::kRecovery, Encode(recovery_.record()), std::move(finish));
  });
}

void OffsetCore::StoreSighting(const std::string& shard) {
  const auto stored = state_.sightings().find(shard);
  const bool is_stored = stored != state_.sightings().end() && stored->second == *recovery_.SightingOf(shard);
  if (is_stored || state_.format_version() < kFormatWithIdentities) return;
  PassGate([this, shard](const absl::Status& gate) {
    kShardThread.AssertHeld(env_.shard);
    const index::Sighting* const sighting = recovery_.SightingOf(shard);
    if (gate.ok() && sighting != nullptr)
      Append(log::RecordType::kSighting, index::Encode(*sighting), [](const absl::Status&) {});
  });
}

void OffsetCore::NoteLost(const TopicDefinition& topic) {
  recovery_.OnOwnLoss();
  recovery_.OnShardsNamed(index::HoldersOf(topic));
  StoreRecovery(state_.format_version(), [](const absl::Status&) {});
}

void OffsetCore::NoteLost(const GroupDefinition& /*group*/) {
  recovery_.OnOwnLoss();
  StoreRecovery(state_.format_version(), [](const absl::Status&) {});
}

}  // namespace fulmar::offset
