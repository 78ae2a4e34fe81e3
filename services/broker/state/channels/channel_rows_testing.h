#ifndef FULMAR_BROKER_STATE_CHANNEL_ROWS_TESTING_H_
#define FULMAR_BROKER_STATE_CHANNEL_ROWS_TESTING_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>

#include "absl/strings/str_cat.h"
#include "services/broker/state/channels/channel_rows.h"
#include "services/index/rows/group_index_testing.h"
#include "services/index/store/codec.h"

namespace fulmar::broker {

// The rows that equal logs make equal. Each replica chooses when it writes the pending rows of channels, so these are
// written here, and each run is replaced by those of its messages that are left and have no single row.
inline std::map<std::string, std::string> ComparableWithChannels(const index::MemKv& kv) {
  index::MemKv copy;
  index::KvBatch all, pending;
  for (const auto& [key, value] : kv.Contents()) all.Put(key, value);
  copy.Write(all);
  ChannelRows channels(copy);
  if (const absl::Status loaded = channels.Load(); !loaded.ok()) return {{"zj", loaded.ToString()}};
  channels.WritePending(pending);
  copy.Write(pending);

  std::map<std::string, std::string> rows = index::ComparableContents(copy);
  std::erase_if(rows, [](const auto& row) { return row.first.starts_with("zm") || row.first.starts_with("zr"); });
  for (const auto row = copy.Scan("zm", "zn"); row->Valid(); row->Next()) {
    const std::string channel(row->key().substr(0, row->key().size() - sizeof(uint64_t)));
    const index::QueueId queue = index::QueueOfKey(channel.substr(1));
    const ChannelRun run = DecodeChannelRun(index::DecodeStored(row->value()).value().body).value();
    for (size_t i = 0; i < run.offsets.size(); ++i) {
      const int64_t offset = run.offsets[i];
      const bool is_left = !index::QueueIndex(copy).Read(queue, offset, offset + 1, 1).value().empty();
      if (is_left && !rows.contains(index::MessageGroupKey(queue, MessageGroupHash(run.name), offset)))
        rows[absl::StrCat(channel, offset)] = absl::StrCat(run.name, " ", run.NumberAt(i));
    }
  }
  return rows;
}

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_STATE_CHANNEL_ROWS_TESTING_H_
