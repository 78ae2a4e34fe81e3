#ifndef FULMAR_BROKER_STATE_PENDING_CHANNELS_H_
#define FULMAR_BROKER_STATE_PENDING_CHANNELS_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "services/broker/state/channels/channel_runs.h"
#include "services/common/base/ids.h"
#include "services/index/store/kv_store.h"

namespace fulmar::broker {

// The newest changes of channels, which have no rows of their own yet. A busy channel then gets one row for many
// messages, and its position is written once for many acknowledgements.
//
// Memory: up to 4,096 channels and rows, however many there are.
// Crash:  each entry of the log adds one row to a journal in the index, from which Load() gets them back.
// Threads: the shard's. Errors: DataLoss.
class PendingChannels {
 public:
  struct Message {
    ChannelId channel;
    int64_t offset = 0, number = kNoNumber;
    std::string_view name;
    LogPosition position;
  };
  // What the record at `position` has said last. An empty value removes the row.
  struct Value {
    std::string bytes;
    LogPosition position;
  };
  using Rows = std::vector<std::pair<std::string, Value>>;

  absl::Status Load(const index::KvStore& kv);

  // Its offset is above all that the channel has had.
  void Add(const Message& message);
  void Set(std::string_view key, std::string_view value, LogPosition position);
  void ForgetTopic(uint32_t topic_id);

  // An entry of the log ends with one of the next two, and with the second if the first is not enough.
  bool is_journal_enough() const;
  void WriteJournal(LogPosition entry_end, index::KvBatch& batch);
  // Returns everything as rows, with the counters of the channels, and removes the journal.
  Rows TakeRows(index::KvBatch& batch);

  // Null if there is none. They last until the next change.
  const ChannelRun* RunOf(ChannelId channel) const;
  const std::string* ValueOf(std::string_view key) const;

 private:
  struct Run : ChannelRun {
    LogPosition position;  // Of its last message.
  };
  void Close(ChannelId channel, const Run& run);
  absl::Status Replay(std::string_view journal);

  absl::flat_hash_map<ChannelId, Run> runs_;
  absl::flat_hash_map<std::string, Value> values_;
  std::string of_entry_;  // The next row of the journal.
  size_t journal_bytes_ = 0;
  bool needs_rows_ = false;  // The journal cannot say what has happened, or RunOf() does not show it.
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_STATE_PENDING_CHANNELS_H_
