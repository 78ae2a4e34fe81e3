#ifndef FULMAR_V2_REFUSALS_H_
#define FULMAR_V2_REFUSALS_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/synchronization/mutex.h"
#include "absl/time/time.h"
#include "services/common/monitoring/metrics.h"
#include "services/common/system/clock.h"

namespace fulmar::v2edge {

// The numbers are those of fulmar.admin.v1.Refusal.Call.
enum class CallKind : uint8_t { kSend = 1, kReceive = 2, kPrepare = 3 };

// This reason stands in place of the protocol's code, which is the same as for a full topic or a busy server.
inline constexpr std::string_view kOverQuota = "OVER_QUOTA";

// What a call wants. The names are whole ones, and empty where the call has none.
struct Wish {
  CallKind call = CallKind::kPrepare;
  std::string_view topic = {}, group = {};
};

// The sends and receives that this process has refused, in all protocols, by topic, group and reason.
//
// Each protocol reports from the place where its answers leave, and names the answers that are no refusals. So a new
// reason is counted without anybody thinking of it. Calls that succeed never come here.
//
// Refusals of one kind form a run, which ends after a quiet minute. A run is lasting once it has had refusals at three
// separate moments, because a client repeats even a single call several times at once.
//
// Memory: kMaxRows rows and their series; further ones share a row "other" for each call and reason.
// Borrows: metrics and clock. Threads: any.
class Refusals {
 public:
  static constexpr size_t kMaxRows = 200, kMaxListed = 20;
  static constexpr absl::Duration kRunEnds = absl::Minutes(1), kRowIsKept = absl::Minutes(15);
  static constexpr absl::Duration kMoment = absl::Seconds(5);
  static constexpr int kLastingMoments = 3;
  static constexpr int64_t kLastingCalls = 20;  // so many count at once, unless they are of a change of leader

  // All texts may come from outside.
  struct Refusal {
    Wish wish;
    std::string_view reason;  // from a closed set
    std::string_view error = {}, client_id = {}, user = {}, address = {};
    bool is_outage = false;  // the server is to blame, as in each change of leader
  };
  // The fields are those of fulmar.admin.v1.Refusal.
  struct Run {
    CallKind call = CallKind::kPrepare;
    std::string topic = {}, group = {}, reason = {}, client = {}, error = {};
    int64_t calls = 0;
    absl::Time first = absl::InfinitePast(), last = absl::InfinitePast();
  };

  Refusals(common::Metrics& metrics, const common::Clock& clock) : metrics_(metrics), clock_(clock) {}

  void Count(const Refusal& refusal);
  // For a connection that the server closes without an answer. `why` is an error of base/errors.h.
  void CountCut(const absl::Status& why, std::string_view address, std::string_view client_id = {});
  // Those with the most calls come first.
  std::vector<Run> Lasting() const;

 private:
  using Key = std::tuple<CallKind, std::string, std::string, std::string>;  // topic, group, reason
  struct Row {
    Run run;
    int moments = 0;
    absl::Time last_moment = absl::InfinitePast(), client_since = absl::InfinitePast();
    common::Counter* total = nullptr;
    common::Gauge* lasting = nullptr;  // null: the run is not lasting
  };

  Row& RowOf(const Refusal& refusal, absl::Time now) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void ForgetOldRows(absl::Time now) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void ShowLasting(Row& row);
  void HideLasting(Row& row);

  common::Metrics& metrics_;
  const common::Clock& clock_;
  mutable absl::Mutex mutex_;
  std::map<Key, Row> rows_ ABSL_GUARDED_BY(mutex_);
  absl::Time swept_ ABSL_GUARDED_BY(mutex_) = absl::InfinitePast();
};

// Returns `text` as printable ASCII or UTF-8, cut after about `most` bytes.
std::string ShownText(std::string_view text, size_t most);

}  // namespace fulmar::v2edge

#endif  // FULMAR_V2_REFUSALS_H_
