#ifndef FULMAR_BROKER_TESTING_SHARD_MODEL_H_
#define FULMAR_BROKER_TESTING_SHARD_MODEL_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/types/span.h"
#include "services/broker/queue/queue_model.h"
#include "services/broker/api/shard.h"

// For tests: what a whole shard must do, as its clients see it.
namespace fulmar::broker {

// One queue as the log has it.
struct QueueContents {
  struct Message {
    std::string body;
    int64_t store_ms = 0;               // wall clock
    int64_t expires_ms = INT64_MAX;     // wall clock
  };
  std::vector<Message> messages;        // by offset
  std::vector<uint64_t> groups;         // message group of each; 0: none
  int64_t min = 0;                      // retention took what lies below
  void Add(Message message, uint64_t group) {
    messages.push_back(std::move(message));
    groups.push_back(group);
  }
};

// Clocks at which something was observed, in milliseconds.
struct ModelTime {
  int64_t steady = 0, wall = 0;
};

// What one consumer group must see of one topic. It is told what was asked and answered, and says when that cannot be.
//
// A crash may undo what was not written yet, so each queue is in one of several possible states then; every answer rules some of them out,
// until one is left again. None left: that answer was wrong.
class GroupModel {
 public:
  struct Options {
    bool in_order = false;          // message groups come in order
    int32_t max_attempts = 0;
    bool priority = false;          // queues are levels
    int64_t age_step_ms = 0;
    int64_t min_retry_ms = 0;       // shortest invisible time of a change
    int64_t may_forget_ms = 0;      // progress younger than this may be lost in a crash; 0: none may
  };
  // A delivery, or another invisible time for one.
  struct Ticket {
    int32_t queue = 0;
    int64_t offset = 0;
    int32_t attempt = 0;
    int life = 0;                   // between two restarts
    std::string handle;
    bool has_ended_it = false;      // its acknowledgement has made the message done
  };
  // Borrows the contents, to which the owner adds.
  GroupModel(const std::vector<QueueContents>& topic, const Options& options);

  // ---- what happened. Each is told of after the answer, at `time`.
  void Passed(ModelTime time);
  // No more than `max` were asked for. Returns the tickets of what came.
  std::vector<uint32_t> Received(absl::Span<const Delivered> messages, int32_t max, int64_t invisible_ms, const std::string& attempt_id);
  void Acknowledged(uint32_t ticket, bool ok);
  // The new ticket, when it was accepted.
  std::optional<uint32_t> Changed(uint32_t ticket, int64_t invisible_ms, const absl::StatusOr<std::string>& handle);
  void Forwarded(uint32_t ticket, bool ok);
  void Returned(uint32_t ticket);
  void Suspend(bool suspended) { suspended_ = suspended; }
  void Reset(absl::Span<const int64_t> offsets);
  // Retention took messages: contents say so already.
  void Trimmed();
  // Dead letters that came since the last call, as (queue, offset).
  void DeadLetters(const std::vector<std::pair<int32_t, int64_t>>& came);
  void Described(int32_t queue, int64_t cursor, int64_t lag);
  // From here on it remembers what a crash may undo. To be called at least may_forget_ms before one.
  void Remember();
  // The process or the machine ended; another one serves at `time`.
  void Restarted(ModelTime time);

  // ---- what it expects
  const Ticket& ticket(uint32_t number) const { return tickets_[number]; }
  uint32_t tickets() const { return static_cast<uint32_t>(tickets_.size()); }
  // Whether the use of this ticket may make later messages of its message group come again. shard_last_message_test judges that.
  bool MayBeLate(uint32_t ticket) const;
  // The same for its acknowledgement alone, if the message was taken from its listener without a restart or a reset.
  bool MayBeOvertaken(uint32_t ticket) const;
  // Only one state is possible.
  bool Sure() const;
  int64_t Backlog() const;  // not done, at most
  // The first thing that cannot be; what follows means nothing.
  const std::string& problem() const { return problem_; }

 private:
  struct State {
    QueueModel model;
    std::vector<int64_t> letters;  // became dead, not seen among the dead letters yet
    friend bool operator==(const State&, const State&) = default;
  };
  struct Past {
    State state;
    int64_t replaced_ms = 0;  // steady clock
  };
  struct Queue {
    std::vector<State> possible;
    std::vector<Past> past;  // since Remember()
  };
  using Place = std::pair<int32_t, int64_t>;  // queue, offset
  // The receives with one attempt id.
  struct Batch {
    uint32_t number = 0;                     // QueueModel::Message::batch
    std::optional<std::vector<Place>> last;  // what the last one got; nothing since a restart: all that is still out by this id
  };

  void Problem(std::string what) {
    if (problem_.empty()) problem_ = std::move(what);
  }
  // Applies what was observed; states that do not fit are ruled out.
  void Keep(size_t queue, absl::FunctionRef<bool(State&)> fits, absl::FunctionRef<std::string()> what);
  bool Take(size_t queue, State& state, absl::Span<const Delivered* const> got, bool all_came) const;
  bool Expired(size_t queue, const State& state, size_t i) const;
  void SkipExpired(size_t queue, State& state, const std::vector<int64_t>& taken, std::vector<size_t>& dying) const;
  // Heads whose last attempt is over become dead letters.
  void Bury(size_t queue, State& state) const;
  // `past`, if any, gets what it was in between.
  void PassTime(size_t queue, State& state, int64_t to, std::vector<Past>* past) const;
  // What a handle is worth; nothing: it may be taken or not.
  std::optional<GroupQueue::Handle> Worth(const State& state, uint32_t ticket) const;
  std::vector<Place> ByPriority(int32_t max) const;
  std::vector<Place> Again(const Batch& batch) const;
  uint32_t AddTicket(Ticket ticket);
  static std::string Name(const Ticket& ticket);

  const std::vector<QueueContents>& topic_;
  const Options options_;
  std::vector<Queue> queues_;
  std::vector<Ticket> tickets_ = std::vector<Ticket>(1);  // by serial; 0 is none
  std::map<std::string, Batch> batches_;                   // of ordered groups, by attempt id
  ModelTime time_;
  int life_ = 0;
  uint32_t first_after_reset_ = 0;  // ticket
  bool suspended_ = false;
  bool remembers_ = false;  // keeps `past`
  std::string problem_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_TESTING_SHARD_MODEL_H_
