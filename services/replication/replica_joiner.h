#ifndef FULMAR_FULMAR_REPLICA_JOINER_H_
#define FULMAR_FULMAR_REPLICA_JOINER_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "fulmar/admin/v1/admin.pb.h"
#include "services/common/grpc/replicas_client.h"
#include "services/common/threads/executor.h"
#include "services/log/api/replica_control.h"

namespace fulmar {

// Brings a replica that has nothing into a log that others keep: has their leader take it in as a learner, and let it vote once it follows
// closely. One that was a member and has lost its disk is taken in anew. Replicas of a new log need it not: they found it together.
// And has one that wants to begin anew taken out first.
// Borrows: everything given, until Stop() has returned. Threads: Start() and Stop() from one; the rest on `control`.
class ReplicaJoiner : public std::enable_shared_from_this<ReplicaJoiner> {
 public:
  // `others`: their AdminService.
  ReplicaJoiner(std::string log_name, log::ReplicaControl& own, std::shared_ptr<common::ReplicasClient> others, common::Executor& control)
      : log_name_(std::move(log_name)), own_(own), others_(std::move(others)), control_(control) {}
  // `taken_in`, once this replica has a log and is one of its members.
  void Start(std::function<void()> taken_in) {
    taken_in_ = std::move(taken_in);
    Look();
  }
  // `removed` is called when the others say that this replica, which has a log, is none of its members any more. Before Start().
  void OnRemoved(std::function<void()> removed) { removed_ = std::move(removed); }
  // `retired` gets the leader's reason if no replica may have this one's id any more. Before Start().
  void OnRetired(std::function<void(const std::string&)> retired) { retired_ = std::move(retired); }
  // A replica without a log takes the place of the member with its id only when `is_free` says so. Before Start().
  void JoinOnlyIf(std::function<bool()> is_free) { is_id_free_ = std::move(is_free); }
  // Tries until the others go on without this replica, which they do as soon as they are a majority that can be reached; then calls `left`. Any thread.
  void Leave(std::function<void()> left);
  void Stop();

 private:
  using Changes = std::vector<admin::v1::ReplicaChangeKind>;
  void Look();
  void Seen(const log::ReplicaGroup& group);
  void SeenByLeaver(const log::ReplicaGroup& group);
  // Asks the leader for one change after the other, then calls `done`; after an error looks again, later.
  void Ask(uint64_t id, Changes changes, std::function<void()> done);
  // Asks for these changes, of which the last makes this replica a learner.
  void Join(uint64_t id, Changes changes);
  void LookLater();
  // Whoever was removed while it was away is told nothing, and waits for a leader for ever.
  void AskWhetherMember(uint64_t id);

  const std::string log_name_;
  log::ReplicaControl& own_;
  const std::shared_ptr<common::ReplicasClient> others_;
  common::Executor& control_;
  std::function<void()> taken_in_;  // the following on the control thread; null: done
  std::function<void()> left_;      // null: it does not want to leave
  std::function<void()> removed_;
  std::function<void(const std::string&)> retired_;
  std::function<bool()> is_id_free_ = [] { return true; };
  int looks_without_log_ = 0, looks_without_leader_ = 0;
  // Its own request to be removed may have been carried out, without the one to be added, and it may have been filled just before. So for
  // this many more looks at a leader, being no member is no reason to end.
  int looks_in_doubt_ = 0;
  std::string told_;  // last answer of the leader
  bool stopped_ = false;
};

}  // namespace fulmar

#endif  // FULMAR_FULMAR_REPLICA_JOINER_H_
