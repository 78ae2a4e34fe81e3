#ifndef FULMAR_LOG_REPLICA_CONTROL_H_
#define FULMAR_LOG_REPLICA_CONTROL_H_

#include <cstdint>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "services/log/api/replicated_log.h"

namespace fulmar::log {

// Who takes part in a replicated state machine, for administrators. Any thread; callbacks run on the shard executor.
class ReplicaControl {
 public:
  virtual ~ReplicaControl() = default;
  virtual void Replicas(absl::AnyInvocable<void(absl::StatusOr<ReplicaGroup>) &&> done) = 0;
  // As ReplicatedLog::ChangeMembers.
  virtual void ChangeMembers(std::vector<MemberChange> changes, absl::AnyInvocable<void(absl::Status) &&> done) = 0;
  // Makes everything durable that the next leader needs, and lets the voter `id` lead. OK when this replica does not lead any more.
  // Errors: Unavailable (it does not lead now), NotFound (no such voter), DeadlineExceeded (it leads on).
  virtual void TransferLeader(uint64_t id, absl::AnyInvocable<void(absl::Status) &&> done) = 0;
  // As ReplicatedLog::SetSymptom.
  virtual void SetSymptom(Symptom symptom, bool is_present) = 0;
};

}  // namespace fulmar::log

#endif  // FULMAR_LOG_REPLICA_CONTROL_H_
