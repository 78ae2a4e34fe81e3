#include "services/tier/stub_copies.h"

#include <deque>
#include <optional>
#include <string_view>

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/common/encoding/wire_reader.h"
#include "services/common/encoding/wire_writer.h"
#include "services/log/format/segment_names.h"
#include "services/log/storage/recovery.h"
#include "services/tier/read_only_file.h"

namespace fulmar::tier {
namespace {

// The rows of a copy are fields in Protobuf's wire format (FORMAT.md).
enum CopyField : uint32_t { kPartOfStub = 1, kEndOfStub = 2, kNextHeader = 3 };

}  // namespace

// Gives the stubs that the log begins with.
class StubCopies::Reader final : public log::StoreReader {
 public:
  Reader(StubCopies& copies, uint64_t replica) : copies_(copies), replica_(replica) {}

  absl::StatusOr<Rows> Next(size_t bytes) override {
    if (!left_) {
      FULMAR_ASSIGN_OR_RETURN(left_, FindSegments());
    }
    Rows rows;
    wire::Writer out(rows.bytes);
    while (rows.bytes.size() < bytes && !left_->empty()) {
      if (given_ < stub_.size()) {
        const std::string_view part = std::string_view(stub_).substr(given_, bytes - rows.bytes.size());
        out.Bytes(kPartOfStub, part);
        given_ += part.size();
        if (given_ == stub_.size()) out.Number(kEndOfStub, 1);
      } else {
        FULMAR_RETURN_IF_ERROR(OpenNext(out));
      }
    }
    rows.last = left_->empty();
    return rows;
  }

 private:
  absl::StatusOr<std::deque<std::string>> List() {
    FULMAR_ASSIGN_OR_RETURN(const std::vector<std::string> names, copies_.files_.List(log::SegmentsDir(copies_.dir_)));
    std::deque<std::string> paths;
    for (const std::string& name : names) {
      if (const auto base = log::ParseSegmentName(name)) paths.push_back(log::SegmentPath(copies_.dir_, *base));
    }
    return paths;
  }

  // A removal of pieces that has missed the note takes only what lay before the log by then. So the list that counts is
  // made after the note.
  absl::StatusOr<std::deque<std::string>> FindSegments() {
    FULMAR_ASSIGN_OR_RETURN(const std::deque<std::string> paths, List());
    if (paths.empty()) return paths;
    FULMAR_ASSIGN_OR_RETURN(const bool begins_with_stub, copies_.files_.HasMoved(paths.front()));
    if (!begins_with_stub) return std::deque<std::string>();
    FULMAR_RETURN_IF_ERROR(copies_.KeepPiecesFor(replica_));
    return List();
  }

  // The copy ends with the header of the first segment that is on the disk, or of the last one that was listed.
  absl::Status OpenNext(wire::Writer& out) {
    FULMAR_ASSIGN_OR_RETURN(stub_, copies_.files_.StubOf(left_->front()));
    given_ = 0;
    if (!stub_.empty() && left_->size() > 1) {
      left_->pop_front();
      return absl::OkStatus();
    }
    FULMAR_ASSIGN_OR_RETURN(const auto file, copies_.files_.Open(left_->front(), common::OpenMode::kRead));
    FULMAR_ASSIGN_OR_RETURN(const log::SegmentHeader next, log::ReadSegmentHeader(*file));
    out.Bytes(kNextHeader, log::EncodeSegmentHeader(next));
    left_->clear();
    return absl::OkStatus();
  }

  StubCopies& copies_;
  const uint64_t replica_;
  std::optional<std::deque<std::string>> left_;  // the segments after `stub_`
  std::string stub_;
  size_t given_ = 0;  // of `stub_`
};

class StubCopies::Writer final : public log::StoreWriter {
 public:
  Writer(StubCopies& copies, std::shared_ptr<std::vector<log::SegmentHeader>> result)
      : copies_(copies), result_(std::move(result)) {}

