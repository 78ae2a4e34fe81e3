#ifndef FULMAR_BROKER_AUTO_RENEW_H_
#define FULMAR_BROKER_AUTO_RENEW_H_

#include <algorithm>
#include <cstdint>
#include <optional>

#include "services/broker/queue/delivered_batches.h"
#include "services/broker/queue/group_queue.h"
#include "services/broker/api/shard_options.h"

namespace fulmar::broker {

// Clients that ask for auto_renew never renew by themselves: the server keeps their message invisible as long as they live, at most
// for a limit, and takes it back soon after they are gone (RetryTimes::ClientsGone). Nothing runs per message while it is out: the
// decision is taken when its invisible time would end.
//
// A message is renewed over a restart of the server, too, if its client surely has it: the client has asked for more since. Progress says so
// (DeliveredBatches::Received). Any other may have been lost with the answer that held it; it comes again after the restart. To learn it in time, each delivery
// that is still out after half a second is looked at, then less and less often. The outcome of such a delivery costs a write of its own (Acknowledgements), so only long works get this protection.
class AutoRenew {
 public:
  explicit AutoRenew(const ShardOptions& options)
      : period_ms_(absl::ToInt64Milliseconds(options.auto_renew_invisible)),
        limit_ms_(absl::ToInt64Milliseconds(options.auto_renew_limit)) {}

  // When to look at a delivery of now. One without a name (DeliveredBatches) says to no later leader whose it is.
  int64_t FirstLook(uint64_t batch, int64_t now_ms) const {
    return now_ms + (batch == 0 || DeliveredBatches::IsOfStream(batch) ? period_ms_ : std::min(kFirstLookMs, period_ms_));
  }

  // The time to look at `flight` has come. The next one, or nothing: it goes back.
  std::optional<int64_t> Renew(const Flight& flight, bool client_alive, int64_t now_ms) const {
    if (!flight.auto_renew || !client_alive || flight.state != Flight::State::kOut) return std::nullopt;
    const int64_t first_end_ms = flight.since_ms + period_ms_, age_ms = now_ms - flight.since_ms;
    if (now_ms < first_end_ms && !DeliveredBatches::IsReceived(flight.batch)) return std::min(first_end_ms, now_ms + std::max(kFirstLookMs, age_ms));
    if (flight.in_doubt) return std::nullopt;
    const int64_t limit_ms = flight.since_ms + int64_t{flight.kept_s} * 1000 + limit_ms_;
    if (now_ms >= limit_ms) return std::nullopt;
    return std::min(now_ms + period_ms_, limit_ms);
  }

 private:
  static constexpr int64_t kFirstLookMs = 500;
  const int64_t period_ms_, limit_ms_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_AUTO_RENEW_H_
