#include "services/broker/retention/retention_pause.h"

#include <algorithm>
#include <utility>

#include "services/broker/state/records.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"
#include "services/index/notes/log_notes.h"
#include "services/log/format/segment_names.h"

namespace fulmar::broker {
namespace {

constexpr absl::Duration kSoonInPause = absl::Seconds(1);

}  // namespace

absl::Status RetentionPause::Open() {
  FULMAR_ASSIGN_OR_RETURN(has_file_, context_.env.files.Exists(log::RetentionPausePath(context_.options.log.dir)));
  return absl::OkStatus();
}

void RetentionPause::OnLeader() {
  has_overdue_ = false;
  MoveIntoLog();
}

bool RetentionPause::IsPaused() const {
  const auto& notes = context_.state.logged_progress();
  const auto note = notes.find({index::kPauseGroup, {0, 0}, "", 0});
  return has_file_ || (note != notes.end() && index::IsPausedInNote(note->second.sequence));
}

absl::Duration RetentionPause::FirstCheck() const {
  const absl::Duration usual = context_.options.retention_check_interval;
  return IsPaused() ? std::min(kSoonInPause, usual) : usual;
}

void RetentionPause::Resume(DoneStatus done) {
  if (!IsPaused()) return std::move(done)(absl::OkStatus());
  FULMAR_LOG(kInfo, "retention_resumes", {{"shard", context_.options.name}});
  Log(index::ResumeNote(context_.term), std::move(done));
}

void RetentionPause::MoveIntoLog() {
  if (has_file_) Log(index::PauseNote(context_.term), [](const absl::Status&) {});
}

void RetentionPause::Log(const index::QueueProgress& note, DoneStatus done) {
  auto logged = [this, done = std::move(done)](const absl::StatusOr<log::RecordPlace>& place) mutable {
    if (place.ok() && std::exchange(has_file_, false)) {
      // A file that stays only begins another pause at the next start.
      context_.env.reader.Post([&files = context_.env.files, dir = context_.options.log.dir] {
        if (files.Remove(log::RetentionPausePath(dir)).ok()) files.SyncDir(dir).IgnoreError();
      });
    }
    std::move(done)(place.status());
  };
  context_.log->Append(log::RecordType::kProgressBatch, EncodeProgressBatch({index::Encode(note)}),
                       log::Durability::kSync, log::AppendClass::kInternal, std::move(logged));
}

}  // namespace fulmar::broker
