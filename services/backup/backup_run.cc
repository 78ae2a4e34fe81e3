#include "services/backup/backup_run.h"

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/backup/catalog.h"
#include "services/backup/continuation.h"
#include "services/backup/piece_reader.h"
#include "services/backup/server_notes.h"
#include "services/backup/source_log.h"
#include "services/common/base/history.h"
#include "services/common/base/status.h"
#include "services/log/format/begin_note.h"

namespace fulmar::backup {
namespace {

constexpr absl::Duration kBetweenLooks = absl::Milliseconds(500);
constexpr int kTries = 5;  // retention and new leaders change the source meanwhile, as a rule not at all

// An entry of a later term follows everything that was committed in earlier ones.
bool Reaches(const log::LogCursor& end, const LeaderEnd& leader) {
  return end.term > leader.term || (end.term == leader.term && end.next_index > leader.index);
}

// Index and term are not enough: after a start from a snapshot, two leaders may have given them to different entries.
bool Vouches(const LeaderEnd& leader, const SourceLog& source) {
  const auto matched = leader.matched.find(source.replica());
  return matched != leader.matched.end() && matched->second >= leader.index;
}

// Whether the source is only slow. Otherwise it may have committed entries that the leader has lost.
bool IsOnlyBehind(const SourceLog& source, const LeaderEnd& leader) {
  if (Reaches(source.end(), leader)) return false;
  if (source.replica() == 0) return true;
  // A replica tells a later leader how far it has committed before it notices that the leader has other entries there.
  if (source.end().term != leader.term) return false;
  const auto matched = leader.matched.find(source.replica());
  return matched != leader.matched.end() && matched->second >= source.facts().committed;
}

// Whether a restore or a recovery lies between the two.
bool AreOfTwoHistories(const Epoch& one, const Epoch& other) {
  return WasRestoredSince(one, other) || WasRestoredSince(other, one);
}

bool IsSamePlace(const PlaceMarks& one, const PlaceMarks& other) {
  return std::ranges::any_of(one, [&other](const std::string& mark) { return other.contains(mark); });
}

// After the last entry of a copy that may have been acknowledged, as far as anybody could tell. Nothing: unknown.
std::optional<log::LogCursor> EndToDefend(const LogCopy& copy) {
  return copy.unchecked ? copy.committed : copy.pieces.back().end;
}

// Of the newest copy of the log `name` that has one.
absl::StatusOr<std::optional<log::LogCursor>> FindEndToDefend(Target& target, const std::string& name) {
  FULMAR_ASSIGN_OR_RETURN(const std::vector<int64_t> numbers, ListGenerations(target));
  for (auto number = numbers.rbegin(); number != numbers.rend(); ++number) {
    const absl::StatusOr<Generation> generation = ReadGeneration(target, *number);
    if (absl::IsDataLoss(generation.status())) continue;
    FULMAR_RETURN_IF_ERROR(generation.status());
    if (!generation->logs.contains(name)) break;
    if (const std::optional<log::LogCursor> end = EndToDefend(generation->logs.at(name))) return end;
  }
  return std::optional<log::LogCursor>();
}

// The backup of one log, under the lock.
class LogRun {
 public:
  // `previous`: its copy in the generation `previous_number`; null: there is none.
  LogRun(const RunEnv& env, const RunOptions& options, TargetLock& lock, const LogToCopy& log, const LogCopy* previous,
         int64_t previous_number)
      : env_(env),
        options_(options),
        lock_(lock),
        log_(log),
        previous_(previous),
        previous_number_(previous_number),
        maker_(env.target, lock, log.name, options.pieces, log.progress) {}

  absl::StatusOr<LogCopy> Copy() {
    absl::StatusOr<LogCopy> copy = CopyUntilSettled();
    if (!absl::IsDataLoss(copy.status()) || !damaged_ || !NoteDamage(env_.files, log_.dir, *damaged_).ok()) return copy;
    return absl::DataLossError(absl::StrCat(copy.status().message(),
                                            ". The server is told of this damage. If it runs, and another replica has "
                                            "a good copy, it repairs that within seconds: then repeat the backup"));
  }

