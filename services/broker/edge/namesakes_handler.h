#ifndef FULMAR_BROKER_EDGE_NAMESAKES_HANDLER_H_
#define FULMAR_BROKER_EDGE_NAMESAKES_HANDLER_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/synchronization/mutex.h"
#include "services/broker/api/transaction.h"
#include "services/v2/telemetry_handler.h"

namespace fulmar::broker {

// The shard asks a client id about a transaction, but an application can give one id to several C++ clients. This class
// decides which of these namesakes get the question, and when the id has said "roll back".
// Threads: any.
class Namesakes {
 public:
  using Stream = v2edge::TelemetryHandler::OpenStream;

  // Returns those of an id's streams that are to be asked: the producers of the topic, or only the sender among them.
  std::vector<Stream> Choose(std::vector<Stream> streams, const OrphanedTransaction& question);
  // A checker has said "roll back". Returns whether all that were asked with it have said so too.
  bool AllRollBack(const std::string& transaction_id, const v2edge::CallInfo& checker);

 private:
  using Question = std::pair<std::string, std::string>;  // the ids of transaction and client
  static constexpr size_t kMaxQuestions = 10'000;        // the answers to older ones have come long ago

  void AwaitAnswers(const Question& name, const std::vector<Stream>& asked);

  absl::Mutex mutex_;
  // For each question that went to several streams, the connections that have not said "roll back".
  absl::flat_hash_map<Question, std::multiset<uint64_t>> undecided_ ABSL_GUARDED_BY(mutex_);
  std::deque<Question> oldest_first_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_EDGE_NAMESAKES_HANDLER_H_
