#ifndef FULMAR_INSIGHT_INSIGHT_HANDLER_H_
#define FULMAR_INSIGHT_INSIGHT_HANDLER_H_

#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "services/admin/cluster_survey.h"
#include "services/admin/team_guard.h"
#include "services/common/grpc/rpc_service.h"
#include "services/common/security/access_control.h"
#include "services/common/system/clock.h"
#include "services/common/threads/executor.h"
#include "services/insight/reports.h"
#include "services/insight/summary.h"

namespace fulmar::insight {

// fulmar.admin.v1.InsightService: asks the shards, and makes one answer of their reports.
// Borrows: Env. Threads: calls begin on "data-plane"; everything that grows with the number of topics runs on
// `executor`.
class InsightHandler final : public common::RpcService {
 public:
  using Guard = admin::TeamGuard;
  struct Env {
    ReportSource& shards;
    admin::ClusterSurvey& survey;
    index::DefinitionStore& definitions;
    security::AccessControl& access;
    common::Executor& executor;
    common::Clock& clock;
  };
  explicit InsightHandler(Env env);

 private:
  using Call = common::UnaryCall;
  using UseSummary = std::function<void(const absl::StatusOr<Summary>&)>;

  void GetHealth(Call* call, const v1::GetHealthRequest* request, v1::GetHealthResponse* response);
  void RankTopics(Call* call, const v1::RankRequest* request, v1::RankTopicsResponse* response);
  void RankGroups(Call* call, const v1::RankRequest* request, v1::RankGroupsResponse* response);
  void ExplainTopic(Call* call, const v1::ExplainRequest* request, v1::ExplainTopicResponse* response);
  void ExplainGroup(Call* call, const v1::ExplainRequest* request, v1::ExplainGroupResponse* response);
  void GetHistory(Call* call, const v1::GetHistoryRequest* request, v1::GetHistoryResponse* response);
  void PreviewReset(Call* call, const v1::ResetGroupOffsetRequest* request, v1::PreviewResetResponse* response);
  void ListDeliveries(Call* call, const v1::ListDeliveriesRequest* request, v1::ListDeliveriesResponse* response);
  void ListClients(Call* call, const v1::ListClientsRequest* request, v1::ListClientsResponse* response);
  void ListChannels(Call* call, const v1::ListChannelsRequest* request, v1::ListChannelsResponse* response);
  void SearchMessages(Call* call, const v1::SearchMessagesRequest* request, v1::SearchMessagesResponse* response);
  void SearchTraces(Call* call, const v1::TraceMessageRequest* request, v1::SearchTracesResponse* response);
  void SearchTransactions(Call* call, const v1::ListTransactionsRequest* request,
                          v1::SearchTransactionsResponse* response);
  void GetDefinitionsFile(Call* call, const v1::GetDefinitionsFileRequest* request,
                          v1::GetDefinitionsFileResponse* response);
  void GetAccess(Call* call, const v1::GetAccessRequest* request, v1::GetAccessResponse* response);
  void GetCaller(Call* call, const v1::GetCallerRequest* request, v1::GetCallerResponse* response);

  // The further steps of GetHealth(), each of which calls the next. Only their groups show how archives are.
  void LookAtMessages(Call* call, const absl::StatusOr<Summary>& summary, v1::GetHealthResponse* response);
  void LookAtArchives(Call* call, std::vector<std::string> groups, v1::GetHealthResponse* response);

  // Runs `fill` on the executor and finishes the call.
  void AnswerFromReports(Call* call, v1::ShardQuestion question, MissingShards* missing,
                         std::function<void(Reports&)> fill);
  // `groups` are a part of the response. Those that are refused get that as their first cause.
  void FinishWithRefusals(Call* call, std::vector<v1::GroupFigures*> groups);
  // A team gets only its own part.
  void WithSummary(Call* call, UseSummary use);
  void RenewSummary();
  void KeepSummary(absl::StatusOr<Summary> summary);
  void AnswerWaiting();

  // A callback for any thread, which runs `done` on the executor.
  template <class T>
  index::Done<T> OnExecutor(index::Done<T> done) {
    return [this, done = std::move(done)](absl::StatusOr<T> result) mutable {
      env_.executor.Post(
          [done = std::move(done), result = std::move(result)]() mutable { std::move(done)(std::move(result)); });
    };
  }

  const Env env_;
  // Of the executor. All consoles share one summary.
  absl::StatusOr<Summary> summary_;
  std::vector<UseSummary> waiting_;
};

}  // namespace fulmar::insight

#endif  // FULMAR_INSIGHT_INSIGHT_HANDLER_H_
