#include "services/broker/state/channels/channel_runs.h"

#include "services/common/base/status.h"
#include "services/index/store/codec.h"

namespace fulmar::broker {

std::string KeyOfChannelRun(ChannelId channel, int64_t last_offset) {
  std::string key = "zm";
  key.reserve(key.size() + sizeof channel + sizeof last_offset);
  index::AppendBigEndian32(key, channel.queue.topic_id);
  index::AppendBigEndian32(key, static_cast<uint32_t>(channel.queue.queue));
  index::AppendBigEndian64(key, channel.hash);
  index::AppendBigEndian64(key, static_cast<uint64_t>(last_offset));
  return key;
}

std::string EncodeChannelRun(const ChannelRun& run, size_t from, size_t to) {
  std::string bytes;
  index::ByteWriter writer(bytes);
  writer.String(run.name);
  writer.Varints(run.NumberAt(from) - kNoNumber, to - from, run.offsets[from]);
  for (size_t i = from + 1; i < to; ++i) writer.Varints(run.offsets[i] - run.offsets[i - 1]);
  return bytes;
}

absl::StatusOr<ChannelRun> DecodeChannelRun(std::string_view bytes) {
  constexpr uint64_t kHighest = uint64_t{1} << 62;
  index::ByteReader reader(bytes);
  const auto bounded = [&reader](uint64_t base) {
    const uint64_t step = reader.Varint();
    if (step > kHighest - base) reader.Fail();
    return static_cast<int64_t>(reader.ok() ? base + step : 0);
  };
  ChannelRun run;
  run.name = reader.String();
  run.first_number = bounded(0) + kNoNumber;
  run.offsets.resize(reader.Count(1));
  int64_t last = 0;
  for (int64_t& offset : run.offsets) offset = last = bounded(static_cast<uint64_t>(last));
  if (run.offsets.empty()) reader.Fail();
  FULMAR_RETURN_IF_ERROR(reader.Finish("run of a channel"));
  return run;
}

}  // namespace fulmar::broker
