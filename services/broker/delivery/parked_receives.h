#ifndef FULMAR_BROKER_PARKED_RECEIVES_H_
#define FULMAR_BROKER_PARKED_RECEIVES_H_

#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <tuple>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "absl/functional/any_invocable.h"
#include "services/broker/base/message_bodies.h"
#include "services/broker/groups/consumers.h"
#include "services/broker/base/shard_context.h"

namespace fulmar::broker {

// A message on its way out: held for the receive that will get it, until its body is in memory.
struct TakenMessage {
  SubscribedQueue* queue = nullptr;
  int64_t offset = 0;
  int64_t visible_since_ms = 0;  // wall clock: when it came into its queue
  uint32_t hold = 0;
  bool again = false;  // its answer was lost: the attempt is the same
  bool matches = false;  // it has passed the filter already
  bool was_open = false;  // it had no flight before this hold
  common::SharedBytes body{};
  absl::Status read = absl::OkStatus();
};

// A receive between its arrival and its answer.
struct WaitingReceive {
  ReceiveId id = 0;
  ReceiveCommand command;
  Done<std::vector<Delivered>> done;
  int64_t deadline_ms = 0;
  int64_t most = 0;           // how many messages this pass may take for it (Delivery::FitToMember())
  int64_t pass_wall_ms = 0;   // the wall clock when its last pass began
  uint64_t client = 0;
  uint64_t subscription = 0;  // Subscription::id
  uint64_t taken_from = 0;    // the same, or that of the group's retry topic
  uint64_t subscriber = 0;    // ClientHash() of its client, if the subscription has channels()
  uint64_t taker = 0;         // Takers::Taker::id
  uint64_t batch = 0;         // DeliveredBatches::NameOf(); 0: its answer is not remembered
  std::vector<TakenMessage> taken;
  std::vector<MessageToRead> unread;  // of `taken`, until their reading begins
  size_t sieves = 0;          // how many messages its next read brings ahead for its filter (delivery_with_sieve.cc)
  bool reading = false;       // then it is not in the WaitingLine
  bool scanning = false;      // its last pass ended before the end of the queues
};

// Every receive that has no answer yet, by id and by deadline. Bounded by the caller. One timer for all.
class ParkedReceives {
 public:
  using OnDeadline = absl::AnyInvocable<void(WaitingReceive&)>;
  ParkedReceives(ShardContext& context, OnDeadline on_deadline) : context_(context), on_deadline_(std::move(on_deadline)) {}

  WaitingReceive& Add(std::unique_ptr<WaitingReceive> receive);
  WaitingReceive* Find(ReceiveId id);
  // Out of the books; the caller answers it.
  std::unique_ptr<WaitingReceive> Remove(ReceiveId id);
  std::vector<ReceiveId> All() const;

  // The subscriptions that they wait in, or have taken messages from; some more than once.
  std::vector<uint64_t> Subscriptions() const;
  std::vector<ReceiveId> Of(const std::vector<uint64_t>& subscriptions) const;  // also while their bodies are being read
  // Adds the receives of this subscriber of channels, and returns whether it has any.
  bool AddOfSubscriber(uint64_t subscription, uint64_t subscriber, std::vector<ReceiveId>& ids) const;
  int64_t size() const { return static_cast<int64_t>(receives_.size()); }

 private:
  void Arm();
  void OnTimer();

  ShardContext& context_;
  OnDeadline on_deadline_;
  absl::btree_map<ReceiveId, std::unique_ptr<WaitingReceive>> receives_;
  absl::btree_set<std::pair<int64_t, ReceiveId>> deadlines_;
  absl::btree_set<std::tuple<uint64_t, uint64_t, ReceiveId>> of_subscribers_;
  common::Executor::TimerId timer_ = 0;
  int64_t timer_ms_ = 0;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_PARKED_RECEIVES_H_
