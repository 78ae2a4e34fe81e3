#ifndef FULMAR_BROKER_EDGE_MESSAGING_HANDLER_H_
#define FULMAR_BROKER_EDGE_MESSAGING_HANDLER_H_

#include <atomic>
#include <memory>
#include <string>

#include "absl/time/time.h"
#include "apache/rocketmq/v2/service.pb.h"
#include "services/broker/edge/data_plane.h"
#include "services/broker/edge/hot_calls_handler.h"
#include "services/broker/edge/namesakes_handler.h"
#include "services/broker/edge/question_turns.h"
#include "services/broker/edge/route_handler.h"
#include "services/broker/edge/shard_routes.h"
#include "services/broker/edge/unary_reply_handler.h"
#include "services/broker/api/shard.h"
#include "services/common/system/clock.h"
#include "services/common/grpc/grpc_server.h"
#include "services/registry/route_source.h"
#include "services/v2/messaging_service_handler.h"
#include "services/v2/rpc_metrics.h"
#include "services/v2/settings_convert.h"
#include "services/v2/telemetry_handler.h"

namespace fulmar::broker {

namespace pb = ::apache::rocketmq::v2;

struct MessagingOptions {
  DataPlaneOptions data_plane;
  v2edge::SettingsOptions settings;
  ShardRoutes::Options routes;  // for answers without a RouteSource
  absl::Duration policy_period = absl::Seconds(5);  // how often it looks whether consumers are to be told another retry policy
};

// The MessagingService in front of one shard.
//   QueryRoute, QueryAssignment: RouteHandler.
//   SendMessage, ReceiveMessage, AckMessage: raw, on the loop of their connection, see DataPlane.
//   All others: generated messages on the first loop, as an RpcService.
// Every call is answered exactly once, by the status of the protocol.
// Borrows: everything given; all outlive it, and it outlives the server's Shutdown().
class MessagingHandler final : public v2edge::MessagingService, private v2edge::TelemetryHost {
 public:
  // `routes` null: the shard answers for itself. The service is added to `server` here.
  MessagingHandler(MessagingOptions options, Shard& shard, registry::RouteSource* routes, common::GrpcServer& server, common::Clock& clock,
                   v2edge::RpcMetrics& metrics);
  ~MessagingHandler() override;

  // Before the shard stops: ends the telemetry streams and answers what only waits for a delay.
  void Stop();

  v2edge::TelemetryHandler& telemetry() { return telemetry_; }
  FilterCache& filters() { return data_planes_.first().filters(); }
  // Asks clients by their telemetry streams. The shard has it already; for whoever puts something in front of it.
  broker::AskProducer Asker();

  void Heartbeat(common::UnaryCall*, const pb::HeartbeatRequest*, pb::HeartbeatResponse*);
  void Telemetry(common::ServerCall*);
  void NotifyClientTermination(common::UnaryCall*, const pb::NotifyClientTerminationRequest*, pb::NotifyClientTerminationResponse*);
  void ChangeInvisibleDuration(common::UnaryCall*, const pb::ChangeInvisibleDurationRequest*, pb::ChangeInvisibleDurationResponse*);
  void ForwardMessageToDeadLetterQueue(common::UnaryCall*, const pb::ForwardMessageToDeadLetterQueueRequest*, pb::ForwardMessageToDeadLetterQueueResponse*);
  void PullMessage(common::ServerCall*, const pb::PullMessageRequest*);
  void UpdateOffset(common::UnaryCall*, const pb::UpdateOffsetRequest*, pb::UpdateOffsetResponse*);
  void GetOffset(common::UnaryCall*, const pb::GetOffsetRequest*, pb::GetOffsetResponse*);
  void QueryOffset(common::UnaryCall*, const pb::QueryOffsetRequest*, pb::QueryOffsetResponse*);
  void EndTransaction(common::UnaryCall*, const pb::EndTransactionRequest*, pb::EndTransactionResponse*);
  void RecallMessage(common::UnaryCall*, const pb::RecallMessageRequest*, pb::RecallMessageResponse*);
  void SyncLiteSubscription(common::UnaryCall*, const pb::SyncLiteSubscriptionRequest*, pb::SyncLiteSubscriptionResponse*);

 private:
  // The one that runs the caller.
  common::EventLoop& loop() const { return server_.loops().here(); }
  void TellNewPoliciesLater();
  void TellQuestionTurns(void (QuestionTurns::*event)(const v2edge::CallInfo&), const v2edge::CallInfo& call);
  absl::Status CheckFilter(int32_t type, std::string_view expression) override;
  void ResolveConsumer(const v2edge::CallInfo& call, std::string group, std::vector<std::string> topics,
                       absl::AnyInvocable<void(absl::StatusOr<index::GroupDefinition>) &&> done) override;
  void ResolveGroup(std::string group, index::MayCreate may_create, absl::AnyInvocable<void(absl::StatusOr<index::GroupDefinition>) &&> done) override;
  void RefusedSettings(const v2edge::CallInfo& call, const std::string& group, const absl::Status& why) override;
  void StreamOpened(const v2edge::CallInfo& call) override;
  void StreamEnded(const v2edge::CallInfo& call) override;
  void FiltersBy(const v2edge::CallInfo& call, const std::string& group, std::string topic, int32_t type, std::string_view expression) override;
  void ClientSeen(const v2edge::CallInfo& call, const std::string& group) override;
  void ProducesTo(const v2edge::CallInfo& call, std::vector<std::string> topics) override;
  void AskInTurn(const std::string& client_id, OrphanedTransaction question, absl::AnyInvocable<void(bool) &&> done);
  void AskProducer(const std::string& client_id, const OrphanedTransaction& question, absl::AnyInvocable<void(bool) &&> done);

  template <class Response>
  UnaryReply<Response> ReplyTo(common::UnaryCall* call, Response* response, const char* rpc) {
    return {call, response, metrics_.Of(rpc), clock_, loop()};
  }

  const MessagingOptions options_;
  Shard& shard_;
  ShardRoutes shard_routes_;
  RouteHandler routes_;
  common::GrpcServer& server_;
  common::Clock& clock_;
  v2edge::RpcMetrics& metrics_;
  common::PerLoop<DataPlane> data_planes_;
  QuestionTurns question_turns_{server_.data_plane()};  // of the first loop
  Namesakes namesakes_;
  v2edge::TelemetryHandler telemetry_;
  std::atomic<bool> stopping_ = false;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_EDGE_MESSAGING_HANDLER_H_
