#include "services/classic/send/reply_calls.h"

#include <gtest/gtest.h>

#include "services/classic/base/calls_testing.h"
#include "services/classic/wire/message_id.h"
#include "services/classic/wire/properties.h"

namespace fulmar::classic {
namespace {

class ReplyCallsTest : public CallsTest {
 protected:
  ReplyCallsTest() {
    AddReplyCalls(calls_, clients_);
    requester_->Take({.client_id = "requester", .producer_groups = {"p"}, .consumer_groups = {}});
    clients_.OnHeartbeat(*requester_);
  }

  // As the Java client sends it; the requester answers with `code`.
  std::optional<Frame> ReplyTo(const std::string& client_id, int32_t code = kSuccess) {
    std::string properties;
    AppendProperty(properties, property::kUniqueKey, "ID");
    AppendProperty(properties, property::kCorrelationId, "question-1");
    AppendProperty(properties, property::kReplyToClient, client_id);
    std::optional<Frame> answer;
    loop_.Invoke([&] {
      calls_.Serve(session_,
                   Request(kSendReplyMessageV2,
                           {{"a", "g"}, {"b", "DefaultCluster_REPLY_TOPIC"}, {"f", "1"}, {"i", properties}}, "42"),
                   [&answer](Frame frame) { answer = std::move(frame); });
      if (!asked_.empty()) {
        requester_->TakeAnswer({.code = code, .opaque = asked_.back().opaque, .is_answer = true, .remark = "no"});
      }
    });
    scheduler_.RunFor(absl::Seconds(1));
    return answer;
  }

  Clients clients_;
  std::vector<Frame> asked_;  // of the requester
  std::shared_ptr<Session> requester_ =
      std::make_shared<Session>(Host::Of("10.0.0.7", 1234), Host::Of("10.0.0.1", 8081), loop_,
                                [this](Frame frame) { asked_.push_back(std::move(frame)); });
};

TEST_F(ReplyCallsTest, AReplyGoesToTheClientThatWaitsForIt) {
  const std::optional<Frame> answer = ReplyTo("requester");

  ASSERT_EQ(asked_.size(), 1u);
  const Frame& push = asked_.front();
  EXPECT_EQ(push.code, kPushReplyMessageToClient);
  EXPECT_EQ(push.body.view(), "42");
  EXPECT_EQ(push.fields.Text("sysFlag"), "1");
  EXPECT_EQ(push.fields.Text("bornHost"), "10.0.0.9:4711");
  EXPECT_EQ(FindProperty(ParseProperties(push.fields.Text("properties")), property::kCorrelationId), "question-1");
  EXPECT_EQ(answer->code, kSuccess) << answer->remark;
  EXPECT_TRUE(OffsetMessageId::Parse(answer->fields.Text("msgId")).ok());
  EXPECT_TRUE(answer->fields.Has("queueId") && answer->fields.Has("queueOffset"));
}

TEST_F(ReplyCallsTest, TheReplierHearsThatNobodyTookIt) {
  const std::optional<Frame> refused = ReplyTo("requester", kSystemError), unknown = ReplyTo("somebody");

  EXPECT_EQ(refused->code, kSystemError);
  EXPECT_EQ(unknown->code, kSystemError);
  EXPECT_EQ(unknown->remark,
            "the reply did not reach the client 'somebody', which waits for it: it is not connected to this server");
  EXPECT_EQ(ReplyTo("")->code, kInvalidParameter);
}

TEST_F(ReplyCallsTest, AsksForTheRightToReply) {
  access_.Use(*security::Acl::Parse("anonymous: {pub: [orders]}", "acl.yaml"));
  EXPECT_EQ(ReplyTo("requester")->code, kNoPermission);
  access_.Use(*security::Acl::Parse("anonymous: {pub: [DefaultCluster_REPLY_TOPIC]}", "acl.yaml"));
  EXPECT_EQ(ReplyTo("requester")->code, kSuccess);
}

}  // namespace
}  // namespace fulmar::classic
