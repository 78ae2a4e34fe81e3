#ifndef FULMAR_BROKER_PRODUCERS_H_
#define FULMAR_BROKER_PRODUCERS_H_

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "services/broker/base/client_table.h"
#include "services/broker/held/transaction_answers.h"

namespace fulmar::broker {

// Who may be asked about the half messages of a topic: the clients that sent one there (many never name their topics in their settings), and those
// that said that they produce to it. Forgotten with the client, and by a new leader, whom the half messages themselves tell who sent them. Clients
// go by their numbers in the client table, which outlives this. A producer group of classic clients is kept like a topic, under ProducerGroupKey().
class Producers {
 public:
  explicit Producers(ClientTable& clients) : clients_(clients) {}

  // Of more than these the lowest number (for topics: the first name) is forgotten for each new one.
  static constexpr size_t kMaxOfTopic = 100, kMaxTopicsOfClient = 100;
  enum class Because { kNamedIt, kSentHalf };
  // What a client merely names is not kept when the table is full.
  void Add(uint64_t client, std::string_view topic, Because why);
  // The sender of a half message, by the ClientHash() that lies with it. False: Reachable() would leave it out.
  bool AddSender(uint64_t client_hash, std::string_view topic, uint64_t user = 0);
  void Remove(const std::vector<uint64_t>& clients);

  // Those with a stream open, by their numbers. Unless `user` is 0, only the clients of that user.
  struct Producer {
    uint64_t number = 0;
    std::string client_id;
    Because why = Because::kNamedIt;
  };
  std::vector<Producer> Reachable(std::string_view topic, uint64_t user = 0) const;
  // The hash under which the answers of this id count: `sender` if that is reachable under this id, and otherwise that of the id without a nonce.
  uint64_t HashOf(std::string_view client_id, uint64_t sender) const;
  // It is there, with a stream or without one.
  bool Alive(uint64_t client_hash) const { return clients_.NumberOf(client_hash) != 0; }
  // What these clients said of half messages of others.
  TransactionAnswers& answers() { return answers_; }
  size_t topics() const { return of_topic_.size(); }

 private:
  bool IsOf(uint64_t client, uint64_t user) const { return user == 0 || clients_.UserOf(client) == user; }
  void Erase(uint64_t client, std::string_view topic);

  ClientTable& clients_;  // counts what is kept here, too
  TransactionAnswers answers_;
  absl::btree_map<std::string, absl::btree_map<uint64_t, Because>, std::less<>> of_topic_;
  absl::btree_map<uint64_t, absl::btree_set<std::string, std::less<>>> of_client_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_PRODUCERS_H_
