#include "services/fulmar/roles/fence.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"
#include "services/fulmar/process/place_marks.h"
#include "services/log/format/raft_state.h"
#include "services/members/log_addresses.h"

namespace fulmar {
namespace {

constexpr char kFenceService[] = "fulmar.members.v1.FenceService";
constexpr absl::Duration kBetweenFenceCalls = absl::Seconds(1), kTimeToFence = absl::Seconds(10);

std::vector<std::string> LogDirsOfRole(Role role, const std::string& data) {
  const DataDirs dirs(data);
  std::vector<std::string> log_dirs;
  if (LogsOf(role).shard) log_dirs.push_back(dirs.broker_log);
  if (LogsOf(role).offset) log_dirs.push_back(dirs.offset_log);
  return log_dirs;
}

// It lies in the log's folder, so it ends when that data is given up.
std::string FencedPath(const std::string& log_dir) { return log_dir + "/fenced"; }

absl::Status FencedError(std::string_view when_and_by_whom, const std::vector<std::string>& paths) {
  return absl::FailedPreconditionError(absl::StrCat(
      "this server was fenced ", when_and_by_whom, ", whose cluster was restored from its backup and replaces it. ",
      "Switch it off, and keep its data folder, which may have messages that the new cluster lacks. ",
      "To let it serve again instead, first stop the new cluster, and then delete ", absl::StrJoin(paths, " and ")));
}

void LogOutcome(const std::string& address, const grpc::Status& status) {
  const std::string& why = status.error_message();
  switch (status.error_code()) {
    case grpc::StatusCode::OK:
      FULMAR_LOG(kWarn, "old_server_fenced", {{"address", address}});
      return;
    case grpc::StatusCode::UNAVAILABLE:
    case grpc::StatusCode::DEADLINE_EXCEEDED:
    case grpc::StatusCode::CANCELLED:
    case grpc::StatusCode::NOT_FOUND:
      FULMAR_LOG(kInfo, "old_server_not_reached", {{"address", address}, {"why", why}});
      return;
    default:
      FULMAR_LOG(kError, "old_server_not_fenced",
                 {{"address", address},
                  {"why", why},
                  {"remedy", "stop it yourself: it may have other users, or run a version before 0.5.0"}});
  }
}

}  // namespace

Fence::OldServer::OldServer(Process& process, const std::string& address)
    : client(process.server().clients(), process.ChannelTo(Role::kBroker, address), kFenceService) {}

// A server that is alone offers nothing that is marked for services. The table of rights still asks for `service`.
Fence::Fence(Process& process)
    : RpcService(kFenceService, process.is_alone() ? For::kUsers : For::kServices),
      process_(process),
      log_dirs_(LogDirsOfRole(process.role(), process.options().server.data)) {
  AddUnary("Fence", &Fence::Answer);
  process.server().AddService(*this);
}

// ---------------------------------------------------------------- the old server

void Fence::Answer(common::UnaryCall* call, const members::v1::FenceRequest* request,
                   members::v1::FenceResponse* response) {
  process_.control().Post([this, call, request, response, caller = call->context().peer()] {
    const absl::Status status = StopIfNamed(*request, caller, *response);
    call->Finish({static_cast<grpc::StatusCode>(status.code()), std::string(status.message())});
  });
}

absl::Status Fence::StopIfNamed(const members::v1::FenceRequest& request, const std::string& caller,
                                members::v1::FenceResponse& response) {
  common::Files& files = process_.machine().files;
  const std::string now = absl::FormatTime("%Y-%m-%dT%H:%M:%SZ", process_.machine().clock.Now(), absl::UTCTimeZone());
  const std::string when_and_by_whom = absl::StrCat("at ", now, " by ", caller);
  std::vector<std::string> paths;
  absl::Status stored;
  for (const std::string& log_dir : log_dirs_) {
    const absl::StatusOr<log::RaftState> state = log::ReadRaftState(files, log_dir);
    const uint64_t history = state.ok() ? state->roster.history.id : 0;
    if (history == 0 || !std::ranges::contains(request.histories(), history)) continue;
    stored.Update(common::ReplaceFile(files, paths.emplace_back(FencedPath(log_dir)), when_and_by_whom + "\n"));
    const backup::ReplicasNote known = backup::ReadReplicasNote(files, log_dir).value_or(backup::ReplicasNote());
    for (const std::string& address : known.endpoints)
      if (members::IsAddress(address)) response.add_replicas(address);
  }
  if (paths.empty()) return absl::NotFoundError("the server there does not have the history that was restored");
  // A server that cannot store the mark ends too. It is told again after its next start.
  const absl::Status why = FencedError(when_and_by_whom, paths);
  FULMAR_LOG(kError, "fenced", {{"why", why}});
  process_.End(why);
  return stored;
}

absl::Status CheckIsNotFenced(common::Files& files, Role role, const std::string& data) {
  std::vector<std::string> paths;
  for (const std::string& log_dir : LogDirsOfRole(role, data)) {
    FULMAR_ASSIGN_OR_RETURN(const bool is_fenced, files.Exists(FencedPath(log_dir)));
    if (is_fenced) paths.push_back(FencedPath(log_dir));
  }
  if (paths.empty()) return absl::OkStatus();
  return FencedError(absl::StripAsciiWhitespace(common::ReadWholeFile(files, paths.front()).value_or("")), paths);
}

// ---------------------------------------------------------------- the new server

void Fence::Start() {
  process_.control().Post([this] { TellAll(); });
}

std::map<std::string, backup::FenceNote> Fence::OwnNotes() {
  std::map<std::string, backup::FenceNote> notes;
  for (const std::string& log_dir : log_dirs_) {
    absl::StatusOr<backup::FenceNote> note = backup::ReadFenceNote(process_.machine().files, log_dir);
    if (absl::IsNotFound(note.status())) continue;
    if (!note.ok()) {
      FULMAR_LOG_EVERY(absl::Minutes(10), kError, "fence_unreadable", {{"error", note.status()}});
      notes[log_dir] = {};  // The next round tries again.
      continue;
    }
    // A pod keeps its address when it moves to another node, but none of the other marks.
    backup::PlaceMarks here = PlaceOf(process_.options().server.data);
    if (members::IsAddress(process_.advertised())) here.insert(process_.advertised());
    if (note->place.empty()) {
      note->place = std::move(here);
      Keep(log_dir, *note);
    } else if (std::ranges::find_first_of(note->place, here) == note->place.end()) {
      FULMAR_LOG_EVERY(absl::Minutes(10), kWarn, "fence_of_another_server",
                       {{"file", backup::FenceNotePath(log_dir)},
                        {"effect", "this folder was copied or moved, so it contacts no old server"}});
      continue;
    }
    notes[log_dir] = *std::move(note);
  }
  return notes;
}

void Fence::Keep(const std::string& log_dir, const backup::FenceNote& note) {
  if (const absl::Status written = backup::WriteFenceNote(process_.machine().files, log_dir, note); !written.ok())
    FULMAR_LOG_EVERY(absl::Minutes(10), kWarn, "fence_not_stored", {{"error", written}});
}

// The notes are read in each round, so that deleting them needs no restart.
void Fence::TellAll() {
  const std::map<std::string, backup::FenceNote> notes = OwnNotes();
  if (notes.empty()) return old_servers_.clear();
  members::v1::FenceRequest request;
  std::set<std::string> addresses;
  for (const auto& [log_dir, note] : notes) {
    request.add_histories(note.history);
    addresses.insert(note.addresses.begin(), note.addresses.end());
  }
  for (const std::string& address : addresses) Tell(address, request);
  process_.control().After(kBetweenFenceCalls, [this] { TellAll(); });
}

void Fence::Tell(const std::string& address, const members::v1::FenceRequest& request) {
  OldServer& old = old_servers_.try_emplace(address, process_, address).first->second;
  if (std::exchange(old.is_called, true)) return;
  old.client.Unary<members::v1::FenceResponse>(
      "Fence", request, kTimeToFence,
      [this, address](const grpc::Status& status, const grpc::ClientContext&, members::v1::FenceResponse& response) {
        process_.control().Post([this, address, status, response] { TakeAnswer(address, status, response); });
      });
}

void Fence::TakeAnswer(const std::string& address, const grpc::Status& status,
                       const members::v1::FenceResponse& response) {
  const auto old = old_servers_.find(address);
  if (old == old_servers_.end()) return;
  old->second.is_called = false;
  if (std::exchange(old->second.outcome, status.error_code()) != status.error_code()) LogOutcome(address, status);
  if (response.replicas().empty()) return;
  for (auto& [log_dir, note] : OwnNotes()) {
    const size_t known = note.addresses.size();
    note.addresses.insert(response.replicas().begin(), response.replicas().end());
    if (note.history != 0 && note.addresses.size() > known) Keep(log_dir, note);
  }
}

}  // namespace fulmar
