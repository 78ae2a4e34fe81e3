#ifndef FULMAR_BROKER_SENDER_H_
#define FULMAR_BROKER_SENDER_H_

#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "services/broker/base/auto_create.h"
#include "services/broker/retention/capacity.h"
#include "services/broker/base/client_table.h"
#include "services/broker/send/dedup.h"
#include "services/broker/send/repeated_sends.h"
#include "services/broker/send/send_fences.h"
#include "services/broker/send/send_turns.h"
#include "services/broker/held/producers.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/state/held_records.h"

namespace fulmar::broker {

// Sends: gives each message its queue (placement.h, or the next in turn for the whole send) and offset, and appends it.
// Leader only.
class Sender {
 public:
  Sender(ShardContext& context, AutoCreate& definitions, ClientTable& clients, Producers& producers, Dedup& dedup, Capacity& capacity)
      : context_(context), definitions_(definitions), clients_(clients), producers_(producers), dedup_(dedup), capacity_(capacity) {
    capacity_.ResumeBy([this](Topic& topic, SendCommand command, Done<std::vector<SendOutcome>> done) { Place(topic, std::move(command), std::move(done)); });
  }

  void Send(SendCommand&& command, Done<std::vector<SendOutcome>> done);
  // The sends that wait for their turn get `why`.
  void Stop(const absl::Status& why) {
    turns_.Stop(why);
    repeats_.Stop(why);
  }
  RepeatedSends& repeats() { return repeats_; }

  // Puts one record at the end of a queue of `topic`; `done` as the log's durability says, with the place it got in the queue.
  using Placed = Dedup::Place;
  // Errors in `done` only: TooManyRequests, HaNotAvailable, InternalServerError (the log is poisoned).
  static void Append(ShardContext& context, Topic& topic, std::string record, log::Durability durability,
                     absl::AnyInvocable<void(absl::StatusOr<Placed>) &&> done);
  // Delayed messages and half messages wait in the log. The place is queue -1 and the number of the held message as its offset. Errors: those of Append().
  static void Hold(ShardContext& context, Topic& topic, HeldKind kind, int64_t due_ms, std::string record, Dedup::Answer done, HeldChoice choice = {});
  // At the end of this one.
  static void Append(ShardContext& context, Topic& topic, Queue& queue, std::string record, log::Durability durability,
                     absl::AnyInvocable<void(absl::StatusOr<Placed>) &&> done);

 private:
  struct Batch;
  // The send has had its turn, so all earlier ones of its topic have come here.
  void SendOnce(Topic& topic, SendCommand&& command, Done<std::vector<SendOutcome>> done);
  void SendTo(Topic& topic, SendCommand&& command, Done<std::vector<SendOutcome>> done);
  // What was admitted goes into its queues, if the topic takes such messages and has room.
  void Place(Topic& topic, SendCommand&& command, Done<std::vector<SendOutcome>> done);
  // Two ways for messages that have their queues. The usual one: they are one run of records, for which the log has room.
  // With a dedup window, `keys` has one for each message.
  void AppendTogether(Topic& topic, SendCommand& command, std::span<const DedupKey> keys, Batch batch);
  // If some are repeats, or if the log may take only some.
  void AppendOneByOne(Topic& topic, SendCommand& command, std::span<const DedupKey> keys, const std::shared_ptr<Batch>& batch);
  // Returns none if the topic has no dedup window.
  std::vector<DedupKey> DedupKeysOf(const Topic& topic, const SendCommand& command) const;
  // Delayed messages and half messages: they wait in the log before they come into a queue. Answered when durable, whatever the topic says.
  void SendHeld(Topic& topic, SendCommand command, Done<std::vector<SendOutcome>> done);
  // All its messages are stored already, so it needs no room.
  bool IsRepeat(const Topic& topic, const SendCommand& command) const;
  static Batch MakeBatch(SendCommand& command, Done<std::vector<SendOutcome>> done);

  // In a topic with a dedup window: `append` brings the record into the log (durable), unless it is a `repeat` of one that is there.
  void AppendOnce(const Topic& topic, const DedupKey& key, std::string_view message_id, std::string record,
                  absl::FunctionRef<void(std::string record, Dedup::Answer done)> append,
                  absl::AnyInvocable<void(const absl::StatusOr<Placed>&, bool repeat)> settle);

  ShardContext& context_;
  AutoCreate& definitions_;
  ClientTable& clients_;
  Producers& producers_;
  Dedup& dedup_;
  Capacity& capacity_;
  SendFences fences_;
  SendTurns turns_{context_, [this](Topic& topic, SendCommand&& command, SendTurns::Answer done) { SendOnce(topic, std::move(command), std::move(done)); }};
  RepeatedSends repeats_{context_, capacity_, [this](Topic& topic, SendCommand&& command, RepeatedSends::Answer done) { SendTo(topic, std::move(command), std::move(done)); }};
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_SENDER_H_
