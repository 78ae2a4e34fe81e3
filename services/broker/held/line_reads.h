#ifndef FULMAR_BROKER_HELD_LINE_READS_H_
#define FULMAR_BROKER_HELD_LINE_READS_H_

#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

#include "services/broker/base/shard_context.h"
#include "services/broker/state/held_messages.h"

namespace fulmar::broker {

// Runs `read(held)` on a reader thread. Each message that has left a line stays there as a deleted row until RocksDB
// compacts it, and a scan steps over all of those in its way.
// `done` runs on the shard with a std::vector<HeldDue>. The line may have changed meanwhile.
template <class Read, class Done>
void ReadHeldElsewhere(ShardContext& context, Read read, Done done) {
  using Found = std::pair<std::vector<HeldDue>, absl::Status>;
  auto back = context.OnShard<Found>([&context, done = std::move(done)](Found found) mutable {
    context.state.ReportDamage(found.second);
    std::move(done)(std::move(found.first));
  });
  context.env.reader.Post([&kv = context.env.kv, read, back = std::move(back)]() mutable {
    const HeldMessages held(kv);
    std::vector<HeldDue> due = read(held);
    std::move(back)({std::move(due), held.damage()});
  });
}

// HeldMessages::Read() on a reader thread.
template <class Done>
void ReadLine(ShardContext& context, HeldLine line, HeldDue after, size_t max, Done done, uint32_t topic_id = 0) {
  const auto read = [=](const HeldMessages& held) { return held.Read(line, after, max, topic_id); };
  ReadHeldElsewhere(context, read, std::move(done));
}

// HeldMessages::ReadLane() on a reader thread.
template <class Done>
void ReadLane(ShardContext& context, HeldLine line, uint32_t lane, HeldDue after, size_t max, Done done) {
  const auto read = [=](const HeldMessages& held) { return held.ReadLane(line, lane, after, max); };
  ReadHeldElsewhere(context, read, std::move(done));
}

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_HELD_LINE_READS_H_
