#ifndef FULMAR_CLIENT_CONSUMER_FEED_H_
#define FULMAR_CLIENT_CONSUMER_FEED_H_

#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "services/client/session/session.h"

namespace fulmar::client::internal {

using Delivery = std::shared_ptr<ReceivedMessage>;
using Deliveries = std::vector<Delivery>;

// Receives a push consumer's messages of one topic from one shard, and settles them there.
// It has one receive open at most, because a broker takes the next one as proof that earlier answers have arrived.
// Borrows: `env`. Threads: the loop.
class Feed {
 public:
  struct Env {
    Session& session;
    const PushConsumerOptions& options;
    Event& giving_up;  // then no call is repeated any more
    std::function<void(Feed&, const Deliveries&)> deliver;
    Task on_idle;
  };

  Feed(const Env& env, Place from, Filter filter) : env_(env), from_(std::move(from)), filter_(std::move(filter)) {}

  // Receives at this address from now on. Empty: nowhere.
  void MoveTo(const std::string& address);
  // Once for each delivered message. Without an outcome, the server takes it back when the client ends.
  void Settle(const Delivery& message, std::optional<Outcome> outcome);
  bool is_idle() const { return held_ == 0 && call_ == 0; }

 private:
  void Receive();
  void OnReceived(const Place& from, Result<std::vector<ReceivedMessage>> messages);
  void SendAcks();
  void Insist(const Session::Attempt& attempt, const DoneStatus& done);
  void Release(const Deliveries& messages);

  const Env& env_;
  Place from_;
  const Filter filter_;
  std::string attempt_id_ = NewMessageId();
  CallId call_ = 0;
  int failures_ = 0;
  Instant wary_until_;
  bool is_resting_ = false, is_acking_ = false;
  size_t held_ = 0, held_bytes_ = 0;
  Deliveries acks_;
};

// After the failure of this attempt.
Duration RetryDelay(const Settings& settings, int attempt);

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_CONSUMER_FEED_H_