  const PieceMaker& maker() const { return maker_; }
  const absl::Status& doubt() const { return doubt_; }

 private:
  absl::StatusOr<LogCopy> CopyUntilSettled() {
    for (int tries = 1;; ++tries) {
      damaged_.reset();
      LogCopy copy{.time = env_.clock.Now(), .missing = log_.missing, .drained_shards = log_.drained_shards};
      FULMAR_ASSIGN_OR_RETURN(SourceLog source, OpenCurrent(copy));
      const absl::Status filled = Fill(source, copy);
      if (filled.ok()) return copy;
      if (tries == kTries || absl::IsCancelled(filled) || !HasChanged(source)) return filled;
    }
  }

  absl::StatusOr<SourceLog> Open() {
    for (int tries = 1;; ++tries) {
      absl::StatusOr<SourceLog> source =
          SourceLog::Open(env_.files, log_.dir, [this](LogPosition segment) { damaged_ = segment; });
      if (source.ok() || tries == kTries) return source;
    }
  }

  bool HasChanged(const SourceLog& source) {
    const absl::StatusOr<SourceLog> now = Open();
    return now.ok() && (now->begin() != source.begin() || now->end().term != source.end().term);
  }

  // Returns false if the time is over.
  absl::StatusOr<bool> PauseBefore(absl::Duration deadline) {
    if (env_.clock.Steady() >= deadline) return false;
    env_.pause(kBetweenLooks);
    FULMAR_RETURN_IF_ERROR(lock_.Renew());
    return true;
  }

  absl::Status Lack(LogCopy& copy, std::string_view what, std::string_view remedy) const {
    if (!options_.partial) {
      return absl::FailedPreconditionError(absl::StrCat("the backup would lack ", what, ". Nothing was published. ",
                                                        remedy, ". With --partial, you get what is there"));
    }
    absl::StrAppend(&copy.missing, copy.missing.empty() ? "" : "; ", what);
    return absl::OkStatus();
  }

  absl::Status LackOfLeader(LogCopy& copy, const SourceLog& source, const LeaderEnd& leader) const {
    const std::string places =
        absl::StrCat("at entry ", source.end().next_index.value - 1, " of term ", source.end().term.value,
                     ", and the leader at entry ", leader.index.value, " of term ", leader.term.value);
    if (IsOnlyBehind(source, leader))
      return Lack(copy, "its end: this replica is behind, " + places, "Back up another replica");
    return Lack(copy, "what the leader has, because this replica does not follow it. It is " + places,
                "Keep its folder, which may have the only copy of entries that the others have lost: `fulmarctl "
                "cluster status` says so while it runs. Then copy it into a new target. Otherwise back up another "
                "replica");
  }

  // The source once it has everything that its leader has now.
  absl::StatusOr<SourceLog> OpenCurrent(LogCopy& copy) {
    FULMAR_ASSIGN_OR_RETURN(SourceLog source, Open());
    copy.unchecked = source.has_other_replicas() && log_.ask_leader == nullptr;
    if (!source.has_other_replicas() || copy.unchecked) return source;
    absl::Duration deadline = env_.clock.Steady() + options_.leader_wait;
    absl::StatusOr<LeaderEnd> leader = log_.ask_leader(source.shard());
    for (; absl::IsUnavailable(leader.status()); leader = log_.ask_leader(source.shard())) {
      FULMAR_ASSIGN_OR_RETURN(const bool again, PauseBefore(deadline));
      if (!again) break;
    }
    doubt_ = leader.status();
    copy.unchecked = !leader.ok();
    if (copy.unchecked) return source;
    deadline = env_.clock.Steady() + options_.leader_wait;
    const auto is_current = [&] { return Reaches(source.end(), *leader) && Vouches(*leader, source); };
    for (bool again = true; again && !is_current();) {
      FULMAR_ASSIGN_OR_RETURN(again, PauseBefore(deadline));
      if (const absl::StatusOr<LeaderEnd> now = log_.ask_leader(source.shard()); now.ok()) {
        if (now->term != leader->term) leader = now;  // it may have replaced the end of the log
        leader->matched = now->matched;
      }
      FULMAR_ASSIGN_OR_RETURN(source, Open());
    }
    is_confirmed_ = is_current();
    if (!is_confirmed_) FULMAR_RETURN_IF_ERROR(LackOfLeader(copy, source, *leader));
    return source;
  }

