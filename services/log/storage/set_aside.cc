#include "services/log/storage/set_aside.h"

#include <vector>

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/log/format/segment_names.h"

namespace fulmar::log {
namespace {

std::string AsideOf(const std::string& dir) { return absl::StrCat(dir, ".damaged"); }
std::string ParentOf(const std::string& dir) { return dir.substr(0, dir.rfind('/')); }

absl::Status RemoveFilesIn(common::Files& files, const std::string& dir) {
  FULMAR_ASSIGN_OR_RETURN(const std::vector<std::string> names, files.List(dir));
  for (const std::string& name : names)
    FULMAR_RETURN_IF_ERROR(files.Remove(absl::StrCat(dir, "/", name)));
  return absl::OkStatus();
}

absl::Status RemoveLog(common::Files& files, const std::string& dir) {
  // A broker keeps the histories of its messages in its log's folder.
  for (const std::string& folder : {SegmentsDir(dir), absl::StrCat(dir, "/trace")}) {
    FULMAR_ASSIGN_OR_RETURN(const bool exists, files.Exists(folder));
    if (!exists) continue;
    FULMAR_RETURN_IF_ERROR(RemoveFilesIn(files, folder));
    FULMAR_RETURN_IF_ERROR(files.Remove(folder));
  }
  FULMAR_RETURN_IF_ERROR(RemoveFilesIn(files, dir));
  FULMAR_RETURN_IF_ERROR(files.Remove(dir));
  return files.SyncDir(ParentOf(dir));
}

}  // namespace

absl::Status SetAside(common::Files& files, const std::string& dir) {
  FULMAR_ASSIGN_OR_RETURN(const bool already, IsSetAside(files, dir));
  if (already) return RemoveLog(files, dir);
  FULMAR_RETURN_IF_ERROR(files.Rename(dir, AsideOf(dir)));
  return files.SyncDir(ParentOf(dir));
}

absl::Status SetAsideNothing(common::Files& files, const std::string& dir) { return files.MakeDirs(AsideOf(dir)); }

absl::StatusOr<bool> IsSetAside(common::Files& files, const std::string& dir) { return files.Exists(AsideOf(dir)); }

absl::Status RemoveSetAside(common::Files& files, const std::string& dir) {
  FULMAR_ASSIGN_OR_RETURN(const bool there, IsSetAside(files, dir));
  return there ? RemoveLog(files, AsideOf(dir)) : absl::OkStatus();
}

absl::Status ReportDamage(common::Files& files, const std::string& dir, std::string_view damage) {
  return common::ReplaceFile(files, DamageReportPath(dir), damage);
}

absl::Status ReportedDamage(common::Files& files, const std::string& dir) {
  FULMAR_ASSIGN_OR_RETURN(const bool reported, files.Exists(DamageReportPath(dir)));
  if (!reported) return absl::OkStatus();
  FULMAR_ASSIGN_OR_RETURN(const std::string damage, common::ReadWholeFile(files, DamageReportPath(dir)));
  return absl::DataLossError(damage);
}

}  // namespace fulmar::log
