#include "services/fulmar/process/rpc_rights.h"

#include <algorithm>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"

namespace fulmar {
namespace {

using security::Need;

struct Row {
  std::string_view service;
  Need need;
  std::string_view methods;  // with a blank between two
};

constexpr Row kRows[] = {
    {"apache.rocketmq.v2.MessagingService", Need::kPub, "SendMessage EndTransaction RecallMessage"},
    {"apache.rocketmq.v2.MessagingService", Need::kRoute, "QueryRoute"},
    {"apache.rocketmq.v2.MessagingService", Need::kConsume,
     "QueryAssignment ReceiveMessage AckMessage ChangeInvisibleDuration ForwardMessageToDeadLetterQueue PullMessage "
     "UpdateOffset "
     "GetOffset QueryOffset SyncLiteSubscription"},
    {"apache.rocketmq.v2.MessagingService", Need::kKnown, "Telemetry Heartbeat NotifyClientTermination"},
    {"fulmar.stream.v1.StreamService", Need::kPub, "Publish"},
    {"fulmar.stream.v1.StreamService", Need::kConsume, "Consume"},
    {"fulmar.messages.v1.MessageService", Need::kKnown, "Send Receive Acknowledge ChangeInvisibleTime EndTransaction"},
    {"fulmar.ledger.v1.LedgerService", Need::kGroup, "Begin Complete Abandon Get"},
    {"fulmar.admin.v1.AdminService", Need::kViewOwn,
     "ListTopics DescribeTopic ListGroups DescribeGroup ListTransactions FindMessages TraceMessage GetClusterStatus "
     "ListSubscriptions ListDeleted"},
    {"fulmar.admin.v1.AdminService", Need::kView, "ListReplicas"},
    {"fulmar.admin.v1.AdminService", Need::kManage,
     "CreateTopic UpdateTopic DeleteTopic CreateGroup UpdateGroup DeleteGroup ResetGroupOffset CreateSubscription "
     "DeleteSubscription SetSubscriptionFilters Undelete Purge SettleDeliveries RetryDeadLetters "
     "PreviewRetryDeadLetters RedriveDeadLetters PreviewRedriveDeadLetters DismissDeadLetters"},
    {"fulmar.admin.v1.AdminService", Need::kAdmin,
     "ResolveTransaction ChangeReplicas TransferLeader DrainShard DrainNode SetLogLevel AcceptLoss FinalizeCluster "
     "ResumeRetention DisconnectClient"},
    {"fulmar.admin.v1.InsightService", Need::kViewOwn,
     "GetHealth RankTopics RankGroups ExplainTopic ExplainGroup GetHistory PreviewReset SearchMessages SearchTraces "
     "SearchTransactions GetDefinitionsFile ListDeliveries ListClients ListChannels"},
    {"fulmar.admin.v1.InsightService", Need::kAdmin, "GetAccess"},
    {"fulmar.admin.v1.InsightService", Need::kKnown, "GetCaller"},
    {"fulmar.admin.v1.ShardReportService", Need::kService, "Report"},
    {"fulmar.admin.v1.AdminService", Need::kService, "ForwardRetry"},
    {"apache.rocketmq.v2.Admin", Need::kAdmin,
     "ChangeLogLevel DescribeTopicStatus ListSubscription DescribeSubscription DeleteSubscription "
     "DescribeGroupAccumulation ListConsumerConnection "
     "ResetGroupOffset QueryMessage PrintThreadStackTrace VerifyMessage AdminSendMessage GetConsumerRunningInfo "
     "GetTopicRoute QueryTimeSpan "
     "GetProxyRuntimeStats"},
    {"fulmar.registry.v1.RegistryService", Need::kService, "Announce WatchRoutes"},
    {"fulmar.classic.v1.Lines", Need::kService, "Connect"},
    {"fulmar.offset.v1.OffsetService", Need::kService,
     "Claim WriteProgress RenewClaim HasCaughtUp TakeBackDefinitions EnsureTopic UpdateTopic ReportHolder DrainShard "
     "DeleteTopic GetTopic ListTopics ReadGroupProgress "
     "EnsureGroup UpdateGroup DeleteGroup "
     "GetGroup ListGroups WatchDefinitions PutSubscription ListSubscriptions RaiseFormat"},
    {"fulmar.offset.v1.OffsetService", Need::kService, "AcceptLoss ListDeleted Undelete Purge"},
    {"fulmar.members.v1.MemberService", Need::kService, "Exchange Echo"},
    {"fulmar.members.v1.MemberAdminService", Need::kAdmin, "ForgetRegistry"},
    {"fulmar.members.v1.FenceService", Need::kService, "Fence"},
    {"fulmar.replication.v1.Replication", Need::kService, "Carry"},
    {"grpc.health.v1.Health", Need::kNothing, "Check Watch"},
    {"grpc.reflection.v1.ServerReflection", Need::kNothing, "ServerReflectionInfo"},
    {"grpc.reflection.v1alpha.ServerReflection", Need::kNothing, "ServerReflectionInfo"},
};

std::string_view Describe(Need need) {
  switch (need) {
    case Need::kNothing:
      return "none: open to everybody";
    case Need::kKnown:
      return "to be a user; for what the request names, the rights on it";
    case Need::kPub:
      return "`pub` on the topic";
    case Need::kRoute:
      return "`pub` or `sub` on the topic";
    case Need::kGroup:
      return "`groups` with the group";
    case Need::kConsume:
      return "`sub` on the topic and `groups` with the group; without a group in the request, with any";
    case Need::kView:
      return "`admin` or `view`";
    case Need::kViewOwn:
      return "`admin`, `view`, or `manage` for its own topics and groups; without `admin`, messages need `sub`";
    case Need::kManage:
      return "`admin`, or `manage` with the topic or group";
    case Need::kAdmin:
      return "`admin`";
    case Need::kService:
      break;
  }
  return "`service`";
}

}  // namespace

std::optional<Need> NeedOf(std::string_view path) {
  const size_t slash = path.rfind('/');
  if (slash == path.npos || slash == 0) return std::nullopt;
  const std::string_view service = path.substr(1, slash - 1), method = path.substr(slash + 1);
  for (const Row& row : kRows) {
    const std::vector<std::string> methods = absl::StrSplit(row.methods, ' ');
    if (row.service == service && std::find(methods.begin(), methods.end(), method) != methods.end()) return row.need;
  }
  return std::nullopt;
}

std::string RightsMarkdown() {
  std::string out = "| service | RPCs | right |\n|---|---|---|\n";
  for (const Row& row : kRows) {
    const std::vector<std::string> methods = absl::StrSplit(row.methods, ' ');
    absl::StrAppend(&out, "| `", row.service, "` | ", absl::StrJoin(methods, ", "), " | ", Describe(row.need), " |\n");
  }
  return out;
}

}  // namespace fulmar
