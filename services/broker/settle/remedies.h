#ifndef FULMAR_BROKER_SETTLE_REMEDIES_H_
#define FULMAR_BROKER_SETTLE_REMEDIES_H_

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "services/broker/api/remedy_calls.h"
#include "services/broker/base/client_table.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/delivery/member_queues.h"
#include "services/broker/delivery/pulls.h"
#include "services/broker/delivery/queue_changes.h"
#include "services/broker/groups/consumers.h"
#include "services/broker/progress/progress_flusher.h"
#include "services/broker/settle/dead_letters.h"
#include "services/broker/settle/failed_messages.h"

namespace fulmar::broker {

// Shows an operator the messages that consumers have, and ends or repeats single ones (RemedyCalls). An action names
// each message as the list did, so it touches nothing that has come since.
// Borrows everything. Leader only. Crash: an action that was not answered may have been done in part.
class Remedies {
 public:
  struct Rules {
    Consumers& consumers;
    const ClientTable& clients;
    QueueChanges& changes;
    ProgressFlusher& progress;
    MemberQueues& member_queues;
    Pulls& pulls;
    DeadLetters& dead_letters;
    FailedMessages& failed_messages;
  };
  Remedies(ShardContext& context, Rules rules) : context_(context), rules_(rules) {}

  absl::StatusOr<DeliveryList> List(const ListDeliveriesCommand& command);
  // As List() would show this open message. Its state is kAny if nobody has it and it has not failed.
  OpenDelivery DescribeOpen(SubscribedQueue& queue, int64_t offset);
  void Settle(const SettleDeliveriesCommand& command, index::Done<int32_t> done);
  // Takes away what these push consumers (ascending) hold now, as soon as their connections must be closed. Until then
  // it would go straight back to them.
  void TakeBackFrom(const std::vector<uint64_t>& clients);
  void ListHoldings(const std::string& group, index::Done<std::vector<Holding>> done);

 private:
  class Round;
  struct Listed;
  using Action = SettleDeliveriesCommand::Action;

  // Adds the first ones that the command asks for, and returns how many more there are.
  int64_t AddFlights(SubscribedQueue& queue, const ListDeliveriesCommand& command, std::vector<Listed>& listed) const;
  void AddFetched(SubscribedQueue& queue, std::vector<Listed>& listed);
  OpenDelivery Describe(const Listed& listed, bool with_store_time);
  // Null: its topic, or its client's place in a broadcast group, is gone.
  SubscribedQueue* Find(const Group& group, const OpenDelivery& delivery);
  // Fails if more messages would come again than the list has said.
  absl::Status CheckRepeats(SubscribedQueue& queue, const OpenDelivery& delivery);
  // These three return false if the message has ended or changed since it was listed.
  bool DeliverNow(SubscribedQueue& queue, const OpenDelivery& delivery);
  bool EndFlight(SubscribedQueue& queue, int64_t offset, Action action, const std::shared_ptr<Round>& round);
  bool EndFetched(SubscribedQueue& queue, int64_t offset, Action action, const std::shared_ptr<Round>& round);
  // Moves the queue and its member past the message, which is the oldest open one.
  void Pass(SubscribedQueue& queue, int64_t offset, index::Outcome how);
  void TraceSkip(const SubscribedQueue& queue, int64_t offset);

  ShardContext& context_;
  const Rules rules_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_SETTLE_REMEDIES_H_
