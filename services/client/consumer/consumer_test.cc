#include <gtest/gtest.h>
#include <zlib.h>

#include <atomic>
#include <stdexcept>
#include <thread>

#include "services/client/base/workers.h"
#include "services/client/testing/fake_server.h"

namespace fulmar::client::fake {
namespace {

using namespace std::chrono_literals;
using internal::Event;
using Texts = std::vector<std::string>;

PushConsumer Pushing(const Server& server, Listener listener, PushConsumerOptions options = {}) {
  options.group = "g";
  options.subscriptions = {{"t"}};
  return PushConsumer::Create(server.connection(), std::move(options), std::move(listener)).value();
}

SimpleConsumer Simple(const Server& server) {
  return SimpleConsumer::Create(server.connection(), {.group = "g", .subscriptions = {{"t"}}}).value();
}

bool WaitForCalls(Server& server, const std::string& method, int count) {
  return server.WaitUntil([&](Server::State& state) { return state.calls[method] >= count; });
}

Outcome AckAll(const ReceivedMessage&) { return Outcome::kAck; }

TEST(PushConsumerTest, EachOutcomeReachesTheServerAndAnExceptionIsARetry) {
  Server server({.messages = Numbered(5)});
  PushConsumer consumer = Pushing(server, [](const ReceivedMessage& message) {
    if (message.id == "0") throw std::runtime_error("no database");
    if (message.id == "1") throw 1;
    return message.id == "2" ? Outcome::kRetry : message.id == "3" ? Outcome::kDeadLetter : Outcome::kAck;
  });

  ASSERT_TRUE(WaitForCalls(server, "ReceiveMessage", 2));
  consumer.Close(1h);

  Server::State state = server.state();
  EXPECT_EQ(state.retried.size(), 3U);
  EXPECT_EQ(state.dead, Texts{"3"});
  EXPECT_EQ(state.acked, Texts{"4"});
  EXPECT_EQ(state.calls["NotifyClientTermination"], 1);
  EXPECT_EQ(consumer.statistics().listener_failures, 4U);
}

TEST(PushConsumerTest, ItNeverHoldsMoreThanItMayPrefetch) {
  // By bytes, it stops after the first answer, which has 32 messages.
  for (const auto& [prefetch, limit] : {std::pair(PrefetchOptions{.max_messages = 10}, 10U), {{.max_bytes = 1}, 32U}}) {
    Server server({.messages = Numbered(100)});
    size_t most = 0;
    const auto listen = [&](const ReceivedMessage&) {
      const Server::State state = server.state();
      most = std::max(most, 100 - state.messages.size() - state.acked.size());
      return Outcome::kAck;
    };
    PushConsumer consumer = Pushing(server, listen, {.threads = 1, .prefetch = prefetch});

    EXPECT_TRUE(server.WaitUntil([](Server::State& state) { return state.acked.size() == 100; }));
    consumer.Close();

    EXPECT_EQ(most, limit);
  }
}

TEST(PushConsumerTest, FailedCallsAreRepeatedAndAReceiveKeepsItsAttemptId) {
  Server server({.first_answers = {{"ReceiveMessage", {pb::PROXY_TIMEOUT}}, {"AckMessage", {pb::HA_NOT_AVAILABLE}}},
                 .messages = Numbered(1)});
  const PushConsumer consumer = Pushing(server, AckAll);

  ASSERT_TRUE(WaitForCalls(server, "AckMessage", 2) && WaitForCalls(server, "ReceiveMessage", 3));

  const Server::State state = server.state();
  EXPECT_EQ(state.acked, Texts{"0"});
  EXPECT_EQ(state.receives[0].attempt_id(), state.receives[1].attempt_id());
  EXPECT_NE(state.receives[1].attempt_id(), state.receives[2].attempt_id());
}

TEST(PushConsumerTest, ItKeepsTheOrderItselfWhereTheServerSaysSo) {
  Server server({.messages = Numbered(3, "line"), .is_rocketmq = true});
  Texts seen;
  PushConsumer consumer = Pushing(server, [&](const ReceivedMessage& message) {
    seen.push_back(message.id);
    return message.id == "1" ? Outcome::kRetry : Outcome::kAck;
  });

  ASSERT_TRUE(WaitForCalls(server, "ReceiveMessage", 2));
  consumer.Close(1h);

  EXPECT_EQ(seen, (Texts{"0", "1", "1", "1", "2"}));
  EXPECT_EQ(server.state().dead, Texts{"1"});
}

TEST(PushConsumerTest, DestructionFinishesWhatIsPrefetchedWhileAReceiveIsUnderWay) {
  Server server({.messages = Numbered(20)});
  {
    const PushConsumer consumer = Pushing(server, [&server](const ReceivedMessage&) {
      return WaitForCalls(server, "ReceiveMessage", 2) ? Outcome::kAck : Outcome::kRetry;
    });
    ASSERT_TRUE(WaitForCalls(server, "ReceiveMessage", 2));
  }

  EXPECT_EQ(server.state().acked.size(), 20U);
}

TEST(PushConsumerTest, AListenerMayCloseItsConsumerAndItsOwnOutcomeStillCounts) {
  Server server({.messages = Numbered(20)});
  Event created;
  std::optional<PushConsumer> consumer;
  const auto listen = [&](const ReceivedMessage&) {
    created.Wait();
    consumer->Close(0s);
    return Outcome::kAck;
  };
  consumer = Pushing(server, listen, {.threads = 1});

  created.Set();

  ASSERT_TRUE(WaitForCalls(server, "NotifyClientTermination", 1));
  EXPECT_EQ(server.state().acked, Texts{"0"});
  consumer->Close();
}

TEST(PushConsumerTest, ClosingGivesUpAnAcknowledgementThatKeepsFailing) {
  Server server({.first_answers = {{"AckMessage", std::vector(1000, pb::HA_NOT_AVAILABLE)}}, .messages = Numbered(1)});
  PushConsumer consumer = Pushing(server, AckAll);
  ASSERT_TRUE(WaitForCalls(server, "AckMessage", 1));

  consumer.Close(10ms);

  EXPECT_EQ(consumer.statistics().acknowledged, 0U);
  EXPECT_EQ(consumer.statistics().pending, 0U);
}

TEST(SimpleConsumerTest, CompressedBodiesAreUnpackedOrMarked) {
  const std::string plain(100'000, 'x');
  Bytef packed[1000];
  uLongf size = sizeof packed;
  ASSERT_EQ(compress(packed, &size, reinterpret_cast<const Bytef*>(plain.data()), plain.size()), Z_OK);
  std::vector<pb::Message> messages = Numbered(2);
  messages[0].set_body(std::string(packed, packed + size));
  messages[1].set_body(std::string(packed, packed + size / 2));
  for (pb::Message& message : messages) message.mutable_system_properties()->set_body_encoding(pb::GZIP);
  const Server server({.messages = messages});

  const std::vector<ReceivedMessage> received = Simple(server).Receive().value();

  EXPECT_TRUE(received.at(0).body == plain && !received[0].compressed);
  EXPECT_TRUE(received.at(1).body == messages[1].body() && received[1].compressed);
}

TEST(SimpleConsumerTest, ItAcknowledgesEachAnswerInOneCall) {
  Server server({.messages = Numbered(4)});
  SimpleConsumer consumer = Simple(server);
  std::vector<ReceivedMessage> messages = consumer.Receive({.max_messages = 3}).value();
  messages.push_back(consumer.Receive()->at(0));

  EXPECT_TRUE(consumer.Ack(messages).ok());

  EXPECT_EQ(server.state().acked, (Texts{"0", "1", "2", "3"}));
  EXPECT_EQ(server.state().calls["AckMessage"], 2);
  EXPECT_EQ(consumer.Ack(ReceivedMessage()).code(), Code::kInvalidArgument);
}

TEST(SimpleConsumerTest, ItWaitsLongerWhereShortPollsAreRefused) {
  Server server({.first_answers = {{"ReceiveMessage", {pb::ILLEGAL_POLLING_TIME}}}, .messages = Numbered(1)});

  EXPECT_EQ(Simple(server).Receive({.wait = 0s})->size(), 1U);

  EXPECT_EQ(server.state().receives.at(1).long_polling_timeout().seconds(), 5);
}

TEST(ConsumersTest, ClosingEndsTheWaitOfOtherThreads) {
  Server server({});
  SimpleConsumer simple = Simple(server);
  PullConsumer pull = PullConsumer::Create(server.connection(), {.topic = "t"}).value();
  std::thread receiving([&] { EXPECT_EQ(simple.Receive({.wait = Duration::max()}).status().code(), Code::kClosed); });
  std::thread polling([&] { EXPECT_EQ(pull.Poll(Duration::max()).status().code(), Code::kClosed); });
  EXPECT_TRUE(WaitForCalls(server, "ReceiveMessage", 1) && WaitForCalls(server, "PullMessage", 1));

  simple.Close();
  pull.Close();

  receiving.join();
  polling.join();
}

}  // namespace
}  // namespace fulmar::client::fake
