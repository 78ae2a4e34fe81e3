#ifndef FULMAR_BROKER_TRANSACTION_ANSWERS_H_
#define FULMAR_BROKER_TRANSACTION_ANSWERS_H_

#include <cstddef>
#include <cstdint>

#include "absl/container/btree_map.h"

namespace fulmar::broker {

// Who was asked about a half message that another client sent, and who answered "roll back". Such an answer does not
// end the message, because the client may belong to a program that knows nothing of it; it only need not be asked
// again. Kept by the leader alone: the next one asks again. Messages go by their numbers, clients by ClientHash().
class TransactionAnswers {
 public:
  // For each new answer beyond these, what is known of the oldest message is forgotten; its clients are asked again.
  static constexpr size_t kMaxKept = 100'000;

  void Asked(int64_t id, uint64_t client) { ++Get(id, client).asked; }
  void RolledBack(int64_t id, uint64_t client) { Get(id, client).rolled_back = true; }
  void Forget(int64_t id);
  void Clear();

  struct Answer {
    uint32_t asked = 0;  // questions that the client took
    bool rolled_back = false;
  };
  Answer Of(int64_t id, uint64_t client) const;
  bool AnyRolledBack(int64_t id) const;
  bool empty() const { return kept_ == 0; }
  size_t size() const { return kept_; }

 private:
  Answer& Get(int64_t id, uint64_t client);

  absl::btree_map<int64_t, absl::btree_map<uint64_t, Answer>> answers_;
  size_t kept_ = 0;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_TRANSACTION_ANSWERS_H_
