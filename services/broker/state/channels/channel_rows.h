#ifndef FULMAR_BROKER_STATE_CHANNEL_ROWS_H_
#define FULMAR_BROKER_STATE_CHANNEL_ROWS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "services/broker/state/channels/channel_records.h"
#include "services/broker/state/channels/pending_channels.h"
#include "services/index/store/kv_store.h"

namespace fulmar::broker {

// What the index has of channels. Only the newest changes are in memory, so an idle channel costs nothing.
//
//   bytes of the key                                           value
//   'z' 'm' topic_id u32 | queue u32 | hash u64 | offset u64   stored: a ChannelRun that ends with this offset
//   'z' 'n', 'p' or 's' ...                                    stored: the value of a ChannelRow
//   'z' 'r' position u64 | number u32                          up to 64 of those keys, the newest of which lies there
//   'z' 'j' position u64                                       the journal of PendingChannels
//   'o' topic_id u32 | queue u32 | hash u64 | offset u64       a message's channel | if it has one: 0 u8, number varint
//
// A stored row goes with the segment of its record, unless the leader writes it again. So a run may name messages that
// are gone. The last are the single rows of index/rows/group_index.h, and go with their messages. Carried messages get
// these, and before format version 4 all do. Either kind finds a channel with one seek, however long its queue is.
//
// Borrows: the store. Threads: the shard's. Errors: DataLoss.
class ChannelRows {
 public:
  using Message = PendingChannels::Message;

  explicit ChannelRows(const index::KvStore& kv) : kv_(kv) {}
  absl::Status Load() { return pending_.Load(kv_); }

  // ---- applying an entry
  void Add(const Message& message) { pending_.Add(message); }
  // Its name must live until EndEntry(), which comes after all other rows of the entry's messages.
  absl::Status AddSingle(const Message& message);
  // The readers go too, because a restored offset service may bring the same topic back, with empty queues.
  void RemoveTopic(uint32_t topic_id, index::KvBatch& batch);
  absl::Status Apply(std::string_view record, LogPosition position);
  void EndEntry(LogPosition end, uint32_t format_version, index::KvBatch& batch);
  int64_t rows_written() const { return rows_written_; }

  // The methods that walk over several channels see only what this has written, and so does Trim().
  void WritePending(index::KvBatch& batch);

  // ---- messages
  struct Found {
    int64_t offset = 0, number = kNoNumber;
    std::string_view name;
  };
  // Visits those in [from, to), ascending, until `visit` returns false.
  absl::Status ForEachMessage(ChannelId channel, int64_t from, int64_t to,
                              absl::FunctionRef<bool(const Found&)> visit) const;
  // The number of the channel's next message. It outlasts the messages.
  absl::StatusOr<int64_t> NextNumber(ChannelId channel, std::string_view name) const;
  struct Named {
    uint64_t hash = 0;
    std::string name;
  };
  // The queue's channel with the next higher hash.
  absl::StatusOr<std::optional<Named>> ChannelAfter(ChannelId channel) const;

  // ---- readers
  // The value is empty if there is no such row.
  absl::StatusOr<std::string> ValueOf(std::string_view key) const;
  // Visits some rows with this prefix. `from` begins as the prefix, and says where to go on. True: that was all.
  absl::StatusOr<bool> NextKeys(std::string_view prefix, std::string& from,
                                absl::FunctionRef<void(const ChannelKey&, std::string_view value)> visit) const;
  // The same for the rows that were last written below `end`, as far as `matters` picks them. `from` begins empty.
  absl::StatusOr<bool> NextBelow(LogPosition end, std::string& from,
                                 absl::FunctionRef<bool(std::string_view key)> matters,
                                 absl::FunctionRef<void(std::string_view key)> visit) const;
  // Removes some of them.
  absl::StatusOr<bool> Trim(LogPosition begin, std::string& from, index::KvBatch& batch) const;

 private:
  absl::Status RaiseCounter(const std::string& key, ChannelCounter counter, LogPosition position);
  // False: `visit` has ended it.
  absl::StatusOr<bool> ForEachInRuns(ChannelId channel, int64_t from, int64_t to,
                                     absl::FunctionRef<bool(const Found&)> visit) const;

  const index::KvStore& kv_;
  PendingChannels pending_;
  std::vector<Message> singles_;
  int64_t rows_written_ = 0;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_STATE_CHANNEL_ROWS_H_
