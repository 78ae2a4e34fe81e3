#ifndef FULMAR_ADMIN_LEADER_TRANSFER_H_
#define FULMAR_ADMIN_LEADER_TRANSFER_H_

#include <cstdint>

#include "absl/time/time.h"
#include "services/admin/admin_handler.h"

namespace fulmar::admin {

struct LeaderTransferEnv {
  AdminView& view;
  common::Executor& timers;
  const common::Clock& clock;
};

// Hands a log over to another replica, and waits until `view` shows who has won the election. So a caller who gets an
// answer finds the new leader at the same server. It answers within `patience`, unless the old leader takes longer.
// Errors: Unavailable (the wanted replica does not answer, or another one has won), DeadlineExceeded (no new leader is
// known in time), and those of AdminView::TransferLeader.
void TransferAndAwaitLeader(LeaderTransferEnv env, v1::TransferLeaderRequest request, absl::Duration patience,
                            index::Done<uint64_t> done);

}  // namespace fulmar::admin

#endif  // FULMAR_ADMIN_LEADER_TRANSFER_H_
