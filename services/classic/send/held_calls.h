#ifndef FULMAR_CLASSIC_HELD_CALLS_H_
#define FULMAR_CLASSIC_HELD_CALLS_H_

#include <cstdint>
#include <deque>
#include <string>

#include "absl/container/flat_hash_map.h"
#include "services/broker/api/transaction.h"
#include "services/classic/base/calls.h"
#include "services/classic/base/clients.h"

namespace fulmar::classic {

// What ends a half message: its topic and the transaction id that the shard has given. Classic clients say only its
// number, and their answer cannot be told that it was not understood. So a number that is not known here (the server
// was restarted, or too many came after it) ends nothing, and the shard asks the producer again, which makes it known.
class HalfMessages {
 public:
  static constexpr size_t kMost = 100'000;
  struct Half {
    std::string topic, transaction_id;
  };

  void Add(int64_t number, Half half);
  // Null: not known.
  const Half* Find(int64_t number) const;

 private:
  absl::flat_hash_map<int64_t, Half> halves_;
  std::deque<int64_t> order_;
};

// END_TRANSACTION and RECALL_MESSAGE. `halves` is filled by whoever sends half messages.
void AddHeldCalls(Calls& calls, HalfMessages& halves);

// Asks a classic client for the end of a half message. `taken` is told whether somebody was asked: the client is here,
// and its producer group is the one that has sent the message. On the loop.
void AskClassicProducer(const Calls& calls, const Clients& clients, HalfMessages& halves, const std::string& client_id,
                        const broker::OrphanedTransaction& question, absl::AnyInvocable<void(bool taken) &&> taken);

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_HELD_CALLS_H_
