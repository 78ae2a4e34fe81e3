#include "services/admin/leader_transfer.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/admin/leader_views.h"

namespace fulmar::admin {
namespace {

// It has one step under way at any time, whose callback owns it.
class LeaderTransfer : public std::enable_shared_from_this<LeaderTransfer> {
 public:
  LeaderTransfer(LeaderTransferEnv env, v1::TransferLeaderRequest request, absl::Duration patience,
                 index::Done<uint64_t> done)
      : env_(env),
        request_(std::move(request)),
        begun_(env.clock.Steady()),
        patience_(patience),
        done_(std::move(done)) {}
  ~LeaderTransfer() {
    if (done_ != nullptr) End(absl::UnavailableError("the server is stopping"));
  }
  LeaderTransfer(const LeaderTransfer&) = delete;
  LeaderTransfer& operator=(const LeaderTransfer&) = delete;

  void Start() { Look(&LeaderTransfer::HandOverUnlessSilent); }

 private:
  using Step = void (LeaderTransfer::*)(const absl::StatusOr<v1::ShardReplicas>&);

  static constexpr absl::Duration kBetweenLooks = absl::Milliseconds(50);
  // A healthy replica has answered its leader by then, also after a start or an election.
  static constexpr absl::Duration kFirstContact = absl::Seconds(3);
  // A registry waits 30 s for the old leader, which waits for the election, too.
  static constexpr absl::Duration kLongestWait = absl::Seconds(25);

  void Look(Step next) {
    v1::ListReplicasRequest list;
    list.set_shard(request_.shard());
    env_.view.ListReplicas(list, [self = shared_from_this(), next](absl::StatusOr<v1::ListReplicasResponse> answer) {
      if (!answer.ok()) return (*self.*next)(answer.status());
      (*self.*next)(answer->shards().empty() ? v1::ShardReplicas() : answer->shards(0));
    });
  }

  // False: the next look would come too late.
  bool LookAgainWithin(absl::Duration limit, Step next) {
    if (env_.clock.Steady() + 2 * kBetweenLooks - begun_ >= std::min(limit, patience_)) return false;
    env_.timers.After(kBetweenLooks, [self = shared_from_this(), next] { self->Look(next); });
    return true;
  }

  bool IsSuccessorSilent(const v1::ShardReplicas& log) const {
    return IsLeadersView(log) && std::ranges::any_of(log.replicas(), [this](const v1::Replica& one) {
             return one.id() == request_.to() && one.role() == v1::REPLICA_ROLE_FOLLOWER && !one.active();
           });
  }

  // A handover to a replica that is gone pauses the shard, and can cause an election.
  void HandOverUnlessSilent(const absl::StatusOr<v1::ShardReplicas>& log) {
    if (!log.ok()) return End(log.status());
    if (IsSuccessorSilent(*log)) {
      if (LookAgainWithin(kFirstContact, &LeaderTransfer::HandOverUnlessSilent)) return;
      return End(
          absl::UnavailableError(absl::StrCat("replica ", request_.to(), " of ", request_.shard(),
                                              " does not answer, so the leader stays; see `fulmarctl shard list`")));
    }
    before_ = *log;
    env_.view.TransferLeader(request_, [self = shared_from_this()](const absl::Status& asked) {
      if (!asked.ok()) return self->End(asked);
      self->Look(&LeaderTransfer::AwaitElection);
    });
  }

  void AwaitElection(const absl::StatusOr<v1::ShardReplicas>& log) {
    if (const auto outcome = log.ok() ? OutcomeOfTransfer(before_, *log, request_.to()) : std::nullopt)
      return End(*outcome);
    if (!LookAgainWithin(kLongestWait, &LeaderTransfer::AwaitElection)) End(NoLeaderAfterTransfer(request_.shard()));
  }

  void End(absl::StatusOr<uint64_t> leader) { std::exchange(done_, nullptr)(std::move(leader)); }

  const LeaderTransferEnv env_;
  const v1::TransferLeaderRequest request_;
  const absl::Duration begun_, patience_;
  index::Done<uint64_t> done_;
  v1::ShardReplicas before_;
};

}  // namespace

void TransferAndAwaitLeader(LeaderTransferEnv env, v1::TransferLeaderRequest request, absl::Duration patience,
                            index::Done<uint64_t> done) {
  std::make_shared<LeaderTransfer>(env, std::move(request), patience, std::move(done))->Start();
}

}  // namespace fulmar::admin