  absl::Status Add(std::string_view rows) override {
    if (!std::exchange(has_begun_, true))
      FULMAR_RETURN_IF_ERROR(log::RemoveTakenSegments(copies_.files_, copies_.dir_));
    wire::Reader in(rows);
    while (in.Next()) {
      const std::string_view bytes = in.Is(wire::WireType::kBytes) ? in.bytes() : "";
      if (in.field() == kPartOfStub) stub_ += bytes;
      if (in.field() == kEndOfStub) FULMAR_RETURN_IF_ERROR(Keep(std::exchange(stub_, {})));
      if (in.field() == kNextHeader) FULMAR_RETURN_IF_ERROR(Continue(bytes));
    }
    return in.ok() ? absl::OkStatus() : absl::DataLossError("the leader's stubs cannot be parsed");
  }

  absl::Status Finish() override {
    if (end_) return absl::DataLossError("the leader's stubs lack the segment that follows them");
    if (headers_.size() < 2) return copies_.NoteResult(absl::OkStatus());
    // The oldest and the newest may be in different folders.
    absl::Status readable = ReadThrough(headers_.front());
    if (readable.ok()) readable = ReadThrough(headers_[headers_.size() - 2]);
    if (readable.ok()) *result_ = std::move(headers_);
    return copies_.NoteResult(
        Annotate(readable, "this replica cannot be filled until it can read the leader's objects"));
  }

 private:
  absl::Status Continue(std::string_view header_bytes) {
    FULMAR_ASSIGN_OR_RETURN(log::SegmentHeader header, log::ParseSegmentHeader(header_bytes));
    if (!headers_.empty() && std::exchange(end_, std::nullopt) != header.base)
      return absl::DataLossError(absl::StrCat("the leader's stubs have a gap before position ", header.base.value));
    headers_.push_back(std::move(header));
    return absl::OkStatus();
  }

  absl::Status Keep(const std::string& bytes) {
    FULMAR_ASSIGN_OR_RETURN(const Stub stub, Stub::Read(BytesFile("a stub of the leader", bytes)));
    FULMAR_RETURN_IF_ERROR(Continue(std::string_view(stub.head).substr(0, log::kSegmentHeaderBytes)));
    const LogPosition base = headers_.back().base;
    end_ = LogPosition{base.value + static_cast<int64_t>(stub.size() - log::kSegmentHeaderBytes)};
    return copies_.files_.WriteStub(log::TakenSegmentPath(copies_.dir_, base), bytes);
  }

  absl::Status ReadThrough(const log::SegmentHeader& header) {
    const std::string path = log::TakenSegmentPath(copies_.dir_, header.base);
    FULMAR_ASSIGN_OR_RETURN(const auto file, copies_.files_.Open(path, common::OpenMode::kRead));
    FULMAR_ASSIGN_OR_RETURN(const Stub stub, Stub::Read(*file));
    return FetchBlock(stub.blocks.back(), *file, copies_.objects_).status();
  }

  StubCopies& copies_;
  const std::shared_ptr<std::vector<log::SegmentHeader>> result_;
  bool has_begun_ = false;
  std::string stub_;  // as far as it has come
  std::vector<log::SegmentHeader> headers_;
  std::optional<LogPosition> end_;  // of the last stub, until a header follows it
};

void StubCopies::UseFolder(std::string folder) {
  const absl::MutexLock lock(&mutex_);
  folder_ = std::move(folder);
}

absl::Status StubCopies::problem() const {
  const absl::MutexLock lock(&mutex_);
  return problem_;
}

absl::Status StubCopies::NoteResult(absl::Status result) {
  const absl::MutexLock lock(&mutex_);
  return problem_ = std::move(result);
}

// A replica that has lost its disk has left a note, which may name a later position than its new log will begin at.
absl::Status StubCopies::KeepPiecesFor(uint64_t replica) {
  std::string folder;
  {
    const absl::MutexLock lock(&mutex_);
    folder = folder_;
  }
  if (folder.empty()) return absl::UnavailableError("this replica has not looked at its object storage yet");
  return Pieces(objects_, folder).NoteBegin(replica, 0);
}

std::unique_ptr<log::StoreReader> StubCopies::Give(uint64_t replica) {
  return std::make_unique<Reader>(*this, replica);
}

std::unique_ptr<log::StoreWriter> StubCopies::Take(std::shared_ptr<std::vector<log::SegmentHeader>> headers) {
  return std::make_unique<Writer>(*this, std::move(headers));
}

}  // namespace fulmar::tier
