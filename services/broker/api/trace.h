#ifndef FULMAR_BROKER_TRACE_H_
#define FULMAR_BROKER_TRACE_H_

#include <bitset>
#include <cstdint>
#include <deque>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/inlined_vector.h"
#include "absl/functional/any_invocable.h"
#include "absl/time/time.h"
#include "services/common/files/files.h"
#include "services/common/system/clock.h"
#include "services/common/threads/executor.h"
#include "services/index/rows/keys.h"

namespace fulmar::broker {

// Numbers are on disk and those of fulmar.admin.v1.
enum class TraceKind : uint8_t {
  kStored = 1,        // durable (async topics: written); by `client`
  kDelivered = 2,     // given to `client` of `group` as this attempt
  kAcknowledged = 3,
  kRescheduled = 4,   // a client asked for another invisible time, or gave the message back
  kDeadLettered = 5,
  kExpired = 6,       // older than its time to live when `group` came to it
  kReturned = 7,      // the connection was gone before the message was sent: that attempt does not count
  kPulled = 8,        // read by offset
  kReleased = 9,      // a held message came into its queue: its time had come, or its transaction was committed
  kRecalled = 10,
  kRolledBack = 11,
  kGivenUp = 12,      // `client` of the broadcast `group` has no attempt left
  kFiltered = 13,     // no filter of `group` takes it
  kHandedBack = 14,   // by a classic consumer of `group`: a copy waits in its retry topic
  kSkipped = 15,      // an operator has moved `group` past it
};

struct TraceEvent {
  TraceKind kind = TraceKind::kStored;
  int64_t time_ms = 0;
  int32_t attempt = 0;
  std::string group, client;
  friend bool operator==(const TraceEvent&, const TraceEvent&) = default;
};

// What became of messages, in a ring of files beside the log: <dir>/0000000001.trace, ... No promise hangs on them: nothing waits for a
// write, nothing is synced, a kill loses the last second, a full disk loses what came meanwhile (counted), the oldest file goes when all together
// reach `max_bytes`.
//
//   file:  chunks, one behind the other; a chunk that does not fit its checksum ends the file
//   chunk: magic "FTRC" | checksum u32 of what follows | payload bytes u32 | first time i64 ms | payload
//   payload: count varint, names (string each) | count varint, events | a varint for each event: for how many further offsets it holds (may be missing: 0)
//   event: kind u8 | time - the one before signed varint | topic id varint | queue + 1 varint | offset varint | attempt varint
//          | group, client: index of a name + 1 varint each, 0: none
//
// Queue -1 stands for a message that is held; its offset is its number there.
// Memory has 512 bytes of marks for each stretch of a file, so a search reads only the stretches that may concern its message. The files of an
// earlier process get their marks from the first search.
// Owns:    the files. Borrows: Env.
// Threads: the shard; files are read and written on env.background, one write at a time.
class Trace {
 public:
  struct Env {
    common::Files& files;
    common::Clock& clock;
    common::Executor& shard;
    common::Executor& background;
  };
  // max_bytes 0: off, Add() does nothing.
  Trace(std::string dir, uint64_t max_bytes, Env env);
  // Looks what is there; blocking. What cannot be read is as good as not there.
  absl::Status Open();
  bool on() const { return max_bytes_ > 0; }

  void Add(TraceKind kind, index::QueueId queue, int64_t offset, int32_t attempt, std::string_view group, std::string_view client) {
    const Run run{queue, offset, 1, attempt};
    if (on()) Append(kind, {&run, 1}, group, client);
  }

  // Messages that follow each other in a queue. They take the room of one.
  struct Run {
    index::QueueId queue;
    int64_t first = 0, count = 0;
    int32_t attempt = 0;
  };
  // The same event for many messages, which share the reading of the clock and the search for names. The last runs are added by the destructor. Borrows the names.
  class Batch {
   public:
    Batch(Trace& trace, TraceKind kind, std::string_view group, std::string_view client) : trace_(trace), kind_(kind), group_(group), client_(client) {}
    Batch(const Batch&) = delete;
    Batch& operator=(const Batch&) = delete;
    ~Batch() {
      EndRun();
      AppendEnded();
    }

