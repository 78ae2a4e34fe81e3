#include "services/classic/send/send_calls.h"

#include <gtest/gtest.h>

#include "services/broker/state/message_record.h"
#include "services/classic/base/calls_testing.h"
#include "services/classic/wire/batch.h"
#include "services/classic/wire/message_id.h"

namespace fulmar::classic {
namespace {

class SendCallsTest : public CallsTest {
 protected:
  SendCallsTest() { AddSendCalls(calls_, clients_, SendLimits()); }
  broker::SendCommand LastSend() {
    return shard_.Peek([](broker::FakeShard::State& state) { return state.sends.back(); });
  }
  std::string LastBody() {
    return shard_.Peek([](broker::FakeShard::State& state) {
      return std::string(broker::ParseMessageRecord(state.waiting.back().record.view())->body);
    });
  }

  Clients clients_;
};

TEST_F(SendCallsTest, BothFormsOfTheHeaderMeanTheSame) {
  for (const Frame& request :
       {Request(
            kSendMessageV2,
            {{"a", "p"}, {"b", "orders"}, {"e", "3"}, {"f", "0"}, {"g", "1700000000000"}, {"i", "UNIQ_KEY\x01ID\x02"}},
            "hello"),
        Request(kSendMessage,
                {{"producerGroup", "p"}, {"topic", "orders"}, {"queueId", "3"}, {"properties", "UNIQ_KEY\x01ID\x02"}},
                "hello")}) {
    const std::optional<Frame> answer = Serve(request);

    ASSERT_TRUE(answer.has_value());
    EXPECT_EQ(answer->code, kSuccess) << answer->remark;
    EXPECT_EQ(OffsetMessageId::Parse(answer->fields.Text("msgId"))->store, Host::Of("10.0.0.1", 8081));
    EXPECT_EQ(answer->fields.Text("queueId"), "0");
    EXPECT_TRUE(answer->fields.Has("queueOffset") && answer->fields.Has("MSG_REGION"));
    EXPECT_EQ(answer->fields.Text("transactionId"), "ID");
    EXPECT_EQ(LastSend().topic, "orders");
    EXPECT_EQ(LastBody(), "hello");
  }
}

TEST_F(SendCallsTest, ABatchIsOneCommandAndHasAnIdForEachMessage) {
  std::string batch;
  for (const char* body : {"one", "two"}) AppendBatchEntry({.body = body}, batch);

  const std::optional<Frame> answer =
      Serve(Request(kSendBatchMessage, {{"a", "p"}, {"b", "orders"}, {"m", "true"}}, batch));

  EXPECT_EQ(answer->code, kSuccess) << answer->remark;
  EXPECT_EQ(answer->fields.Text("msgId").size(), 2 * 32 + 1u);
  EXPECT_EQ(LastSend().messages.size(), 2u);
  EXPECT_EQ(LastBody(), "two");
}

TEST_F(SendCallsTest, RefusesWhatTheShardWouldNotUnderstand) {
  EXPECT_EQ(Serve(Request(kSendMessageV2, {{"a", "p"}}, "hello"))->remark, "the message has no topic");
  EXPECT_EQ(Serve(Request(kSendMessageV2, {{"a", "p"}, {"b", "a b"}}, "hello"))->code, kInvalidParameter);
  EXPECT_EQ(Serve(Request(kSendMessageV2, {{"a", "p"}, {"b", "orders"}}))->code, kMessageIllegal);
  EXPECT_EQ(Serve(Request(kSendBatchMessage, {{"a", "p"}, {"b", "orders"}}, "no batch"))->code, kInvalidParameter);
}

TEST_F(SendCallsTest, SaysWhenTheClientMayTryAgain) {
  shard_.Peek([](broker::FakeShard::State& state) { state.send_error = errors::HaNotAvailable("no leader"); });

  const std::optional<Frame> answer = Serve(Request(kSendMessageV2, {{"a", "p"}, {"b", "orders"}}, "hello"));

  EXPECT_EQ(answer->code, kServiceNotAvailable);
  EXPECT_EQ(answer->remark, "no leader");
}

TEST_F(SendCallsTest, AsksForTheRightToSend) {
  access_.Use(*security::Acl::Parse("anonymous: {pub: [public]}", "acl.yaml"));
  EXPECT_EQ(Serve(Request(kSendMessageV2, {{"a", "p"}, {"b", "public"}}, "hello"))->code, kSuccess);
  EXPECT_EQ(Serve(Request(kSendMessageV2, {{"a", "p"}, {"b", "orders"}}, "hello"))->code, kNoPermission);
}

}  // namespace
}  // namespace fulmar::classic
