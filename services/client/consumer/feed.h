#ifndef FULMAR_CLIENT_CONSUMER_FEED_H_
#define FULMAR_CLIENT_CONSUMER_FEED_H_

#include <atomic>
#include <cstddef>
#include <functional>
#include <list>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "services/client/consumer/call_settler.h"
#include "services/client/consumer/tap.h"

namespace fulmar::client::internal {

// Receives a push consumer's messages of one topic from one shard while it has room, and has them settled there.
// It receives through one tap, or else by official calls. Of those, one is open at most, because a broker takes the
// next one as proof that earlier answers have arrived. Borrows: `env`. Threads: the loop, except for Finish().
class Feed {
 public:
  struct Env {
    Session& session;
    const PushConsumerOptions& options;
    Event& giving_up;  // then no call is repeated any more
    // Workers must begin the messages in the order of their arrival.
    std::function<void(Feed&, const DeliveryPtr&)> deliver;
    Task on_look;  // runs within 2 ms of each `deliver`
    Task on_idle;
    Task on_introduced;
  };

  Feed(const Env& env, Place from, Filter filter);

  // Receives at this address from now on. Empty: nowhere.
  void MoveTo(const std::string& address);
  // From a worker, once for each delivered message. Without an outcome, the server takes it back when the client ends.
  void Finish(Delivery& delivery, size_t index, std::optional<Outcome> outcome);
  bool is_idle() const { return held() == 0 && call_ == 0 && taps_.empty(); }
  // The shard knows the filter, or cannot be reached.
  bool is_introduced() const { return is_introduced_ || from_.address.empty(); }

 private:
  enum class Source { kCall, kTap };

  // Received, and not yet settled.
  size_t held() const;
  bool HasRoomFor(size_t messages) const;
  void EndIntroduction();
  void Advance();
  void Receive();
  void ReceiveByCall();
  void OnReceived(const Place& from, Result<std::vector<ReceivedMessage>> messages);
  void OnBreak(const Tap& tap, const Status& why);
  void Rest(const Place& from, const Status& why);
  void Deliver(Source source, const DeliveryPtr& delivery);
  void LookSoon();
  void Collect();

  const Env& env_;
  Place from_;
  const Filter filter_;
  const std::optional<Window> window_;
  const Tap::Hooks hooks_;
  std::list<Tap> taps_;  // only the last one may be receiving
  CallSettler settler_;
  std::string attempt_id_ = NewMessageId();
  CallId call_ = 0;
  int failures_ = 0;
  Instant wary_until_;
  bool is_resting_ = false, is_introduced_ = false;
  std::vector<std::pair<Source, DeliveryPtr>> deliveries_;
  size_t working_ = 0, working_bytes_ = 0;  // of their messages that are not collected
  size_t counted_ = 0;                      // its share of Statistics::pending
  std::atomic<bool> will_look_ = false;
};

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_CONSUMER_FEED_H_
