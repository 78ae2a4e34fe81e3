#include "services/admin/protocol_admin_handler.h"

#include <grpcpp/create_channel.h>
#include <grpcpp/security/credentials.h>

#include <memory>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "apache/rocketmq/v2/admin.grpc.pb.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/index/fake_definitions_testing.h"
#include "services/common/grpc/grpc_server.h"
#include "services/common/sim/sim_clock.h"

namespace fulmar::admin {
namespace {

namespace pb = ::apache::rocketmq::v2;
using ::testing::HasSubstr;

// Remembers what it was asked, answers what it was told.
class FakeView final : public AdminView {
 public:
  void DescribeTopic(std::string, index::Done<admin::v1::DescribeTopicResponse> done) override { std::move(done)(error); }
  void DescribeGroup(std::string name, index::Done<admin::v1::DescribeGroupResponse> done) override {
    asked = name;
    if (!error.ok()) return std::move(done)(error);
    std::move(done)(group);
  }
  void ResetGroupOffset(admin::v1::ResetGroupOffsetRequest request, index::Done<admin::v1::ResetGroupOffsetResponse> done) override {
    reset = std::move(request);
    if (!error.ok()) return std::move(done)(error);
    std::move(done)(admin::v1::ResetGroupOffsetResponse());
  }
  void ListTransactions(admin::v1::ListTransactionsRequest, index::Done<admin::v1::ListTransactionsResponse> done) override { std::move(done)(error); }
  void ResolveTransaction(admin::v1::ResolveTransactionRequest, index::DoneStatus done) override { std::move(done)(error); }
  void FindMessages(admin::v1::FindMessagesRequest request, std::stop_token, index::Done<admin::v1::FindMessagesResponse> done) override {
    find = std::move(request);
    if (!error.ok()) return std::move(done)(error);
    std::move(done)(found);
  }
  void TraceMessage(admin::v1::TraceMessageRequest, index::Done<admin::v1::TraceMessageResponse> done) override { std::move(done)(error); }
  void ClusterStatus(index::Done<admin::v1::GetClusterStatusResponse> done) override { std::move(done)(error); }
  void ListReplicas(admin::v1::ListReplicasRequest, index::Done<admin::v1::ListReplicasResponse> done) override { std::move(done)(error); }
  void ChangeReplicas(admin::v1::ChangeReplicasRequest, index::DoneStatus done) override { std::move(done)(error); }
  void TransferLeader(admin::v1::TransferLeaderRequest, index::DoneStatus done) override { std::move(done)(error); }

  absl::Status error;
  std::string asked;
  admin::v1::DescribeGroupResponse group;
  admin::v1::ResetGroupOffsetRequest reset;
  admin::v1::FindMessagesRequest find;
  admin::v1::FindMessagesResponse found;
};

class ProtocolAdminHandlerTest : public testing::Test {
 protected:
  void SetUp() override {
    server_ = common::GrpcServer::Create({.listen = "127.0.0.1:0"}, metrics_).value();
    server_->AddService(handler_);
    ASSERT_TRUE(server_->Start().ok());
    stub_ = pb::Admin::NewStub(grpc::CreateChannel(absl::StrCat("127.0.0.1:", server_->port()), grpc::InsecureChannelCredentials()));
  }
  void TearDown() override { server_->Shutdown(absl::Seconds(1)); }

  template <class Request, class Response>
  Response Call(grpc::Status (pb::Admin::Stub::*method)(grpc::ClientContext*, const Request&, Response*), const Request& request) {
    grpc::ClientContext context;
    Response response;
    const grpc::Status status = ((*stub_).*method)(&context, request, &response);
    EXPECT_TRUE(status.ok()) << status.error_message();
    return response;
  }
  static void Name(const std::string& name, pb::Resource* out) {
    out->set_resource_namespace("ns");
    out->set_name(name);
  }

