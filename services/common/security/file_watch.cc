#include "services/common/security/file_watch.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/common/base/shortage.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"

namespace fulmar::security {

absl::Status FileWatch::Add(std::string name, std::vector<std::string> paths, Take take) {
  common::Gauge& refused = metrics_.AddGauge("fulmar_security_file_refused", "1 while this file has an error and its last good version stays in use", {{"file", name}});
  Watched watched{.name = std::move(name), .paths = std::move(paths), .take = std::move(take), .refused = &refused, .judged = {}, .last = {}, .problem = {}};
  FULMAR_ASSIGN_OR_RETURN(watched.judged, Read(watched));
  FULMAR_RETURN_IF_ERROR(watched.take(watched.judged));
  watched.last = watched.judged;
  all_.push_back(std::move(watched));
  return absl::OkStatus();
}

void FileWatch::Start() {
  if (!all_.empty()) executor_.After(kPeriod, [this] { LookAtAll(); });
}

absl::Status FileWatch::problem() const {
  absl::MutexLock lock(&mutex_);
  return problem_;
}

absl::StatusOr<std::vector<std::string>> FileWatch::Read(const Watched& watched) {
  std::vector<std::string> contents;
  for (const std::string& path : watched.paths) {
    absl::StatusOr<std::string> content = common::ReadWholeFile(files_, path);
    if (!content.ok()) return content.status();
    contents.push_back(*std::move(content));
  }
  return contents;
}

void FileWatch::LookAtAll() {
  absl::Status problem;
  for (Watched& watched : all_) {
    Look(watched);
    if (problem.ok()) problem = watched.problem;
  }
  {
    absl::MutexLock lock(&mutex_);
    problem_ = problem;
  }
  Start();
}

void FileWatch::Look(Watched& watched) {
  absl::StatusOr<std::vector<std::string>> read = Read(watched);
  if (IsShortage(read.status())) return;  // says nothing about the files
  const std::vector<std::string> contents = read.ok() ? *std::move(read) : std::vector<std::string>();
  const bool is_stable = contents == watched.last;
  watched.last = contents;
  if (!is_stable || contents == watched.judged) return;

  watched.judged = contents;
  const absl::Status taken = contents.empty() ? read.status() : watched.take(contents);
  watched.problem = taken.ok() ? taken : Annotate(taken, absl::StrCat("the new ", watched.name, " is not in force"));
  watched.refused->Set(taken.ok() ? 0 : 1);
  const std::string files = absl::StrJoin(watched.paths, ", ");
  if (taken.ok()) {
    FULMAR_LOG(kInfo, "file_taken", {{"what", watched.name}, {"files", files}});
  } else {
    FULMAR_LOG(kError, "file_refused", {{"what", watched.name}, {"files", files}, {"why", taken}, {"remedy", "correct the file; until then, its last good version stays in use"}});
  }
}

}  // namespace fulmar::security
