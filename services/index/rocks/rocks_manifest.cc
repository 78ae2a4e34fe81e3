#include "services/index/rocks/rocks_manifest.h"

#include <cstdint>
#include <memory>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"

namespace fulmar::index {

// The file consists of blocks, and no record leaves its block. A header has a checksum, a length and the type.
absl::Status CheckTypesInManifest(rocksdb::Env& env, const std::string& dir) {
  constexpr size_t kBlockBytes = 32 << 10, kLengthAt = 4, kTypeAt = 6, kHeaderBytes = 7, kLastType = 4;
  std::string current;
  if (!rocksdb::ReadFileToString(&env, absl::StrCat(dir, "/CURRENT"), &current).ok()) return absl::OkStatus();
  const std::string path = absl::StrCat(dir, "/", absl::StripTrailingAsciiWhitespace(current));
  std::unique_ptr<rocksdb::SequentialFile> file;
  if (!env.NewSequentialFile(path, &file, {}).ok()) return absl::OkStatus();

  std::string buffer(kBlockBytes, '\0');
  for (rocksdb::Slice block; file->Read(kBlockBytes, &block, buffer.data()).ok() && !block.empty();) {
    const auto byte = [&block](size_t at) -> size_t { return static_cast<uint8_t>(block[at]); };
    for (size_t at = 0; at + kHeaderBytes <= block.size();) {
      if (const size_t type = byte(at + kTypeAt); type > kLastType)
        return absl::DataLossError(absl::StrCat("index: Corruption: ", path, " has a record of type ", type));
      at += kHeaderBytes + byte(at + kLengthAt) + (byte(at + kLengthAt + 1) << 8);
    }
  }
  return absl::OkStatus();
}

}  // namespace fulmar::index
