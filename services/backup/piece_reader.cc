#include "services/backup/piece_reader.h"

#include <utility>

#include "services/common/base/status.h"
#include "services/common/encoding/crc32c.h"
#include "services/log/storage/recovery.h"
#include "services/tier/read_only_file.h"

namespace fulmar::backup {
namespace {

absl::Status TakeEntries(const common::File& file, const Piece& piece, const std::optional<log::LogCursor>& before,
                         PieceEntries& entries) {
  FULMAR_ASSIGN_OR_RETURN(entries.header, log::ReadSegmentHeader(file));
  log::FrameScanner scanner(file, entries.header.base, log::LogCursor::AtBeginOf(entries.header));
  entries.end = before.value_or(scanner.cursor());
  if (entries.header.base.value != piece.name.begin || !AfterSameEntry(entries.end, scanner.cursor()))
    return absl::DataLossError(file.path() + " does not continue the piece before it");
  entries.header.chain = entries.end.chain.value_or(0);
  while (entries.end.position < piece.end.position) {
    FULMAR_ASSIGN_OR_RETURN(log::ScannedFrame frame, log::NextFrame(file, scanner));
    frame.header.chain = entries.end.chain.value_or(0);
    log::AppendFrame(frame, entries.frames);
    entries.end.Pass(frame.header);
  }
  if (AfterSameEntry(entries.end, piece.end)) return absl::OkStatus();
  return absl::DataLossError(file.path() + " does not end with the entry that the manifest names");
}

}  // namespace

absl::StatusOr<PieceFile> ReadPieceFile(Target& target, const PieceName& name) {
  const std::string path = target.NameOf(name.Path());
  absl::StatusOr<std::string> bytes = target.Read(name.Path(), name.FileBytes() + 1);
  if (absl::IsNotFound(bytes.status())) return PieceFile{"", absl::DataLossError(path + " is missing")};
  if (absl::IsDataLoss(bytes.status())) return PieceFile{"", bytes.status()};
  FULMAR_RETURN_IF_ERROR(bytes.status());
  const bool whole = bytes->size() == name.FileBytes() && common::Crc32c(*bytes) == name.crc;
  return PieceFile{*std::move(bytes), whole ? absl::OkStatus() : absl::DataLossError(path + " is damaged")};
}

absl::StatusOr<PieceEntries> ReadPieceEntries(Target& target, const Piece& piece,
                                              const std::optional<log::LogCursor>& before) {
  FULMAR_ASSIGN_OR_RETURN(const PieceFile file, ReadPieceFile(target, piece.name));
  PieceEntries entries{.damage = file.damage};
  entries.frames.reserve(file.bytes.size());
  const tier::BytesFile bytes(target.NameOf(piece.name.Path()), file.bytes);
  entries.damage.Update(TakeEntries(bytes, piece, before, entries));
  return entries;
}

}  // namespace fulmar::backup
