#ifndef FULMAR_FULMAR_OFFSET_WATCH_H_
#define FULMAR_FULMAR_OFFSET_WATCH_H_

#include <functional>
#include <memory>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/synchronization/mutex.h"
#include "fulmar/admin/v1/admin.pb.h"
#include "services/common/monitoring/metrics.h"
#include "services/common/threads/executor.h"
#include "services/fulmar/nodes/nodes.h"
#include "services/offset/offset_core.h"

namespace fulmar {

// What the offset service counts, as metrics. Threads: one.
class OffsetMetrics {
 public:
  explicit OffsetMetrics(common::Metrics& metrics);
  void Show(const offset::OffsetStatus& status);

 private:
  common::Gauge& awaited_shards_;
  common::Gauge& lost_logs_;
  common::Gauge& set_aside_;
  common::Gauge& entries_;
  common::Counter& started_;
  common::Counter& held_;
  common::Counter& repeated_;
  common::Counter& completed_;
  common::Counter& abandoned_;
  common::Counter& expired_;
  common::Counter& refused_begins_;
  common::Counter& refused_;
};

// Adds what the leader knows about losses of data to the service's row in the cluster's status.
void AddLosses(const offset::OffsetStatus& status, admin::v1::ServiceStatus& row);

// Looks at the offset service once a second, more often while it does not serve: health, metrics.
// Borrows: everything given, until Stop() has returned. Threads: Start() and Stop() from one; the rest on `control`.
class OffsetWatch : public std::enable_shared_from_this<OffsetWatch> {
 public:
  // `on_health` with each look.
  OffsetWatch(common::Executor& control, OffsetNode& node, common::Metrics& metrics, std::function<void(const absl::Status&)> on_health)
      : control_(control), node_(node), metrics_(metrics), on_health_(std::move(on_health)) {}
  void Start() { Look(); }
  void Stop();
  // For a caller that knows that the health has changed. Any thread.
  void LookOnceMore() { Ask(&OffsetWatch::Show); }
  // As of the last look. Any thread.
  absl::Status health() const;
  offset::OffsetStatus last_status() const;

 private:
  void Look() { Ask(&OffsetWatch::Seen); }
  // `then` gets the status on `control`, unless the watch has stopped.
  void Ask(void (OffsetWatch::*then)(const offset::OffsetStatus&));
  void Show(const offset::OffsetStatus& status);
  void Seen(const offset::OffsetStatus& status);

  common::Executor& control_;
  OffsetNode& node_;
  OffsetMetrics metrics_;
  const std::function<void(const absl::Status&)> on_health_;
  bool stopped_ = false;  // on the control thread
  mutable absl::Mutex mutex_;
  absl::Status health_ ABSL_GUARDED_BY(mutex_) = absl::UnavailableError("starting");
  offset::OffsetStatus last_status_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace fulmar

#endif  // FULMAR_FULMAR_OFFSET_WATCH_H_