    void Add(index::QueueId queue, int64_t offset, int32_t attempt = 0) {
      if (offset != run_.first + run_.count || queue != run_.queue || attempt != run_.attempt) {
        EndRun();
        run_ = {queue, offset, 0, attempt};
      }
      ++run_.count;
    }
    void AddAll(index::QueueId queue, int64_t first, int64_t end, int32_t attempt = 0) {
      Add(queue, first, attempt);
      run_.count += end - first - 1;
    }

   private:
    static constexpr size_t kRunsAtOnce = 32;
    void EndRun() {
      if (run_.count > 0 && trace_.on()) ended_.push_back(run_);
      if (ended_.size() == kRunsAtOnce) AppendEnded();
    }
    void AppendEnded() {
      if (!ended_.empty()) trace_.Append(kind_, ended_, group_, client_);
      ended_.clear();
    }

    Trace& trace_;
    const TraceKind kind_;
    const std::string_view group_, client_;
    Run run_;
    absl::InlinedVector<Run, kRunsAtOnce> ended_;
  };

  // Events of one message in the order of their time, from `since` on; `done` later, on the shard. At most `kMaxEvents`.
  static constexpr size_t kMaxEvents = 1000;
  struct Id {
    index::QueueId queue;
    int64_t offset = 0;
    friend bool operator==(const Id&, const Id&) = default;
  };
  void Find(std::vector<Id> ids, absl::Time since, absl::AnyInvocable<void(std::vector<TraceEvent>) &&> done);

  // Begins to write what is in memory.
  void Flush();
  // `then` runs when everything so far is written (or lost).
  void WhenWritten(absl::AnyInvocable<void() &&> then);
  uint64_t dropped() const { return dropped_; }

 private:
  // A Bloom filter of the neighbourhoods of offsets that some events concern.
  class Marks {
   public:
    void Add(const Id& first, uint64_t further);
    void Add(const Marks& other) { bits_ |= other.bits_; }
    bool MayHave(const Id& id) const;

   private:
    static constexpr size_t kBits = 4096;
    static size_t BitOf(index::QueueId queue, uint64_t neighbourhood);
    std::bitset<kBits> bits_;
  };
  // Whole chunks of a file. It begins where the one before it ends.
  struct Stretch {
    uint64_t end = 0;
    Marks marks;
  };
  struct TraceFile {
    uint64_t number = 0;
    uint64_t bytes = 0;
    int64_t first_ms = 0, last_ms = 0;
    bool is_marked = true;
    std::vector<Stretch> stretches = {};
  };
  struct Chunk {
    std::string bytes;
    int64_t first_ms = 0, last_ms = 0;
    uint64_t events = 0;
    Marks marks = {};
  };
  struct Search;
  static void AddChunk(std::vector<Stretch>& stretches, uint64_t bytes, const Marks& marks);
  // Adds to the search what the chunks in `bytes` say of its messages. `stretches` gets their marks, unless it is null.
  static void CollectEvents(std::string_view bytes, Search& search, std::vector<Stretch>* stretches);
  void Append(TraceKind kind, std::span<const Run> runs, std::string_view group, std::string_view client);
  uint64_t NameIndex(std::string_view name);
  void Seal();
  void WriteNext();
  void OnWritten(const Chunk& chunk, uint64_t number, absl::Status status, std::shared_ptr<common::File> file, uint64_t removed_below);
  void ReadNext(std::shared_ptr<Search> search);
  std::string PathOf(uint64_t number) const;
  template <class F>
  void PostBack(F f);

  const std::string dir_;
  const uint64_t max_bytes_;
  const uint64_t file_bytes_;
  Env env_;

  // The open chunk.
  std::string events_, further_;
  Marks marks_;
  uint64_t event_count_ = 0, message_count_ = 0;
  int64_t first_ms_ = 0, last_ms_ = 0;
  std::vector<std::string> names_;
  absl::flat_hash_map<std::string, uint64_t> name_indexes_;
  bool timer_armed_ = false;

  std::deque<Chunk> waiting_;  // for the write before them
  uint64_t waiting_bytes_ = 0;
  bool writing_ = false;
  std::vector<absl::AnyInvocable<void() &&>> when_written_;
  std::vector<TraceFile> files_;         // the oldest first
  std::shared_ptr<common::File> open_;   // the newest of them, when this life made it
  int64_t not_before_ms_ = 0;            // after a failure
  uint64_t dropped_ = 0;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_TRACE_H_
