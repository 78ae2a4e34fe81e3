#include "services/tier/stub.h"

#include <zstd.h>

#include <algorithm>
#include <cstring>
#include <functional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/common/encoding/crc32c.h"
#include "services/common/encoding/wire_reader.h"
#include "services/common/encoding/wire_writer.h"
#include "services/log/storage/recovery.h"

namespace fulmar::tier {
namespace {

constexpr std::string_view kStubMagic = "FLMRSTB1";
constexpr uint64_t kStubBlockBytes = 1 << 20;
struct TableSeal {  // little-endian, as the machines are
  uint32_t bytes, crc;
};
constexpr size_t kBeforeTable = kStubMagic.size() + sizeof(TableSeal);
enum TableField : uint32_t { kHead = 1, kObject = 2, kSize = 3, kCrc = 4, kInObject = 5, kPatchBytes = 6 };

absl::StatusOr<std::string> ReadExactly(const common::File& file, uint64_t offset, uint64_t size) {
  FULMAR_ASSIGN_OR_RETURN(const uint64_t all, file.Size());
  if (offset > all || size > all - offset)
    return absl::DataLossError(absl::StrCat(file.path(), " ends too early, at byte ", all));
  std::string bytes(size, '\0');
  FULMAR_RETURN_IF_ERROR(file.PRead(offset, size, bytes.data()).status());
  return bytes;
}

void Xor(std::string& bytes, std::string_view with) {
  std::transform(bytes.begin(), bytes.end(), with.begin(), bytes.begin(), std::bit_xor<char>());
}

absl::StatusOr<std::string> PatchOf(std::string own, std::string_view uploaded) {
  if (own == uploaded) return "";
  Xor(own, uploaded);
  std::string patch(ZSTD_compressBound(own.size()), '\0');
  const size_t size = ZSTD_compress(patch.data(), patch.size(), own.data(), own.size(), /*compressionLevel=*/1);
  if (ZSTD_isError(size) != 0) return absl::InternalError(ZSTD_getErrorName(size));
  patch.resize(size);
  return patch;
}

}  // namespace

absl::StatusOr<bool> Stub::IsIn(const common::File& file) {
  std::string magic(kStubMagic.size(), '\0');
  FULMAR_RETURN_IF_ERROR(file.PRead(0, magic.size(), magic.data()).status());
  return magic == kStubMagic;
}

absl::StatusOr<Stub> Stub::Read(const common::File& file) {
  FULMAR_ASSIGN_OR_RETURN(const std::string before, ReadExactly(file, 0, kBeforeTable));
  TableSeal seal;
  std::memcpy(&seal, before.data() + kStubMagic.size(), sizeof(seal));
  FULMAR_ASSIGN_OR_RETURN(const std::string table, ReadExactly(file, kBeforeTable, seal.bytes));
  std::string_view head;
  Stub stub;
  Block block{.begin = log::kSegmentHeaderBytes, .object = {}, .patch_at = kBeforeTable + table.size()};
  wire::Reader in(table);
  while (in.Next()) {
    if (in.field() == kHead) head = in.bytes();
    if (in.field() == kObject) block.object = in.bytes();
    if (in.field() == kSize) block.size = in.varint();
    if (in.field() == kCrc) block.crc = static_cast<uint32_t>(in.varint());
    if (in.field() == kInObject) block.in_object = in.varint();
    if (in.field() != kPatchBytes) continue;  // the last one of a block
    if (block.size == 0 || block.size > kStubBlockBytes) in.Fail();
    block.patch_bytes = in.varint();
    stub.blocks.push_back(block);
    block.begin += block.size;
    block.patch_at += block.patch_bytes;
  }
  if (!in.ok() || common::Crc32c(table) != seal.crc || stub.blocks.empty() || head.size() < log::kSegmentHeaderBytes)
    return absl::DataLossError(
        absl::StrCat(file.path(), ", which says where a segment is in object storage, is damaged"));
  stub.head = head;
  return stub;
}

absl::StatusOr<std::string> MakeStub(const common::File& segment, int64_t end, const Pieces& pieces) {
  FULMAR_ASSIGN_OR_RETURN(const log::SegmentHeader header, log::ReadSegmentHeader(segment));
  log::FrameScanner scanner(segment, header.base, log::LogCursor::AtBeginOf(header));
  while (scanner.cursor().position.value < end) FULMAR_RETURN_IF_ERROR(log::NextFrame(segment, scanner).status());
  std::string table, patches;
  wire::Writer out(table);
  FULMAR_ASSIGN_OR_RETURN(const std::string head,
                          ReadExactly(segment, 0, log::kSegmentHeaderBytes + log::kFrameHeaderBytes));
  out.Bytes(kHead, head);
  for (int64_t at = header.base.value; at < end;) {
    const Piece* const piece = pieces.At(at);
    if (piece == nullptr) return absl::NotFoundError(absl::StrCat(pieces.PathOf(""), " lacks position ", at));
    FULMAR_ASSIGN_OR_RETURN(const std::string uploaded, pieces.Read(*piece));
    out.Bytes(kObject, pieces.PathOf(piece->Name()));
    for (const int64_t until = std::min(end, piece->end); at < until;) {
      const uint64_t size = std::min(kStubBlockBytes, static_cast<uint64_t>(until - at));
      const uint64_t in_object = log::kSegmentHeaderBytes + static_cast<uint64_t>(at - piece->begin);
      FULMAR_ASSIGN_OR_RETURN(std::string own, ReadExactly(segment, scanner.OffsetOf({at}), size));
      out.Number(kSize, static_cast<int64_t>(size));
      out.Number(kCrc, common::Crc32c(own));
      out.Number(kInObject, static_cast<int64_t>(in_object));
      FULMAR_ASSIGN_OR_RETURN(const std::string patch,
                              PatchOf(std::move(own), std::string_view(uploaded).substr(in_object, size)));
      out.Number(kPatchBytes, std::ssize(patch));
      patches += patch;
      at += static_cast<int64_t>(size);
    }
  }
  const TableSeal seal{static_cast<uint32_t>(table.size()), common::Crc32c(table)};
  return absl::StrCat(kStubMagic, std::string_view(reinterpret_cast<const char*>(&seal), sizeof(seal)), table, patches);
}

absl::StatusOr<std::string> FetchBlock(const Stub::Block& block, const common::File& file, Objects& objects) {
  FULMAR_ASSIGN_OR_RETURN(std::string bytes, objects.Read(block.object, block.in_object, block.size));
  if (bytes.size() != block.size)
    return absl::DataLossError(absl::StrCat(block.object, " ends too early, at byte ", block.in_object + bytes.size()));
  if (block.patch_bytes > 0) {
    FULMAR_ASSIGN_OR_RETURN(const std::string patch, ReadExactly(file, block.patch_at, block.patch_bytes));
    std::string difference(block.size, '\0');
    if (ZSTD_decompress(difference.data(), difference.size(), patch.data(), patch.size()) != block.size)
      return absl::DataLossError(absl::StrCat(file.path(), " is damaged at byte ", block.patch_at));
    Xor(bytes, difference);
  }
  if (common::Crc32c(bytes) != block.crc)
    return absl::DataLossError(absl::StrCat(block.object, " is not what was uploaded, after byte ", block.in_object));
  return bytes;
}

}  // namespace fulmar::tier
