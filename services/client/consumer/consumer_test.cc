#include <gtest/gtest.h>
#include <zlib.h>

#include <algorithm>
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

bool WaitForReceived(const PushConsumer& consumer, uint64_t count) {
  for (int i = 0; i < 60'000 && consumer.statistics().received < count; ++i) std::this_thread::sleep_for(1ms);
  return consumer.statistics().received >= count;
}

bool WaitForAcks(Server& server, size_t count) {
  return server.WaitUntil([count](Server::State& state) { return state.acked.size() == count; });
}

Listener AckAfter(Event& event) {
  return [&event](const ReceivedMessage&) { return event.WaitFor(1min) ? Outcome::kAck : Outcome::kRetry; };
}

Outcome AckAll(const ReceivedMessage&) { return Outcome::kAck; }

using PushConsumerTest = OnBothProtocols;
INSTANTIATE_TEST_SUITE_P(, PushConsumerTest, ::testing::Bool(), OnBothProtocols::NameOf);

TEST_P(PushConsumerTest, EachOutcomeReachesTheServerAndAnExceptionIsARetry) {
  Server server = Serving({.messages = Numbered(5)});
  PushConsumer consumer = Pushing(server, [](const ReceivedMessage& message) {
    if (message.id == "0") throw std::runtime_error("no database");
    if (message.id == "1") throw 1;
    return message.id == "2" ? Outcome::kRetry : message.id == "3" ? Outcome::kDeadLetter : Outcome::kAck;
  });

  ASSERT_TRUE(WaitForReceived(consumer, 5));
  consumer.Close(1h);

  Server::State state = server.state();
  EXPECT_EQ(state.retried.size(), 3U);
  EXPECT_EQ(state.dead, Texts{"3"});
  EXPECT_EQ(state.acked, Texts{"4"});
  EXPECT_EQ(state.calls["NotifyClientTermination"], 1);
  EXPECT_EQ(state.receives.empty(), GetParam());
  EXPECT_EQ(consumer.statistics().acknowledged, 1U);
  EXPECT_EQ(consumer.statistics().listener_failures, 4U);
}

TEST_P(PushConsumerTest, ItNeverHoldsMoreThanItMayPrefetch) {
  // By bytes, it stops after the first answer, which has 32 messages.
  for (const auto& [prefetch, limit] : {std::pair(PrefetchOptions{.max_messages = 10}, 10U), {{.max_bytes = 1}, 32U}}) {
    Server server = Serving({.messages = Numbered(100)});
    size_t most = 0, listened = 0;
    const auto listen = [&](const ReceivedMessage&) {
      const Server::State state = server.state();
      most = std::max(most, 100 - state.messages.size() - (state.windows.empty() ? state.acked.size() : listened++));
      return Outcome::kAck;
    };
    PushConsumer consumer = Pushing(server, listen, {.threads = 1, .prefetch = prefetch});

    EXPECT_TRUE(server.WaitUntil([](Server::State& state) { return state.acked.size() == 100; }));
    consumer.Close();

    EXPECT_LE(most, limit);
    EXPECT_GE(most, server.state().windows.empty() ? limit : limit / 2);
  }
}

TEST_P(PushConsumerTest, EveryShardKnowsTheFilterWhenCreateReturns) {
  Server server = Serving({.shards = {"a", "b", "c"}});

  const PushConsumer consumer = Pushing(server, AckAll);

  const Server::State state = server.state();
  const auto is_first = [](const auto& receive) { return receive.long_polling_timeout().seconds() == 0; };
  EXPECT_EQ(std::ssize(state.windows) + std::count_if(state.receives.begin(), state.receives.end(), is_first), 3);
}

TEST(PushCallsTest, CreateOutlastsASilentShard) {
  Server server({.first_answers = {{"ReceiveMessage", std::vector(1000, pb::CODE_UNSPECIFIED)}}});
  ConnectionOptions connection = server.connection();
  connection.request_timeout = 500ms;

  EXPECT_TRUE(PushConsumer::Create(connection, {.group = "g", .subscriptions = {{"t"}}}, AckAll).ok());
}

TEST_P(PushConsumerTest, SubscribeFailsUntilTheShardHasConfirmedTheFilter) {
  Server server = Serving({});
  ConnectionOptions connection = server.connection();
  connection.request_timeout = connection.retry_timeout = 5s;
  PushConsumer consumer = PushConsumer::Create(connection, {.group = "g", .subscriptions = {{"t"}}}, AckAll).value();
  ASSERT_TRUE(consumer.Pause().ok());
  const std::string method = GetParam() ? "Subscribe" : "ReceiveMessage";
  server.WaitUntil([&](Server::State& state) {
    state.first_answers[method].assign(100'000, pb::HA_NOT_AVAILABLE);
    return true;
  });

  const Status unconfirmed = consumer.Subscribe({"t", Filter::Tags("x")});

  EXPECT_EQ(unconfirmed.code(), Code::kTimeout);
  server.WaitUntil([&](Server::State& state) { return state.first_answers.erase(method) > 0; });
  Status again = unconfirmed;
  for (int i = 0; i < 10 && !again.ok(); ++i) again = consumer.Subscribe({"t", Filter::Tags("x")});
  EXPECT_TRUE(again.ok()) << again;
}

TEST(PushStreamsTest, AShardHearsANewFilterWhileBatchListenersUseUpThePrefetch) {
  Server server({.messages = Numbered(300), .has_streams = true});
  Event all_busy, freed;
  std::atomic<int> begun = 0;
  const auto listen = [&](std::span<const ReceivedMessage>) {
    if (++begun == 4) all_busy.Set();
    freed.Wait();
    return Outcome::kAck;
  };
  PushConsumer consumer =
      PushConsumer::CreateForBatches(server.connection(), {.group = "g", .subscriptions = {{"t"}}}, listen).value();
  EXPECT_TRUE(all_busy.WaitFor(1min));

  EXPECT_TRUE(consumer.Subscribe({"t", Filter::Tags("x")}).ok());

  // Rarely, the threads have shared one delivery. That leaves room, and a third stream follows.
  EXPECT_GE(server.state().windows.size(), 2U);
  freed.Set();
}

TEST(PushCallsTest, FailedCallsAreRepeatedAndAReceiveKeepsItsAttemptId) {
  Server server({.first_answers = {{"ReceiveMessage", {pb::PROXY_TIMEOUT}}, {"AckMessage", {pb::HA_NOT_AVAILABLE}}},
                 .messages = Numbered(1)});
  const PushConsumer consumer = Pushing(server, AckAll);

  ASSERT_TRUE(WaitForCalls(server, "AckMessage", 2) && WaitForCalls(server, "ReceiveMessage", 3));

  const Server::State state = server.state();
  EXPECT_EQ(state.acked, Texts{"0"});
  EXPECT_EQ(state.receives[0].attempt_id(), state.receives[1].attempt_id());
  EXPECT_NE(state.receives[1].attempt_id(), state.receives[2].attempt_id());
}

TEST(PushCallsTest, ItKeepsTheOrderItselfWhereTheServerSaysSo) {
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

TEST_P(PushConsumerTest, DestructionFinishesWhatIsPrefetchedWhileAReceiveIsUnderWay) {
  Server server = Serving({.messages = Numbered(20)});
  Event received;
  {
    const PushConsumer consumer = Pushing(server, AckAfter(received));
    EXPECT_TRUE(WaitForReceived(consumer, 20));
    received.Set();
  }

  EXPECT_EQ(server.state().acked.size(), 20U);
}

TEST_P(PushConsumerTest, AListenerMayCloseItsConsumerAndItsOwnOutcomeStillCounts) {
  Server server = Serving({.messages = Numbered(20)});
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

TEST_P(PushConsumerTest, ClosingGivesUpAnAcknowledgementThatKeepsFailing) {
  Server server =
      Serving({.first_answers = {{"AckMessage", std::vector(1000, pb::HA_NOT_AVAILABLE)}}, .messages = Numbered(1)});
  PushConsumer consumer = Pushing(server, AckAll);
  ASSERT_TRUE(WaitForCalls(server, "AckMessage", 1));

  consumer.Close(10ms);

  EXPECT_EQ(consumer.statistics().acknowledged, 0U);
  EXPECT_EQ(consumer.statistics().pending, 0U);
}

TEST_P(PushConsumerTest, AStuckListenerHoldsUpNeitherTheAcknowledgementsOfItsBatchNorLaterBatches) {
  Server server = Serving({.first_answers = {{"AckMessage", {pb::HA_NOT_AVAILABLE}}}, .messages = Numbered(100)});
  Event freed;
  const auto listen = [&](const ReceivedMessage& one) {
    return one.id == "1" || one.id == "7" ? AckAfter(freed)(one) : Outcome::kAck;
  };
  const PushConsumer consumer = Pushing(server, listen, {.prefetch = {.max_messages = 20}});

  EXPECT_TRUE(WaitForAcks(server, 98));
  freed.Set();
  EXPECT_TRUE(WaitForAcks(server, 100));
}

TEST_P(PushConsumerTest, ItStopsReceivingWhileAcknowledgementsFail) {
  Server server =
      Serving({.first_answers = {{"AckMessage", std::vector(1000, pb::HA_NOT_AVAILABLE)}}, .messages = Numbered(100)});
  PushConsumer consumer = Pushing(server, AckAll, {.threads = 1, .prefetch = {.max_messages = 10}});

  EXPECT_TRUE(WaitForCalls(server, "AckMessage", GetParam() ? 12 : 4));
  consumer.Close(0s);

  EXPECT_LE(consumer.statistics().received, 20U);
}

TEST(PushStreamsTest, OtherThreadsTakeOverWhenAQuickListenerGetsStuck) {
  Server server({.messages = Numbered(2000), .has_streams = true});
  Event last_has_come;
  const auto listen = [&](const ReceivedMessage& message) {
    if (message.id == "1999") last_has_come.Set();
    return message.id == "1998" ? AckAfter(last_has_come)(message) : Outcome::kAck;
  };

  const PushConsumer consumer = Pushing(server, listen);

  EXPECT_TRUE(WaitForAcks(server, 2000));
}

TEST(PushStreamsTest, SmallBatchesKeepAllThreadsBusy) {
  Server server({.messages = Numbered(50), .has_streams = true, .batch_limit = 1});
  Event all_busy;
  std::atomic<int> begun = 0;
  const auto listen = [&](const ReceivedMessage& message) {
    if (++begun == 8) all_busy.Set();
    return AckAfter(all_busy)(message);
  };
  const PushConsumer consumer = Pushing(server, listen, {.threads = 8});

  EXPECT_TRUE(WaitForAcks(server, 50));
}

TEST(PushStreamsTest, AfterABreakItKeepsWhatItHoldsAndTakesMoreOnlyWhenItHasRoom) {
  Server server({.messages = Numbered(30), .has_streams = true, .breaks = 3});
  Event freed;
  const PushConsumer consumer = Pushing(server, AckAfter(freed), {.threads = 1, .prefetch = {.max_messages = 10}});

  EXPECT_TRUE(server.WaitUntil([](Server::State& state) { return state.kept.size() == 6; }));
  EXPECT_EQ(server.state().windows, (std::vector{2U, 0U}));
  freed.Set();

  EXPECT_TRUE(WaitForAcks(server, 30));
}

TEST(PushStreamsTest, ItGoesOnWithCallsWhenTheServerLosesItsStreams) {
  Server server({.messages = Numbered(30), .has_streams = true});
  Event freed;
  PushConsumer consumer = Pushing(server, AckAfter(freed), {.threads = 1, .prefetch = {.max_messages = 10}});
  EXPECT_TRUE(WaitForReceived(consumer, 6));

  server.WaitUntil([](Server::State& state) { return !(state.has_streams = false); });
  freed.Set();

  EXPECT_TRUE(WaitForAcks(server, 24)) << "a real server delivers the first six again";
  consumer.Close(1h);
  EXPECT_EQ(consumer.statistics().pending, 0U);
}

TEST(PushStreamsTest, ClosingRepeatsASettlementWithoutAnAnswerOnANewStream) {
  Server server(
      {.first_answers = {{"AckMessage", {pb::CODE_UNSPECIFIED}}}, .messages = Numbered(1), .has_streams = true});
  ConnectionOptions connection = server.connection();
  connection.request_timeout = 500ms;
  PushConsumer consumer = PushConsumer::Create(connection, {.group = "g", .subscriptions = {{"t"}}}, AckAll).value();
  ASSERT_TRUE(WaitForCalls(server, "AckMessage", 1));

  consumer.Close(1h);

  EXPECT_EQ(consumer.statistics().acknowledged, 1U);
  EXPECT_EQ(server.state().windows.back(), 0U);
}

// A listener that notes the ids, and stays in its first call until it is freed. For one thread.
struct StuckAtFirst {
  Outcome operator()(const ReceivedMessage& message) {
    seen.push_back(message.id);
    if (seen.size() > 1) return Outcome::kAck;
    begun.Set();
    freed.WaitFor(1min);
    held = PushConsumer::CheckHeld(message);
    checked.Set();
    return Outcome::kAck;
  }
  Texts seen;
  Status held;
  Event begun, freed, checked;
};

bool Soon(const std::function<bool()>& holds) {
  for (int i = 0; i < 60'000 && !holds(); ++i) std::this_thread::sleep_for(1ms);
  return holds();
}

TEST(PushHoldingTest, AfterABreakItDropsWhatItCannotKeep) {
  Server server({.messages = Numbered(6), .has_streams = true, .lost = {"0", "2", "3"}});
  StuckAtFirst listener;
  PushConsumer consumer = Pushing(server, std::ref(listener), {.threads = 1});
  ASSERT_TRUE(listener.begun.WaitFor(1min));

  server.CutStreams();
  EXPECT_TRUE(WaitForCalls(server, "Keep", 1));
  listener.freed.Set();
  consumer.Close(1h);

  EXPECT_EQ(listener.seen, (Texts{"0", "1", "4", "5"}));
  EXPECT_EQ(listener.held.code(), Code::kStale);
  EXPECT_EQ(consumer.statistics().dropped, 2U);
  EXPECT_EQ(consumer.statistics().pending, 0U);
}

TEST(PushHoldingTest, ItBeginsNothingWhileItCannotReachTheServerAndGoesOnAfterwards) {
  std::vector subscribes(100'000, pb::HA_NOT_AVAILABLE);
  subscribes[0] = pb::OK;
  Server server({.first_answers = {{"Subscribe", subscribes}}, .messages = Numbered(3), .has_streams = true});
  ConnectionOptions connection = server.connection();
  connection.request_timeout = 1s;
  StuckAtFirst listener;
  PushConsumer consumer =
      PushConsumer::Create(connection, {.group = "g", .subscriptions = {{"t"}}, .threads = 1}, std::ref(listener))
          .value();
  ASSERT_TRUE(listener.begun.WaitFor(1min));

  server.CutStreams();
  EXPECT_TRUE(WaitForCalls(server, "Subscribe", 2));
  listener.freed.Set();
  EXPECT_TRUE(listener.checked.WaitFor(1min));
  EXPECT_TRUE(WaitForCalls(server, "Subscribe", server.state().calls["Subscribe"] + 3));

  EXPECT_EQ(listener.held.code(), Code::kTimeout);
  EXPECT_EQ(listener.seen, Texts{"0"});
  EXPECT_FALSE(consumer.status().ok());
  server.WaitUntil([](Server::State& state) { return state.first_answers.erase("Subscribe") > 0; });
  EXPECT_TRUE(WaitForAcks(server, 3));
  EXPECT_TRUE(Soon([&] { return consumer.status().ok(); }));
}

// As after a freeze, or on a connection that has died silently.
TEST(PushHoldingTest, AfterThreeSecondsItAsksAgainAlthoughTheStreamSeemsWell) {
  Server server({.messages = Numbered(20), .has_streams = true, .lost = {"1", "4"}});
  Texts seen;
  const auto listen = [&](const ReceivedMessage& message) {
    if (seen.empty()) std::this_thread::sleep_for(3100ms);
    seen.push_back(message.id);
    return Outcome::kAck;
  };
  PushConsumer consumer = Pushing(server, listen, {.threads = 1, .prefetch = {.max_messages = 10}});

  EXPECT_TRUE(WaitForAcks(server, 18));
  consumer.Close(1h);

  EXPECT_EQ(seen, server.state().acked);
  EXPECT_TRUE(std::is_sorted(seen.begin(), seen.end(), [](auto& a, auto& b) { return std::stoi(a) < std::stoi(b); }));
}

TEST(PushHoldingTest, AStreamThatEndsForChangedRightsCostsNoMessage) {
  Server server({.messages = Numbered(6), .has_streams = true, .breaks = 1, .break_with = pb::UNAUTHORIZED});
  const PushConsumer consumer = Pushing(server, AckAll, {.threads = 1});

  EXPECT_TRUE(WaitForAcks(server, 6));
}

TEST(PushHoldingTest, WithoutTheRightItDropsAllAndSaysWhy) {
  std::vector subscribes(100'000, pb::UNAUTHORIZED);
  subscribes[0] = pb::OK;
  Server server({.first_answers = {{"Subscribe", subscribes}}, .messages = Numbered(6), .has_streams = true});
  Event told;
  ConnectionOptions connection = server.connection();
  connection.on_error = [&](const Status& error) {
    if (error.code() == Code::kPermissionDenied) told.Set();
  };
  StuckAtFirst listener;
  PushConsumer consumer =
      PushConsumer::Create(connection, {.group = "g", .subscriptions = {{"t"}}, .threads = 1}, std::ref(listener))
          .value();
  ASSERT_TRUE(listener.begun.WaitFor(1min));
  EXPECT_TRUE(consumer.status().ok());

  server.CutStreams();
  EXPECT_TRUE(told.WaitFor(1min));
  listener.freed.Set();

  EXPECT_TRUE(Soon([&] { return consumer.statistics().dropped == 5; }));
  EXPECT_TRUE(Soon([&] { return consumer.status().protocol_code() == pb::UNAUTHORIZED; }));
  consumer.Close(1h);
  EXPECT_EQ(listener.seen, Texts{"0"});
  EXPECT_EQ(listener.held.code(), Code::kStale);
  EXPECT_EQ(consumer.status().code(), Code::kClosed);
}

TEST_P(PushConsumerTest, AMessageThatExpiresInThePrefetchGoesBackToTheServer) {
  std::vector<pb::Message> messages = Numbered(4);
  (*messages[1].mutable_user_properties())["FULMAR_TTL_MS"] = "50";
  // By our clock, both were stored long ago. But the server has delivered them.
  (*messages[2].mutable_user_properties())["FULMAR_TTL_MS"] = "3600000";
  (*messages[3].mutable_user_properties())["FULMAR_TTL_MS"] = "50";
  messages[3].mutable_system_properties()->mutable_dead_letter_queue()->set_topic("other");
  Server server = Serving({.messages = messages});
  StuckAtFirst listener;
  PushConsumer consumer = Pushing(server, std::ref(listener), {.threads = 1});
  ASSERT_TRUE(listener.begun.WaitFor(1min));

  std::this_thread::sleep_for(60ms);
  listener.freed.Set();
  consumer.Close(1h);

  EXPECT_EQ(listener.seen, (Texts{"0", "2", "3"}));
  EXPECT_TRUE(listener.held.ok());
  EXPECT_EQ(server.state().retried, Texts{"1"});
  EXPECT_EQ(consumer.statistics().dropped, 1U);
  EXPECT_EQ(consumer.statistics().listener_failures, 0U);
  EXPECT_EQ(PushConsumer::CheckHeld(ReceivedMessage()).code(), Code::kInvalidArgument);
}

TEST_P(PushConsumerTest, APausedConsumerBeginsNothingAndClosesWithoutWaiting) {
  Server server = Serving({.messages = Numbered(5)});
  StuckAtFirst listener;
  PushConsumer consumer = Pushing(server, std::ref(listener), {.threads = 1});
  ASSERT_TRUE(listener.begun.WaitFor(1min));

  EXPECT_EQ(consumer.Pause("other").code(), Code::kNotFound);
  EXPECT_TRUE(consumer.Pause("t").ok());
  listener.freed.Set();
  EXPECT_TRUE(WaitForAcks(server, 1));
  consumer.Close(1h);

  EXPECT_EQ(listener.seen, Texts{"0"});
  EXPECT_TRUE(server.state().retried.empty());
  EXPECT_EQ(consumer.statistics().dropped, 4U);
  EXPECT_EQ(consumer.Resume().code(), Code::kClosed);
}

TEST_P(PushConsumerTest, AListenerThatPausesItsConsumerGetsNoFurtherMessage) {
  Server server = Serving({.messages = Numbered(5)});
  Texts seen;
  const auto listen = [&seen](const ReceivedMessage& message) {
    seen.push_back(message.id);
    EXPECT_TRUE(PushConsumer::PauseFromListener().ok());
    return Outcome::kAck;
  };
  PushConsumer consumer = Pushing(server, listen, {.threads = 1});

  EXPECT_TRUE(WaitForAcks(server, 1));
  consumer.Close(1h);

  EXPECT_EQ(seen, Texts{"0"});
  EXPECT_TRUE(server.state().retried.empty());
  EXPECT_EQ(PushConsumer::PauseFromListener().code(), Code::kInvalidArgument);
}

TEST(PushCallsTest, WhatIsPrefetchedWaitsThroughAPause) {
  Server server({.messages = Numbered(5)});
  StuckAtFirst listener;
  PushConsumer consumer = Pushing(server, std::ref(listener), {.threads = 1});
  ASSERT_TRUE(listener.begun.WaitFor(1min));
  EXPECT_TRUE(consumer.Pause().ok());
  listener.freed.Set();
  EXPECT_TRUE(WaitForAcks(server, 1));

  EXPECT_TRUE(consumer.Resume().ok());

  EXPECT_TRUE(WaitForAcks(server, 5));
  EXPECT_EQ(consumer.statistics().dropped, 0U);
}

TEST_P(PushConsumerTest, ABatchListenerGivesOneOutcomeOrOneForEach) {
  Server server = Serving({.messages = Numbered(10)});
  std::vector<size_t> sizes;
  const auto listen = [&](std::span<const ReceivedMessage> messages) -> BatchOutcome {
    sizes.push_back(messages.size());
    EXPECT_TRUE(PushConsumer::CheckHeld(messages.back()).ok());
    if (messages[0].body == "3") return std::vector{Outcome::kDeadLetter, Outcome::kAck};
    if (messages[0].body == "6") throw std::runtime_error("no database");
    return Outcome::kAck;
  };
  const PushConsumerOptions options{.group = "g", .subscriptions = {{"t"}}, .threads = 1, .max_batch_messages = 3};
  PushConsumer consumer = PushConsumer::CreateForBatches(server.connection(), options, listen).value();

  ASSERT_TRUE(WaitForReceived(consumer, 10));
  consumer.Close(1h);

  Server::State state = server.state();
  std::sort(state.retried.begin(), state.retried.end());
  EXPECT_EQ(sizes, (std::vector<size_t>{3, 3, 3, 1}));
  EXPECT_EQ(state.acked, (Texts{"0", "1", "2", "4", "9"}));
  EXPECT_EQ(state.dead, Texts{"3"});
  EXPECT_EQ(state.retried, (Texts{"5", "6", "7", "8"}));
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

TEST(SimpleConsumerTest, EveryShardKnowsTheFilterWhenCreateReturns) {
  Server server({.shards = {"a", "b"}, .messages = Numbered(1), .has_streams = true});

  const auto consumer =
      SimpleConsumer::Create(server.connection(), {.group = "g", .subscriptions = {{"t", Filter::Tags("x")}}});

  EXPECT_TRUE(consumer.ok());
  const Server::State state = server.state();
  EXPECT_EQ(state.windows, (std::vector{1U, 1U}));
  EXPECT_TRUE(state.acked.empty() && state.retried.empty() && state.receives.empty());
}

TEST(SimpleConsumerTest, SubscribeFailsUnlessEachShardConfirmsTheFilter) {
  Server server(
      {.first_answers = {{"Subscribe", {pb::HA_NOT_AVAILABLE, pb::OK, pb::UNAUTHORIZED}}}, .has_streams = true});
  ConnectionOptions connection = server.connection();
  connection.retry_timeout = 1min;
  SimpleConsumer consumer = SimpleConsumer::Create(connection, {.group = "g", .subscriptions = {{"t"}}}).value();

  EXPECT_TRUE(consumer.Subscribe({"all"}).ok());
  EXPECT_EQ(server.state().calls["Subscribe"], 2);
  EXPECT_EQ(consumer.Subscribe({"t", Filter::Tags("x")}).protocol_code(), pb::UNAUTHORIZED);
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
