#include "services/admin/protocol_admin_handler.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/base/errors.h"
#include "services/v2/call_info.h"
#include "services/v2/status_convert.h"

namespace fulmar::admin {
namespace {

namespace pb = ::apache::rocketmq::v2;

const char* NameOf(pb::ChangeLogLevelRequest::Level level) {
  switch (level) {
    case pb::ChangeLogLevelRequest::TRACE:
    case pb::ChangeLogLevelRequest::DEBUG: return "debug";
    case pb::ChangeLogLevelRequest::WARN: return "warn";
    case pb::ChangeLogLevelRequest::ERROR: return "error";
    default: return "info";
  }
}

std::string WholeName(const pb::Resource& resource) { return v2edge::WholeName(resource.resource_namespace(), resource.name()); }

// The status of this protocol stands in the response.
template <class Response>
void Finish(common::UnaryCall* call, const absl::Status& status, Response* response) {
  v2edge::SetStatus(status, response->mutable_status());
  call->Finish(grpc::Status::OK);
}

template <class Response, class Fill>
auto AnswerProtocol(common::UnaryCall* call, Response* response, Fill fill) {
  return [call, response, fill = std::move(fill)](auto result) mutable {
    if (result.ok()) fill(*result, *response);
    Finish(call, result.status(), response);
  };
}

absl::Status NotForOneChannel() {
  return errors::NotImplemented("this call does not answer for a single lite topic; use `fulmarctl channel list`, or ListChannels of fulmar.admin.v1.InsightService");
}

using Accumulation = pb::DescribeGroupAccumulationResponse::GroupAccumulation;

void Add(const admin::v1::GroupQueueState& queue, absl::Time now, Accumulation& sum) {
  sum.set_accumulation(sum.accumulation() + queue.lag());
  sum.set_inflight_messages(sum.inflight_messages() + queue.in_flight());
  sum.set_ready_messages(sum.ready_messages() + queue.lag() - queue.in_flight() - queue.waiting_retry());
  if (!queue.has_oldest_unconsumed()) return;
  const absl::Duration delay = std::max(now - v2edge::FromProto(queue.oldest_unconsumed()), v2edge::FromProto(sum.deliver_delay_time()));
  *sum.mutable_deliver_delay_time() = v2edge::ToProto(delay);
}

absl::StatusOr<admin::v1::FindMessagesRequest> FindFrom(const pb::ListMessageRequest& request) {
  admin::v1::FindMessagesRequest find;
  find.set_topic(WholeName(request.topic()));
  switch (request.search_key_case()) {
    case pb::ListMessageRequest::kMessageId: find.set_message_id(request.message_id()); break;
    case pb::ListMessageRequest::kMessageKey: find.set_key(request.message_key()); break;
    case pb::ListMessageRequest::SEARCH_KEY_NOT_SET: break;
    default: return errors::BadRequest("messages can be found by id, key or time, not by subscription or lite topic");
  }
  if (request.search_key_case() != pb::ListMessageRequest::SEARCH_KEY_NOT_SET && find.message_id().empty() && find.key().empty()) {
    return errors::BadRequest("the message id or key to search for is empty");
  }
  if (request.page_num() > 1) return errors::BadRequest("use scroll_id for the next page, not page_num");
  if (request.has_begin_timestamp()) *find.mutable_from() = request.begin_timestamp();
  if (request.has_end_timestamp()) *find.mutable_to() = request.end_timestamp();
  find.set_max_messages(request.page_size() > 0 ? request.page_size() : request.max_message_nums());
  find.set_page(request.scroll_id());
  return find;
}

}  // namespace

ProtocolAdminHandler::ProtocolAdminHandler(index::DefinitionStore& definitions, AdminView& view, const common::Clock& clock,
                                           AdminHandler::SetLogLevelFn set_log_level)
    : RpcService("apache.rocketmq.v2.Admin", For::kAdmins), definitions_(definitions), view_(view), clock_(clock), set_log_level_(std::move(set_log_level)) {
  using Self = ProtocolAdminHandler;
  AddUnary("ChangeLogLevel", &Self::ChangeLogLevel);
  AddUnary("DescribeTopicStatus", &Self::DescribeTopicStatus);
  AddUnary("DescribeGroupAccumulation", &Self::DescribeGroupAccumulation);
  AddUnary("ListConsumerConnection", &Self::ListConsumerConnection);
  AddUnary("ResetGroupOffset", &Self::ResetGroupOffset);
  AddUnary("QueryMessage", &Self::QueryMessage);
  // What a server cannot know (threads and queues inside of a client), what the messaging service does already, and what belongs to the older protocol.
  AddUnary("ListSubscription", &Self::NotImplemented<pb::ListSubscriptionRequest, pb::ListSubscriptionResponse>);
  AddUnary("DescribeSubscription", &Self::NotImplemented<pb::DescribeSubscriptionRequest, pb::DescribeSubscriptionResponse>);
  AddUnary("DeleteSubscription", &Self::NotImplemented<pb::DeleteSubscriptionRequest, pb::DeleteSubscriptionResponse>);
  AddUnary("PrintThreadStackTrace", &Self::NotImplemented<pb::PrintThreadStackTraceRequest, pb::PrintThreadStackTraceResponse>);
  AddUnary("VerifyMessage", &Self::NotImplemented<pb::VerifyMessageRequest, pb::VerifyMessageResponse>);
  AddUnary("AdminSendMessage", &Self::NotImplemented<pb::AdminSendMessageRequest, pb::AdminSendMessageResponse>);
  AddUnary("GetConsumerRunningInfo", &Self::NotImplemented<pb::GetConsumerRunningInfoRequest, pb::GetConsumerRunningInfoResponse>);
  AddUnary("QueryTimeSpan", &Self::NotImplemented<pb::QueryTimeSpanRequest, pb::QueryTimeSpanResponse>);
  AddUnary("GetTopicRoute", &Self::NotImplemented<pb::GetTopicRouteRequest, pb::GetTopicRouteResponse>);
  AddUnary("GetProxyRuntimeStats", &Self::NotImplemented<pb::GetProxyRuntimeStatsRequest, pb::GetProxyRuntimeStatsResponse>);
}

template <class Request, class Response>
void ProtocolAdminHandler::NotImplemented(common::UnaryCall* call, const Request*, Response* response) {
  Finish(call, errors::NotImplemented("this call is not implemented; see fulmar.admin.v1 and fulmarctl"), response);
}

void ProtocolAdminHandler::ChangeLogLevel(common::UnaryCall* call, const pb::ChangeLogLevelRequest* request, pb::ChangeLogLevelResponse* response) {
  const std::string level = NameOf(request->level());
  const absl::Status status = set_log_level_(level).status();
  response->set_remark(status.ok() ? absl::StrCat("the log level is now ", level) : std::string(status.message()));
  call->Finish(grpc::Status::OK);
}

void ProtocolAdminHandler::DescribeTopicStatus(common::UnaryCall* call, const pb::DescribeTopicStatusRequest* request, pb::DescribeTopicStatusResponse* response) {
  definitions_.GetTopic(WholeName(request->topic()), AnswerProtocol(call, response, [](const index::TopicDefinition& topic, auto& out) {
    // Same numbers; a topic that takes several types has none.
    if (topic.type != index::TopicType::kMixed) out.set_topic_message_type(static_cast<pb::MessageType>(topic.type));
    *out.mutable_create_timestamp() = v2edge::ToProto(topic.created);
  }));
}

void ProtocolAdminHandler::DescribeGroupAccumulation(common::UnaryCall* call, const pb::DescribeGroupAccumulationRequest* request,
                                                     pb::DescribeGroupAccumulationResponse* response) {
  if (!request->lite_topic().empty()) return Finish(call, NotForOneChannel(), response);
  view_.DescribeGroup(WholeName(request->group()), AnswerProtocol(call, response, [this, request](const admin::v1::DescribeGroupResponse& group, auto& out) {
    out.mutable_accumulation();
    for (const admin::v1::GroupQueueState& queue : group.queues()) {
      const auto is_this = [&queue](const pb::Resource& topic) { return WholeName(topic) == queue.topic(); };
      if (!request->topics().empty() && std::none_of(request->topics().begin(), request->topics().end(), is_this)) continue;
      Add(queue, clock_.Now(), *out.mutable_accumulation());
      Add(queue, clock_.Now(), (*out.mutable_topic_accumulation())[v2edge::NameWithin(request->group().resource_namespace(), queue.topic())]);
    }
  }));
}

void ProtocolAdminHandler::ListConsumerConnection(common::UnaryCall* call, const pb::ListConsumerConnectionRequest* request,
                                                  pb::ListConsumerConnectionResponse* response) {
  if (!request->litetopic().empty()) return Finish(call, NotForOneChannel(), response);
  view_.DescribeGroup(WholeName(request->group()), AnswerProtocol(call, response, [](const admin::v1::DescribeGroupResponse& group, auto& out) {
    for (const std::string& client : group.client_ids()) out.add_client_info()->set_client_id(client);
  }));
}

void ProtocolAdminHandler::ResetGroupOffset(common::UnaryCall* call, const pb::ResetGroupOffsetRequest* request, pb::ResetGroupOffsetResponse* response) {
  admin::v1::ResetGroupOffsetRequest reset;
  reset.set_group(WholeName(request->group()));
  if (request->has_topic()) reset.set_topic(WholeName(request->topic()));
  if (!request->has_reset_timestamp()) return Finish(call, errors::BadRequest("the time to reset to is missing"), response);
  *reset.mutable_time() = request->reset_timestamp();
  view_.ResetGroupOffset(std::move(reset), [call, response](const auto& done) { Finish(call, done.status(), response); });
}

void ProtocolAdminHandler::QueryMessage(common::UnaryCall* call, const pb::ListMessageRequest* request, pb::ListMessageResponse* response) {
  absl::StatusOr<admin::v1::FindMessagesRequest> find = FindFrom(*request);
  if (!find.ok()) return Finish(call, find.status(), response);
  view_.FindMessages(*std::move(find), call->caller_gone(), AnswerProtocol(call, response, [](admin::v1::FindMessagesResponse& found, auto& out) {
    for (admin::v1::StoredMessage& stored : *found.mutable_messages()) *out.add_messages() = std::move(*stored.mutable_message());
    out.set_scroll_id(found.next_page());
  }));
}

}  // namespace fulmar::admin
