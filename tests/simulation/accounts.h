#ifndef FULMAR_TESTS_SIMULATION_ACCOUNTS_H_
#define FULMAR_TESTS_SIMULATION_ACCOUNTS_H_

#include <compare>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>

#include "absl/time/time.h"
#include "services/index/balance.h"
#include "tests/simulation/growing_cluster.h"

namespace fulmar::simulation {

// A model's own balance of each subscription. It books what clients and operators did. If the server ends a message by
// itself, the model must know a reason for that: no filter takes it, its time to live is over, or its topic was full.
// Apart from resets, only a subscription that has skipped messages may offer any again.
class Accounts {
 public:
  struct Place {
    size_t shard = 0;
    int32_t queue = 0;
    int64_t offset = 0;
    auto operator<=>(const Place&) const = default;
  };
  using Pair = std::pair<std::string, std::string>;  // group, topic
  // Whether a filter that must count takes this tag.
  using IsWanted = std::function<bool(const Pair&, char tag)>;

  Accounts(GrowingCluster& cluster, IsWanted is_wanted) : cluster_(cluster), is_wanted_(std::move(is_wanted)) {}

  void AddTopic(const std::string& topic, absl::Duration time_to_live) { topics_[topic].time_to_live = time_to_live; }
  void Stored(const std::string& topic, const Place& place, char tag);
  // From the oldest message that the topic has. Nothing happens if the group has subscribed before.
  void Subscribed(const Pair& pair);
  bool IsSubscribed(const Pair& pair) const { return books_.contains(pair); }
  // Nothing happens if the message has ended before.
  void Ended(const Pair& pair, const Place& place, index::Outcome how);
  void ResetToBeginning(const Pair& pair);
  void ResetToEnd(const Pair& pair);
  size_t Waiting(const Pair& pair) const { return books_.at(pair).waiting.size(); }

  // Compares with what the shards say of the group. Returns the first difference, or nothing.
  std::string Compare(const std::string& group);
  // Of all subscriptions.
  index::Outcomes Ends() const;

 private:
  struct Message {
    char tag = 0;
    absl::Time stored;
    bool is_gone = false;
  };
  struct Topic {
    absl::Duration time_to_live;
    std::map<Place, Message> messages;
  };
  struct Book {
    int64_t offered = 0;
    std::set<Place> waiting;
    index::Outcomes ended;
  };
  void Offer(Book& book, const Place& place) { book.offered += book.waiting.insert(place).second ? 1 : 0; }
  bool HasExpired(const std::string& topic, const Place& place) const;
  void NoteWhatIsGone(const std::string& topic, size_t shard, const broker::GroupQueueState& queue);
  bool HasEndedAtServer(const Pair& pair, const Place& place);
  // Books what a filter that has come has brought back. Returns how many of these messages have already ended again.
  int64_t OfferSkipped(const Pair& pair, Book& book, const index::Balance& said);
  std::string Compare(const Pair& pair, Book& book, const index::Balance& said);

  GrowingCluster& cluster_;
  IsWanted is_wanted_;
  std::map<std::string, Topic> topics_;
  std::map<Pair, Book> books_;
};

}  // namespace fulmar::simulation

#endif  // FULMAR_TESTS_SIMULATION_ACCOUNTS_H_
