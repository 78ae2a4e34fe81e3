#ifndef FULMAR_BROKER_CAPACITY_H_
#define FULMAR_BROKER_CAPACITY_H_

#include <cstdint>
#include <deque>
#include <string>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/groups/backlog.h"
#include "services/broker/groups/consumers.h"
#include "services/broker/retention/removals.h"
#include "services/broker/state/queue_bytes.h"

namespace fulmar::broker {

// How much a topic with a capacity can still take, as far as the shard knows.
struct TopicRoom {
  struct Amount {
    uint64_t messages = 0, bytes = 0;
  };
  struct Waiting {
    SendCommand command;
    Done<std::vector<SendOutcome>> done;
    Amount size;
    int64_t until_ms;
  };
  // When a queue was last seen to be consumed.
  struct Use {
    int64_t consumed = -1, at_ms = 0;  // -1: not looked at yet
  };

  int64_t measured_ms = INT64_MIN / 2;
  int64_t pause_ms = 0;       // that a topic with many groups and queues adds between two measurements
  Amount left;                // when it was measured, without what was taken since
  std::string slowest;        // the group that was furthest behind then; empty: the topic has none
  Amount refused;             // the last send, if it was refused and no room has come for it since
  bool measuring = false;     // sends that do not fit into `left` wait for that
  bool dropping = false;      // a look at the excess is on its way
  uint64_t never_stored = 0;  // new messages that were dropped, and are not yet counted for the readers
  std::deque<Waiting> waiting;
  std::vector<QueueBytes> bytes;
  std::vector<Use> uses;
};

// What a send meets when its topic is full (index::Capacity): when its groups have not consumed as much as the topic
// may hold here.
//
//   reject, slow-down, drop-newest    decided at the send, by the room that was left when it was last measured. With
//                                     many groups, measuring takes several steps, and a send may wait for that
//   drop-oldest, drop-idle            the send goes on; the excess is removed right after, all sends of 10 ms together
//   archive                           slow-down by what the archives lack, and drop-oldest of what they have
//
// Only sends are measured. What comes into a queue by other ways (delayed messages that are due, commits, dead letters)
// is always taken, and counts from then on. Leader only, once the consumers are known; before that, everything is
// taken. Topics without a capacity cost nothing here.
class Capacity {
 public:
  using Answer = Done<std::vector<SendOutcome>>;
  Capacity(ShardContext& context, Consumers& consumers, Removals& removals)
      : context_(context), consumers_(consumers), removals_(removals) {}

  // How a send that waited goes on.
  using Again = absl::AnyInvocable<void(Topic& topic, SendCommand command, Answer done)>;
  void ResumeBy(Again again) { again_ = std::move(again); }

  void Start();
  // Sends that wait are answered `why`.
  void Stop(const absl::Status& why);
  void OnTopics(const std::vector<std::string>& changed);

  static bool IsLimited(const Topic& topic) {
    return topic.definition.capacity.messages > 0 || topic.definition.capacity.bytes > 0;
  }
  // Whether these messages may be stored now. False: the send was answered, or waits and comes again.
  // kHandle: the answer needs more than a place in a queue, so the messages cannot be dropped.
  enum class Needs : uint8_t { kPlace, kHandle };
  bool Admit(const Topic& topic, SendCommand& command, Answer& done, Needs needs);
  bool HasWaitingSends(uint32_t topic_id) const {
    const auto room = rooms_.find(topic_id);
    return room != rooms_.end() && !room->second.waiting.empty();
  }
  // Whether the topic has refused its last send, and still has no room for that.
  enum class Fill : uint8_t { kHasRoom, kOfMessages, kOfBytes };
  Fill FillOf(const Topic& topic);

 private:
  using Amount = TopicRoom::Amount;
  using Room = TopicRoom;
  struct Surveys {
    Surveys();
    // Of the groups that sends wait for: with the overflow `archive`, only the archives.
    Backlog Awaited(const Topic& topic) const;
    BacklogSurvey all, archives;
  };

  // With few groups, `then` is called at once. Its topic is null if that is gone.
  void Survey(const Topic& topic, absl::AnyInvocable<void(const Topic*, Room&, const Surveys&) &&> then);
  void MeasureRoom(const Topic& topic, Room& room);
  void SetRoom(const Topic& topic, Room& room, const Backlog& backlog);
  // What the groups have not consumed. Bytes: measured from the first such message on, less the share that was consumed
  // behind it.
  absl::StatusOr<Amount> Measure(const Topic& topic, Room& room, const Backlog& backlog);
  bool HasRoom(const Topic& topic, Room& room, const Amount& size);
  bool TakeRoom(const Topic& topic, Room& room, const Amount& size);
  absl::Status Full(const Topic& topic, const Room& room) const;
  void Refuse(const Topic& topic, Room& room, const SendCommand& command, Answer& done);
  void DropNew(const Topic& topic, Room& room, SendCommand& command, Answer& done);
  void CountNeverStored(uint32_t topic_id);
  void Wait(const Topic& topic, Room& room, const Amount& size, SendCommand& command, Answer& done);
  void ServeWaiting();
  void ServeWaiting(uint32_t topic_id, Room& room);

  void ArmDrop(uint32_t topic_id, Room& room);
  void DropExcess(uint32_t topic_id);
  void Drop(const Topic& topic, Room& room, const Surveys& surveys);
  void OnDropped(uint32_t topic_id, const absl::Status& removed);
  // The oldest messages whose removal leaves no excess; some thousand at most.
  absl::StatusOr<Removals::Cuts> FindExcess(const Topic& topic, Room& room, const Surveys& surveys);

  void ArmTick();
  void Tick();
  static void NoteUses(const Topic& topic, Room& room, const Backlog& backlog, int64_t now_ms);

  ShardContext& context_;
  Consumers& consumers_;
  Removals& removals_;
  Again again_;
  bool running_ = false;
  bool resuming_ = false;
  Lifetime life_{context_.env.shard};
  absl::btree_map<uint32_t, Room> rooms_;  // of topics with a capacity
  common::Executor::TimerId tick_ = 0, wait_timer_ = 0;
  size_t waiting_ = 0;
  uint64_t waiting_bytes_ = 0;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_CAPACITY_H_
