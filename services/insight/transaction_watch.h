#ifndef FULMAR_INSIGHT_TRANSACTION_WATCH_H_
#define FULMAR_INSIGHT_TRANSACTION_WATCH_H_

#include <optional>

#include "absl/time/time.h"
#include "services/broker/api/shard.h"
#include "services/common/monitoring/metrics.h"
#include "services/insight/reports.h"

namespace fulmar::insight {

// Knows the open transaction of a shard that has waited longest for its check, and shows it as a metric. A check is
// overdue only while there is no producer to ask, and such a transaction is never parked.
// Borrows: the metrics. Threads: one at a time.
class TransactionWatch {
 public:
  explicit TransactionWatch(common::Metrics& metrics) : metrics_(metrics) {}

  // Asks the shard for what Take() needs.
  static broker::ListTransactionsCommand Question();
  void Take(const broker::TransactionList& answer, absl::Time now);
  const std::optional<v1::OverdueTransaction>& overdue() const { return overdue_; }

 private:
  common::Metrics& metrics_;
  std::optional<v1::OverdueTransaction> overdue_;
};

}  // namespace fulmar::insight

#endif  // FULMAR_INSIGHT_TRANSACTION_WATCH_H_
