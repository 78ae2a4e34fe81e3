#include "services/fulmar/roles/restored_replica.h"

#include <cstdint>
#include <optional>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/synchronization/notification.h"
#include "absl/time/clock.h"
#include "fulmar/admin/v1/admin.pb.h"
#include "services/common/base/history.h"
#include "services/common/grpc/rpc_client.h"
#include "services/common/monitoring/log.h"
#include "services/log/format/raft_state.h"
#include "services/log/format/segment_names.h"

namespace fulmar {
namespace {

// Nothing: there is no log, or opening it will say what is wrong.
std::optional<log::RaftState> StoredRaftState(common::Files& files, const std::string& log_dir) {
  const auto lock = files.Lock(log::LockPath(log_dir));
  if (!lock.ok()) return std::nullopt;
  const absl::StatusOr<log::RaftState> state = log::ReadRaftState(files, log_dir);
  return state.ok() ? std::optional(*state) : std::nullopt;
}

// Nothing: it does not answer, or has no entry.
std::optional<Term> AskForTerm(Process& process, const ReplicaLink& link, const Replica& replica) {
  constexpr absl::Duration kTimeForTerm = absl::Seconds(5);
  admin::v1::ListReplicasRequest request;
  request.set_shard(link.log_name());
  admin::v1::ShardReplicas said;
  absl::Notification answered;
  common::RpcClient client(process.server().clients(), process.ChannelTo(link.service(), replica.endpoint),
                           "fulmar.admin.v1.AdminService");
  client.Unary<admin::v1::ListReplicasResponse>(
      "ListReplicas", request, kTimeForTerm,
      [&](const grpc::Status& status, const grpc::ClientContext&, admin::v1::ListReplicasResponse& response) {
        if (status.ok() && response.shards_size() == 1) said = response.shards(0);
        answered.Notify();
      });
  answered.WaitForNotification();
  for (const admin::v1::Replica& one : said.replicas()) {
    if (one.matched() > 0) return Term{static_cast<int64_t>(said.term())};
  }
  return std::nullopt;
}

absl::Status CheckNoOtherHistory(Process& process, const ReplicaLink& link, const log::RaftState& own,
                                 const std::string& log_dir) {
  for (const Replica& other : link.known()) {
    if (other.id == link.replicas().own_id) continue;
    const std::optional<Term> term = AskForTerm(process, link, other);
    if (!term || KinshipOf({.term = *term}, own.epoch()) == Kinship::kSame) continue;
    return absl::FailedPreconditionError(absl::StrCat(
        log_dir, " was restored or recovered and would lead alone, but replica ", other.id, " of '", own.shard_name,
        "' at ", other.endpoint,
        " still has its data. If this replica has served since, it has messages that the others lack. "
        "To go on from this folder and give up what only the others have, stop them and move their folders away. "
        "If only this replica was lost and it has not served since, start it with an empty folder: the others fill "
        "it"));
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status CheckMayLeadAlone(Process& process, const ReplicaLink& link, const std::string& log_dir) {
  constexpr absl::Duration kTimeForOthersToStart = absl::Seconds(5);
  constexpr absl::Duration kBetweenQuestions = absl::Milliseconds(250);
  if (link.known().size() < 2) return absl::OkStatus();
  const std::optional<log::RaftState> own = StoredRaftState(process.machine().files, log_dir);
  if (!own || !IsRestored(own->epoch()) || own->voters != std::vector<uint64_t>{link.replicas().own_id})
    return absl::OkStatus();
  FULMAR_LOG(kInfo, "restored_replica_waits",
             {{"log", link.log_name()},
              {"for", "other replicas that still have their data"},
              {"time", kTimeForOthersToStart}});
  for (const absl::Time end = absl::Now() + kTimeForOthersToStart;; absl::SleepFor(kBetweenQuestions)) {
    absl::Status status = CheckNoOtherHistory(process, link, *own, log_dir);
    if (!status.ok() || absl::Now() >= end) return status;
  }
}

}  // namespace fulmar
