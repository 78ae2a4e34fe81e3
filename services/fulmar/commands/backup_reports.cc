#include "services/fulmar/commands/backup_reports.h"

#include <algorithm>
#include <iomanip>
#include <iostream>
#include <vector>

#include "absl/strings/str_cat.h"
#include "nlohmann/json.hpp"
#include "services/backup/catalog.h"
#include "services/backup/log_restore.h"
#include "services/common/base/status.h"
#include "services/fulmar/commands/backup_place.h"
#include "services/fulmar/commands/interruption.h"

namespace fulmar {
namespace {

// The same rows in both formats.
class BackupList {
 public:
  void Add(const backup::Generation& generation) {
    for (const auto& [name, copy] : generation.logs) {
      const log::LogCursor& last = copy.pieces.back().end;
      const std::string first_time = TextOf(absl::FromUnixMillis(copy.first.time_ms));
      const std::string last_time = TextOf(absl::FromUnixMillis(last.time_ms));
      const char* const state = !copy.missing.empty() ? "incomplete" : copy.unchecked ? "unchecked" : "whole";
      json_.push_back({{"generation", generation.number},
                       {"time", TextOf(copy.time)},
                       {"log", name},
                       {"shard", copy.shard},
                       {"firstEntryTime", first_time},
                       {"lastEntryTime", last_time},
                       {"lastEntry", last.next_index.value - 1},
                       {"bytes", copy.Bytes()},
                       {"state", state},
                       {"missing", copy.missing}});
      table_.push_back({absl::StrCat(generation.number), TextOf(copy.time), copy.shard, first_time, last_time,
                        absl::StrCat(last.next_index.value - 1), absl::StrCat(copy.Bytes() >> 10, " KiB"),
                        copy.missing.empty() ? state : absl::StrCat(state, ": it lacks ", copy.missing)});
    }
  }

  bool empty() const { return json_.empty(); }

  void Print(ListFormat format) const {
    if (format == ListFormat::kJson) {
      std::cout << json_.dump(-1, ' ', /*ensure_ascii=*/false, nlohmann::json::error_handler_t::replace) << "\n";
      return;
    }
    std::vector<int> widths(table_.front().size() - 1);
    for (const std::vector<std::string>& row : table_) {
      for (size_t i = 0; i < widths.size(); ++i) widths[i] = std::max(widths[i], static_cast<int>(row[i].size()) + 2);
    }
    for (const std::vector<std::string>& row : table_) {
      for (size_t i = 0; i < widths.size(); ++i) std::cout << std::left << std::setw(widths[i]) << row[i];
      std::cout << row.back() << "\n";
    }
  }

 private:
  nlohmann::json json_ = nlohmann::json::array();
  std::vector<std::vector<std::string>> table_ = {
      {"GENERATION", "TIME", "LOG", "FROM", "TO", "LAST ENTRY", "SIZE", "STATE"}};
};

absl::StatusOr<log::CopiedLog> VerifyPart(BackupPlace& place, const backup::Generation& generation,
                                          const DataPart& part) {
  const log::CopyOptions options{ProgressOf(part)};
  if (generation.number != kPlainCopy)
    return backup::VerifyCopy(*place.target, generation.logs.at(part.folder), options);
  return log::VerifyLog(place.files, DirsBelow(place.files, place.name).*part.log, options);
}

}  // namespace

absl::Status ListBackups(const std::string& from, ListFormat format) {
  const Interruption interruption("nothing was changed");
  BackupPlace place(from);
  FULMAR_ASSIGN_OR_RETURN(std::vector<int64_t> numbers, backup::ListGenerations(*place.target));
  numbers.insert(numbers.begin(), kPlainCopy);
  BackupList list;
  absl::Status unreadable;
  for (const int64_t number : numbers) {
    const absl::StatusOr<backup::Generation> generation =
        number == kPlainCopy ? DescribePlainCopy(place) : backup::ReadGeneration(*place.target, number);
    if (generation.ok()) {
      list.Add(*generation);
    } else if (!absl::IsNotFound(generation.status())) {
      unreadable.Update(Annotate(generation.status(), absl::StrCat("generation ", number)));
    }
  }
  if (list.empty()) return unreadable.ok() ? absl::NotFoundError("no backup in " + from) : unreadable;
  list.Print(format);
  if (!std::cout.flush()) return absl::UnavailableError("the list cannot be written to the standard output");
  return unreadable;
}

absl::Status VerifyBackup(const std::string& from, std::optional<int64_t> generation) {
  const Interruption interruption("nothing was changed");
  BackupPlace place(from);
  FULMAR_ASSIGN_OR_RETURN(const backup::Generation chosen, ChooseGeneration(place, generation));
  const bool plain = chosen.number == kPlainCopy;
  FULMAR_ASSIGN_OR_RETURN(const std::vector<DataPart> parts, plain ? PartsIn(place.files, from) : PartsOf(chosen));
  if (plain) FULMAR_RETURN_IF_ERROR(CheckHasAllParts(place.files, from, parts));
  if (plain) FULMAR_RETURN_IF_ERROR(CheckRestoresHaveEnded(from, parts));
  for (const DataPart& part : parts) {
    absl::StatusOr<log::CopiedLog> verified = VerifyPart(place, chosen, part);
    if (verified.ok() && !verified->missing.empty()) verified = absl::DataLossError("it lacks " + verified->missing);
    if (!verified.ok()) return Annotate(verified.status(), absl::StrCat("generation ", chosen.number, ": ", part.name));
    std::cout << part.name << ": verified " << TextOf(*verified) << "\n";
    WarnIfUnchecked(place, chosen, part);
  }
  std::cout << "generation " << chosen.number << " can be restored\n";
  return absl::OkStatus();
}

}  // namespace fulmar
