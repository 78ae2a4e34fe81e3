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
#include "services/client/consumer/expiry.h"
#include "services/client/consumer/slots.h"
#include "services/client/consumer/tap.h"

namespace fulmar::client::internal {

// Receives a push consumer's messages of one topic from one shard while it has room, and has them settled there.
// It receives through one tap, or else by official calls. Of those, one is open at most, because a broker takes the
// next one as proof that earlier answers have arrived. Borrows: `env`. Threads: the loop, unless a method says
// otherwise.
//
// Workers park a delivery whose messages they may not begin now. The feed makes sure of it, and delivers it again.
class Feed {
 public:
  struct Env {
    Session& session;
    const PushConsumerOptions& options;
    Event& giving_up;  // then no call is repeated any more
    Slots* slots;      // null if the consumer prefetches
    // Workers must begin the messages in the order of their arrival.
    std::function<void(Feed&, const DeliveryPtr&)> deliver;
    // Parked ones, oldest first. They arrived before all that wait for a worker.
    std::function<void(Feed&, const std::vector<DeliveryPtr>&)> deliver_again;
    Task on_look;  // runs within 2 ms of each `deliver`
    Task on_idle;
    Task on_introduction;  // it has succeeded or failed
  };

  Feed(const Env& env, Place from, Filter filter);

  // Receives at this address from now on. Empty: nowhere.
  void MoveTo(const std::string& address);
  void SetFilter(const Filter& filter);
  // The shard has the topic, but the route has no way to it.
  void SetAway(bool is_away);
  void SetPaused(bool is_paused);
  void SetTopicTtl(Duration ttl) { topic_ttl_ = ttl; }
  // Receives no more on its present streams, and leaves to the server what the workers have not claimed.
  void Withdraw();
  // For a paused feed whose consumer closes: as if `giving_up` was set for its messages.
  void Abandon() { is_abandoned_ = true; }
  // See the hooks of Presence.
  void OnBeat(const std::string& address, Instant sent);
  void OnCut(const std::string& address);
  // Does what is due. Call it after `giving_up` is set.
  void Advance();
  // Why it cannot receive. OK also if it is not meant to.
  Status status() const;
  bool is_idle() const { return held() == 0 && call_ == 0 && taps_.empty() && !is_introducing_; }
  // The shard has confirmed the filter, or the feed is not meant to receive there.
  bool is_introduced() const { return is_introduced_ || (from_.address.empty() && !is_away_); }
  Status WhyNotIntroduced() const { return FilterNotConfirmed(from_, is_away_ ? ShardIsAway() : failure_); }
  bool refuses_filter() const { return IsOneFilterTooMany(failure_); }
  bool has_ever_failed() const { return has_ever_failed_ || is_away_; }

  // From any thread.
  bool is_paused() const { return is_paused_; }
  const ShardClock& shard_clock() const { return shard_clock_; }
  Duration topic_ttl() const { return topic_ttl_; }  // 0: none
  bool is_giving_up() const { return env_.giving_up.is_set() || is_abandoned_; }
  // Whether a worker can either begin or drop the next message. Otherwise it must call Park().
  bool MayClaim(const Delivery& delivery) const {
    return ((delivery.IsSure() || delivery.is_withdrawn()) && !is_paused_) || is_giving_up();
  }

  // From a worker.
  void Park(Delivery& delivery);
  // One of these two for each delivered message. Without an outcome, the server takes it back when the stream or the
  // client ends. HandBack() is for one that the listener has not got; RocketMQ counts that as an attempt.
  void Finish(Delivery& delivery, size_t index, std::optional<Outcome> outcome);
  void HandBack(Delivery& delivery, size_t index);
  // For a claimed message. Errors: kStale (it is lost), kTimeout.
  Status AwaitSure(const DeliveryPtr& delivery, size_t index);

 private:
  // The answer to an official call, which no request can keep. Its messages are ours while the server hears our
  // heartbeats without a gap, and without an end of the telemetry stream.
  struct Answer {
    DeliveryPtr delivery;
    std::string address;
    Instant sure_until;
    bool is_cut = false, is_lost = false;
  };
  struct Asker {
    DeliveryPtr delivery;
    size_t index;
    Loop::Timer timer;
    DoneStatus done;
  };

  // Received, and not yet settled.
  size_t held() const;
  bool HasRoomFor(size_t messages) const;
  bool is_receiving() const { return call_ != 0 || (!taps_.empty() && taps_.back().is_receiving()); }
  void Introduce();
  void EndIntroduction(const Filter& confirmed);
  void WithdrawFromStreams();
  void ServeWorkers();
  void FollowSlots();
  void Receive();
  void ReceiveByCall();
  void Call(size_t max_messages);
  void OnReceived(const Fetch& fetch, Instant asked, Result<std::vector<ReceivedMessage>> messages);
  void OnBreak(const Tap& tap, const Status& why);
  void OnFailedStream(const Place& from, const Status& why);
  void OnRefusedCall(const Status& why);
  void Rest(const Place& from, const Status& why);
  void Deliver(const DeliveryPtr& delivery);
  void LookSoon();
  void Collect();

  const Env& env_;
  Place from_;
  Filter filter_;
  const std::optional<Window> window_;
  ShardClock shard_clock_;
  const Tap::Hooks hooks_;
  std::list<Tap> taps_;  // only the last one may be receiving
  CallSettler settler_;
  std::string attempt_id_ = NewMessageId();
  CallId call_ = 0;
  int failures_ = 0;
  Instant wary_until_;
  bool is_away_ = false;
  bool is_resting_ = false, is_introduced_ = false, is_introducing_ = false, has_ever_failed_ = false;
  Status failure_{Code::kUnavailable, "no answer yet"};  // of the last try to receive
  std::vector<DeliveryPtr> deliveries_;
  std::vector<Answer> answers_;  // those of them that are not of a tap
  Instant last_beat_;
  std::list<Asker> askers_;
  size_t working_ = 0, working_bytes_ = 0;  // of their messages that are not collected
  size_t counted_ = 0;                      // its share of Statistics::pending
  size_t filled_slots_ = 0;
  std::atomic<bool> will_look_ = false, is_paused_ = false, is_abandoned_ = false;
  std::atomic<Duration> topic_ttl_{Duration(0)};
};

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_CONSUMER_FEED_H_
