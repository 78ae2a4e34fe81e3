#ifndef FULMAR_CLIENT_CONSUMER_TAP_H_
#define FULMAR_CLIENT_CONSUMER_TAP_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "services/client/consumer/delivery.h"
#include "services/client/session/session.h"

namespace fulmar::client::internal {

// A Consume stream to one shard, and the batches that it has brought.
//
// When the stream ends, the tap receives no more. It takes its batches over to streams with a window of 0 until all
// are settled. A new stream with a window would bring more messages, however many the client holds.
// It also repeats its last acknowledgements there. A leader that crashed may have lost them, and the next one would
// hold up their message groups for 25 s, in the belief that somebody still works on these messages.
//
// A shard holds a stream's messages for 5 s after its end. So an answer proves that they are ours for some time after
// the *request* has left. A batch's arrival proves nothing, since it may have lain in a buffer. A new batch gets the
// time of the last answered request; when that is over, or after a break, the tap asks with KEEP. Borrows: the
// references. Threads: the loop. Destroy it only when is_over(), or when the loop has stopped.
class Tap {
 public:
  struct Hooks {
    std::function<void(const DeliveryPtr&)> on_batch;
    std::function<void(const Tap&, const Status&)> on_break;  // while it was receiving
    Task on_change;                                           // may destroy the tap
    std::function<void(std::optional<Time>)> on_time;         // of the shard
    std::function<bool()> admit;  // False: the batch that has come is left untouched, and the tap stops receiving.
  };

  // After `giving_up`, no request is repeated any more. While the settlements of `most_failing` messages fail, it
  // sends no others, because those would bring more messages.
  Tap(Session& session, const Event& giving_up, const Hooks& hooks, size_t most_failing)
      : session_(session), giving_up_(giving_up), hooks_(hooks), most_failing_(most_failing) {}
  ~Tap() { session_.loop().Cancel(timer_); }

  void Open(const Place& from, const Filter& filter, Window window);
  // Ignores the deliveries of others, and those that it has given up.
  void Settle(const DeliveryPtr& delivery, const Delivery::Finished& finished);
  // If the window is full, lets one more batch come.
  void Widen();
  // Makes sure of the oldest batch that has unclaimed messages. Not of later ones, because KEEP opens the window.
  void ConfirmNext();
  // The same for one that a worker has begun.
  void Confirm(const DeliveryPtr& delivery);
  // Batches that still come are left untouched, so that the server takes them back without counting an attempt.
  void StopReceiving();
  // Also leaves this address, which may be dead.
  void Leave();

  // The shard takes untouched batches back only when their stream ends. So a tap that has stopped receiving can give
  // its other batches to a tap with a window of 0, and end as soon as the shard has moved them there.
  // Call this whenever any tap has changed. True: call HandOverTo() now.
  bool PrepareHandOver();
  bool CanTakeOverFrom(const Tap& other) const;
  // `keeper` can take over, or was never opened.
  void HandOverTo(Tap& keeper);

  const Place& from() const { return from_; }
  bool is_receiving() const { return window_.batches > 0; }
  bool was_subscribed() const { return is_subscribed_; }
  bool is_connected() const { return call_ != 0 && is_subscribed_; }
  bool is_over() const { return call_ == 0 && batches_.empty() && requests_.empty() && confirmed_.empty(); }
  // Finished messages for which the server has not answered yet.
  size_t open() const { return open_; }

 private:
  // While a copy exists, the tap that has handed a batch over keeps its stream open.
  using HandOver = std::shared_ptr<const bool>;
  struct Batch {
    DeliveryPtr delivery;
    std::string handle;
    Instant sure_until;
    bool is_in_window = true;
    bool is_asked_about = false;
    HandOver hand_over{};  // until the shard has answered a KEEP of this tap
  };
  struct Request {
    Settlement settlement;
    bool is_written = false;
    bool is_repeat = false;  // of one that was answered and counted
    int failures = 0;
    Instant due{}, written{};
    HandOver hand_over{};  // of its batch
  };

  void Add(Batch& batch, std::optional<Outcome> outcome, Ranges ranges, std::optional<Duration> pause = std::nullopt);
  void Keep(Batch& batch);
  void Confirm(Batch& batch);
  void Doubt();
  void TellWorkers();
  void OnKept(const Request& request, const Status& status, const Ranges& refused);
  void Advance();
  void WriteRequests();
  Instant EndOfPatience();
  void OnBatch(EncodedBatch batch);
  void OnSettled(uint64_t sequence, const Status& status, const Ranges& refused);
  void OnEnd(const Status& why);
  void Reopen();
  void Remember(Settlement answered);

  Session& session_;
  const Event& giving_up_;
  const Hooks& hooks_;
  const size_t most_failing_;
  Place from_;
  Filter filter_;
  Window window_;
  CallId call_ = 0;
  std::vector<Batch> batches_;            // with messages that are not collected
  std::map<uint64_t, Request> requests_;  // by sequence
  // The last acknowledgements with the times of their answers, oldest first.
  std::deque<std::pair<Instant, Settlement>> confirmed_;
  uint64_t last_sequence_ = 0;
  size_t open_ = 0;
  std::optional<Instant> silent_since_;  // although it owes an answer
  Instant new_batches_sure_until_;
  HandOver::weak_type handed_over_;
  Loop::Timer timer_;
  int failures_ = 0;
  bool was_refused_ = false;  // a stream has ended with a lasting error, and none has answered since
  bool has_window_ = false;   // at the shard, where it lasts as long as the stream
  bool is_subscribed_ = false, is_closing_ = false;
};

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_CONSUMER_TAP_H_
