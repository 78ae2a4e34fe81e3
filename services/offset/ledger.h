#ifndef FULMAR_OFFSET_LEDGER_H_
#define FULMAR_OFFSET_LEDGER_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "services/index/ports.h"
#include "services/offset/core/appender.h"
#include "services/offset/core/context.h"
#include "services/offset/core/leadership.h"
#include "services/offset/state/ledger_records.h"

namespace fulmar::offset {

struct LedgerBegin {
  std::string group, key;
  std::string holder;      // one attempt of one consumer; the same one that begins again keeps its token and gets a new lease
  absl::Duration lease;    // zero: the default
  absl::Duration ttl;      // zero: the default
};
struct LedgerBegun {
  enum class Outcome { kStarted, kHeld, kCompleted };
  Outcome outcome = Outcome::kStarted;
  LedgerEntry entry;  // of the caller, of who holds it, or of who completed it
};
struct LedgerComplete {
  std::string group, key;
  uint64_t token = 0;
  std::string result;  // kept with the entry
  absl::Duration ttl;  // from now on; zero: the default
};

// The ledger as others see it. Callbacks run exactly once, never inside the call.
class LedgerStore {
 public:
  virtual ~LedgerStore() = default;
  // Errors of all: IllegalConsumerGroup, BadRequest (a limit), TooManyRequests, Unavailable (no leader: repeat the same call).
  virtual void LedgerBegin(offset::LedgerBegin begin, index::Done<LedgerBegun> done) = 0;
  // PreconditionFailed: the key is not begun, or by another token: its effect must be undone, or have been refused by its own transaction.
  virtual void LedgerComplete(offset::LedgerComplete complete, index::Done<LedgerEntry> done) = 0;
  // The key may be begun again at once. OK when it is not begun (any more). PreconditionFailed: another token's, or completed.
  virtual void LedgerAbandon(std::string group, std::string key, uint64_t token, index::DoneStatus done) = 0;
  // NotFound: never begun, abandoned, or its time to live is over.
  virtual void LedgerGet(std::string group, std::string key, index::Done<LedgerEntry> done) = 0;
};

// The consumption ledger: for each (group, key) at most one valid holder, and nobody any more once it is completed.
//
//               Begin                       Complete(token)
//   (nothing) ─────────► begun until lease ─────────────────► completed ──── TTL ───► (nothing)
//        ▲                 │      │  ▲ Begin: by the same holder at once, with its token;
//        └─────────────────┘      └──┘        by others after the lease, with a greater token
//          Abandon(token), TTL
//
// A token is greater than every token given before it, of any key, also after a loss of data. What to do is
// decided here by the leader, one change of a key at a time; a record says the whole new entry. Entries live in the store, nothing in memory but
// calls that are under way. What is over is removed in slices, by records.
// Owns:    the calls under way, and the last token.
// Borrows: everything given. Threads: the shard executor.
// Invariant: tokens only grow.
class Ledger {
 public:
  Ledger(const Context& context, Appender& appender, const Leadership& leadership) : context_(context), appender_(appender), leadership_(leadership) {}

  // Without space, nothing new is begun, so that what is begun can be completed.
  void OnSpace(bool exhausted) { has_space_ = !exhausted; }
  // Begins to remove what is over, for ever.
  void StartCleaning();

  void Begin(offset::LedgerBegin begin, index::Done<LedgerBegun> done);
  void Complete(offset::LedgerComplete complete, index::Done<LedgerEntry> done);
  void Abandon(std::string group, std::string key, uint64_t token, index::DoneStatus done);
  void Get(std::string group, std::string key, index::Done<LedgerEntry> done);

  struct Counts {
    uint64_t started = 0, held = 0, repeated = 0, completed = 0, abandoned = 0, removed = 0;
    uint64_t refused_begins = 0;  // too much at once, or no room
    uint64_t refused = 0;         // completions and abandonments: mostly by those whose lease was over
  };
  const Counts& counts() const { return counts_; }
  size_t waiting() const { return waiting_; }

 private:
  using Key = std::pair<std::string, std::string>;  // group, key
  struct Change {
    log::RecordType type;
    std::string body;
  };
  // What becomes of a call, given the entry as it is now: an answer at once (nothing), or a change and then the answer of Finish.
  using Plan = absl::AnyInvocable<std::optional<Change>(std::optional<LedgerEntry> now_there)>;
  // The status of the append; when OK, the entry that is there then.
  using Finish = absl::AnyInvocable<void(absl::Status, std::optional<LedgerEntry>) &&>;
  struct Call {
    Plan plan;
    Finish finish;
  };

  absl::Status CheckKey(const std::string& group, const std::string& key) const;
  absl::Status CheckTime(absl::Duration& time, absl::Duration by_default, absl::Duration min, absl::Duration max, std::string_view what) const;
  int64_t NowMs() const { return absl::ToUnixMillis(context_.env.clock.Now()); }
  // Null: never there, or over.
  absl::StatusOr<std::optional<LedgerEntry>> Find(const Key& key) const;
  void Enqueue(Key key, Call call);
  void RunFirst(const Key& key);
  void EndFirst(const Key& key);
  uint64_t NewToken();
  void CleanLater(absl::Duration pause);
  void Clean();

  const Context& context_;
  const LedgerOptions& options_ = context_.options.ledger;
  Appender& appender_;
  const Leadership& leadership_;
  bool has_space_ = true;
  uint64_t last_token_ = 0;  // perhaps not applied yet
  std::map<Key, std::deque<Call>> lines_;  // the first of each is under way
  size_t waiting_ = 0;
  Counts counts_;
};

}  // namespace fulmar::offset

#endif  // FULMAR_OFFSET_LEDGER_H_