  // Nothing: the target has no copy of this log that can be read.
  absl::StatusOr<std::optional<Landmarks>> LastCopy() const {
    if (previous_ != nullptr) return std::optional(Landmarks::Of(*previous_));
    if (log_.plain_copy.empty()) return std::nullopt;
    const absl::StatusOr<SourceLog> plain = SourceLog::Open(env_.files, log_.plain_copy);
    if (plain.ok()) return std::optional(Landmarks::Of(*plain));
    if (!absl::IsNotFound(plain.status()) && !absl::IsDataLoss(plain.status())) return plain.status();
    env_.say(absl::StrCat(log_.name, ": generation 0 cannot be read: ", plain.status().message()));
    return std::nullopt;
  }

  // Whether this folder stands where the log of the last copy stood: the target's backups came from here, or it held a
  // replica of that history here until it was recovered.
  absl::StatusOr<bool> IsInPlace(const Landmarks& last) const {
    const auto is_here = [this](const auto& replica) { return IsSamePlace(replica.second, log_.place); };
    if (previous_ != nullptr && std::ranges::any_of(previous_->places, is_here)) return true;
    FULMAR_ASSIGN_OR_RETURN(const HomeNote home, ReadHomeNote(env_.files, log_.dir));
    const auto is_of_last = [&last](Term term) {
      return !AreOfTwoHistories({.term = term}, {.term = last.cursors.back().term});
    };
    return IsSamePlace(home.place, log_.place) && std::ranges::any_of(home.recovered_from, is_of_last);
  }

  // A drill makes the same log as a real restore, but its original may still be running. So a log of another history
  // goes on by itself only in the place of its original, and only if it has what the last copy has. Returns whether the
  // operator has given it the target instead.
  absl::StatusOr<bool> TakesOver(SourceLog& source, const Landmarks& last) const {
    const Epoch copied{previous_ == nullptr ? History() : previous_->history, last.cursors.back().term};
    if (last.shard != source.shard() || !AreOfTwoHistories(source.epoch(), copied)) return false;
    if (options_.take_over == previous_number_) return true;
    FULMAR_ASSIGN_OR_RETURN(const bool in_place, IsInPlace(last));
    if (in_place) {
      FULMAR_ASSIGN_OR_RETURN(const std::optional<LogPosition> shared, FindSharedEnd(source, last));
      if (shared) return false;
    }
    constexpr char kLacksEntries[] =
        "', with entries that this log lacks, for example because it was restored from an older generation. Nothing "
        "was published. To keep them, name another folder. To give them up";
    constexpr char kIsElsewhere[] =
        "': one of the two logs was restored or recovered, and the last backups are not known to come from this "
        "machine and data folder. Nothing was published. If this is a copy, such as a drill, name another folder. If "
        "it replaces the other one for good";
    return absl::FailedPreconditionError(absl::StrCat(
        env_.target.NameOf(""), " holds another history of '", last.shard, in_place ? kLacksEntries : kIsElsewhere,
        ", run the command once with --take-over ", previous_number_, "; new generations then push out the old ones"));
  }

  // Each replica has one place, so a machine that it has left can serve for a drill.
  std::map<uint64_t, PlaceMarks> Places(const SourceLog& source) const {
    std::map<uint64_t, PlaceMarks> places;
    if (previous_ != nullptr && !takes_over_) places = previous_->places;
    if (const std::optional<log::RaftState>& state = source.facts().state) {
      // Until a new history has its first entry, TakesOver() lets a drill pass. That must not make it the owner.
      const bool has_owner = previous_ != nullptr || !log_.plain_copy.empty();
      if (has_owner && IsBeforeRestore(source.end().term, state->epoch())) return places;
      std::erase_if(places, [&](const auto& replica) { return std::ranges::count(state->voters, replica.first) == 0; });
    }
    places[source.replica()] = log_.place;
    return places;
  }

