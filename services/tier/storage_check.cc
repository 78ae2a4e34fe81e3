#include "services/tier/storage_check.h"

#include <algorithm>
#include <cstdint>
#include <functional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/common/base/status.h"
#include "services/tier/s3_client.h"

namespace fulmar::tier {
namespace {

constexpr uint64_t kSampleBytes = 4000;

// No two places in it are alike, so that bytes from a wrong offset are noticed.
std::string Sample(std::string_view label, uint64_t size) {
  std::string bytes;
  while (bytes.size() < size) absl::StrAppend(&bytes, label, " ", bytes.size(), "\n");
  bytes.resize(size);
  return bytes;
}

class StorageProbe {
 public:
  StorageProbe(Objects& objects, std::string folder) : objects_(objects), folder_(std::move(folder)) {}

  absl::Status Write(const std::string& name, std::string_view bytes) {
    FULMAR_RETURN_IF_ERROR(objects_.Write(PathOf(name), bytes));
    if (std::ranges::find(written_, name) == written_.end()) written_.push_back(name);
    return absl::OkStatus();
  }

  // `whole` is what the object must hold.
  absl::Status Read(const std::string& name, std::string_view whole, uint64_t offset, uint64_t size) {
    FULMAR_ASSIGN_OR_RETURN(const std::string bytes, objects_.Read(PathOf(name), offset, size));
    if (bytes == whole.substr(offset, size)) return absl::OkStatus();
    return absl::DataLossError(
        absl::StrCat(PathOf(name), ": the ", bytes.size(), " bytes that came back are not those that were written"));
  }

  absl::Status WriteAndRead(const std::string& name, std::string_view bytes) {
    FULMAR_RETURN_IF_ERROR(Write(name, bytes));
    return Read(name, bytes, 0, bytes.size());
  }

  absl::Status Miss(const std::string& name) {
    const absl::Status read = objects_.Read(PathOf(name), 0, 1).status();
    if (read.ok()) return absl::DataLossError(absl::StrCat(PathOf(name), " can be read, although it does not exist"));
    return absl::IsNotFound(read) ? absl::OkStatus() : read;
  }

  // Three pages, with a folder at the end of the first.
  absl::Status WriteAndList() {
    for (const char* const name : {"b/inner", "c", "d", "e"}) FULMAR_RETURN_IF_ERROR(Write(name, name));
    FULMAR_ASSIGN_OR_RETURN(const std::vector<std::string> names, objects_.ListInSmallPages(folder_));
    const std::string listed = absl::StrJoin(names, " ");
    if (listed == "a b c d e") return absl::OkStatus();
    return absl::DataLossError(absl::StrCat(folder_, " holds 'a b c d e', but the storage lists '", listed, "'"));
  }

  absl::Status RemoveAll() {
    for (const std::string& name : std::exchange(written_, {})) FULMAR_RETURN_IF_ERROR(objects_.Remove(PathOf(name)));
    return absl::OkStatus();
  }

  absl::Status RemoveAndMiss() {
    FULMAR_RETURN_IF_ERROR(RemoveAll());
    return Miss("a");
  }

 private:
  std::string PathOf(const std::string& name) const { return absl::StrCat(folder_, "/", name); }

  Objects& objects_;
  const std::string folder_;
  std::vector<std::string> written_;
};

}  // namespace

absl::Status CheckStorage(Objects& objects, const std::string& folder, std::string_view label, CheckScope scope,
                          absl::FunctionRef<void(std::string_view, const absl::Status&)> on_step) {
  StorageProbe probe(objects, folder);
  const std::string sample = Sample(label, kSampleBytes);
  std::vector<std::pair<const char*, std::function<absl::Status()>>> steps = {
      {"write an object", [&] { return probe.Write("a", sample); }},
      {"read it back", [&] { return probe.Read("a", sample, 0, kSampleBytes); }},
      {"read a part of it", [&] { return probe.Read("a", sample, kSampleBytes / 4, kSampleBytes / 2); }},
      {"read beyond its end", [&] { return probe.Read("a", sample, 0, 2 * kSampleBytes); }},
      {"replace it", [&] { return probe.WriteAndRead("a", absl::StrCat("replaced by ", label)); }},
      {"ask for an object that does not exist", [&] { return probe.Miss("never-written"); }},
      {"list a folder in several pages", [&] { return probe.WriteAndList(); }}};
  if (scope == CheckScope::kEverything) {
    steps.emplace_back("write a large object in parts, and read it back",
                       [&] { return probe.WriteAndRead("large", Sample(label, kPartBytes + kSampleBytes)); });
    steps.emplace_back("delete objects", [&] { return probe.RemoveAndMiss(); });
  }

  absl::Status status;
  for (const auto& [what, step] : steps) {
    status = step();
    on_step(what, status);
    if (status.ok()) continue;
    status = Annotate(status, absl::StrCat("the storage fails the check '", what, "'"));
    break;
  }
  if (probe.RemoveAll().ok() || status.ok()) return status;
  return Annotate(status, absl::StrCat("objects remain in ", folder));
}

}  // namespace fulmar::tier
