#ifndef FULMAR_BROKER_BASE_CHANNEL_WRITES_H_
#define FULMAR_BROKER_BASE_CHANNEL_WRITES_H_

#include <cstdint>
#include <deque>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/state/channels/channel_records.h"

namespace fulmar::broker {

// The one way of the rows of channels into the log. Whoever reads through it sees them at once, and what the log
// refuses is written again.
//
// These rows lie in the log of their messages and dead letters. So no restore leaves a position ahead of either.
// Borrows: the context. Leader only. Crash: what WhenKept() has not confirmed may be lost.
class ChannelWrites {
 public:
  explicit ChannelWrites(ShardContext& context) : context_(context) {}

  // A crash leaves all of these rows or none.
  void WriteTogether(std::vector<ChannelRow> rows);
  // For any number of rows.
  void Write(std::vector<ChannelRow> rows);
  void RepeatRefused();
  // Calls `done` when all rows so far are durable, which may be at once. Errors: HaNotAvailable.
  void WhenKept(DoneStatus done);
  // A new term begins, and the log has all that it will ever get of the last one.
  void Clear();

  // Empty if there is no such row.
  std::string ValueOf(const std::string& key) const;
  // Whether the index lacks a change of a key with this prefix.
  bool IsWriting(const std::string& prefix) const;
  // Whether a row has been on its way for longer than that, or was refused.
  bool IsBehind(absl::Duration time) const;

 private:
  struct Unapplied {
    std::string value;
    uint64_t write = 0;
  };
  void OnAnswer(uint64_t write, const std::vector<std::string>& keys, const absl::Status& status);

  ShardContext& context_;
  absl::btree_map<std::string, Unapplied> unapplied_;
  absl::btree_map<uint64_t, absl::Duration> unanswered_;  // when each write began, on the steady clock
  std::vector<std::string> refused_;
  std::deque<std::pair<uint64_t, DoneStatus>> waiting_;  // for all writes up to this one
  uint64_t last_write_ = 0;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_BASE_CHANNEL_WRITES_H_