  index::FakeDefinitions definitions_;
  FakeView view_;
  sim::SimClock clock_;
  std::string level_;
  ProtocolAdminHandler handler_{definitions_, view_, clock_, [this](std::string_view level) -> absl::StatusOr<std::string> { return std::exchange(level_, level); }};
  common::Metrics metrics_;
  std::unique_ptr<common::GrpcServer> server_;
  std::unique_ptr<pb::Admin::Stub> stub_;
};

TEST_F(ProtocolAdminHandlerTest, ChangesTheLogLevelAndSaysOfTheRestThatItIsMissing) {
  pb::ChangeLogLevelRequest change;
  change.set_level(pb::ChangeLogLevelRequest::WARN);
  EXPECT_THAT(Call(&pb::Admin::Stub::ChangeLogLevel, change).remark(), HasSubstr("warn"));
  EXPECT_EQ(level_, "warn");
  EXPECT_EQ(Call(&pb::Admin::Stub::GetProxyRuntimeStats, pb::GetProxyRuntimeStatsRequest()).status().code(), pb::NOT_IMPLEMENTED);
  EXPECT_EQ(Call(&pb::Admin::Stub::VerifyMessage, pb::VerifyMessageRequest()).status().code(), pb::NOT_IMPLEMENTED);
}

TEST_F(ProtocolAdminHandlerTest, DescribesATopicByItsTypeAndAge) {
  index::TopicDefinition topic;
  topic.name = "ns%orders";
  topic.type = index::TopicType::kDelay;
  topic.created = absl::FromUnixSeconds(1234);
  definitions_.topics[topic.name] = topic;
  pb::DescribeTopicStatusRequest request;
  Name("orders", request.mutable_topic());
  const pb::DescribeTopicStatusResponse described = Call(&pb::Admin::Stub::DescribeTopicStatus, request);
  EXPECT_EQ(described.status().code(), pb::OK);
  EXPECT_EQ(described.topic_message_type(), pb::DELAY);
  EXPECT_EQ(described.create_timestamp().seconds(), 1234);
  Name("nowhere", request.mutable_topic());
  EXPECT_EQ(Call(&pb::Admin::Stub::DescribeTopicStatus, request).status().code(), pb::NOT_FOUND);
}

TEST_F(ProtocolAdminHandlerTest, AddsUpWhatAGroupHasBeforeIt) {
  const auto add = [this](const std::string& topic, int64_t lag, int64_t in_flight, int64_t retry, int64_t age_seconds) {
    admin::v1::GroupQueueState* queue = view_.group.add_queues();
    queue->set_topic(topic);
    queue->set_lag(lag);
    queue->set_in_flight(in_flight);
    queue->set_waiting_retry(retry);
    if (lag > 0) queue->mutable_oldest_unconsumed()->set_seconds(absl::ToUnixSeconds(clock_.Now()) - age_seconds);
  };
  add("ns%a", 10, 3, 1, 60);
  add("ns%a", 5, 0, 0, 90);
  add("ns%b", 100, 0, 0, 5);
  view_.group.add_client_ids("client-1");
  pb::DescribeGroupAccumulationRequest request;
  Name("g", request.mutable_group());
  pb::DescribeGroupAccumulationResponse all = Call(&pb::Admin::Stub::DescribeGroupAccumulation, request);
  EXPECT_EQ(view_.asked, "ns%g");
  EXPECT_EQ(all.accumulation().accumulation(), 115);
  EXPECT_EQ(all.accumulation().inflight_messages(), 3);
  EXPECT_EQ(all.accumulation().ready_messages(), 111);
  EXPECT_EQ(all.topic_accumulation().at("b").accumulation(), 100);
  Name("a", request.add_topics());
  all = Call(&pb::Admin::Stub::DescribeGroupAccumulation, request);
  EXPECT_EQ(all.accumulation().accumulation(), 15);
  EXPECT_GE(all.accumulation().deliver_delay_time().seconds(), 90);
  EXPECT_LE(all.accumulation().deliver_delay_time().seconds(), 91);

  pb::ListConsumerConnectionRequest list;
  Name("g", list.mutable_group());
  const pb::ListConsumerConnectionResponse connections = Call(&pb::Admin::Stub::ListConsumerConnection, list);
  ASSERT_EQ(connections.client_info_size(), 1);
  EXPECT_EQ(connections.client_info(0).client_id(), "client-1");
  view_.error = absl::UnavailableError("away");
  EXPECT_EQ(Call(&pb::Admin::Stub::ListConsumerConnection, list).status().code(), pb::HA_NOT_AVAILABLE);
}

TEST_F(ProtocolAdminHandlerTest, ResetsAGroupToATime) {
  pb::ResetGroupOffsetRequest request;
  Name("g", request.mutable_group());
  Name("t", request.mutable_topic());
  EXPECT_EQ(Call(&pb::Admin::Stub::ResetGroupOffset, request).status().code(), pb::BAD_REQUEST);
  request.mutable_reset_timestamp()->set_seconds(77);
  EXPECT_EQ(Call(&pb::Admin::Stub::ResetGroupOffset, request).status().code(), pb::OK);
  EXPECT_EQ(view_.reset.group(), "ns%g");
  EXPECT_EQ(view_.reset.topic(), "ns%t");
  EXPECT_EQ(view_.reset.time().seconds(), 77);
}

TEST_F(ProtocolAdminHandlerTest, FindsMessagesByIdKeyAndTimePageByPage) {
  view_.found.add_messages()->mutable_message()->set_body("found");
  view_.found.set_next_page("next");
  pb::ListMessageRequest request;
  Name("t", request.mutable_topic());
  request.set_message_key("k");
  request.set_max_message_nums(5);
  pb::ListMessageResponse listed = Call(&pb::Admin::Stub::QueryMessage, request);
  ASSERT_EQ(listed.messages_size(), 1);
  EXPECT_EQ(listed.messages(0).body(), "found");
  EXPECT_EQ(listed.scroll_id(), "next");
  EXPECT_EQ(view_.find.topic(), "ns%t");
  EXPECT_EQ(view_.find.key(), "k");
  EXPECT_EQ(view_.find.max_messages(), 5);
  request.set_message_id("m");
  request.set_scroll_id("next");
  Call(&pb::Admin::Stub::QueryMessage, request);
  EXPECT_EQ(view_.find.message_id(), "m");
  EXPECT_EQ(view_.find.page(), "next");
  request.set_page_num(2);
  EXPECT_EQ(Call(&pb::Admin::Stub::QueryMessage, request).status().code(), pb::BAD_REQUEST);
  request.clear_page_num();
  request.set_subscription("s");
  EXPECT_EQ(Call(&pb::Admin::Stub::QueryMessage, request).status().code(), pb::BAD_REQUEST);
}

}  // namespace
}  // namespace fulmar::admin