  absl::StatusOr<std::vector<Piece>> SharedPieces(SourceLog& source) {
    FULMAR_ASSIGN_OR_RETURN(const std::optional<Landmarks> last, LastCopy());
    if (!last) return std::vector<Piece>();
    FULMAR_ASSIGN_OR_RETURN(takes_over_, TakesOver(source, *last));
    FULMAR_ASSIGN_OR_RETURN(const std::optional<LogPosition> shared, FindSharedEnd(source, *last));
    if (!shared && takes_over_) return std::vector<Piece>();
    if (!shared) {
      FULMAR_ASSIGN_OR_RETURN(const bool lags, LagsBehind(source, *last));
      if (lags && !is_confirmed_) {
        return absl::FailedPreconditionError(absl::StrCat(
            "this replica is behind the last backup: it ends at entry ", source.end().next_index.value - 1, ", and ",
            env_.target.NameOf(""), " has entries up to ", last->cursors.back().next_index.value - 1,
            ". That backup stays as it is. Back up another replica, or wait until this one has caught up"));
      }
      return absl::FailedPreconditionError(absl::StrCat(
          env_.target.NameOf(""), " holds a backup of '", last->shard, "' up to entry ",
          last->cursors.back().next_index.value - 1,
          ", which this log does not continue: it is another one, or has lost entries. That backup stays as it is; "
          "name another folder"));
    }
    std::vector<Piece> pieces = previous_ == nullptr ? std::vector<Piece>() : previous_->pieces;
    std::erase_if(pieces, [&](const Piece& piece) { return piece.end.position > *shared; });
    return pieces;
  }

  // The target may be all that is left of acknowledged entries, and new generations would push them out. An unchecked
  // copy hands on how far they go.
  absl::Status DefendEarlierEntries(SourceLog& source, LogCopy& copy) const {
    if (copy.unchecked) {
      FULMAR_ASSIGN_OR_RETURN(copy.committed, source.Seek(source.facts().committed_at));
    }
    if (previous_ == nullptr || takes_over_) return absl::OkStatus();
    std::optional<log::LogCursor> end = EndToDefend(*previous_);
    if (!end) {
      FULMAR_ASSIGN_OR_RETURN(end, FindEndToDefend(env_.target, log_.name));
    }
    if (!end || end->time_ms == 0 || end->position < source.begin()) return absl::OkStatus();
    FULMAR_ASSIGN_OR_RETURN(const log::LogCursor own, source.Seek(end->position));
    if (!AfterSameEntry(own, *end)) {
      return Lack(copy, "the last entries of the generation before, which this log has lost or replaced",
                  "If the log was started from a snapshot, name another target, so that they stay");
    }
    if (copy.committed && copy.committed->position < end->position) copy.committed = end;
    return absl::OkStatus();
  }

  absl::Status Fill(SourceLog& source, LogCopy& copy) {
    if (!source.lost_end().empty())
      FULMAR_RETURN_IF_ERROR(Lack(copy, source.lost_end(), "Back up another replica, or put the files back"));
    FULMAR_ASSIGN_OR_RETURN(std::vector<Piece> shared, SharedPieces(source));
    FULMAR_RETURN_IF_ERROR(DefendEarlierEntries(source, copy));
    if (!source.lost_beginning().empty()) {
      FULMAR_RETURN_IF_ERROR(Lack(copy, source.lost_beginning(),
                                  "Back up another replica, or put the files back. If an earlier version of the server "
                                  "has removed them, delete " +
                                      log::BeginNotePath(log_.dir)));
    }
    // Such a log is as old as the copy from which it was made. The original may have gone on.
    if (source.IsUnusedSinceRestore()) {
      copy.time = std::max(absl::FromUnixMillis(source.end().time_ms),
                           ReadLastBackup(env_.files, log_.dir).value_or(absl::UnixEpoch()));
    }
    copy.shard = source.shard();
    copy.history = source.epoch().history;
    copy.first = source.first();
    copy.places = Places(source);
    if (const auto& state = source.facts().state) copy.members = {state->voters.begin(), state->voters.end()};
    copy.forgotten = log_.forgotten;
    copy.addresses = log_.addresses;
    FULMAR_ASSIGN_OR_RETURN(copy.pieces, maker_.Make(source, std::move(shared)));
    return absl::OkStatus();
  }

