// The part of OffsetCore that carries out what Names plans.
#include <algorithm>
#include <iterator>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/offset/offset_core.h"

namespace fulmar::offset {

using common::kShardThread;

namespace {

constexpr absl::Duration kWaitForShards = absl::Seconds(2);  // They need milliseconds, and clients wait for 3 s.
constexpr size_t kSettledAtOnce = 256;

std::string ObjectOf(index::DeletedRef::Kind kind, const std::string& name) {
  return absl::StrCat(kind == index::DeletedRef::kTopic ? "t" : "g", name);
}

}  // namespace

// Nothing of it is used before the shard executor runs.
Names::Host OffsetCore::NamesHost() ABSL_NO_THREAD_SAFETY_ANALYSIS {
  const auto is_silent = [this](const std::string& shard) {
    kShardThread.AssertHeld(env_.shard);
    return IsSilent(shard);
  };
  const auto new_version = [this](DefinitionCounters& counters) {
    kShardThread.AssertHeld(env_.shard);
    return NewVersion(counters);
  };
  const auto leave_drained = [this](index::TopicDefinition& topic) {
    kShardThread.AssertHeld(env_.shard);
    return Move(index::TopicDefinition(topic), topic);
  };
  return {state_, recovery_, env_.clock, is_silent, new_version, leave_drained};
}

void OffsetCore::ListDeleted(index::Done<std::vector<index::DeletedRow>> done) {
  WhenLeading([this, done = std::move(done)](const absl::Status& status) mutable {
    kShardThread.AssertHeld(env_.shard);
    if (!status.ok()) return std::move(done)(status);
    std::move(done)(names_.List());
  });
}

void OffsetCore::Undelete(index::Undeletion undeletion, index::DoneStatus done) {
  const auto plan = [this, undeletion](DefinitionCounters& counters) mutable {
    kShardThread.AssertHeld(env_.shard);
    return names_.Undelete(undeletion, counters);
  };
  Change(ObjectOf(undeletion.what.kind, undeletion.what.name), plan, std::move(done));
}

void OffsetCore::Purge(index::DeletedRef what, index::DoneStatus done) {
  const auto plan = [this, what](DefinitionCounters& counters) mutable {
    kShardThread.AssertHeld(env_.shard);
    return names_.Purge(what, counters);
  };
  Change(ObjectOf(what.kind, what.name), plan, std::move(done));
}

// Shards renew their claims every two seconds, so this needs no timer.
void OffsetCore::SettleDeletions() {
  if (settling_ > 0) return;
  for (const index::DeletedRef& ref : names_.Due(kSettledAtOnce)) {
    ++settling_;
    const auto plan = [this, ref](DefinitionCounters& counters) {
      kShardThread.AssertHeld(env_.shard);
      return names_.Settle(ref, counters);
    };
    Change(ObjectOf(ref.kind, index::HiddenName(ref.id)), plan, [this](const absl::Status& status) {
      kShardThread.AssertHeld(env_.shard);
      --settling_;
      if (!status.ok()) return;
      ResumeWaitingForShards();
      SettleDeletions();
    });
  }
}

void OffsetCore::WaitForShards(DefinitionRequest request, absl::Status refusal) {
  const absl::Duration now = env_.clock.Steady();
  if (now >= request.waits_until || waiting_for_shards_.size() >= options_.max_waiting)
    return std::move(request.finish)(std::move(refusal));
  if (request.waits_until == absl::InfiniteDuration()) {
    request.waits_until = now + kWaitForShards;
    env_.shard.After(kWaitForShards, [this] {
      kShardThread.AssertHeld(env_.shard);
      ResumeWaitingForShards();
      RunDefinitions();
    });
  }
  waiting_for_shards_.push_back(std::move(request));
}

// They stay in front of later requests, so a client cannot take a name from under an undeletion.
void OffsetCore::ResumeWaitingForShards() {
  for (; !waiting_for_shards_.empty(); waiting_for_shards_.pop_back())
    definition_requests_.push_front(std::move(waiting_for_shards_.back()));
}

}  // namespace fulmar::offset
