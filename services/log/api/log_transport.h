#ifndef FULMAR_LOG_LOG_TRANSPORT_H_
#define FULMAR_LOG_LOG_TRANSPORT_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "services/common/base/bytes.h"
#include "services/common/base/history.h"
#include "services/common/base/ids.h"
#include "services/log/api/ailment.h"

namespace fulmar::log {

struct ReplicaPayload {
  LogIndex index;
  Term term;
  LogPosition position;  // of its first byte, the same on all replicas; the checksums of its records depend on it
  common::SharedBytes bytes;
  std::optional<uint32_t> checksum = std::nullopt;  // ChecksumAt() of format/frame.h; without it, the receiver verifies each record
};

// Of a copy of the leader's store for a replica whose log begins anew: the question for a chunk of it, or the chunk.
struct StoreChunk {
  uint64_t copy = 0;      // which copy, as its taker calls it; 0: the message has no chunk
  uint64_t number = 0;    // of the chunk in the copy, from 1
  uint64_t asked_by = 0;  // the replica that asks; 0: this is an answer
  bool far_segments = false;  // it asks for the references to those (far_segments.h), not for the store
  // Not 0: it asks for the frames from this entry on, which are damaged at the asker, or has them as its rows (replicas/repairer.h).
  // Its number is 0 then, so that version 0.4.0 ignores it.
  LogIndex frames_from;
  LogPosition frames_at;  // of that entry
  // Of answers:
  LogIndex applied;       // what the store knows; the same in all chunks of a copy
  bool last = false;
  uint32_t checksum = 0;  // CRC-32C of the rows
  common::SharedBytes rows;
};

// What a replica says of its own disk.
struct DiskReport {
  uint64_t replica = 0;     // 0: nothing is said
  uint64_t free_bytes = 0;  // of the file system that holds the log
  bool full = false;        // what is left is kept for acknowledgements and other internal records
  uint64_t kept_bytes = 0;  // of the free ones, for cleaning; not sent, because all replicas keep about as much
};

// Who sends a message, and what it knows of the members (format/roster.h).
struct Standing {
  History history;
  uint64_t folder = 0;
  LogIndex members_index;           // of the last change of members that it has applied
  uint64_t folder_of_receiver = 0;  // 0: it knows none
};

// A Raft message on its way to another replica. The Raft engine knows entries without their payloads; those of the records
// that this message carries are beside it, in order, and the transport sends both together.
struct ReplicaMessage {
  uint64_t to = 0;
  // Entries, or what is committed of them: should not overtake its like, since a follower asks for anything that it misses. Everything else may
  // overtake them, and should when they are many: votes, answers, and the rounds by which a leader keeps its lease. Not sent.
  bool in_order = false;
  std::string raft;
  std::vector<ReplicaPayload> payloads;
  // Of a leader: its log begins here; followers may remove what lies before, too, once they have applied `log_begin_since`, for up to there
  // the log says again what it must.
  LogPosition log_begin;
  LogIndex log_begin_since;
  // Of a follower.
  DiskReport disk;
  // With one, nothing of Raft is in the message.
  StoreChunk store_chunk;
  // Of an offer to begin anew, from a leader that gives references to its far segments: what it had applied. Else 0.
  LogIndex offered_with_far;
  Standing standing;
  // Messages without payloads carry those of the sender.
  Vitals vitals = {};
};

// How the replicas of a shard reach each other. Called on the shard executor, must not block; messages may be lost,
// doubled and reordered. What arrives is given to ReplicatedLog::Step.
class LogTransport {
 public:
  virtual ~LogTransport() = default;
  virtual void Send(ReplicaMessage message) = 0;
};

}  // namespace fulmar::log

#endif  // FULMAR_LOG_LOG_TRANSPORT_H_
