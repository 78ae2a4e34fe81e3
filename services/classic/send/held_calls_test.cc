#include "services/classic/send/held_calls.h"

#include <gtest/gtest.h>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "services/broker/state/recall_handle.h"
#include "services/classic/base/calls_testing.h"
#include "services/classic/base/client_calls.h"
#include "services/classic/base/record_convert.h"
#include "services/classic/wire/stored_message.h"

namespace fulmar::classic {
namespace {

class HeldCallsTest : public CallsTest {
 protected:
  HeldCallsTest() {
    calls_.AddWatcher(clients_);
    AddClientCalls(calls_);
    AddHeldCalls(calls_);
    Serve(Request(kHeartBeat, {}, R"({"clientID":"c","producerDataSet":[{"groupName":"p"}]})"));
  }
  std::vector<broker::EndTransactionCommand> Ends() {
    return shard_.Peek([](broker::FakeShard::State& state) { return state.ends; });
  }
  // Whether somebody was asked.
  bool Ask(const std::string& client_id, const std::string& producer_group) {
    broker::BodyDigester digester;
    const std::string properties =
        absl::StrCat("UNIQ_KEY\x01ID\x02TRAN_MSG\x01true\x02PGROUP\x01", producer_group, "\x02");
    const absl::StatusOr<RecordToSend> half = ToRecord({.body = "hello", .properties = properties, .born_ms = 1},
                                                       SendLimits(), clock_.Now(), digester, random_);
    const broker::OrphanedTransaction question{.topic = "orders",
                                               .record = common::SharedBytes(half->message.record.Flat()),
                                               .transaction_id = kTransactionId};
    bool asked = false;
    loop_.Invoke(
        [&] { AskClassicProducer(calls_, clients_, client_id, question, [&asked](bool taken) { asked = taken; }); });
    return asked;
  }

  static inline const std::string kTransactionId =
      broker::EncodeRecallHandle({.shard = "shard-0", .kind = broker::HeldKind::kHalf, .id = 4711, .message_id = "ID"},
                                 broker::HandleKey(), "orders");
  Clients clients_;
};

TEST_F(HeldCallsTest, AHalfMessageIsEndedByItsNumber) {
  EXPECT_EQ(Serve(Request(kEndTransaction, {{"commitLogOffset", "4711"}, {"commitOrRollback", "12"}}))->code, kSuccess);

  ASSERT_EQ(Ends().size(), 1u);
  EXPECT_EQ(Ends()[0].by_number->number, 4711);
  EXPECT_EQ(Ends()[0].resolution, broker::Resolution::kRollback);
  EXPECT_NE(Serve(Request(kEndTransaction, {{"commitLogOffset", "none"}, {"commitOrRollback", "8"}}))->code, kSuccess);
  EXPECT_EQ(Ends().size(), 1u);
}

TEST_F(HeldCallsTest, TheProducerGroupThatHasSentItIsAskedAndCanThenEndIt) {
  EXPECT_FALSE(Ask("c", "another"));
  EXPECT_FALSE(Ask("nobody", "p"));
  EXPECT_TRUE(told_.empty());
  ASSERT_TRUE(Ask("c", "p"));

  ASSERT_EQ(told_.size(), 1u);
  EXPECT_EQ(told_[0].code, kCheckTransactionState);
  EXPECT_TRUE(told_[0].is_one_way);
  std::string_view body = told_[0].body.view();
  const absl::StatusOr<StoredMessage> message = TakeStoredMessage(body);
  ASSERT_TRUE(message.ok());
  EXPECT_EQ(message->topic, "orders");
  EXPECT_NE(message->properties.find("PGROUP\x01p\x02"), std::string_view::npos);
  Serve(Request(kEndTransaction, {{"commitLogOffset", std::string(told_[0].fields.Text("commitLogOffset"))},
                                  {"commitOrRollback", "8"}}));
  ASSERT_EQ(Ends().size(), 1u);
  EXPECT_EQ(Ends()[0].by_number->number, 4711);
}

TEST_F(HeldCallsTest, ARecallHandleThatIsNoneIsRefused) {
  EXPECT_EQ(Serve(Request(kRecallMessage, {{"topic", "orders"}, {"recallHandle", "nonsense"}}))->code,
            kInvalidParameter);
}

}  // namespace
}  // namespace fulmar::classic
