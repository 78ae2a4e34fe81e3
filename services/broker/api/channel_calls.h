#ifndef FULMAR_BROKER_API_CHANNEL_CALLS_H_
#define FULMAR_BROKER_API_CHANNEL_CALLS_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "services/broker/api/client_ref.h"
#include "services/broker/api/remedy_calls.h"
#include "services/index/ports.h"

namespace fulmar::broker {

// Where the group goes on in a channel.
struct ChannelStart {
  enum class At : uint8_t {
    kPosition,  // Where it stands.
    kFirst,
    kEnd,
    kOffset,  // `number` is that of a message. In a topic that gives none, it is an offset of the channel's queue.
    kTail,    // Before the channel's last `number` messages.
    kTime,    // `number` is in milliseconds since 1970.
  };
  At at = At::kPosition;
  int64_t number = 0;
};

struct SubscribeChannelsCommand {
  // kReplace names all channels that the client believes to have.
  enum class Action : uint8_t { kAdd, kRemove, kReplace, kRemoveAll };

  ClientRef client;
  std::string topic, group;
  Action action = Action::kAdd;
  std::vector<std::string> channels;
  ChannelStart start = {};  // only with kAdd
};

// Another member of an exclusive group has these channels now.
struct LostChannels {
  std::string client_id, group, topic;
  uint64_t client_hash = 0;  // ClientHash() of its id and nonce
  std::vector<std::string> channels;
};
// Runs on the shard executor. Nothing depends on whether the client hears it.
using TellLostChannels = std::function<void(LostChannels)>;

struct ListChannelsCommand {
  // kStored: those with messages. The other two need a group that selects channels; kBehind are subscribed and lag.
  enum class Which : uint8_t { kStored, kSubscribed, kBehind };

  std::string topic;
  std::string group;   // empty: nothing is said about readers
  std::string search;  // a part of the name; a channel with exactly this name comes first
  Which which = Which::kStored;
  size_t max = 100;  // at most 1,000
  std::string page;  // ChannelList::next_page, or empty
};

struct ChannelState {
  static constexpr int64_t kMostCounted = 10'000;  // Where one of the two counts has this value, there may be more.

  std::string name;
  int32_t queue = 0;
  int64_t messages = 0;                  // that are stored
  int64_t lag = 0;                       // that the group has not finished, also if nobody subscribes
  std::vector<std::string> subscribers;  // An id is empty while its client has not called since a change of leader.
  // The first message that the group has not finished. Its state is kAny if nobody has it and it has not failed.
  std::optional<OpenDelivery> next;
};

// Channels come in a fixed order, which is not that of their names.
struct ChannelList {
  std::vector<ChannelState> channels;
  std::string
      next_page;  // Empty at the end. A search looks at a bounded number, so earlier pages may be short or empty.
};

// The channels of lite topics. Threads: as Shard.
class ChannelCalls {
 public:
  virtual ~ChannelCalls() = default;

  // Applies wholly or not at all, and answers when a new leader would know it. It checks names and numbers itself.
  // Errors: TopicNotFound, IllegalTopic (not of type lite), ConsumerGroupNotFound, IllegalConsumerGroup (it gets all
  // channels), IllegalLiteTopic, IllegalOffset, BadRequest, LiteSubscriptionQuotaExceeded, HaNotAvailable.
  virtual void SubscribeChannels(SubscribeChannelsCommand command, index::DoneStatus done) = 0;
  // `tell` must work until Stop() is done.
  virtual void TellLostChannelsBy(TellLostChannels tell) = 0;
  // Errors: TopicNotFound, IllegalTopic, ConsumerGroupNotFound, BadRequest.
  virtual void ListChannels(ListChannelsCommand command, index::Done<ChannelList> done) = 0;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_API_CHANNEL_CALLS_H_
