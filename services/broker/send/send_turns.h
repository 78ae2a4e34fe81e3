#ifndef FULMAR_BROKER_SEND_SEND_TURNS_H_
#define FULMAR_BROKER_SEND_SEND_TURNS_H_

#include <cstddef>
#include <cstdint>
#include <list>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/functional/any_invocable.h"
#include "services/broker/base/shard_context.h"

namespace fulmar::broker {

// Keeps a flood of one topic from filling the log's queue, in which the sends of all topics wait in one order. That
// queue is limited in bytes, but a message with a dedup key, a time, a transaction or a message group takes several
// times as long as a plain one, so a full queue of small ones is seconds of work. A topic therefore has only so much
// work in the log's queue, and its further sends wait here, in their order. A send that would have to wait here for
// more than about a second of work is refused at once.
//
// Work is reckoned from the kind of the messages and never measured, so a simulation refuses the same sends in every
// run. Its unit is about a microsecond.
// Borrows: the context. Threads: the shard's.
class SendTurns {
 public:
  using Answer = Done<std::vector<SendOutcome>>;
  using Resume = absl::AnyInvocable<void(Topic& topic, SendCommand&& command, Answer done)>;

  SendTurns(ShardContext& context, Resume resume) : context_(context), resume_(std::move(resume)) {}

  // Calls `resume`, at once or when it is the send's turn.
  // Errors in `done`: TooManyRequests (too much work or too many bytes wait), TopicNotFound (it was deleted meanwhile).
  void Enter(Topic& topic, SendCommand&& command, Answer done);
  // What waits gets `why`.
  void Stop(const absl::Status& why);

 private:
  struct Waiting {
    SendCommand command;
    Answer done;
    uint64_t bytes = 0;
    uint64_t work = 0;
  };
  struct Line {
    uint64_t admitted_work = 0;  // of the costly sends that have had their turn and are not answered
    uint64_t waiting_work = 0;
    std::list<Waiting> waiting;
    bool posted = false;  // Next() is about to run
  };
  uint64_t WorkOfMessage(const Topic& topic, const SendCommand& command) const;
  bool HasRoom(const Line& line) const;
  // Returns the work that is done before a send at the end of this line has its turn.
  uint64_t WorkAhead(const Line& line) const;
  void Admit(Topic& topic, SendCommand&& command, Answer done);
  // Gives the next send its turn in a step of its own, or forgets an idle line.
  void Tend(uint32_t topic_id);
  void Next(uint32_t topic_id);

  ShardContext& context_;
  Resume resume_;
  absl::btree_map<uint32_t, Line> lines_;  // by topic id
  uint64_t waiting_bytes_ = 0;
  uint64_t waiting_work_ = 0;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_SEND_SEND_TURNS_H_
