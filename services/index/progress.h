#ifndef FULMAR_INDEX_PROGRESS_H_
#define FULMAR_INDEX_PROGRESS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/container/inlined_vector.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "services/common/threads/sliced_work.h"
#include "services/index/balance.h"

namespace fulmar::index {

// Half-open range of queue offsets.
struct OffsetRange {
  int64_t begin = 0, end = 0;
  friend bool operator==(const OffsetRange&, const OffsetRange&) = default;
};

struct InFlight {
  int64_t offset = 0;
  int32_t attempt = 0;             // of the delivery that is out, from 1
  absl::Time invisible_until;      // when it may be delivered again
  absl::Duration given;            // how long it was made invisible for, so that a wall clock that steps back lengthens nothing; 0: unknown
  bool auto_renew = false;
  bool waiting_retry = false;      // nobody holds it: it waits for its time (nack), its handle is void
  bool acknowledged = false;       // counts when the messages of its message group before it are done; with waiting_retry: for good
  uint64_t batch = 0;              // names the receive that it went out with, whose repeat gets it again; 0: none
  Outcome outcome = Outcome::kAcknowledged;  // with `acknowledged`: as what it will count; stored only beside `counts`
  bool failed = false;             // its consumer has given it back, though its handle still counts; stored only beside `counts`
  uint8_t suspicion = 0;           // that it kills its consumers (broker::Suspicion); stored only beside `counts`
  friend bool operator==(const InFlight&, const InFlight&) = default;
};

// What a member of a group asks for in a topic.
struct MemberWish {
  bool sql = false;        // else tags
  std::string expression;
  uint64_t max_bytes = 0;  // the largest message that it can receive; 0: any
  friend bool operator==(const MemberWish&, const MemberWish&) = default;
};

// What the index would say about one message group, as far as its messages lie below the cursor of an ordered group and are not done.
struct SavedLine {
  uint64_t group = 0;  // the hash of its name
  int64_t messages = 0;
  absl::InlinedVector<int64_t, 2> offsets;  // ascending: of those that are in flight, and of the first other one
  friend bool operator==(const SavedLine&, const SavedLine&) = default;
};

// Whether the place of a broadcast client counts for the start of new clients (broker/groups/succession.h).
enum class Standing : uint8_t { kCounts = 0, kSucceeded = 1, kLeftBehind = 2 };

// From format version 5 on, changes can fill several copies, which count only with the last one.
enum class Part : uint8_t { kNone = 0, kNotLast = 1, kLast = 2 };

// How far one group is in one queue. Everything below `cursor` is done; above it: `acked` is done, `in_flight` is out,
// the rest has never been delivered.
//
// Of an ordered group instead: below `cursor` every message is done but those of the message groups that have a message in `in_flight` or
// `open`: of these groups everything from the first such message on is not done. `acked` is empty; nothing above the cursor was touched.
struct QueueProgress {
  std::string group;
  uint32_t topic_id = 0;
  int32_t queue = 0;
  int64_t cursor = 0;
  std::vector<OffsetRange> acked;     // sorted, disjoint, above cursor
  std::vector<InFlight> in_flight;    // sorted by offset
  bool ordered = false;
  std::vector<int64_t> open;          // sorted. Ordered: first messages not done, of message groups that have nothing in flight there. Of changes: see below
  bool had_consumer = false;          // stored only beside `counts`, in the first queue (broker/groups/consumer_activity.h)
  bool deleted = false;               // the group was deleted: forget the entry
  uint64_t sequence = 0;              // the shard raises it with every copy it writes: of two copies the higher one is newer
  std::string instance;               // broadcast only: the client id whose progress it is
  absl::Time seen;                    // broadcast only: when that client was last there
  Standing standing = Standing::kCounts;  // broadcast only; stored only beside `counts`, in the first queue

  // A queue with much in flight is not written whole each time. Not 0: this says only what became of some offsets since the copy of that
  // sequence: `acked` is done now, `in_flight` is out, `open` neither. Ordered changes have the `lines` that have changed, with
  // their `in_flight` and `open`; their `acked` are offsets at which no line begins any more.
  uint64_t changes_since = 0;
  bool replaces_changes = false;      // a whole copy: changes of lower sequence are kept, too, and can go
  // What the members ask for, if they differ: only in whole copies of the topic's first queue. In copies and changes of any queue, entries of
  // kind SQL with `#OFFSET` say where the group goes back to if the log loses its dead letters or retries (docs/formats.md).
  std::vector<MemberWish> members;
  std::optional<QueueCounts> counts;  // in changes too; the logs of format version 1 have none
  std::vector<SavedLine> lines = {};  // stored only beside `counts`. They save the next leader asking the index, and may be left out
  uint64_t generation = 0;            // stored only beside `counts`: SubscriptionTable::GenerationOf() of what it belongs to; 0: unknown
  std::optional<absl::Time> start = {};  // stored only beside `counts`: it has offered all messages that were stored since then
  std::string skipped = {};           // stored only beside `counts`: where filters have skipped messages (broker::SkippedMessages)
  uint64_t group_id = 0;              // IdOf() its group, because names change hands; 0: written before format version 3
  std::vector<MemberWish> without_session = {};  // stored only beside `counts`, in the first queue: what such callers ask for, which no silence ends
  Part part = Part::kNone;            // of changes; stored only beside `counts`
  // Stored only beside `counts`. Not 0: this whole copy is an anchor, and its changes count only if they reach this sequence (broker/queue/copy_chain.h).
  uint64_t whole_at = 0;
  // Stored only beside `counts`. This ordered progress is of a fair group: `lines` are by key and never left out, each
  // flight has one of its own, and only those of `open` messages have later messages (broker/queue/fair_queue.h).
  bool fair = false;
  friend bool operator==(const QueueProgress&, const QueueProgress&) = default;
};

// Whole copies only, one for each queue that has one, with the changes since put in. A change counts when the copy that it speaks of is there.
// `replaces_changes` says where there were any.
std::vector<QueueProgress> MergeChanges(std::vector<QueueProgress> copies);
// The same in place.
common::SlicedWork MergeChangesInSlices(std::vector<QueueProgress>& copies);

// Null if that message is not in flight.
const InFlight* FindInFlight(const QueueProgress& progress, int64_t offset);
// What the work for a copy grows with.
inline size_t EntriesOf(const QueueProgress& copy) { return copy.acked.size() + copy.in_flight.size() + copy.open.size(); }

// Everything below it is done for good.
int64_t LowestOpen(const QueueProgress& progress);
// Whether everything below `end` is done for good.
bool IsDoneBelow(int64_t end, const QueueProgress& progress);

// Takes back what `progress` says of offsets from `end` on: the queue of a log that was restored may not have them yet.
void CutAt(int64_t end, QueueProgress& progress);

std::string Encode(const QueueProgress& progress);
// At least as many bytes as Encode() makes of it, in less time: for filling a record or a request up to a bound.
size_t MaxEncodedBytes(const QueueProgress& progress);
absl::StatusOr<QueueProgress> DecodeProgress(std::string_view bytes);
// QueueProgress::sequence alone, of what Encode() made.
uint64_t SequenceOf(std::string_view encoded);

// InvalidArgument unless the entry is as described above: sorted, disjoint, nothing negative or below the cursor.
// Encode takes any entry; DecodeProgress gives back only such.
absl::Status CheckProgress(const QueueProgress& progress);

}  // namespace fulmar::index

#endif  // FULMAR_INDEX_PROGRESS_H_
