#ifndef FULMAR_CLIENT_PROTOCOL_STREAMS_H_
#define FULMAR_CLIENT_PROTOCOL_STREAMS_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "services/client/protocol/decoding.h"
#include "services/client/protocol/transport.h"

namespace fulmar::client::internal {

// `count` messages of a batch, from the index `first`.
struct IndexRange {
  uint32_t first = 0, count = 0;
};
using Ranges = std::vector<IndexRange>;  // ascending

struct Window {
  size_t batches = 0, batch_messages = 0;
};

struct Settlement {
  std::string handle{};
  std::optional<Outcome> outcome{};  // none: the client keeps the messages, and settles them later
  Ranges ranges{};                   // at least one
  std::optional<Duration> pause{};   // with kRetry: no attempt counts. 0: no listener has got them
};

struct ConsumeHooks {
  Task on_subscribed{};
  std::function<void(EncodedBatch)> on_batch{};
  // With an error and `refused` ranges, the settlement holds for the other messages.
  std::function<void(uint64_t sequence, const Status& status, const Ranges& refused)> on_settled{};
  // The shard's, if it tells it; before the other hooks of each response.
  std::function<void(std::optional<Time>)> on_time = [](std::optional<Time>) {};
};

// The requests and responses of fulmar.stream.v1, without its types. `done` always gets an error, which says why the
// stream has ended. Borrows: `rpc` and `profile`. Threads: the loop.
class Streams {
 public:
  Streams(Rpc& rpc, const Profile& profile) : rpc_(rpc), profile_(profile) {}

  // `on_stored` gets the answer to each batch, in their order.
  CallId OpenPublish(const SendBatch& first, size_t connection, std::function<void(Receipts)> on_stored,
                     DoneStatus done);
  void Publish(CallId stream, const SendBatch& batch);

  CallId OpenConsume(const Place& from, const Filter& filter, Window window, ConsumeHooks hooks, DoneStatus done);
  void Settle(CallId stream, uint64_t sequence, const Settlement& settlement);

 private:
  Rpc& rpc_;
  const Profile& profile_;
};

// Whether a stream has ended because the server, or something on the way to it, does not know this API.
bool LacksStreams(const Status& end);

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_PROTOCOL_STREAMS_H_
