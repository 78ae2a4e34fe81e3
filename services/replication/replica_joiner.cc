#include "services/replication/replica_joiner.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/monitoring/log.h"
#include "services/common/threads/run_and_wait.h"

namespace fulmar {
namespace {

constexpr absl::Duration kJoinPeriod = absl::Seconds(1);
constexpr absl::Duration kLeaverPeriod = absl::Seconds(5);
constexpr absl::Duration kAskTimeout = absl::Seconds(30);
constexpr int kPatience = 4;  // looks: a new log is founded, and a member is filled, in less
constexpr int kLooksInDoubt = 2 * kPatience;  // few, because an operator's removal is undone meanwhile, too

}  // namespace

void ReplicaJoiner::Stop() {
  common::RunAndWait(control_, [this] { stopped_ = true; });
  others_->Close();
}

void ReplicaJoiner::Look() {
  own_.Replicas([self = shared_from_this()](const absl::StatusOr<log::ReplicaGroup>& group) {
    self->control_.Post([self, group] {
      if (self->stopped_) return;
      if (group.ok()) self->Seen(*group);
      else self->LookLater();
    });
  });
}

void ReplicaJoiner::LookLater() {
  control_.After(left_ ? kLeaverPeriod : kJoinPeriod, [self = shared_from_this()] {
    if (!self->stopped_) self->Look();
  });
}

void ReplicaJoiner::Leave(std::function<void()> left) {
  control_.Post([self = shared_from_this(), left = std::move(left)]() mutable {
    if (!self->left_) self->left_ = std::move(left);
  });
}

void ReplicaJoiner::Seen(const log::ReplicaGroup& group) {
  using namespace admin::v1;  // NOLINT: names of one enum
  if (!group.has_log) {
    if (group.offered_log || ++looks_without_log_ < kPatience || !is_id_free_()) return LookLater();
    looks_without_log_ = 0;
    // The leader may take it for one that has everything: it begins anew there, too.
    return Join(group.own, {REPLICA_CHANGE_KIND_REMOVE, REPLICA_CHANGE_KIND_ADD_LEARNER});
  }
  if (group.leader != 0 && looks_in_doubt_ > 0) --looks_in_doubt_;
  const auto own = std::find_if(group.replicas.begin(), group.replicas.end(), [&](const log::ReplicaState& replica) { return replica.id == group.own; });
  if (own != group.replicas.end() && taken_in_) std::exchange(taken_in_, nullptr)();
  if (left_) return SeenByLeaver(group);
  if (own != group.replicas.end() && !own->voter && group.following) return Ask(group.own, {REPLICA_CHANGE_KIND_ADD_VOTER}, [this] { LookLater(); });
  if (group.leader != 0) looks_without_leader_ = 0;
  else if (++looks_without_leader_ % kPatience == 0) return AskWhetherMember(group.own);
  LookLater();
}

void ReplicaJoiner::Join(uint64_t id, Changes changes) {
  looks_in_doubt_ = kLooksInDoubt;
  Ask(id, std::move(changes), [this] {
    looks_in_doubt_ = 0;
    LookLater();
  });
}

void ReplicaJoiner::AskWhetherMember(uint64_t id) {
  admin::v1::ListReplicasRequest request;
  request.set_shard(log_name_);
  others_->Unary<admin::v1::ListReplicasResponse>(
      "ListReplicas", request, kAskTimeout, common::ReplicasClient::Patience::kNone,
      [self = shared_from_this(), id](const grpc::Status& status, const grpc::ClientContext&,
                                      admin::v1::ListReplicasResponse& response) {
        bool has_leader = false, member = false;
        if (status.ok() && response.shards_size() == 1) {
          for (const admin::v1::Replica& replica : response.shards(0).replicas()) {
            has_leader = has_leader || replica.role() == admin::v1::REPLICA_ROLE_LEADER;
            member = member || replica.id() == id;
          }
        }
        self->control_.Post([self, id, removed = has_leader && !member] {
          if (self->stopped_) return;
          if (removed && self->looks_in_doubt_ > 0) self->Join(id, {admin::v1::REPLICA_CHANGE_KIND_ADD_LEARNER});
          else if (removed && self->removed_) self->removed_();
          else self->LookLater();
        });
      });
}

void ReplicaJoiner::SeenByLeaver(const log::ReplicaGroup& group) {
  if (group.leader != group.own) return Ask(group.own, {admin::v1::REPLICA_CHANGE_KIND_REMOVE}, left_);
  LookLater();  // A damaged log hands over by itself.
}

void ReplicaJoiner::Ask(uint64_t id, Changes changes, std::function<void()> done) {
  if (changes.empty()) return done();
  admin::v1::ChangeReplicasRequest request;
  request.set_shard(log_name_);
  admin::v1::ReplicaChange& change = *request.add_changes();
  change.set_kind(changes.front());
  change.set_id(id);
  others_->Unary<admin::v1::ChangeReplicasResponse>(
      "ChangeReplicas", request, kAskTimeout, common::ReplicasClient::Patience::kNone,
      [self = shared_from_this(), id, changes = std::move(changes), done = std::move(done)](const grpc::Status& status, const grpc::ClientContext&,
                                                                                            admin::v1::ChangeReplicasResponse&) {
        self->control_.Post([self, id, changes, done, status] {
          if (self->stopped_) return;
          const std::string answer = absl::StrCat(static_cast<int>(changes.front()), status.ok() ? "done" : status.error_message());
          if (answer != std::exchange(self->told_, answer)) {  // it asks each second
            FULMAR_LOG(kInfo, "asked_to_change_replicas", {{"log", self->log_name_},
                                                           {"replica", id},
                                                           {"change", admin::v1::ReplicaChangeKind_Name(changes.front())},
                                                           {"answer", status.ok() ? "done" : status.error_message()}});
          }
          if (status.ok()) self->Ask(id, {changes.begin() + 1, changes.end()}, done);
          else if (status.error_code() == grpc::StatusCode::ALREADY_EXISTS && self->retired_) self->retired_(status.error_message());
          else self->LookLater();
        });
      });
}

}  // namespace fulmar
