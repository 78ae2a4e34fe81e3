#ifndef FULMAR_BROKER_STATE_CHANNEL_ROWS_H_
#define FULMAR_BROKER_STATE_CHANNEL_ROWS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "services/broker/state/channel_records.h"
#include "services/index/store/kv_store.h"

namespace fulmar::broker {

// What the index has of channels. Nothing of it is kept in memory, so a channel costs nothing while nobody reads it.
//
//   bytes of the key                                       value
//   'o' topic_id u32 | queue u32 | hash u64 | offset u64   the name of the message's channel
//   'z' 'p' or 's' ...                                     stored: the value of a ChannelRow
//   'z' 'r' position u64 | number u32                      up to 64 keys of the record that lies there, as strings
//
// The first are the single rows of index/rows/group_index.h, and go with their messages. They find a channel with one
// seek, however long its queue is. The others go with the segment of their record, unless the leader writes them again.
//
// Borrows: the store. Threads: the shard's. Errors: DataLoss.
class ChannelRows {
 public:
  explicit ChannelRows(const index::KvStore& kv) : kv_(kv) {}

  // ---- applying an entry
  // `name` must live until EndEntry(), which comes after all other rows of the entry's messages.
  struct Message {
    index::QueueId queue;
    uint64_t hash = 0;
    int64_t offset = 0;
    std::string_view name;
    friend auto operator<=>(const Message&, const Message&) = default;
  };
  void Add(const Message& message) { added_.push_back(message); }
  void ForgetAddedOf(uint32_t topic_id);
  void EndEntry(index::KvBatch& batch);
  absl::Status Apply(std::string_view record, LogPosition position, index::KvBatch& batch);
  int64_t rows_applied() const { return rows_applied_; }

  // ---- messages
  // Visits those of one hash in [from, to), ascending, until `visit` returns false.
  absl::Status ForEachMessage(index::QueueId queue, uint64_t hash, int64_t from, int64_t to,
                              absl::FunctionRef<bool(int64_t offset)> visit) const;
  std::optional<std::string> NameOf(index::QueueId queue, uint64_t hash, int64_t offset) const;
  struct Named {
    uint64_t hash = 0;
    std::string name;
  };
  // The queue's channel with the next higher hash.
  absl::StatusOr<std::optional<Named>> ChannelAfter(index::QueueId queue, uint64_t hash) const;

  // ---- readers
  // The value is empty if there is no such row.
  absl::StatusOr<std::string> ValueOf(std::string_view key) const;
  // Visits some rows with this prefix. `from` begins as the prefix, and says where to go on. True: that was all.
  absl::StatusOr<bool> NextKeys(std::string_view prefix, std::string& from,
                                absl::FunctionRef<void(const ChannelKey&, std::string_view value)> visit) const;
  // The same for the rows that were last written below `end`, as far as `matters` picks them. `from` begins empty.
  absl::StatusOr<bool> NextBelow(LogPosition end, std::string& from, absl::FunctionRef<bool(const ChannelKey&)> matters,
                                 absl::FunctionRef<void(std::string_view key)> visit) const;
  // Removes some of them.
  absl::StatusOr<bool> Trim(LogPosition begin, std::string& from, index::KvBatch& batch) const;

 private:
  const index::KvStore& kv_;
  std::vector<Message> added_;
  int64_t rows_applied_ = 0;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_STATE_CHANNEL_ROWS_H_
