#ifndef FULMAR_ARCHIVE_PLACE_H_
#define FULMAR_ARCHIVE_PLACE_H_

#include <compare>
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "apache/rocketmq/v2/definition.pb.h"

namespace fulmar::archive {

namespace pb = ::apache::rocketmq::v2;

// One queue of a topic on one shard.
struct QueueName {
  std::string topic, shard;
  int32_t queue = 0;
  friend auto operator<=>(const QueueName&, const QueueName&) = default;
};

// Tells a message from any other that gets its offset after a restore.
struct Mark {
  int64_t offset = -1;  // -1: no message
  std::string id;
  int64_t stored_ms = 0;
  friend auto operator<=>(const Mark&, const Mark&) = default;
};

inline Mark MarkOf(const pb::Message& message) {
  const pb::SystemProperties& system = message.system_properties();
  Mark mark{.offset = system.queue_offset(),
            .id = system.message_id(),
            .stored_ms = system.store_timestamp().seconds() * 1000 + system.store_timestamp().nanos() / 1'000'000};
  std::erase(mark.id, '\0');  // as in the table
  return mark;
}

// How far one history of a queue is archived.
struct Place {
  int64_t source = 0;     // the number of that history in the database; 0: it has none yet
  std::string topic_key;  // differs between clusters, and when the topic is created again; empty: not known
  int64_t next = 0;       // everything below is stored, rejected, counted as missed, or left out by the filter
  Mark last;              // the newest message seen below `next`. Nothing below `next` was stored after its time
};

// What lies between two places.
struct Piece {
  QueueName queue;
  Place from, to;
  std::vector<pb::Message> messages;
  size_t bytes = 0;
  int64_t missed = 0;
  int64_t rejected = 0;  // not among the messages any more
};

}  // namespace fulmar::archive

#endif  // FULMAR_ARCHIVE_PLACE_H_
