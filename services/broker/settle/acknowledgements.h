#ifndef FULMAR_BROKER_ACKNOWLEDGEMENTS_H_
#define FULMAR_BROKER_ACKNOWLEDGEMENTS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/function_ref.h"
#include "services/broker/base/client_table.h"
#include "services/broker/groups/consumers.h"
#include "services/broker/settle/dead_letters.h"
#include "services/broker/progress/progress_flusher.h"
#include "services/broker/delivery/queue_changes.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/state/receipt_handle.h"

namespace fulmar::broker {

// Everything that a consumer does with a receipt handle. A handle counts when its tag fits the names of the request and its delivery is
// the last one of its message:
//
//   delivered again since, given another handle, acknowledged, reset   InvalidReceiptHandle
//   its time is over, but nobody took it since                         accepted: the work is done, so why do it twice
//   made by an earlier leader                                          accepted, unless this leader delivered it again
//
// In an ordered group, a listener may finish its message after later ones of the message group: after its invisible time, a change of leader or a reset.
// The shard cannot wait for it, because it may be dead. So when that listener reports, the later ones come again.
class Acknowledgements {
 public:
  Acknowledgements(ShardContext& context, Consumers& consumers, ProgressFlusher& progress, QueueChanges& changes,
                   DeadLetters& dead_letters, ClientTable& clients)
      : context_(context), consumers_(consumers), progress_(progress), changes_(changes), dead_letters_(dead_letters), clients_(clients) {}

  void Ack(const AckCommand& command, Done<std::vector<absl::Status>> done);
  void ChangeInvisible(const ChangeInvisibleCommand& command, Done<std::string> done);
  void ForwardToDeadLetter(const DeadLetterCommand& command, DoneStatus done);
  void ReturnUndelivered(const std::string& group, const std::vector<std::string>& handles);
  // All of these for the handle of a batch.
  void Settle(const SettleCommand& command, Done<std::vector<BatchRange>> done);

 private:
  struct Target {
    SubscribedQueue* queue = nullptr;
    ReceiptHandle handle;
    GroupQueue::Handle state = GroupQueue::Handle::kStale;
  };
  // What the last good handle of a call has led to. The next one mostly leads there, too, and needs no look-up of names.
  struct LastResolved {
    Subscription* subscription = nullptr;
    const HandleKey* key = nullptr;
  };
  // `topic`: as the request names it; empty: whatever the handle says. Errors: InvalidReceiptHandle.
  absl::StatusOr<Target> Resolve(std::string_view text, std::string_view group, std::string_view topic, HandleBytes& scratch, LastResolved* last = nullptr);
  struct Acked {
    std::vector<absl::Status> statuses;
    Subscription* subscription = nullptr;  // null if none was accepted
    bool repeats = false;                  // RepeatIfLate() has said so
    bool must_be_kept = false;             // the next leader would renew one of the deliveries
  };
  Acked AckAll(const AckCommand& command, int64_t now_ms);
  absl::Status AckOne(const Target& target, int64_t now_ms);
  // Tells the pace of its member that a listener is done with the message. Call it before the flight changes.
  static void NoteFinished(const Target& target, int64_t now_ms);
  // For each outcome that a listener reports. True: later messages of the message group come again.
  enum class Listener { kFinished, kGaveUp };
  bool RepeatIfLate(const Target& target, const ClientRef& client, Listener listener);
  // 0 unless the group selects channels.
  uint64_t ChannelAt(const Target& target);
  // Then the client may finish the message, but gets no more time for it. If it gives up, that does not count, and the subscriber gets the message at once.
  bool HasLostChannel(const Target& target, uint64_t client);
  // The client's time counts. It is never refused, because push consumers would repeat the call for ever.
  absl::Duration PauseFor(absl::Duration asked) const;
  bool IsOfLastLeader(const ReceiptHandle& handle) const { return context_.term.value - handle.term.value <= 1; }
  // Both are for a current handle. The second also reports the change.
  void ReturnUnseen(const Target& target);
  void HandBack(const Target& target, const ClientRef& client);
  // The two steps of Resolve(): once for a handle, and once for each of its messages. `verify` checks the tag.
  absl::StatusOr<Subscription*> SubscriptionOf(const ReceiptHandle& handle, uint8_t key_id, std::string_view group, std::string_view topic,
                                               absl::FunctionRef<bool(const HandleKey& key, std::string_view topic)> verify);
  absl::StatusOr<Target> TargetIn(Subscription& subscription, const ReceiptHandle& handle);
  bool AnswersWhenKept() { return context_.options.progress_flush_interval <= absl::ZeroDuration() || progress_.Behind(); }
  // As for a simple consumer that has `asked`, or else for a push consumer that has failed.
  absl::StatusOr<absl::Duration> InvisibleForStream(std::optional<absl::Duration> asked, const Target& target) const;
  // After a failure. A message that waits for its retry holds up its message group, so that wait ends when the message expires.
  void EndWaitAtExpiry(SubscribedQueue& queue, int64_t offset);

  // In batch_settlements.cc.
  struct Settlement;
  absl::Status SettleAll(const SettleCommand& command, Settlement& settlement);
  // Ends up to `count` messages of a run at once, from `first` on, and returns how many. SettleOne() decides about the rest.
  uint32_t AcknowledgeRun(const Target& first, uint32_t count, int64_t now_ms, Trace::Batch& traced);
  // False: the handle no longer counts for this message.
  bool SettleOne(const SettleCommand& command, const Target& target, Settlement& settlement, Trace::Batch& traced);
  absl::Status Postpone(const SettleCommand& command, const Target& target, const Settlement& settlement);

  ShardContext& context_;
  Consumers& consumers_;
  ProgressFlusher& progress_;
  QueueChanges& changes_;
  DeadLetters& dead_letters_;
  ClientTable& clients_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_ACKNOWLEDGEMENTS_H_
