#include "services/fulmar/nodes/node_care.h"

#include <optional>
#include <utility>

#include "services/backup/server_notes.h"
#include "services/common/monitoring/log.h"
#include "services/log/storage/set_aside.h"

namespace fulmar {

void DamageNotes::Set(const std::string& log_dir, const absl::Status& damage) {
  absl::MutexLock lock(&mutex_);
  if (damage.ok()) {
    by_log_.erase(log_dir);
  } else {
    by_log_[log_dir] = damage.message();
  }
}

std::vector<std::string> DamageNotes::All() const {
  absl::MutexLock lock(&mutex_);
  std::vector<std::string> all;
  for (const auto& [log_dir, damage] : by_log_) all.push_back(damage);
  return all;
}

void NodeCare::Look(const log::LogStats& log, const index::KvStore::Stats& index) {
  notes_.Set(log_dir_, log.damage);
  if (const std::optional<LogPosition> reported = backup::TakeDamageNote(files_, log_dir_))
    damage_reports_.Report(*reported);
  if (remedies_.restart == nullptr) return;
  if (log.beyond_repair && remedies_.leave != nullptr && !std::exchange(gives_up_log_, true)) BeginAnew(log);
  // An index that can be read but contradicts itself after a rebuild would do so after the next one too.
  const bool helps = index.damaged && (!kv_->damage().ok() || !is_index_rebuilt_);
  if (!helps || std::exchange(gives_up_index_, true)) return;
  FULMAR_LOG(kWarn, "index_damaged",
             {{"log", log_dir_}, {"damage", index.problem}, {"effect", "the server starts again, and rebuilds it"}});
  remedies_.restart();
}

void NodeCare::BeginAnew(const log::LogStats& log) {
  FULMAR_LOG(kWarn, "log_beyond_repair",
             {{"log", log_dir_}, {"damage", log.damage}, {"effect", "the server starts again, and gets a new copy"}});
  // A log that has failed takes no part any more, and the next start meets that damage itself.
  if (!log.fault.ok()) return remedies_.restart();
  remedies_.leave([this, damage = log.damage] {
    if (const absl::Status noted = log::ReportDamage(files_, log_dir_, damage.message()); !noted.ok())
      FULMAR_LOG(kError, "damage_not_noted", {{"log", log_dir_}, {"error", noted}});
    remedies_.restart();
  });
}

void NodeCare::RemoveSetAside() {
  background_.Post([this] {
    if (const absl::Status removed = log::RemoveSetAside(files_, log_dir_); !removed.ok())
      FULMAR_LOG(kWarn, "damaged_log_not_removed", {{"why", removed}});
  });
}

}  // namespace fulmar
