#ifndef FULMAR_CLIENT_PRODUCER_TOPIC_SENDER_H_
#define FULMAR_CLIENT_PRODUCER_TOPIC_SENDER_H_

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "services/client/producer/lane.h"
#include "services/client/producer/outlets.h"
#include "services/client/session/session.h"

namespace fulmar::client::internal {

// Brings the sends of one topic to its shards: chooses, batches and retries. It knows nothing of timeouts, and
// leaves the order to its MessageGroups.
//
//   Add ─► unplaced ─► a lane ─► a batch under way ─► answer
//             ▲                          │ transient error
//             └── at once, or backoff ───┘
//
// Borrows: the references. Threads: the loop.
class TopicSender {
 public:
  // It may be called for a send that has its answer already, and may call Add().
  using Answer = std::function<void(const SendPtr&, Verdict&&)>;

  TopicSender(std::string topic, Session& session, Outlets& outlets, const ProducerOptions& options, Answer answer);

  // What is added within one task of the loop leaves together.
  void Add(SendPtr send);
  // Sends with a message group enter here instead.
  MessageGroups& groups() { return groups_; }
  // Why the send has no answer yet.
  Status Obstacle(const PendingSend& send);

 private:
  struct Flight {
    Lane& lane;
    Lane::Track track;
    Place to;
    Instant begun;
    uint64_t generation;
    bool has_left_route;  // the lane's shard, when the flight began
    Sends sends;
  };

  void AddAt(SendPtr send, Instant time);
  void Advance();
  void AskForRoute();
  void Follow(std::shared_ptr<const Route> route);
  void PlaceAll();
  Lane* HomeOf(std::string_view message_group) const;
  Result<Lane*> Choose(const PendingSend& send, Instant now);
  Result<Lane*> Balance(const PendingSend& send, Instant now);
  static Lane::Track TrackOf(const PendingSend& send);
  Instant EndOfAttempt(const PendingSend& send, Instant now) const;
  bool Launch(Lane& lane, Lane::Track track);
  Sends NextBatch(Lane& lane, Lane::Track track, const Place& to);
  bool KnowsShardOf(const Flight& flight) const;
  void Land(const Flight& flight, std::optional<Result<Receipts>> answer);
  bool TakeRefusalOfFence(const Flight& flight, const Status& why) const;
  void Refused(const Flight& flight, const Sends& sends, const Status& why);
  bool CanRepeat(const Flight& flight, const Status& why) const;
  void Fail(const Sends& sends, const Status& why);
  bool CanGoElsewhere(const PendingSend& send) const;

  const std::string topic_;
  Session& session_;
  Outlets& outlets_;
  const ProducerOptions& options_;
  const Answer answer_;
  Balancer balancer_;
  const bool balancer_reads_;
  std::shared_ptr<const Route> route_;
  std::map<std::string, Lane> lanes_;  // of every shard that a route has named
  std::vector<Lane*> writable_;
  MessageGroups groups_{options_, std::bind_front(&TopicSender::AddAt, this)};
  // Sends with a message group carry it, so that an attempt which we have given up is not stored after later ones.
  Fence fence_;
  Sends unplaced_;
  bool is_scheduled_ = false, is_asking_ = false;
  std::vector<Lane*> candidates_;  // of Balance(); members only to keep their memory
  std::vector<ShardLoad> loads_;
  ReceivedMessage restored_;
};

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_PRODUCER_TOPIC_SENDER_H_
