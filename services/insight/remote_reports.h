#ifndef FULMAR_INSIGHT_REMOTE_REPORTS_H_
#define FULMAR_INSIGHT_REMOTE_REPORTS_H_

#include <utility>

#include "services/admin/cluster_survey.h"
#include "services/admin/shard_leaders.h"
#include "services/insight/reports.h"

namespace fulmar::insight {

// A registry's source: it asks the leaders of all shards that a question concerns, at the same time.
// Borrows: the clients, the table and the survey. Threads: any; the destructor not on "data-plane".
class RemoteReports final : public ReportSource {
 public:
  RemoteReports(common::RpcClients& clients, const registry::RouteTable& table, admin::ClusterSurvey& survey,
                admin::ShardLeaders::MakeChannel make_channel)
      : survey_(survey), leaders_(clients, table, std::move(make_channel), "fulmar.admin.v1.ShardReportService") {}

  void AskFor(std::stop_token caller_gone, const v1::ShardQuestion& question, index::Done<Reports> done) override;

 private:
  admin::ClusterSurvey& survey_;
  admin::ShardLeaders leaders_;
};

}  // namespace fulmar::insight

#endif  // FULMAR_INSIGHT_REMOTE_REPORTS_H_
