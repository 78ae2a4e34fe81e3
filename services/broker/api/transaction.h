#ifndef FULMAR_BROKER_TRANSACTION_H_
#define FULMAR_BROKER_TRANSACTION_H_

#include <compare>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "services/common/base/bytes.h"

namespace fulmar::broker {

// What becomes of a half message. A producer that cannot tell yet says kUnknown, which changes nothing; kCheckAgain is an operator's.
enum class Resolution : uint8_t { kUnknown = 0, kCommit = 1, kRollback = 2, kCheckAgain = 3 };

// How classic clients name a half message: without its topic, and without a transaction id.
struct HalfByNumber {
  int64_t number = 0;
  std::function<absl::Status(const std::string& topic)> check_topic;  // whether the client may send there; runs on the shard executor
};

// A half message whose end did not come: the question to a producer of its topic.
struct OrphanedTransaction {
  std::string topic;            // whole name
  common::SharedBytes record;   // ParseMessageRecord()
  std::string transaction_id;
  uint64_t user = 0;  // CallingUser::hash() of the only user who may be asked; 0: any may
};
// Stands for a producer group of classic clients among the topics of Shard::ClientProduces(); no topic can have this name.
// `group`: ClientHash() of the group's name.
inline std::string ProducerGroupKey(uint64_t group) { return " producer group " + std::to_string(group); }

// Passes the question to a client. `done` exactly once, on any thread: whether the client's telemetry stream took it.
using AskProducer = std::function<void(const std::string& client_id, OrphanedTransaction question, absl::AnyInvocable<void(bool taken) &&> done)>;

// The order in which transactions are listed, over all shards: parked ones first, then by time.
struct TransactionPlace {
  bool undecided = false;  // else parked
  int64_t due_ms = 0;      // next check; of a parked one: when it was parked
  std::string shard;
  int64_t id = 0;
  friend auto operator<=>(const TransactionPlace&, const TransactionPlace&) = default;
};

// A half message that waits for its end.
struct OpenTransaction {
  TransactionPlace place;
  std::string topic;           // empty: deleted
  uint32_t checks = 0;         // that a producer was really asked
  common::SharedBytes record;  // ParseMessageRecord(); empty: it could not be read
  std::string transaction_id;
};
struct ListTransactionsCommand {
  std::string topic;  // empty: all
  bool parked_only = false;
  int32_t max = 100;
  std::optional<TransactionPlace> after;
};
struct TransactionList {
  std::vector<OpenTransaction> transactions;
  std::optional<TransactionPlace> next;  // there may be more behind this place
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_TRANSACTION_H_
