#ifndef FULMAR_BROKER_TRANSACTION_LISTS_H_
#define FULMAR_BROKER_TRANSACTION_LISTS_H_

#include <cstddef>
#include <cstdint>
#include <memory>

#include "absl/container/btree_map.h"
#include "services/broker/base/shard_context.h"
#include "services/broker/state/held_messages.h"
#include "services/broker/api/transaction.h"

namespace fulmar::broker {

// Lists half messages that wait for their end, for people: looking changes nothing, and never holds up messages.
class TransactionLists {
 public:
  explicit TransactionLists(ShardContext& context) : context_(context) {}
  static constexpr size_t kMaxRunning = 8;
  static constexpr int32_t kMaxListed = 1000;

  // A page ends early when it read many bytes or passed over many others; `next` says where to go on. Errors: TooManyRequests (kMaxRunning).
  void List(ListTransactionsCommand command, Done<TransactionList> done);
  void EndAll(const absl::Status& why);

 private:
  struct Listing;
  // Goes through a slice of the index, and reads those that are wanted together.
  void Continue(uint64_t id);
  // Adds a row, which is complete when its record has been read.
  void Show(uint64_t id, HeldDue due, const HeldState& state);
  // Answers as soon as all records are read.
  void Finish(uint64_t id);

  ShardContext& context_;
  absl::btree_map<uint64_t, std::shared_ptr<Listing>> running_;
  uint64_t last_ = 0;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_TRANSACTION_LISTS_H_
