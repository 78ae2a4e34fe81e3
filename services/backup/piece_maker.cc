#include "services/backup/piece_maker.h"

#include "absl/strings/str_cat.h"
#include "services/backup/catalog.h"
#include "services/backup/piece_reader.h"
#include "services/common/base/status.h"
#include "services/common/encoding/crc32c.h"

namespace fulmar::backup {
namespace {

absl::Status DoesNotFit(const SourceLog& source, LogPosition position) {
  return absl::DataLossError(absl::StrCat(source.SegmentAt(position).path, " does not continue at position ",
                                          position.value, " what was read before"));
}

bool GrowsOn(const SourceLog& source, const PieceName& piece) {
  return piece.end < source.end().position.value && source.SegmentAt({piece.end}).header.base.value <= piece.begin;
}

}  // namespace

absl::StatusOr<std::vector<Piece>> PieceMaker::Make(SourceLog& source, std::vector<Piece> earlier) {
  std::erase_if(earlier, [&](const Piece& piece) { return piece.end.position <= source.begin(); });
  if (!earlier.empty() && earlier.back().name.FileBytes() < options_.small_bytes &&
      GrowsOn(source, earlier.back().name))
    earlier.pop_back();
  FULMAR_RETURN_IF_ERROR(ListPieces(earlier));
  pieces_.clear();
  done_ = source.begin();
  // The first piece may begin before the source does, because replicas cut their segments at different places.
  for (const Piece& piece : earlier) {
    if (done_.value < piece.name.begin) FULMAR_RETURN_IF_ERROR(CopyUpTo(source, {piece.name.begin}));
    FULMAR_ASSIGN_OR_RETURN(const bool whole, IsWhole(piece.name));
    FULMAR_RETURN_IF_ERROR(whole ? Add(source, piece) : CopyUpTo(source, piece.end.position));
  }
  if (pieces_.empty() || done_ < source.end().position) FULMAR_RETURN_IF_ERROR(CopyUpTo(source, source.end().position));
  if (!AfterSameEntry(pieces_.back().end, source.end())) return DoesNotFit(source, done_);
  return std::move(pieces_);
}

// What an interrupted run has left is used too. Other pieces are not: a run that has lost its lock may delete them yet.
absl::Status PieceMaker::ListPieces(const std::vector<Piece>& earlier) {
  FULMAR_ASSIGN_OR_RETURN(const int64_t published, NewestGeneration(target_));
  FULMAR_ASSIGN_OR_RETURN(const std::vector<std::string> names, target_.List(kPiecesFolder));
  listed_ = {names.begin(), names.end()};
  usable_.clear();
  for (const std::string& name : names) {
    const std::optional<PieceName> piece = PieceName::Parse(name);
    if (piece && piece->log == log_ && piece->generation > published)
      usable_[{piece->begin, piece->end, piece->crc}] = *piece;
  }
  for (const Piece& piece : earlier) usable_[{piece.name.begin, piece.name.end, piece.name.crc}] = piece.name;
  return absl::OkStatus();
}

absl::StatusOr<bool> PieceMaker::IsWhole(const PieceName& piece) {
  if (!options_.verify && listed_.contains(piece.Text())) return true;
  FULMAR_ASSIGN_OR_RETURN(const PieceFile file, ReadPieceFile(target_, piece));
  if (!file.damage.ok()) damage_.emplace_back(file.damage.message());
  return file.damage.ok();
}

absl::Status PieceMaker::CopyUpTo(SourceLog& source, LogPosition limit) {
  do {
    FULMAR_ASSIGN_OR_RETURN(const SourceLog::Cut cut, source.CutPiece(done_, limit, options_.enough_bytes));
    const bool follows = pieces_.empty() || AfterSameEntry(pieces_.back().end, cut.begin);
    if (!follows || cut.end.position > limit) return DoesNotFit(source, done_);
    FULMAR_ASSIGN_OR_RETURN(const PieceName name, Store(cut));
    FULMAR_RETURN_IF_ERROR(Add(source, {name, cut.end}));
  } while (done_ < limit);
  return absl::OkStatus();
}

// A damaged piece gets its old name again if its bytes come out the same, which also repairs the older generations.
absl::StatusOr<PieceName> PieceMaker::Store(const SourceLog::Cut& cut) {
  PieceName name{log_, lock_.generation(), cut.begin.position.value, cut.end.position.value, common::Crc32c(cut.bytes)};
  if (const auto known = usable_.find({name.begin, name.end, name.crc}); known != usable_.end()) {
    name = known->second;
    FULMAR_ASSIGN_OR_RETURN(const PieceFile there, ReadPieceFile(target_, name));
    if (there.bytes == cut.bytes) return name;
  }
  FULMAR_RETURN_IF_ERROR(target_.Write(name.Path(), cut.bytes));
  written_bytes_ += cut.bytes.size();
  FULMAR_ASSIGN_OR_RETURN(const PieceFile written, ReadPieceFile(target_, name));
  if (!written.damage.ok()) FULMAR_RETURN_IF_ERROR(lock_.Confirm());  // the run that took over may have removed it
  FULMAR_RETURN_IF_ERROR(Annotate(written.damage, "the target has not kept what was written"));
  return name;
}

absl::Status PieceMaker::Add(const SourceLog& source, const Piece& piece) {
  pieces_.push_back(piece);
  done_ = piece.end.position;
  progress_(done_.value - source.begin().value, source.end().position.value - source.begin().value);
  return lock_.Renew();
}

}  // namespace fulmar::backup
