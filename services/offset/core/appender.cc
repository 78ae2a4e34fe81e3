#include "services/offset/core/appender.h"

#include <algorithm>

#include "services/common/base/status.h"
#include "services/index/rows/keys.h"
#include "services/offset/core/joined.h"

namespace fulmar::offset {

namespace {

// A full disk still takes claims, because a shard whose leader cannot claim delivers nothing. One has some 150 bytes.
constexpr uint64_t kKeptForClaims = 64 << 10;
constexpr uint64_t kMostKept = 16;  // a sixteenth of a segment
constexpr absl::Duration kFlushPause = absl::Milliseconds(200);

// Returns the room that must be left after such a record.
uint64_t RoomToKeep(log::RecordType type, const log::LogOptions& options) {
  if (type == log::RecordType::kClaim || type == log::RecordType::kClusterFormat) return 0;
  return std::min(kKeptForClaims, static_cast<uint64_t>(options.segment_bytes) / kMostKept);
}

}  // namespace

void Appender::WhenOpen(index::DoneStatus run) {
  if (!leadership_.leads() || !is_gate_closed_) return std::move(run)(leadership_.Refusal());
  if (at_gate_.size() >= context_.options.max_waiting)
    return std::move(run)(absl::ResourceExhaustedError("too many requests wait for the offset service's log"));
  at_gate_.push_back(std::move(run));
}

void Appender::Append(log::RecordType type, std::string body, index::DoneStatus done) {
  FULMAR_CHECK(type == log::RecordType::kClusterFormat || context_.state.format_version() >= kOldestRunningFormat,
               "the migration comes before all other records");
  ++appends_;
  auto appended = [this, done = std::move(done)](const absl::StatusOr<log::RecordPlace>& place) mutable {
    --appends_;
    // The log may have the record, but a broken state has not taken it.
    std::move(done)(leadership_.is_broken() ? leadership_.Refusal() : place.status());
    if (is_gate_closed_ && appends_ == 0) AppendChunk();
    on_turn_();
  };
  const absl::Status room =
      context_.log->CanAppend(body.size() + RoomToKeep(type, context_.options.log), log::AppendClass::kInternal);
  if (absl::IsResourceExhausted(room))
    return context_.env.shard.Post([appended = std::move(appended), room]() mutable { appended(room); });
  context_.log->Append(type, std::move(body), log::Durability::kSync, log::AppendClass::kInternal, std::move(appended));
}

void Appender::OnApplied() {
  if (leadership_.applied() < next_check_ || !leadership_.leads()) return;
  next_check_.value = leadership_.applied().value + (context_.options.log.segment_bytes / 4);
  context_.env.shard.Post([this] {
    if (leadership_.leads() && !compaction_.active() && compaction_.BeginIfWanted(context_.log->Segments()))
      CloseGate();
  });
}

void Appender::EndCompaction() {
  compaction_.End();
  OpenGate();
}

void Appender::OpenGate() {
  is_gate_closed_ = false;
  for (index::DoneStatus& run : std::exchange(at_gate_, {})) std::move(run)(leadership_.Refusal());
  on_turn_();
}

void Appender::CloseGate() {
  is_gate_closed_ = true;
  context_.env.shard.Post([this] {
    if (is_gate_closed_ && appends_ == 0) AppendChunk();
  });
}

void Appender::AppendChunk() {
  FULMAR_CHECK(compaction_.active() && appends_ == 0, "only compaction closes the gate, and it has the log to itself");
  // The rows could move behind the compaction. The next check begins again.
  if (context_.state.moves_progress()) return EndCompaction();
  absl::StatusOr<LogCompaction::Chunk> chunk = compaction_.NextChunk();
  if (!chunk.ok()) return leadership_.Break(chunk.status());
  const Joined all([this, is_last = chunk->last](const absl::Status& status) { OnChunkApplied(status, is_last); });
  for (LogCompaction::Record& record : chunk->records) Append(record.type, std::move(record.body), all.Part());
  OpenGate();
  all.Close();
}

void Appender::OnChunkApplied(const absl::Status& status, bool is_last) {
  if (!compaction_.active()) return;
  if (!status.ok()) return EndCompaction();  // The next check begins again.
  if (is_last) return RemoveSegmentsOnceDurable(leadership_.applied());
  CloseGate();
}

// All live state has a record in the kept segments, and the last of them ends at `until`. The other segments may go
// once the index survives a crash without them.
void Appender::RemoveSegmentsOnceDurable(LogPosition until) {
  context_.env.kv.FlushAsync();
  context_.env.shard.After(kFlushPause, [this, until] {
    if (!compaction_.active()) return;
    if (index::ReadDurableApplied(context_.env.kv).position < until) return RemoveSegmentsOnceDurable(until);
    context_.log->RemoveSegmentsBelow(compaction_.target());
    ++compactions_;
    EndCompaction();
  });
}

}  // namespace fulmar::offset
