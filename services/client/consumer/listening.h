#ifndef FULMAR_CLIENT_CONSUMER_LISTENING_H_
#define FULMAR_CLIENT_CONSUMER_LISTENING_H_

#include <atomic>
#include <cstddef>
#include <functional>
#include <optional>
#include <span>
#include <vector>

#include "services/client/consumer/channels.h"
#include "services/client/consumer/feed.h"
#include "services/client/consumer/ledger_guard.h"

namespace fulmar::client::internal {

// A push consumer has one of the two.
struct Listeners {
  Listener single{};
  BatchListener batch{};
};

// What the workers of a push consumer do: they call the listener for the messages that it surely holds, and drop those
// that it has lost or no longer wants. Borrows: the references. Threads: the workers, except for TasksFor().
class Listening {
 public:
  // `pause` pauses the whole consumer.
  Listening(Session& session, const Channels& channels, const PushConsumerOptions& options, Event& giving_up,
            Listeners listeners, std::function<Status()> pause);

  // On the loop: for the messages of `delivery` that no worker has claimed.
  std::vector<Task> TasksFor(Feed& feed, const DeliveryPtr& delivery);
  Workers::Pace pace() const { return pace_; }

  // See the methods of PushConsumer.
  static Status CheckHeld(const ReceivedMessage& message);
  static bool IsLastAttempt(const ReceivedMessage& message);
  static Status PauseFromListener();
  static void PauseChannel(const ReceivedMessage& message, Duration time);

 private:
  struct Job;

  static std::optional<size_t> IndexInRunningCall(const ReceivedMessage& message);
  void ProcessAll(Job& job);
  void ProcessBatches(Job& job);
  void ProcessInOrder(Job& job, const std::vector<size_t>& line, const Settings& settings);
  ReceivedMessage* ClaimNext(Job& job, ReceivedMessage& scratch, size_t& index);
  bool MustDrop(const Job& job, size_t index, const ReceivedMessage& message) const;
  bool IsUnwanted(const Job& job, const ReceivedMessage& message) const;
  void Drop(Job& job, size_t index, const ReceivedMessage& message) const;
  bool AwaitTurn(Job& job, size_t index, const ReceivedMessage& message);
  std::optional<Outcome> Process(Job& job, size_t index, ReceivedMessage& message);
  Outcome Listen(Job& job, size_t index, const ReceivedMessage& message);
  std::vector<Outcome> ListenToBatch(Job& job, std::span<const size_t> indexes,
                                     std::span<const ReceivedMessage> messages);

  static thread_local const Job* current_job_;

  Session& session_;
  const Channels& channels_;
  const PushConsumerOptions& options_;
  Event& giving_up_;
  const Listeners listeners_;
  const std::function<Status()> pause_;
  std::atomic<Workers::Pace> pace_ = Workers::Pace::kAllThreads;
  std::atomic<LedgerGuard::Scope> ledger_scope_ = LedgerGuard::Scope::kGroup;
  std::atomic<int> max_attempts_ = 0;
};

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_CONSUMER_LISTENING_H_
