#include "services/broker/edge/namesakes_handler.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "services/broker/state/message_record.h"

namespace fulmar::broker {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

// Streams go by the numbers of their connections. The message was sent to "orders".
class NamesakesTest : public testing::Test {
 protected:
  using Role = Namesakes::Stream::Role;

  static Namesakes::Stream Producing(uint64_t connection, std::string topic, uint64_t nonce = 0) {
    Namesakes::Stream stream;
    stream.call = {.client_id = "app", .language = "CPP", .connection = connection, .nonce = nonce};
    stream.role = Role::kProducer;
    if (!topic.empty()) stream.topics = {std::move(topic)};
    stream.is_of_our_library = true;
    return stream;
  }

  std::vector<uint64_t> Asked(std::vector<Namesakes::Stream> streams, uint64_t nonce_of_sender = 0) {
    std::string record = EncodeMessageRecord(MessageView());
    AddSender(record, ClientHash("app", nonce_of_sender));
    const OrphanedTransaction question{"orders", common::SharedBytes(std::move(record)), "id"};
    std::vector<uint64_t> asked;
    for (const Namesakes::Stream& one : namesakes_.Choose(std::move(streams), question))
      asked.push_back(one.call.connection);
    return asked;
  }

  bool RollbackCounts(uint64_t connection) { return namesakes_.AllRollBack("id", Producing(connection, "").call); }

  Namesakes namesakes_;
};

TEST_F(NamesakesTest, ConsumersAndProducersOfOtherTopicsAreNotAsked) {
  Namesakes::Stream consumer = Producing(3, "orders"), silent = Producing(4, "orders");
  consumer.role = Role::kConsumer;
  silent.topics.clear();
  silent.role = Role::kNotSaid;

  EXPECT_THAT(Asked({Producing(1, "orders"), Producing(2, "other"), consumer, silent}), ElementsAre(1));
  EXPECT_TRUE(RollbackCounts(1));
  EXPECT_THAT(Asked({Producing(2, "other"), consumer, silent}), IsEmpty());
}

TEST_F(NamesakesTest, TheSenderIsAskedAloneButOnlyIfItProducesToTheTopic) {
  EXPECT_THAT(Asked({Producing(1, "orders", 7), Producing(2, "orders", 8)}, 7), ElementsAre(1));
  EXPECT_THAT(Asked({Producing(1, "other", 7), Producing(2, "orders", 8)}, 7), ElementsAre(2));
  EXPECT_THAT(Asked({Producing(2, "orders", 8), Producing(3, "other", 9)}, 7), ElementsAre(2));
}

TEST_F(NamesakesTest, ProducersThatCannotBeToldApartMustAllRollBack) {
  EXPECT_THAT(Asked({Producing(1, "orders"), Producing(2, "orders")}), ElementsAre(1, 2));

  EXPECT_FALSE(RollbackCounts(2));
  EXPECT_FALSE(RollbackCounts(2));
  EXPECT_TRUE(RollbackCounts(1));
}

TEST_F(NamesakesTest, TheFormOfAnIdSaysNothing) {
  for (const bool is_of_our_library : {true, false}) {
    std::vector streams = {Producing(1, "orders"), Producing(2, "other")};
    for (Namesakes::Stream& stream : streams) {
      stream.call.client_id = "host@17@0A1B";
      stream.is_of_our_library = is_of_our_library;
    }

    EXPECT_THAT(Asked(streams), ElementsAre(is_of_our_library ? 1 : 2)) << "of other clients, the newest is asked";
  }
}

}  // namespace
}  // namespace fulmar::broker
