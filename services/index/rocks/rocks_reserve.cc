#include "services/index/rocks/rocks_reserve.h"

#include <cstdint>
#include <memory>
#include <random>

#include "absl/strings/str_cat.h"

namespace fulmar::index {
namespace {

constexpr uint64_t kReserveBytes = 1 << 20;
constexpr uint64_t kPieceBytes = 16 << 10;
// With less, RocksDB 7.8 may fail in the middle of opening, and then it ends the process. What it writes grows with the
// number of its files: 100 KiB for a thousand.
constexpr uint64_t kLeastBytes = 128 << 10;

// Some file systems store zeros without taking space.
std::string Incompressible() {
  std::minstd_rand random;
  std::string bytes(kReserveBytes, '\0');
  for (char& byte : bytes) byte = static_cast<char>(random() >> 8);
  return bytes;
}

}  // namespace

uint64_t RocksReserve::Size() {
  uint64_t size = 0;
  return env_.GetFileSize(path_, &size).ok() ? size : 0;
}

absl::Status RocksReserve::CheckIsEnough() {
  const std::string dir = path_.substr(0, path_.rfind('/') + 1);
  uint64_t free = 0;
  if (!env_.GetFreeSpace(dir, &free).ok() || free + Size() >= kLeastBytes) return absl::OkStatus();
  return absl::ResourceExhaustedError(absl::StrCat("index: ", dir, " has ", free + Size(),
                                                   " bytes free; to open the index, ", kLeastBytes, " are needed"));
}

bool RocksReserve::GiveUpPiece() {
  const uint64_t size = Size();
  std::unique_ptr<rocksdb::WritableFile> file;
  if (size > kPieceBytes && env_.ReopenWritableFile(path_, &file, rocksdb::EnvOptions()).ok() &&
      file->Truncate(size - kPieceBytes).ok() && file->Close().ok())
    return true;
  file.reset();  // An open file would keep its space.
  return env_.DeleteFile(path_).ok();
}

void RocksReserve::Keep() {
  const uint64_t size = Size();
  std::unique_ptr<rocksdb::WritableFile> file;
  if (size >= kReserveBytes || !env_.ReopenWritableFile(path_, &file, rocksdb::EnvOptions()).ok()) return;
  file->PositionedAppend(Incompressible().substr(size), size).PermitUncheckedError();
  file->Sync().PermitUncheckedError();
  file->Close().PermitUncheckedError();
}

}  // namespace fulmar::index
