#ifndef FULMAR_CLIENT_CONSUMER_CALL_SETTLER_H_
#define FULMAR_CLIENT_CONSUMER_CALL_SETTLER_H_

#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "services/client/consumer/delivery.h"
#include "services/client/session/session.h"

namespace fulmar::client::internal {

// Tells one shard the outcomes of messages by official calls. Borrows: the references. Threads: the loop.
class CallSettler {
 public:
  // After `giving_up`, no call is repeated any more. `on_settled` runs when open() has fallen, and `on_refused` before
  // that if an acknowledgement has failed.
  CallSettler(Session& session, Place from, const Event& giving_up, Task on_settled, DoneStatus on_refused)
      : session_(session),
        from_(std::move(from)),
        giving_up_(giving_up),
        on_settled_(std::move(on_settled)),
        on_refused_(std::move(on_refused)) {}

  void Settle(const DeliveryPtr& delivery, const Delivery::Finished& finished);
  // Messages for which the server has not answered yet.
  size_t open() const { return messages_; }
  size_t open_bytes() const { return bytes_; }

 private:
  struct Entry {
    std::shared_ptr<const ReceivedMessage> message;
    size_t bytes;
  };

  // No outcome: no attempt counts, and it comes again after `pause`.
  void HandBack(const Entry& entry, std::optional<Outcome> outcome, Duration pause);
  void SendAcks();
  void Insist(const Session::Attempt& attempt, const DoneStatus& done, int refusals = 0);
  void Release(const std::vector<Entry>& entries);

  Session& session_;
  const Place from_;
  const Event& giving_up_;
  const Task on_settled_;
  const DoneStatus on_refused_;
  std::vector<Entry> acks_;
  bool is_acking_ = false;
  size_t messages_ = 0, bytes_ = 0;
};

// After the failure of this attempt.
Duration RetryDelay(const Settings& settings, int attempt);

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_CONSUMER_CALL_SETTLER_H_
