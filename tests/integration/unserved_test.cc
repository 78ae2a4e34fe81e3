#include <gtest/gtest.h>

#include <set>
#include <string>

#include "apache/rocketmq/v2/admin.grpc.pb.h"
#include "tests/integration/client.h"
#include "tests/integration/server_process.h"

// What is not built yet answers NOT_IMPLEMENTED in the protocol's own way.
namespace fulmar::integration {
namespace {

// Every method of the protocol's admin service, by reflection over its descriptor: the status is field 1 of the answers that have one. Those that are
// served refuse the empty request in words of their own.
TEST(UnservedTest, TheAdminServiceOfTheProtocolAnswersEveryMethodAtOnce) {
  Client client(ServerProcess::Shared().endpoint());
  const google::protobuf::ServiceDescriptor* service = v2::ListSubscriptionRequest::descriptor()->file()->FindServiceByName("Admin");
  ASSERT_NE(service, nullptr);
  std::set<std::string> served = {"DescribeTopicStatus", "DescribeGroupAccumulation", "ListConsumerConnection", "ResetGroupOffset", "QueryMessage"};
  for (int i = 0; i < service->method_count(); ++i) {
    const google::protobuf::MethodDescriptor& method = *service->method(i);

    const RawAnswer answer = client.Raw("/" + std::string(service->full_name()) + "/" + std::string(method.name()), "");

    const google::protobuf::FieldDescriptor* status = method.output_type()->FindFieldByName("status");
    ASSERT_TRUE(answer.status.ok()) << method.name() << ": " << answer.status.error_message();
    ASSERT_EQ(answer.messages.size(), 1U);
    if (status == nullptr) {  // ChangeLogLevel
      v2::ChangeLogLevelResponse response;
      EXPECT_TRUE(response.ParseFromString(answer.messages[0]));
      EXPECT_NE(response.remark(), "");
      continue;
    }
    EXPECT_EQ(status->number(), 1);
    v2::HeartbeatResponse envelope;  // a message whose field 1 is a status
    ASSERT_TRUE(envelope.ParseFromString(answer.messages[0]));
    EXPECT_EQ(envelope.status().code() != v2::NOT_IMPLEMENTED, served.erase(std::string(method.name())) > 0) << method.name();
    EXPECT_GE(static_cast<int>(envelope.status().code()), 40000) << method.name();
  }
  EXPECT_TRUE(served.empty());
}

TEST(UnservedTest, AnUnknownMethodOrServiceIsUnimplemented) {
  Client client(ServerProcess::Shared().endpoint());

  EXPECT_EQ(client.Raw("/apache.rocketmq.v2.MessagingService/Nothing", "").status.error_code(), grpc::StatusCode::UNIMPLEMENTED);
  EXPECT_EQ(client.Raw("/a.b.C/D", "x").status.error_code(), grpc::StatusCode::UNIMPLEMENTED);
}

}  // namespace
}  // namespace fulmar::integration
