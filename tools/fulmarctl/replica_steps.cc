#include "tools/fulmarctl/replica_steps.h"

#include <unistd.h>

#include <csignal>
#include <iostream>
#include <string_view>
#include <thread>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "services/admin/leader_views.h"
#include "tools/fulmarctl/output.h"

namespace fulmar::ctl {

using admin::v1::AdminService;
using admin::v1::Replica;
using admin::v1::ShardReplicas;

absl::StatusOr<std::vector<ShardReplicas>> ListOf(Session& session, const std::string& shard) {
  admin::v1::ListReplicasRequest request;
  request.set_shard(shard);
  admin::v1::ListReplicasResponse answer;
  const auto context = session.NewContext();
  context->AddMetadata(admin::kHopsHeader, "0");
  if (const grpc::Status asked = session.admin().ListReplicas(context.get(), request, &answer); !asked.ok())
    return session.ToStatus(asked, *context);
  return std::vector<ShardReplicas>(answer.shards().begin(), answer.shards().end());
}

absl::StatusOr<Replica> MemberOf(Session& session, const std::string& shard, uint64_t id) {
  const absl::StatusOr<std::vector<ShardReplicas>> shards = ListOf(session, shard);
  if (!shards.ok()) return shards.status();
  for (const ShardReplicas& one : *shards) {
    if (!one.problem().empty()) return absl::UnavailableError(absl::StrCat("shard '", shard, "': ", one.problem()));
    for (const Replica& replica : one.replicas()) {
      if (replica.id() == id) return replica;
    }
  }
  return Replica();
}

bool HasVote(const Replica& replica) {
  return replica.role() == admin::v1::REPLICA_ROLE_LEADER || replica.role() == admin::v1::REPLICA_ROLE_FOLLOWER;
}

bool MayPass(const absl::Status& status) { return absl::IsUnavailable(status) || absl::IsDeadlineExceeded(status); }

void EndOnInterrupt() {
  for (const int number : {SIGINT, SIGTERM}) {
    std::signal(number, [](int received) {
      constexpr std::string_view kText =
          "\nfulmarctl: interrupted before the end, so stop no server yet. Nothing is undone; the same command goes on "
          "from here\n";
      [[maybe_unused]] const ssize_t written = write(STDERR_FILENO, kText.data(), kText.size());
      _exit(128 + received);
    });
  }
}

admin::v1::ReplicaChange ChangeOf(admin::v1::ReplicaChangeKind kind, uint64_t id) {
  admin::v1::ReplicaChange change;
  change.set_kind(kind);
  change.set_id(id);
  return change;
}

absl::Status Change(Session& session, const std::string& shard, const std::vector<admin::v1::ReplicaChange>& changes) {
  admin::v1::ChangeReplicasRequest request;
  request.set_shard(shard);
  for (const admin::v1::ReplicaChange& change : changes) *request.add_changes() = change;
  // A new replica asks for its own changes, and one of these may be under way.
  for (const absl::Time end = absl::Now() + session.options().timeout;; absl::SleepFor(kLookPeriod / 5)) {
    absl::Status changed = CallAdmin(session, &AdminService::Stub::ChangeReplicas, request).status();
    if (!absl::IsUnavailable(changed) || absl::Now() >= end) return changed;
  }
}

// Until the learner has nearly everything. It says how far that is, and every few seconds that it still waits.
static absl::Status AwaitCaughtUp(Session& session, const std::string& shard, uint64_t id) {
  constexpr uint64_t kSmallLag = 1000;  // entries; the leader refuses a voter that lacks more
  const absl::Time begun = absl::Now();
  absl::Time told_at = absl::InfinitePast(), heard = begun;
  std::string told;
  // It chases the leader in rounds, until one is short. A round ends when it has what the leader had at its beginning.
  uint64_t wanted = 0;
  int looks_in_round = 0;
  for (;;) {
    const absl::StatusOr<std::vector<ShardReplicas>> shards = ListOf(session, shard);
    if (!shards.ok() && !MayPass(shards.status())) return shards.status();
    const bool is_late = absl::Now() - begun > kTellPeriod;
    std::string state = shards.ok() ? (is_late ? "has not contacted the leader: check that it is running, with this id"
                                               : "begins to copy")
                                    : absl::StrCat("cannot be looked at (", shards.status().message(), ")");
    bool found = false;
    for (const ShardReplicas& one : shards.value_or(std::vector<ShardReplicas>())) {
      for (const Replica& replica : one.replicas()) {
        if (replica.id() != id || replica.matched() == 0) continue;
        found = replica.active() && !replica.disk_full();
        ++looks_in_round;
        if (replica.matched() >= wanted) {
          const bool was_short = wanted != 0 && looks_in_round <= 2;
          if (found && (replica.lag() == 0 || (was_short && replica.lag() < kSmallLag))) return absl::OkStatus();
          wanted = replica.matched() + replica.lag();
          looks_in_round = 0;
        }
        state = found              ? absl::StrCat("lacks ", replica.lag(), " entries")
                : replica.active() ? "has a full disk"
                                   : "does not answer";
      }
    }
    const absl::Time now = absl::Now();
    if (found) heard = now;
    if (state != told && (now - told_at > kTellPeriod || told.empty())) {
      std::cerr << "replica " << id << " " << state << "\n";
      told = state;
      told_at = now;
    } else if (now - told_at > 5 * kTellPeriod) {
      std::cerr << "still waiting, for " << AgeText(now - begun) << ": replica " << id << " " << state << "\n";
      told_at = now;
    }
    const bool over =
        session.options().timeout_given ? now - begun > session.options().timeout : now - heard > kSilence;
    if (over) {
      return absl::DeadlineExceededError(
          absl::StrCat("replica ", id, " of ", shard, " ", state, " after ", AgeText(now - begun),
                       ". It got no vote, and no replica was taken out; the same command goes on from there"));
    }
    std::this_thread::sleep_for(absl::ToChronoMilliseconds(kLookPeriod));
  }
}

absl::Status Fill(Session& session, const std::string& shard, uint64_t id) {
  const absl::StatusOr<Replica> replica = MemberOf(session, shard, id);
  absl::Status status = replica.status();
  if (status.ok() && replica->role() == admin::v1::REPLICA_ROLE_UNSPECIFIED)
    status = Change(session, shard, {ChangeOf(admin::v1::REPLICA_CHANGE_KIND_ADD_LEARNER, id)});
  return status.ok() ? AwaitCaughtUp(session, shard, id) : status;
}

}  // namespace fulmar::ctl
