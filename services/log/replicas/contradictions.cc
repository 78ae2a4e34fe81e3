#include "services/log/replicas/contradictions.h"

#include <optional>
#include <string_view>

#include "absl/container/inlined_vector.h"
#include "absl/strings/str_cat.h"
#include "absl/time/time.h"
#include "services/common/base/status_fields.h"
#include "services/common/encoding/wire_reader.h"
#include "services/log/format/coding.h"
#include "services/log/replicas/raft_fields.h"

namespace fulmar::log {
namespace {

constexpr size_t kHandleBytes = 16, kHandleChecksumAt = 4, kHandleExtraAt = 8;

struct NamedEntry {
  int64_t index = 0, term = 0;
  int64_t time_ms = 0;  // 0: the message does not say it
  uint32_t link = 0;    // LinkTo() the entry before; 0: the same
  std::string_view handle;
};

uint32_t LinkTo(int64_t time_ms) { return time_ms == 0 ? 0 : static_cast<uint32_t>(time_ms) | 1U << 31; }

// What an append or an offer to begin anew says of the log of its sender.
struct LeaderClaim {
  int64_t from = 0, term = 0, committed = 0;
  absl::InlinedVector<NamedEntry, 8> entries;
};

// An eraftpb.Entry. The data of a normal one is a RaftHandle (raft_engine/README.md).
NamedEntry ReadSentEntry(std::string_view bytes) {
  using Field = eraftpb::Entry;
  NamedEntry entry;
  std::string_view handle;
  bool is_normal = true;
  for (wire::Reader in(bytes); in.Next();) {
    if (in.field() == Field::kData && in.Is(wire::WireType::kBytes)) handle = in.bytes();
    if (!in.Is(wire::WireType::kVarint)) continue;
    if (in.field() == Field::kType) is_normal = in.varint() == 0;
    if (in.field() == Field::kIndex) entry.index = static_cast<int64_t>(in.varint());
    if (in.field() == Field::kTerm) entry.term = static_cast<int64_t>(in.varint());
  }
  if (!is_normal || handle.size() != kHandleBytes) return entry;
  entry.link = Get<uint32_t>(handle.data() + kHandleChecksumAt);
  entry.time_ms = Get<int64_t>(handle.data() + kHandleExtraAt);
  entry.handle = handle;
  return entry;
}

NamedEntry ReadOfferedBegin(std::string_view snapshot) {
  const std::string_view metadata = eraftpb::BytesField(snapshot, eraftpb::Snapshot::kMetadata);
  NamedEntry entry;
  entry.index = eraftpb::NumberField(metadata, eraftpb::SnapshotMetadata::kIndex);
  entry.term = eraftpb::NumberField(metadata, eraftpb::SnapshotMetadata::kTerm);
  return entry;
}

// Returns nothing for other kinds of messages.
std::optional<LeaderClaim> ReadLeaderClaim(std::string_view raft_message) {
  using Field = eraftpb::Message;
  using Type = eraftpb::MessageType;
  LeaderClaim claim;
  NamedEntry before;
  int64_t type = 0;
  for (wire::Reader in(raft_message); in.Next();) {
    if (in.Is(wire::WireType::kBytes)) {
      if (in.field() == Field::kEntries) claim.entries.push_back(ReadSentEntry(in.bytes()));
      if (in.field() == Field::kSnapshot) before = ReadOfferedBegin(in.bytes());
      continue;
    }
    const auto value = static_cast<int64_t>(in.varint());
    if (in.field() == Field::kType) type = value;
    if (in.field() == Field::kFrom) claim.from = value;
    if (in.field() == Field::kTerm) claim.term = value;
    if (in.field() == Field::kLogTerm) before.term = value;
    if (in.field() == Field::kIndex) before.index = value;
    if (in.field() == Field::kCommit) claim.committed = value;
  }
  if (type != Type::kAppend && type != Type::kSnapshot) return std::nullopt;
  if (type == Type::kSnapshot) claim.committed = before.index;
  claim.entries.insert(claim.entries.begin(), before);
  return claim;
}

// Terms never fall inside a log.
bool Contradicts(const NamedEntry& entry, const EntryMeta& own) {
  return (entry.index <= own.index.value && entry.term > own.term.value) ||
         (entry.index >= own.index.value && entry.term < own.term.value);
}

// Nor do times.
bool IsTooLate(const NamedEntry& entry, const EntryMeta& own) {
  return entry.index <= own.index.value && own.time_ms != 0 && entry.time_ms > own.time_ms;
}

// The first of the leader's entries that shows another log than `tail`, although its index and term fit. 0: none.
int64_t FindTwin(const LeaderClaim& leader, const std::deque<EntryMeta>& tail) {
  int64_t previous_ms = 0;  // of the entry before, as this replica has it
  for (const NamedEntry& entry : leader.entries) {
    if (entry.link != 0 && previous_ms != 0 && entry.link != LinkTo(previous_ms)) return entry.index - 1;
    if (entry.term == tail.front().term.value && IsTooLate(entry, tail.front())) return entry.index;
    if (entry.time_ms != 0) previous_ms = 0;  // entries without records have the time of the one before
    if (entry.index < tail.front().index.value || entry.index > tail.back().index.value) continue;
    const EntryMeta& own = tail[static_cast<size_t>(entry.index - tail.front().index.value)];
    if (own.term.value != entry.term) continue;
    if (entry.time_ms != 0 && own.time_ms != 0 && entry.time_ms != own.time_ms) return entry.index;
    previous_ms = own.time_ms;
  }
  return 0;
}

// A leader sends no link if the entry before has left its memory, so the positions are compared too.
bool Contradicts(const ReplicaPayload& payload, const LogCursor& applied) {
  if (payload.index == applied.next_index)
    return payload.position.value - static_cast<int64_t>(kFrameHeaderBytes) != applied.position.value;
  return payload.index.value == applied.next_index.value - 1 &&
         payload.position.value + static_cast<int64_t>(payload.bytes.size()) != applied.position.value;
}

absl::Status NameTheLoss(const LeaderClaim& leader, int64_t index, const EntryMeta& committed) {
  const absl::Status loss = absl::DataLossError(absl::StrCat(
      "acknowledged entries are lost: this replica has committed entries up to ", committed.index.value, " (term ",
      committed.term.value, ", ",
      absl::FormatTime(absl::RFC3339_sec, absl::FromUnixMillis(committed.time_ms), absl::UTCTimeZone()),
      "), but replica ", leader.from, " leads term ", leader.term, " with a log that differs from entry ", index,
      " on, or earlier. A replica was probably started from an older copy of its folder, such as a volume snapshot. "
      "This one has stopped and keeps its data, which may be the only copy of those entries: do not empty its folder. "
      "See \"When a replica has what the others lost\" in docs/lost-majority.md"));
  return WithReason(loss, Reason::kLogContradicted);
}

}  // namespace

std::optional<Rejection> ReadRejection(std::string_view raft_message) {
  using Field = eraftpb::Message;
  Rejection rejection;
  bool is_response = false, rejects = false;
  for (wire::Reader in(raft_message); in.Next();) {
    if (!in.Is(wire::WireType::kVarint)) continue;
    if (in.field() == Field::kType)
      is_response = static_cast<int64_t>(in.varint()) == eraftpb::MessageType::kAppendResponse;
    if (in.field() == Field::kFrom) rejection.from = in.varint();
    if (in.field() == Field::kReject) rejects = in.varint() != 0;
    if (in.field() == Field::kRejectHint) rejection.last = {static_cast<int64_t>(in.varint())};
  }
  return is_response && rejects ? std::optional(rejection) : std::nullopt;
}

void LinkFirstEntry(int64_t previous_time_ms, ReplicaMessage& message) {
  for (wire::Reader in(message.raft); in.Next();) {
    if (in.field() != eraftpb::Message::kEntries || !in.Is(wire::WireType::kBytes)) continue;
    const std::string_view handle = ReadSentEntry(in.bytes()).handle;
    if (handle.empty()) continue;
    char* const checksum = message.raft.data() + (handle.data() - message.raft.data()) + kHandleChecksumAt;
    return Put<uint32_t>(checksum, LinkTo(previous_time_ms));
  }
}

absl::Status CheckAgreesWithCommitted(const ReplicaMessage& message, Term own_term, const std::deque<EntryMeta>& tail,
                                      const LogCursor& applied) {
  const EntryMeta& committed = tail.front();
  const std::optional<LeaderClaim> leader = ReadLeaderClaim(message.raft);
  // A leader of an earlier term gives way as soon as it hears of this replica.
  if (!leader || leader->term < own_term.value || committed.index.value == 0) return absl::OkStatus();
  if (const int64_t twin = FindTwin(*leader, tail); twin != 0) return NameTheLoss(*leader, twin, committed);
  for (const NamedEntry& entry : leader->entries) {
    if (entry.index <= leader->committed && (Contradicts(entry, committed) || IsTooLate(entry, committed)))
      return NameTheLoss(*leader, entry.index, committed);
  }
  for (const ReplicaPayload& payload : message.payloads) {
    if (payload.index.value <= leader->committed && Contradicts(payload, applied))
      return NameTheLoss(*leader, payload.index.value, committed);
  }
  return absl::OkStatus();
}

}  // namespace fulmar::log
