#ifndef FULMAR_BROKER_GROUPS_SUSPECTS_H_
#define FULMAR_BROKER_GROUPS_SUSPECTS_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/time/time.h"
#include "services/broker/queue/group_queue.h"
#include "services/index/definitions.h"

// The search for a message that kills its consumers.
//
// When a consumer crashes, nobody knows which of its messages was to blame, if any. All of them become suspects, and
// none uses up an attempt. After a further crash, they go out in rounds, which each crash makes smaller (Suspicion).
// Only a crash with a single message counts as an attempt, so only the one that kills becomes a dead letter.
namespace fulmar::broker {

class Consumers;
class Subscription;
struct ReceiveCommand;

// The push or POP consumer that has this message out has crashed with `held` messages in all. If the attempt is not to
// count, the flight is `excused` afterwards.
void Blame(Flight& flight, int64_t held, const index::RetryPolicy& policy);
// A simple consumer has let the time of this message end, which always counts as an attempt.
void BlameAtTimeout(Flight& flight, bool has_vanished, const index::RetryPolicy& policy);

// The rounds of the push and POP consumers of a group in one topic. Only Delivery begins them.
//
// A client first finishes its other messages, and then gets a round of suspects. It gets nothing else of this topic
// until it is done with them. A message that it has held for times::kAloneMs no longer counts in either step, so one
// that hangs stops nobody. Clients are named by their numbers in ClientTable.
//
// Crash: progress has the Suspicion of each message, and a new leader begins new rounds.
class Suspects {
 public:
  explicit Suspects(const Subscription& of) : of_(of) {}

  // Whether no client has a round or waits for one.
  bool empty() const { return rounds_.empty(); }
  // Returns for how long at most the client gets nothing, or 0.
  int64_t BusyForMs(Consumers& consumers, uint64_t client, int64_t now_ms) const;

  struct Outlook {
    int64_t messages = 0;  // This is 0 while the suspects keep nobody waiting.
    // This assumes that nobody crashes again. It is unknown until a round has ended.
    std::optional<absl::Duration> time_left;
  };
  Outlook OutlookAt(int64_t now_ms) const;

  // The client is gone, and will finish nothing.
  void ForgetClient(uint64_t client) { rounds_.erase(client); }

 private:
  friend class Delivery;

  struct Message {
    int32_t queue = 0;
    int64_t offset = 0;
  };
  // A round is awaited while it is empty, then takes messages, and is then closed.
  struct Round {
    std::optional<Message> awaited;  // The client gets this one when it has finished what it has now.
    std::vector<Message> open;       // Update() removes those that are finished, from the back.
    int64_t size = 0, max_size = INT64_MAX;
    int64_t since_ms = 0;  // when the last message was added

    bool is_closed() const { return size >= max_size; }
  };
  struct Asker {
    uint64_t client = 0;
    const ReceiveCommand& command;
    bool has_taken = false;  // Its answer has messages already.
  };
  enum class Ruling {
    kTake,
    kPassQueue,  // The answer is for suspects, which other queues may have.
    kEndAnswer,
  };

  // Both calls below are needed only if this is true. `flight` is null for a new message.
  bool Concern(const Flight* flight) const {
    return !empty() || (flight != nullptr && flight->suspicion.needs_round());
  }
  // Says whether a receive may take the message. If its client must first finish others, it waits from now on.
  Ruling Ask(Consumers& consumers, const Asker& asker, Message message, int64_t now_ms);
  // The receive holds the message now. Returns whether its answer must end with it.
  bool NoteTaken(const Asker& asker, Message message, int64_t now_ms);
  // A receive of the client has found nothing. Returns whether suspects may be the reason. If so, the client is now
  // either busy, or free to take anything.
  bool NoteNothingTaken(Consumers& consumers, uint64_t client, int64_t now_ms);
  // Forgets the client's round if that is over.
  void Update(uint64_t client, int64_t now_ms);
  bool GetsNewMessages(uint64_t client) const { return !rounds_.contains(client); }

  const Flight* FlightOf(Message message) const;
  bool IsWith(uint64_t client, Message message) const;
  bool IsStillAwaited(const Round& round) const;
  int64_t WorksForMs(uint64_t client, int64_t now_ms) const;
  bool HasMessages(Consumers& consumers, uint64_t client, int64_t now_ms) const;

  const Subscription& of_;
  absl::btree_map<uint64_t, Round> rounds_;
  std::optional<int64_t> last_round_ms_;  // how long it took
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUPS_SUSPECTS_H_
