#include "services/fulmar/commands/recover_command.h"

#include <iostream>
#include <memory>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/time/clock.h"
#include "services/common/base/status.h"
#include "services/common/files/posix_files.h"
#include "services/fulmar/commands/health_command.h"
#include "services/fulmar/commands/interruption.h"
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
absl::Status CheckOthersAreGone(const ServerOptions& server, const std::vector<std::string>& replicas, uint64_t own) {
  for (const std::string& text : replicas) {
    FULMAR_ASSIGN_OR_RETURN(const Replica replica, ParseReplica(text));
    if (replica.id == own || !SomebodyAnswers(server, replica.endpoint, kTimeToAnswer)) continue;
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
                      "- If several replicas are left, choose the one with the highest term, and only among equal "
                      "terms the highest entry.\n"
                      "- But a replica that has stopped because acknowledged entries are lost may have their only "
                      "copy, whatever its term: read docs/lost-majority.md before you empty it.\n",
                      "- The others must never start again with their old data: empty their folders first. They are "
                      "filled from this one.\n\n",
                      "To go ahead, give this command again with\n\n    --confirm ", ConfirmationFor(replica), "\n");
}

}  // namespace

absl::Status Recover(const ProcessOptions& options, const std::string& role, const std::string& confirmation) {
  const Interruption interruption("run the command again");  // the only change is one atomic write
  const DataDirs dirs(options.server.data);
  const bool broker = role == "broker";
  const std::string& dir = broker ? dirs.broker_log : dirs.offset_log;
  const std::vector<std::string>& replicas = broker ? options.broker.replicas : options.offset.replicas;
  common::PosixFiles local;
  LogFiles log_files(local);
  common::Files& files = log_files.files;
  FULMAR_ASSIGN_OR_RETURN(const log::LeftReplica replica, log::FindLeftReplica(files, dir));
  if (replica.voters == std::vector<uint64_t>{replica.id})
    return absl::FailedPreconditionError(
        absl::StrCat("replica ", replica.id, " of '", replica.shard_name, "' is the only one already: just start it"));
  if (replicas.empty())
    return absl::InvalidArgumentError(absl::StrCat("give the configuration of this server, with ", role,
                                                   ".replicas: the others are asked whether they are really gone"));
  FULMAR_RETURN_IF_ERROR(CheckOthersAreGone(options.server, replicas, replica.id));
  if (confirmation != ConfirmationFor(replica))
    return absl::FailedPreconditionError(Warning(replica, VerifyClosedSegments(log_files.files, dir)));

  FULMAR_RETURN_IF_ERROR(log::GoOnAlone(files, dir, absl::Now()));
  std::cout
      << "replica " << replica.id << " of '" << replica.shard_name
      << "' is the only one now. Start it as before; then start the others with empty data folders: it fills them\n"
      << "Its next backup into the same target needs --take-over\n";
  return absl::OkStatus();
}

}  // namespace fulmar
