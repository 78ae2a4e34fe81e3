#ifndef FULMAR_BROKER_STATE_CHANNEL_RECORDS_H_
#define FULMAR_BROKER_STATE_CHANNEL_RECORDS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "services/index/progress.h"
#include "services/index/rows/keys.h"

namespace fulmar::broker {

// What the log says about channels and their readers. FORMAT.md has the bytes. Decoding gives DataLoss on damage.

// A record kChannelRows is a list of these. The last one for each key counts, and an empty value removes the row.
struct ChannelRow {
  std::string key, value;
};
std::string EncodeChannelRows(const std::vector<ChannelRow>& rows);
absl::StatusOr<std::vector<ChannelRow>> DecodeChannelRows(std::string_view body);

// Groups are named by their ids, so their rows follow them when they are deleted and come back.
struct ChannelKey {
  enum class Kind : char { kCounter = 'n', kPosition = 'p', kSubscriber = 's' };

  Kind kind = Kind::kPosition;
  uint32_t topic_id = 0;
  uint64_t group_id = 0;  // 0 for a counter
  uint64_t owner = 0;     // the number of the channel's queue, or the subscriber's ClientHash()
  std::string_view channel;
};
std::string EncodeChannelKey(const ChannelKey& key);
std::optional<ChannelKey> DecodeChannelKey(std::string_view bytes);
std::string PrefixOfSubscribers(uint32_t topic_id, uint64_t group_id);

// A counter has the number of the channel's next message. The messages say that too, so it is logged only after them.
std::string KeyOfChannelCounter(index::QueueId queue, std::string_view channel);
struct ChannelCounter {
  int64_t next = 0;
  uint8_t copies = 0;  // Only version 0.4.0 uses it: how often retention has written the counter again.
};
std::string EncodeChannelCounter(ChannelCounter counter);
absl::StatusOr<ChannelCounter> DecodeChannelCounter(std::string_view value);

// When a client has subscribed to a channel. This is the value of its row. Rows of version 0.3.0 have zeros.
struct SubscribedAt {
  Term term;
  uint64_t serials = 0;
  friend auto operator<=>(const SubscribedAt&, const SubscribedAt&) = default;
};
std::string EncodeSubscribedAt(SubscribedAt at);
SubscribedAt DecodeSubscribedAt(std::string_view value);
// With this value instead, an exclusive channel is only reserved for the client.
inline constexpr char kReservedValue[] = "\2";

// How far a group is in one channel.
struct ChannelPosition {
  int64_t next = 0;                // The channel's messages below this offset are done.
  std::optional<int64_t> move_to;  // A subscriber wants to go on there, once nothing is out.
  std::vector<index::InFlight> flights;
};

// The value of a position's row. Its other fields tell whether it still counts, so only its topic's end deletes it.
struct StoredPosition {
  ChannelPosition position;
  int64_t queue_end = 0;  // It says nothing about the messages from here on.
  uint64_t life = 0;      // changes when the subscription is deleted, or the topic's id is given again
  uint64_t version = 0;   // the later one of the group's and the topic's
  Term term;              // With `serials`, this tells it from the positions before a reset.
  uint64_t serials = 0;
};
std::string EncodeStoredPosition(const StoredPosition& stored);
absl::StatusOr<StoredPosition> DecodeStoredPosition(std::string_view bytes);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_STATE_CHANNEL_RECORDS_H_
