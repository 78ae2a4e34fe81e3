#ifndef FULMAR_OFFSET_CORE_APPENDER_H_
#define FULMAR_OFFSET_CORE_APPENDER_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <string>
#include <utility>

#include "services/index/ports.h"
#include "services/offset/core/context.h"
#include "services/offset/core/leadership.h"
#include "services/offset/core/log_compaction.h"

namespace fulmar::offset {

// Appends the service's records, and compacts the log between them.
//
// Compaction writes again what the state says, so no other record may be on its way meanwhile. A gate holds those back:
// it closes, the appends under way end, one chunk is appended, and the gate opens until that chunk is applied.
//
// Owns:    the gate with the requests that wait at it, the count of appends under way, and the pass of compaction.
// Borrows: everything given. Threads: the shard executor.
// Invariants: the migration comes before all other records, and compaction has the log to itself.
class Appender {
 public:
  // `on_turn` runs after each append and whenever the gate opens.
  Appender(const Context& context, Leadership& leadership, std::function<void()> on_turn)
      : context_(context),
        leadership_(leadership),
        on_turn_(std::move(on_turn)),
        compaction_(context.options.compaction, context.env.kv, context.state) {}

  // `run` gets OK as soon as it may append, perhaps inside this call, or the reason why it never may.
  void WhenOpen(index::DoneStatus run);
  bool is_open() const { return leadership_.leads() && !is_gate_closed_; }
  // `done` gets OK when the record is durable and applied. Errors: as ReplicatedLog::Append().
  void Append(
      log::RecordType type, std::string body, index::DoneStatus done = [](const absl::Status&) {});

  // Looks now and then whether the log should be compacted.
  void OnApplied();
  void EndCompaction();
  uint64_t compactions() const { return compactions_; }

 private:
  void OpenGate();
  void CloseGate();
  void AppendChunk();
  void OnChunkApplied(const absl::Status& status, bool is_last);
  void RemoveSegmentsOnceDurable(LogPosition until);

  const Context& context_;
  Leadership& leadership_;
  const std::function<void()> on_turn_;
  size_t appends_ = 0;  // under way
  bool is_gate_closed_ = false;
  std::deque<index::DoneStatus> at_gate_;
  LogCompaction compaction_;
  LogPosition next_check_;
  uint64_t compactions_ = 0;
};

}  // namespace fulmar::offset

#endif  // FULMAR_OFFSET_CORE_APPENDER_H_
