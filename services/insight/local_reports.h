#ifndef FULMAR_INSIGHT_LOCAL_REPORTS_H_
#define FULMAR_INSIGHT_LOCAL_REPORTS_H_

#include <cstddef>
#include <functional>
#include <string>

#include "services/admin/admin_local_handler.h"
#include "services/common/grpc/rpc_service.h"
#include "services/common/system/clock.h"
#include "services/common/threads/executor.h"
#include "services/insight/client_list.h"
#include "services/insight/course_watch.h"
#include "services/insight/front_watch.h"
#include "services/insight/history.h"
#include "services/insight/loss_counts.h"
#include "services/insight/meters.h"
#include "services/insight/reports.h"
#include "services/insight/snapshot.h"
#include "services/insight/transaction_watch.h"

namespace fulmar::insight {

// Answers questions about the shard of this process, also those of registries, and samples it every five seconds.
// Owns: rates and history, which only `executor` touches. Borrows: Env. After Start(), the executor must stop before
// this is destroyed.
class LocalReports final : public ReportSource, public common::RpcService {
 public:
  struct Env {
    broker::Shard& shard;
    admin::LocalAdminView& view;
    const LossCounts& losses;
    common::Executor& executor;
    common::Clock& clock;
    common::Metrics& metrics;
    ListConnections connections;
  };
  struct Options {
    std::string shard;
    size_t max_series = 0;
    index::RateQuota topic_quota, group_quota;  // the server's defaults
  };
  LocalReports(Options options, Env env);

  void Start() { Sample(); }
  void AskFor(std::stop_token caller_gone, const v1::ShardQuestion& question, index::Done<Reports> done) override;

 private:
  using Done = index::Done<v1::ShardReport>;

  void Sample();
  void LookAtTransactions();
  void Report(common::UnaryCall* call, const v1::ShardQuestion* question, v1::ShardReport* report);
  void Answer(const v1::ShardQuestion& question, std::stop_token caller_gone, Done done);
  void AboutEverything(Done done);
  void AboutTopic(const std::string& name, Done done);
  void AboutGroup(const std::string& name, Done done);
  void AboutHistory(const v1::GetHistoryRequest& request, Done done);
  void AboutReset(const v1::ResetGroupOffsetRequest& request, Done done);
  void AboutChannels(const v1::ListChannelsRequest& request, Done done);
  void AboutDeliveries(const v1::ListDeliveriesRequest& request, Done done);
  void AboutClients(const v1::ListClientsRequest& request, Done done);
  void AboutMessages(const v1::SearchMessagesRequest& request, std::stop_token caller_gone, Done done);
  // Returns a callback that adds the rows of the topic or group `name` to a report, and passes that on to `done`.
  Done WithRows(decltype(&TakeSnapshotOfTopic) take, std::string name, Done done);
  // The same for the losses and the default quota of what `question` is about.
  Done WithLosses(const v1::ShardQuestion& question, Done done);
  void AddRows(const Snapshot& snapshot, v1::ShardReport& report) const;
  v1::Reading ToProto(const Inspector::GroupRow& group, const Inspector::Reading& reading) const;
  bool IsThrottled(const Inspector::GroupRow& group, const Inspector::Reading& reading) const;
  // Whether anything but the pace of its consumers keeps the group from finishing messages.
  bool IsHeldUp(const Inspector::GroupRow& group, const Inspector::Reading& reading) const;
  void AddFronts(const std::string& group, const Inspector::Reading& reading, v1::Reading& out) const;

  const Options options_;
  const Env env_;
  Meters meters_;
  FrontWatch fronts_;
  CourseWatch courses_;
  TransactionWatch transactions_{env_.metrics};
  History history_;
};

}  // namespace fulmar::insight

#endif  // FULMAR_INSIGHT_LOCAL_REPORTS_H_
