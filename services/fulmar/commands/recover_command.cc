#include "services/fulmar/commands/recover_command.h"

#include <algorithm>
#include <iostream>
#include <map>
#include <memory>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/time/clock.h"
#include "services/backup/server_notes.h"
#include "services/common/base/status.h"
#include "services/common/files/posix_files.h"
#include "services/common/system/system_random.h"
#include "services/fulmar/commands/backup_place.h"
#include "services/fulmar/commands/health_command.h"
#include "services/fulmar/commands/interruption.h"
#include "services/fulmar/commands/restore_command.h"
#include "services/fulmar/config/replicas.h"
#include "services/fulmar/nodes/nodes.h"
#include "services/log/backup/log_copy.h"
#include "services/log/format/frame_scanner.h"
#include "services/log/storage/recovery.h"

namespace fulmar {
namespace {

constexpr absl::Duration kTimeToAnswer = absl::Seconds(2);

// Differs for each log and each state of it, so that no script and no old command line confirms another loss.
std::string ConfirmationFor(const log::LeftReplica& replica) {
  return absl::StrCat("lose-", replica.shard_name, "-after-", replica.last_index.value, "-term-", replica.term.value);
}

// Whoever still runs has messages that would be lost, and would go on beside this one.
absl::Status CheckOthersAreGone(const ProcessOptions& options, const DataPart& part,
                                const std::vector<uint64_t>& survivors) {
  const std::vector<std::string>& replicas = IsShard(part) ? options.broker.replicas : options.offset.replicas;
  if (replicas.empty())
    return absl::InvalidArgumentError(absl::StrCat("give the configuration of this server, with ", part.folder,
                                                   ".replicas: the others are asked whether they are really gone"));
  for (const std::string& text : replicas) {
    FULMAR_ASSIGN_OR_RETURN(const Replica replica, ParseReplica(text));
    if (std::ranges::contains(survivors, replica.id) ||
        !SomebodyAnswers(options.server, replica.endpoint, kTimeToAnswer))
      continue;
    return absl::FailedPreconditionError(absl::StrCat("replica ", replica.id, " at ", replica.endpoint,
                                                      " answers. With a majority of the replicas nothing is lost: "
                                                      "start the others instead. If they are gone for good, stop this "
                                                      "one, too: it begins anew afterwards"));
  }
  return absl::OkStatus();
}

absl::Status VerifySegment(tier::TieredFiles& files, const log::RecoveredSegment& segment) {
  FULMAR_ASSIGN_OR_RETURN(const bool moved, files.HasMoved(segment.path));
  if (moved) return absl::OkStatus();
  FULMAR_ASSIGN_OR_RETURN(const std::unique_ptr<common::File> file, files.Open(segment.path, common::OpenMode::kRead));
  log::FrameScanner scanner(*file, segment.header.base, log::LogCursor::AtBeginOf(segment.header));
  while (scanner.cursor().position < segment.end) FULMAR_RETURN_IF_ERROR(log::NextFrame(*file, scanner).status());
  return absl::OkStatus();
}

// This is about to be the only copy. FindLeftReplica() has read the last segment.
absl::Status VerifyClosedSegments(tier::TieredFiles& files, const std::string& dir) {
  constexpr absl::Duration kBetweenReports = absl::Seconds(2);
  FULMAR_ASSIGN_OR_RETURN(const std::vector<log::RecoveredSegment> segments, log::ListSegments(files, dir));
  absl::Time told = absl::InfinitePast();
  for (size_t i = 0; i + 1 < segments.size(); ++i) {
    if (absl::Now() - told > kBetweenReports) {
      std::cerr << "verifying segment " << i + 1 << " of " << segments.size() << "; this changes nothing\n";
      told = absl::Now();
    }
    FULMAR_RETURN_IF_ERROR(VerifySegment(files, segments[i]));
  }
  return absl::OkStatus();
}

std::string Warning(const log::LeftReplica& replica, const absl::Status& verified) {
  std::vector<uint64_t> others = replica.voters;
  std::erase(others, replica.id);
  const std::string damage = verified.ok() ? ""
                                           : absl::StrCat("- This copy is DAMAGED: ", verified.message(),
                                                          ". It cannot deliver those messages or fill other replicas. "
                                                          "Use another replica or a backup if there is one.\n");
  return absl::StrCat("nothing was changed.\n\nReplica ", replica.id, " of '", replica.shard_name,
                      "' would go on alone. Its log ends with term ", replica.term.value, ", entry ",
                      replica.last_index.value, ". What was acknowledged later, and is only on the other replicas (",
                      absl::StrJoin(others, ", "),
                      "), is LOST FOR EVER. Do this only if a majority of their disks is gone.\n", damage,
                      "- If several replicas are left, name them all with --survivors. Or choose the one with the "
                      "highest term, and only among equal "
                      "terms the highest entry.\n"
                      "- But a replica that has stopped because acknowledged entries are lost may have their only "
                      "copy, whatever its term: read docs/lost-majority.md before you empty it.\n",
                      "- The others must never start again with their old data: empty their folders first. They are "
                      "filled from this one.\n\n",
                      "To go ahead, give this command again with\n\n    --confirm ", ConfirmationFor(replica), "\n");
}

absl::Status RecoverIfConfirmed(tier::TieredFiles& files, const ProcessOptions& options, const DataPart& part,
                                const std::string& confirmation) {
  const std::string dir = DataDirs(options.server.data).*part.log;
  FULMAR_ASSIGN_OR_RETURN(const log::LeftReplica replica, log::FindLeftReplica(files, dir));
  if (replica.voters == std::vector<uint64_t>{replica.id})
    return absl::FailedPreconditionError(
        absl::StrCat("replica ", replica.id, " of '", replica.shard_name, "' is the only one already: just start it"));
  FULMAR_RETURN_IF_ERROR(CheckOthersAreGone(options, part, {replica.id}));
  if (confirmation != ConfirmationFor(replica))
    return absl::FailedPreconditionError(Warning(replica, VerifyClosedSegments(files, dir)));

  FULMAR_RETURN_IF_ERROR(backup::NoteRecovery(files, dir, replica.term));
  FULMAR_RETURN_IF_ERROR(log::GoOnAlone(files, dir, {absl::Now(), common::SystemRandom().Next()}));
  std::cout
      << "replica " << replica.id << " of '" << replica.shard_name
      << "' is the only one now. Start it as before; then start the others with empty data folders: it fills them\n";
  return absl::OkStatus();
}

absl::Status CheckMajorityIsLost(const log::LeftReplica& replica, const std::vector<uint64_t>& survivors) {
  const std::string voters =
      absl::StrCat("the voters of '", replica.shard_name, "' (", absl::StrJoin(replica.voters, ", "), ")");
  for (const uint64_t id : survivors) {
    if (!std::ranges::contains(replica.voters, id))
      return absl::FailedPreconditionError(
          absl::StrCat("replica ", id, " is not among ", voters, ". If no voter is left, leave out --survivors"));
  }
  if (2 * survivors.size() <= replica.voters.size()) return absl::OkStatus();
  return absl::FailedPreconditionError(
      absl::StrCat("the survivors are a majority of ", voters, ", so nothing is lost: just start them"));
}

// All logs are checked before the first one changes.
absl::Status RecoverSurvivor(tier::TieredFiles& files, const ProcessOptions& options,
                             const RecoverArguments& arguments) {
  const std::vector<uint64_t>& survivors = arguments.survivors;
  std::map<std::string, Term> last_terms;  // by the folder of the log
  for (const DataPart& part : PartsOfRole(arguments.role)) {
    const std::string dir = DataDirs(options.server.data).*part.log;
    FULMAR_ASSIGN_OR_RETURN(const log::LeftReplica replica, log::FindLeftReplica(files, dir));
    std::cout << "'" << replica.shard_name << "' ends here with term " << replica.term.value << ", entry "
              << replica.last_index.value << ".\n";
    if (std::ranges::is_permutation(replica.voters, survivors)) continue;  // the command is being repeated
    FULMAR_RETURN_IF_ERROR(CheckMajorityIsLost(replica, survivors));
    FULMAR_RETURN_IF_ERROR(CheckOthersAreGone(options, part, survivors));
    FULMAR_RETURN_IF_ERROR(Annotate(VerifyClosedSegments(files, dir),
                                    "this copy cannot fill other replicas. Use the other survivors or a backup; if "
                                    "there is none, leave out --survivors"));
    last_terms[dir] = replica.term;
  }
  for (const auto& [dir, term] : last_terms) {
    FULMAR_RETURN_IF_ERROR(backup::NoteRecovery(files, dir, term));
    FULMAR_RETURN_IF_ERROR(survivors.size() == 1
                               ? log::GoOnAlone(files, dir, {absl::Now(), common::SystemRandom().Next()})
                               : log::GoOnTogether(files, dir, survivors));
  }
  std::cout << "The voters are now: " << absl::StrJoin(survivors, ", ")
            << ". What only the other replicas had is lost.\n"
            << "Run the same command on every other machine, and then start them all.\n";
  return absl::OkStatus();
}

// The folder comes first, because a survivor's disk may be in a machine that the configuration does not name.
absl::StatusOr<uint64_t> OwnReplicaId(common::Files& files, const ProcessOptions& options, const std::string& role) {
  const auto facts = log::ReadLogFacts(files, DataDirs(options.server.data).*PartsOfRole(role).front().log);
  if (facts.ok() && facts->state) return facts->state->node_id;
  FULMAR_ASSIGN_OR_RETURN(const ReplicaSet replicas, ReplicasOfServer(role, options));
  return replicas.own_id;
}

}  // namespace

absl::Status Recover(const ProcessOptions& options, RecoverArguments arguments) {
  const Interruption interruption("run the command again");  // each log changes in one step
  common::PosixFiles local;
  LogFiles logs(local);
  const std::vector<DataPart> parts = PartsOfRole(arguments.role);
  std::vector<uint64_t>& survivors = arguments.survivors;
  if (survivors.empty() && parts.size() > 1)
    return absl::InvalidArgumentError(
        "name the servers that still have their data with --survivors, or one log as the role");
  if (survivors.empty()) return RecoverIfConfirmed(logs.files, options, parts.front(), arguments.confirmation);

  std::ranges::sort(survivors);
  survivors.erase(std::unique(survivors.begin(), survivors.end()), survivors.end());
  FULMAR_ASSIGN_OR_RETURN(const uint64_t own, OwnReplicaId(logs.files, options, arguments.role));
  if (std::ranges::contains(survivors, own)) return RecoverSurvivor(logs.files, options, arguments);
  RestoreArguments empty;
  empty.data = options.server.data;
  empty.joins = ReplicasOfServer(arguments.role, options).value_or(ReplicaSet()).joins;
  // A replica that was once started empty has a log without entries.
  empty.replace = arguments.replace || std::ranges::all_of(parts, [&](const DataPart& part) {
                    const auto left = log::FindLeftReplica(logs.files, DataDirs(empty.data).*part.log);
                    return left.ok() ? left->last_index.value == 0 : absl::IsNotFound(left.status());
                  });
  absl::Status left = LeaveEmpty(parts, empty);
  if (!absl::IsAlreadyExists(left)) return left;
  return absl::AlreadyExistsError(absl::StrCat(
      "replica ", own, " is not among the survivors, but ", empty.data,
      " has a log, perhaps with messages that they lack. To give it up, add --replace, which moves it aside"));
}

}  // namespace fulmar