  const RunEnv& env_;
  const RunOptions& options_;
  TargetLock& lock_;
  const LogToCopy& log_;
  const LogCopy* const previous_;
  const int64_t previous_number_;
  PieceMaker maker_;
  absl::Status doubt_;
  std::optional<LogPosition> damaged_;  // The last try could not read this segment of the source.
  bool takes_over_ = false;
  bool is_confirmed_ = false;  // by the leader: the source has all that it has
};

absl::StatusOr<std::unique_ptr<TargetLock>> AwaitLock(const RunEnv& env, absl::Duration most) {
  const absl::Duration deadline = env.clock.Steady() + most;
  const std::string busy = "another backup has locked " + env.target.NameOf("");
  for (bool first = true;; first = false) {
    FULMAR_ASSIGN_OR_RETURN(std::unique_ptr<TargetLock> lock, env.target.TryLock());
    if (lock != nullptr) return lock;
    if (env.clock.Steady() >= deadline) return absl::UnavailableError(busy + "; try again later, or raise --lock-wait");
    if (first) env.say(absl::StrCat(busy, "; waiting for up to ", absl::FormatDuration(most)));
    env.pause(2 * kBetweenLooks);
  }
}

// The newest one that can be read; without logs if there is none.
absl::StatusOr<Generation> PreviousGeneration(const RunEnv& env) {
  FULMAR_ASSIGN_OR_RETURN(const std::vector<int64_t> numbers, ListGenerations(env.target));
  for (auto number = numbers.rbegin(); number != numbers.rend(); ++number) {
    absl::StatusOr<Generation> generation = ReadGeneration(env.target, *number);
    if (!absl::IsDataLoss(generation.status())) return generation;
    env.say(std::string(generation.status().message()));
  }
  return Generation();
}

// What is wrong with the first bad piece; empty: nothing.
absl::StatusOr<std::string> FindDamage(Target& target, TargetLock& lock, const LogCopy& copy, bool verify) {
  FULMAR_ASSIGN_OR_RETURN(const std::vector<std::string> listed, target.List(kPiecesFolder));
  for (const Piece& piece : copy.pieces) {
    if (!verify && std::binary_search(listed.begin(), listed.end(), piece.name.Text())) continue;
    FULMAR_ASSIGN_OR_RETURN(const PieceFile file, ReadPieceFile(target, piece.name));
    if (!file.damage.ok()) return std::string(file.damage.message());
    FULMAR_RETURN_IF_ERROR(lock.Renew());
  }
  return "";
}

// Notes what the logs lack that are taken over from generation `previous`. The run goes on, because its own copy is
// good.
absl::Status CheckOtherLogs(Target& target, TargetLock& lock, int64_t previous, bool verify, Published& next) {
  const auto lacks = [&](const std::string& name, const std::string& what) {
    next.other_log.Update(absl::DataLossError(absl::StrCat("its copy of the log '", name, "' lacks ", what)));
  };
  FULMAR_ASSIGN_OR_RETURN(const int64_t newest, NewestGeneration(target));
  FULMAR_ASSIGN_OR_RETURN(const auto newest_pieces, NewestPieces(target));
  for (const auto& [name, written_for] : newest_pieces) {
    if (newest == previous || written_for <= previous || next.written_bytes.contains(name)) continue;
    const std::string what = absl::StrCat("what generation ", newest, " had, whose manifest is damaged");
    if (const auto copy = next.generation.logs.find(name); copy == next.generation.logs.end()) {
      lacks(name, what);
    } else if (copy->second.missing.empty()) {
      copy->second.missing = what;
    }
  }
  for (auto& [name, copy] : next.generation.logs) {
    if (next.written_bytes.contains(name)) continue;
    if (copy.missing.empty()) {
      FULMAR_ASSIGN_OR_RETURN(const std::string damage, FindDamage(target, lock, copy, verify));
      if (!damage.empty()) copy.missing = "entries, because " + damage;
    }
    if (!copy.missing.empty()) lacks(name, copy.missing);
  }
  return absl::OkStatus();
}

absl::StatusOr<Published> CopyLogs(const RunEnv& env, const std::vector<LogToCopy>& logs, const RunOptions& options,
                                   TargetLock& lock) {
  Published next;
  FULMAR_ASSIGN_OR_RETURN(next.generation, PreviousGeneration(env));
  const int64_t previous_number = std::exchange(next.generation.number, lock.generation());
  for (const LogToCopy& log : logs) {
    const auto previous = next.generation.logs.find(log.name);
    LogRun run(env, options, lock, log, previous == next.generation.logs.end() ? nullptr : &previous->second,
               previous_number);
    absl::StatusOr<LogCopy> copy = run.Copy();
    if (!copy.ok()) return Annotate(copy.status(), log.name);
    for (const std::string& damage : run.maker().damage())
      env.say(absl::StrCat(log.name, ": copied a piece of the backup again: ", damage));
    next.generation.logs[log.name] = *std::move(copy);
    next.doubt.Update(Annotate(run.doubt(), log.name));
    next.written_bytes[log.name] = run.maker().written_bytes();
  }
  FULMAR_RETURN_IF_ERROR(CheckOtherLogs(env.target, lock, previous_number, options.pieces.verify, next));
  FULMAR_RETURN_IF_ERROR(lock.Confirm());
  return next;
}

// Takes the manifest back if it has not arrived whole, or if the run that took over may have removed its pieces.
absl::Status CheckPublished(Target& target, TargetLock& lock) {
  absl::Status checked = lock.Confirm();
  if (checked.ok()) checked = ReadGeneration(target, lock.generation()).status();
  if (absl::IsCancelled(checked) || absl::IsDataLoss(checked))
    target.Remove(ManifestPath(lock.generation())).IgnoreError();
  return checked;
}

// As a rule, the next run goes on with the pieces of a failed one. But they must not keep a disk full.
absl::Status FreeSpaceIfFull(TargetLock& lock, const absl::Status& status) {
  if (absl::IsResourceExhausted(status)) lock.RemoveNewPieces();
  return status;
}

}  // namespace

absl::StatusOr<Published> BackUp(const RunEnv& env, const std::vector<LogToCopy>& logs, const RunOptions& options) {
  FULMAR_ASSIGN_OR_RETURN(const std::unique_ptr<TargetLock> lock, AwaitLock(env, options.lock_wait));
  absl::StatusOr<Published> next = CopyLogs(env, logs, options, *lock);
  if (!FreeSpaceIfFull(*lock, next.status()).ok()) {
    lock->Release();
    return next;
  }
  // After an error, the manifest may arrive yet. Then the lock stays, so that no other run takes its number.
  const absl::Status written = env.target.Write(ManifestPath(lock->generation()), EncodeManifest(next->generation));
  FULMAR_RETURN_IF_ERROR(FreeSpaceIfFull(*lock, written));
  FULMAR_RETURN_IF_ERROR(CheckPublished(env.target, *lock));
  if (const absl::Status removed = RemoveOldGenerations(env.target, lock->generation(), options.keep); !removed.ok())
    env.say(absl::StrCat("the new generation is good, but old files stay: ", removed.message()));
  lock->Release();
  return next;
}

}  // namespace fulmar::backup
