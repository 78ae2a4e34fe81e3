#ifndef FULMAR_LOG_CONTRADICTIONS_H_
#define FULMAR_LOG_CONTRADICTIONS_H_

#include <cstdint>
#include <deque>
#include <optional>
#include <string_view>

#include "absl/status/status.h"
#include "services/common/base/ids.h"
#include "services/log/api/log_transport.h"
#include "services/log/format/frame_scanner.h"
#include "services/log/storage/recovery.h"

namespace fulmar::log {

// Raft assumes that a replica never forgets what it has acknowledged. One that starts from a volume snapshot does, and
// can elect a leader that lacks committed entries. Raft does not look at entries below its own commit, so the replica
// that still has them would notice nothing.
//
// It may also vote twice in one term. Two leaders then give the same index and term to different entries, which Raft
// takes for equal. Their times tell them apart.
//
// Call this before Raft sees a message. A log that keeps Raft's rules never fails it.
// `tail`: the last entry that this replica knows to be committed, and all after it. `applied`: after the last one that
// it has applied. Errors: DataLoss, which names the loss and the remedy.
absl::Status CheckAgreesWithCommitted(const ReplicaMessage& message, Term own_term, const std::deque<EntryMeta>& tail,
                                      const LogCursor& applied);

// A follower's answer that it lacks the entries after `last`.
struct Rejection {
  uint64_t from = 0;
  LogIndex last;
};
// Nothing: it is another kind of message.
std::optional<Rejection> ReadRejection(std::string_view raft_message);

// For a message with payloads. Records have checksums of their own, so the checksum in the handle of the first one
// covers the time of the entry before it: the follower can tell whether the message continues its log. Earlier
// versions send 0 there, and pass over it.
void LinkFirstEntry(int64_t previous_time_ms, ReplicaMessage& message);

}  // namespace fulmar::log

#endif  // FULMAR_LOG_CONTRADICTIONS_H_
