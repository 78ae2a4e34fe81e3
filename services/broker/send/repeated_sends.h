#ifndef FULMAR_BROKER_SEND_REPEATED_SENDS_H_
#define FULMAR_BROKER_SEND_REPEATED_SENDS_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/functional/any_invocable.h"
#include "services/broker/base/lifetime.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/retention/capacity.h"
#include "services/broker/state/dedup/dedup_index.h"
#include "services/index/rows/key_index.h"

namespace fulmar::broker {

// A gateway or our C++ client that gets no answer repeats the send, and marks it (SendCommand::first_passed_ago). This
// class looks for the messages of such a send in the end of the log. Those that are there get the answer that was lost,
// and only the others are stored. The later sends of the topic wait meanwhile, so that none overtakes the repeat.
//
//   a round of waiting sends ─► the log applies all that it has ─► look-up by id ─► compare ─► answer, or `resume`
//
// A stored message counts only if it equals the repeated one in everything, including the time of its birth. So two
// sends with one message id are both stored. In doubt, as when a record cannot be read, the message is stored again.
// Borrows: context and capacity. Threads: the shard's; the index is read on env.reader.
class RepeatedSends {
 public:
  using Answer = Done<std::vector<SendOutcome>>;
  using Resume = absl::AnyInvocable<void(Topic& topic, SendCommand&& command, Answer done)>;

  RepeatedSends(ShardContext& context, const Capacity& capacity, Resume resume)
      : context_(context), capacity_(capacity), resume_(std::move(resume)), life_(context.env.shard) {}

  // Whether the send has to go through Enter(). An ordinary send pays only for this.
  [[nodiscard]] bool Concerns(const Topic& topic, const SendCommand& command) const {
    return command.first_passed_ago.has_value() || (!lines_.empty() && lines_.contains(topic.definition.topic_id));
  }
  // Calls `resume` with the messages that are not stored yet, if there are any.
  // Errors in `done`: TooManyRequests (too many bytes wait), TopicNotFound (it was deleted meanwhile),
  // SlavePersistenceTimeout (the log could not be searched).
  void Enter(const Topic& topic, SendCommand&& command, Answer done);
  // Says whether the topic has this retry or dead letter, whose send-back a gateway has repeated. If not, `done` must
  // append it at once, so that a further repeat finds it. Errors: those of Enter().
  void Find(const Topic& topic, std::string_view record, absl::Duration first_passed_ago, Done<bool> done);
  // The sends that wait get `why`.
  void Stop(const absl::Status& why);

 private:
  struct Waiting {
    SendCommand command;
    Answer done;
    uint64_t bytes = 0;
    std::vector<DedupKey> keys;  // one for each message, once the send is in a round
    bool only_asks = false;      // `done` gets the outcomes of what is stored, and nothing is resumed
  };
  // A batch can have several equal messages.
  struct Sought {
    size_t wanted = 0;
    std::vector<SendOutcome> outcomes;  // of those that are stored, the newest first
  };
  // The first sends of a line, which share one search. No two of them have an equal message.
  struct Round {
    size_t sends = 0;
    absl::btree_map<DedupKey, Sought> stored;  // for each repeated message
    size_t missing = 0;
    index::KeyIndex::Query query;
    index::KeyIndex::Page page;
    size_t next_hit = 0;
    size_t reads = 0;
  };
  struct Line {
    std::deque<Waiting> waiting;
    Round round;
  };

  void Wait(const Topic& topic, Waiting send);
  void BeginRound(uint32_t topic_id);
  void AddToRound(uint32_t topic_id, const Waiting& repeat, Round& round) const;
  void ReadPage(uint32_t topic_id);
  void ReadNextHit(uint32_t topic_id);
  // Returns false if the record is older than all that the round looks for.
  bool Compare(uint32_t topic_id, const index::KeyIndex::Hit& hit, std::string_view record);
  void EndRound(uint32_t topic_id, const absl::Status& searched);
  void Settle(Topic& topic, Waiting repeat, Round& round);

  ShardContext& context_;
  const Capacity& capacity_;
  Resume resume_;
  Lifetime life_;                          // It is renewed when the lines are emptied.
  absl::btree_map<uint32_t, Line> lines_;  // by topic id; each has a round under way or posted
  uint64_t waiting_bytes_ = 0;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_SEND_REPEATED_SENDS_H_
