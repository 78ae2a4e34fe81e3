#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <zlib.h>

#include <algorithm>
#include <atomic>
#include <random>
#include <thread>

#include "services/client/base/workers.h"
#include "services/client/protocol/dialer.h"
#include "services/client/testing/fake_server.h"
#include "services/client/testing/same_message.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::client::fake {
namespace {

using namespace std::chrono_literals;
using ::testing::HasSubstr;
using Texts = std::vector<std::string>;
using Futures = std::vector<std::future<Result<SendReceipt>>>;

pb::Code Silence(const Server::Batch&) { return pb::CODE_UNSPECIFIED; }

auto Refusing(const std::string& body) {
  return [body](const Server::Batch& batch) {
    return std::count(batch.bodies.begin(), batch.bodies.end(), body) > 0 ? pb::ILLEGAL_MESSAGE_TAG : pb::OK;
  };
}

// Its sends linger until something ends that.
Producer Lingering(const Server& server, ProducerOptions options = {}) {
  options.timeout = Duration::max();
  options.batch.linger = 1h;
  return Producer::Create(server.connection(), std::move(options)).value();
}

Futures SendNumbers(Producer& producer, int count, const std::string& group = "") {
  Futures futures;
  for (int i = 0; i < count; ++i)
    futures.push_back(producer.SendAsync({.topic = "t", .body = std::to_string(i), .message_group = group}));
  return futures;
}

std::vector<Code> CodesOf(Futures futures) {
  std::vector<Code> codes;
  for (auto& future : futures) codes.push_back(future.get().status().code());
  return codes;
}

using ProducerTest = OnBothProtocols;
INSTANTIATE_TEST_SUITE_P(, ProducerTest, ::testing::Bool(), OnBothProtocols::NameOf);

TEST_P(ProducerTest, WrongOptionsAreNamed) {
  const Server server = Serving({});
  const Texts endpoints = server.connection().endpoints;
  const auto error = [](ConnectionOptions connection, ProducerOptions options = {}) {
    return Producer::Create(std::move(connection), std::move(options)).status().message();
  };

  EXPECT_THAT(error({}), HasSubstr("endpoints"));
  EXPECT_THAT(error({.endpoints = {"127.0.0.1"}}), HasSubstr("HOST:PORT"));
  EXPECT_THAT(error({.endpoints = endpoints, .tls = TlsOptions{.ca_file = "no.pem"}}), HasSubstr("no.pem"));
  EXPECT_THAT(error({.endpoints = endpoints, .credentials = {"key"}}), HasSubstr("secret"));
  EXPECT_THAT(error({.endpoints = endpoints, .client_id = "a\nb"}), HasSubstr("ASCII"));
  EXPECT_THAT(error({.endpoints = endpoints}, {.batch = {.max_messages = 0}}), HasSubstr("batch.max_messages"));
  EXPECT_THAT(error({.endpoints = endpoints, .tls = TlsOptions{.ca_pem = "text"}}), HasSubstr("PEM"));
  EXPECT_THAT(error({.endpoints = endpoints, .tls = TlsOptions{.certificate_pem = "a", .key_pem = "b"}}),
              HasSubstr("PEM"));
  EXPECT_THROW(Producer::Create({}).value(), Error);
}

TEST_P(ProducerTest, ABatchLeavesWhenItIsFullOrFlushedOrHasLingered) {
  Server server = Serving({});
  Producer producer = Lingering(server, {.batch = {.max_messages = 5, .max_bytes = 2000}});
  Producer quick = Producer::Create(server.connection()).value();

  CodesOf(SendNumbers(producer, 5));
  producer.SendAsync({.topic = "t", .body = std::string(2000, 'x')}).wait();
  const Futures rest = SendNumbers(producer, 3);
  producer.Flush();
  EXPECT_TRUE(rest.back().wait_for(0s) == std::future_status::ready);
  CodesOf(SendNumbers(quick, 1));

  std::vector<int> sizes;
  for (const Server::Batch& batch : server.state().batches) sizes.push_back(static_cast<int>(batch.ids.size()));
  EXPECT_EQ(sizes, (std::vector{5, 1, 3, 1}));
  EXPECT_EQ(producer.statistics().sent, 9U);
  EXPECT_EQ(server.state().calls["Publish"], 2) << "one stream, or one try, for each producer";
}

TEST_P(ProducerTest, WhatFollowsAFullBatchLeavesAfterLingering) {
  const Server server = Serving({});
  Producer producer = Producer::Create(server.connection(), {.batch = {.max_messages = 5, .linger = 50ms}}).value();

  for (const int count : {5, 1, 1}) EXPECT_EQ(CodesOf(SendNumbers(producer, count)), std::vector(count, Code::kOk));
}

TEST(ProducerCallsTest, RocketMqGetsEachMessageInACallOfItsOwn) {
  Server server({.is_rocketmq = true});
  Producer producer = Lingering(server, {.batch = {.max_messages = 3}});

  EXPECT_EQ(CodesOf(SendNumbers(producer, 3)), std::vector(3, Code::kOk));

  EXPECT_EQ(server.state().batches.size(), 3U);
}

TEST_P(ProducerTest, ABadMessageFailsAlone) {
  Server server = Serving({.on_send = Refusing("11")});
  Producer producer = Lingering(server, {.batch = {.max_messages = 20}, .retry = {.max_attempts = 1}});

  std::vector wanted(20, Code::kOk);
  wanted[11] = Code::kInvalidArgument;
  EXPECT_EQ(CodesOf(SendNumbers(producer, 20)), wanted);
  EXPECT_EQ(server.state().stored.size(), 19U);
}

TEST_P(ProducerTest, ARetryKeepsTheIdGoesElsewhereAndAvoidsTheShard) {
  Server server = Serving({.shards = {"a", "b"}, .on_send = [](const Server::Batch& batch) {
                             return batch.shard == "a" ? pb::HA_NOT_AVAILABLE : pb::OK;
                           }});
  Producer producer = Lingering(server, {.retry = {.avoid_for = 1h}, .balancer = WeightedRandom({{"b", 0}})});

  for (int i = 0; i < 5; ++i) EXPECT_EQ(producer.Send({"t", "x"})->shard, "b");

  const std::vector<Server::Batch> batches = server.state().batches;
  ASSERT_EQ(batches.size(), 6U);
  EXPECT_EQ(batches[0].shard, "a");
  EXPECT_EQ(batches[0].ids, batches[1].ids);
}

TEST_P(ProducerTest, AMessageLeavesAShardThatStaysSilentAfterALostAnswer) {
  Server server =
      Serving({.shards = {"a", "b"},
               .on_send = [](const Server::Batch& batch) { return batch.shard == "a" ? Silence(batch) : pb::OK; },
               .first_answers = {{"SendMessage", {pb::PROXY_TIMEOUT}}}});
  Producer producer =
      Lingering(server, {.retry = {.avoid_for = 1h, .failover_after = 200ms}, .balancer = WeightedRandom({{"b", 0}})});

  EXPECT_EQ(producer.Send({"t", "x"}, {.timeout = 50s})->shard, "b");
}

TEST_P(ProducerTest, AfterALostAnswerAMessageStaysWithItsShard) {
  Server server =
      Serving({.shards = {"a", "b", "c"}, .on_send = [](const Server::Batch&) { return pb::PROXY_TIMEOUT; }});
  Producer producer = Lingering(server, {.retry = {.max_attempts = 4, .first_backoff = 1ms}});

  EXPECT_EQ(producer.Send({"t", "x"}).status().protocol_code(), pb::PROXY_TIMEOUT);

  Texts shards;
  for (const Server::Batch& batch : server.state().batches) shards.push_back(batch.shard);
  EXPECT_EQ(shards, Texts(4, shards.at(0)));
}

TEST_P(ProducerTest, WithoutABalancerALostAnswerEndsTheSendIfSeveralShardsMayHaveIt) {
  const auto first_answers = std::map<std::string, std::vector<pb::Code>>{{"SendMessage", {pb::PROXY_TIMEOUT}}};
  const Server one = Serving({.first_answers = first_answers});
  const Server two = Serving({.shards = {"a", "b"}, .first_answers = first_answers});

  EXPECT_EQ(Lingering(one, {.balancer = nullptr}).Send({"t", "x"}).status().message(), "");
  EXPECT_THAT(Lingering(two, {.balancer = nullptr}).Send({"t", "x"}).status().message(), HasSubstr("may have it"));
}

TEST_P(ProducerTest, ABalancerSeesTheMessageAsItWasSent) {
  const Server server = Serving({.shards = {"a", "b"}});
  Message seen;
  const auto look = [&seen](const Message& message, std::span<const ShardLoad>) {
    seen = message;
    return size_t{1};
  };
  Producer producer = Lingering(server, {.balancer = look});

  for (Message sent : {Message{.topic = "t", .body = "1", .tag = "x", .keys = {"k"}, .ttl = 1s},
                       Message{.topic = "t", .body = "2", .properties = {{"FULMAR_TTL_MS", "5"}}}}) {
    const SendReceipt receipt = producer.Send(sent).value();

    sent.id = receipt.message_id;
    EXPECT_TRUE(seen.topic == "t" && internal::SentFields(seen) == internal::SentFields(sent));
    EXPECT_EQ(receipt.shard, "b");
  }
}

TEST_P(ProducerTest, AStuckSendOutlivesThousandsOfOthersAndKeepsNoneOfTheirCallbacks) {
  const Server server = Serving(
      {.on_send = [](const Server::Batch& batch) { return batch.bodies[0] == "stuck" ? Silence(batch) : pb::OK; }});
  Producer producer = Lingering(server, {.batch = {.max_messages = 500}});
  const auto captured = std::make_shared<int>();
  Futures stuck;

  for (int round = 0; round < 2; ++round) {
    stuck.push_back(producer.SendAsync({.topic = "other" + std::to_string(round), .body = "stuck"}));
    producer.SendAsync({.topic = "t", .body = "x"}, [captured](const auto&) {});
    Futures others = SendNumbers(producer, 5000);
    ASSERT_TRUE(producer.Send({.topic = "t", .body = "ends the lingering"}).ok());
    EXPECT_EQ(CodesOf(std::move(others)), std::vector(5000, Code::kOk));
  }
  producer.Close(0s);

  EXPECT_EQ(captured.use_count(), 1);
  EXPECT_EQ(CodesOf(std::move(stuck)), std::vector(2, Code::kClosed));
}

TEST(ProducerStreamsTest, BadMessagesDoNotEndOneStreamAfterTheOther) {
  Server server({.on_send = Refusing("11"), .has_streams = true});
  Producer producer = Lingering(server);

  for (int i = 0; i < 4000; ++i) producer.SendAsync({"t", std::to_string(i % 100)}, [](const auto&) {});
  producer.Flush();

  EXPECT_EQ(producer.statistics().send_failures, 40U);
  EXPECT_EQ(server.state().stored.size(), 3960U);
  EXPECT_LT(server.state().calls["Publish"], 40);
}

TEST(ProducerStreamsTest, ABadMessageTakesNoOtherTopicOffItsStream) {
  Server server({.on_send = Refusing("bad"), .has_streams = true});
  Producer producer = Lingering(server);
  for (const char* body : {"good", "bad"}) producer.SendAsync({"other", body}, [](const auto&) {});
  producer.Flush();
  const size_t before = server.state().batches.size();

  SendNumbers(producer, 200, "line");
  producer.Flush();

  EXPECT_EQ(producer.statistics().send_failures, 1U);
  EXPECT_EQ(server.state().batches.size() - before, 2U);
}

// Both calls leave together, and the failure of one begins a generation. The other's refusal nearly always comes
// second.
TEST(ProducerCallsTest, ASendThatIsFencedOutBecauseOfAnotherMessageGroupIsRepeated) {
  uint64_t sent = 0;
  for (int i = 0; i < 20 && sent < 2; ++i) {
    Server server({.first_answers = {{"SendMessage", {pb::HA_NOT_AVAILABLE, pb::PRECONDITION_FAILED}}}});
    ConnectionOptions connection = server.connection();
    connection.streams.enabled = false;
    Producer producer = Producer::Create(connection, {.timeout = 1min, .batch = {.linger = 1h}}).value();
    for (const char* group : {"x", "y"}) SendNumbers(producer, 1, group);
    producer.Flush();
    sent = producer.statistics().sent;
  }

  EXPECT_EQ(sent, 2U);
}

TEST_P(ProducerTest, AServerThatRefusesAnOrderedSendWithoutNamingItsEpochIsCalledTooOld) {
  const Server server = Serving({.on_send = [](const Server::Batch&) { return pb::PRECONDITION_FAILED; }});
  Producer producer = Producer::Create(server.connection(), {}).value();

  const Status ordered = producer.Send({.topic = "t", .body = "x", .message_group = "g"}).status();

  EXPECT_EQ(ordered.code(), Code::kUnsupported);
  EXPECT_THAT(ordered.message(), HasSubstr("needs Fulmar 0.4.0 or later"));
  EXPECT_EQ(producer.Send({"t", "x"}).status().code(), Code::kStale) << "a send without a fence has no epoch";
}

TEST_P(ProducerTest, ASilentShardLeavesTimeForAnotherWhenTheTimeoutIsShort) {
  const Server server = Serving({.shards = {"a", "b"}, .on_send = [](const Server::Batch& batch) {
                                   return batch.shard == "a" ? Silence(batch) : pb::OK;
                                 }});
  Producer producer =
      Producer::Create(server.connection(),
                       {.timeout = 4s, .retry = {.failover_after = 0s}, .balancer = WeightedRandom({{"b", 0}})})
          .value();

  auto first = producer.SendAsync({"t", "x"});
  while (first.wait_for(700ms) != std::future_status::ready) SendNumbers(producer, 1);  // these must not prolong it

  EXPECT_EQ(first.get().status().message(), "");
}

TEST_P(ProducerTest, AThrottledShardGetsAPauseAndTheSendsThatWaitNameItsRefusal) {
  Server server = Serving({.on_send = [](const Server::Batch&) { return pb::TOO_MANY_REQUESTS; }});
  Producer producer = Lingering(server, {.retry = {.max_attempts = 1, .first_backoff = 1h, .max_backoff = 1h}});
  ASSERT_EQ(producer.Send({"t", "x"}).status().code(), Code::kThrottled);

  EXPECT_EQ(producer.Send({"t", "x"}, {.timeout = 100ms}).status().protocol_code(), pb::TOO_MANY_REQUESTS);

  EXPECT_EQ(server.state().batches.size(), 1U);
}

TEST_P(ProducerTest, AReceiptNamesNoShardWhereAGatewayHasChosen) {
  const Server one = Serving({}), two = Serving({.shards = {"a", "b"}});

  EXPECT_EQ(Lingering(one, {.balancer = nullptr}).Send({"t", "x"})->shard, "a");
  EXPECT_EQ(Lingering(two, {.balancer = nullptr}).Send({"t", "x"})->shard, "");
  EXPECT_EQ(Lingering(two).Send({.topic = "t", .body = "x", .message_group = "g"})->shard, "");
}

TEST_P(ProducerTest, ErrorsNameTheirCause) {
  const Server server = Serving(
      {.on_send = [](const Server::Batch& batch) { return batch.bodies[0] == "stuck" ? Silence(batch) : pb::OK; }});
  Producer producer = Lingering(server);
  const auto error = [&](const Message& message, SendOptions options = {}) {
    return producer.Send(message, options).status().message();
  };

  EXPECT_EQ(error({"t", "x", "\u0080\u0800\uFFFD\U0010FFFF"}), "");
  for (const char* bad : {"\x80", "\xC3", "\xC3(", "\xC1\xBF", "\xED\xA0\x80", "\xF4\x90\x80\x80", "\xFF"})
    EXPECT_THAT(error({"t", "x", bad}), HasSubstr("the tag of the message is not UTF-8"));
  EXPECT_THAT(error({.topic = "t", .body = "x", .properties = {{"k", "\xFF"}}}), HasSubstr("a property"));
  EXPECT_THAT(error({.topic = "t", .body = "x", .ttl = 0s}), HasSubstr("ttl"));
  EXPECT_THAT(error({"t", "x"}, {.timeout = 0s}), HasSubstr("before the first attempt"));
  EXPECT_THAT(error({"t", "stuck"}, {.timeout = 1s}), HasSubstr("shard 'a'"));
}

TEST_P(ProducerTest, WhatEveryServerRefusesCostsNoRequest) {
  Server server = Serving({});
  Producer producer = Lingering(server);
  const auto code = [&](const Message& message) { return producer.Send(message).status().protocol_code(); };

  for (const char* tag : {"a|b", " ", "a\tb"}) EXPECT_EQ(code({"t", "x", tag}), pb::ILLEGAL_MESSAGE_TAG);
  EXPECT_EQ(code({.topic = "t", .body = "x", .keys = {" "}}), pb::ILLEGAL_MESSAGE_KEY);
  EXPECT_EQ(code({.topic = "t", .body = "x", .properties = {{"k", "\n"}}}), pb::ILLEGAL_MESSAGE_PROPERTY_KEY);
  EXPECT_THAT(producer.Send({.topic = "t", .body = "x", .ttl = Duration::max()}).status().message(), HasSubstr("ttl"));

  EXPECT_TRUE(server.state().batches.empty());
}

TEST_P(ProducerTest, ASilentSecondShardLeavesTimeForTheThird) {
  const auto answer = [](const Server::Batch& batch) {
    return batch.shard == "a" ? pb::HA_NOT_AVAILABLE : batch.shard == "b" ? Silence(batch) : pb::OK;
  };
  const Server server = Serving({.shards = {"a", "b", "c"}, .on_send = answer});
  ProducerOptions options{.balancer = [](const Message&, auto) { return size_t{0}; }};
  options.retry.failover_after = 0s;
  options.retry.avoid_for = 1h;
  Producer producer = Lingering(server, options);

  EXPECT_EQ(producer.Send({"t", "x"}, {.timeout = 3s}).value().shard, "c");
}

TEST_P(ProducerTest, AWrongBalancerFailsOnlyItsSend) {
  Server server = Serving({.shards = {"a", "b"}});
  Producer producer = Lingering(server, {.balancer = [](const Message& one, auto) { return std::stoul(one.body); }});

  EXPECT_THAT(producer.Send({"t", "no number"}).status().message(), HasSubstr("the balancer has thrown"));
  EXPECT_THAT(producer.Send({"t", "2"}).status().message(), HasSubstr("index 2 of 2"));
  EXPECT_EQ(producer.Send({"t", "1"})->shard, "b");
}

TEST_P(ProducerTest, AMessageGroupKeepsItsOrderThroughRetries) {
  Server server = Serving({.on_send = [calls = 0](const Server::Batch&) mutable {
    return ++calls % 3 == 0 ? pb::OK : pb::TOO_MANY_REQUESTS;
  }});
  Producer producer = Lingering(server, {.retry = {.first_backoff = 1ms}});

  SendNumbers(producer, 6, "g");
  producer.Flush();

  EXPECT_EQ(server.state().stored, (Texts{"0", "1", "2", "3", "4", "5"}));
}

TEST_P(ProducerTest, DifferentMessageGroupsShareABatchOnlyOnAStream) {
  Server server = Serving({});
  Producer producer = Lingering(server);
  ASSERT_TRUE(producer.Send({.topic = "t", .body = "x", .message_group = "a"}).ok());

  for (const char* group : {"a", "b", "c"}) SendNumbers(producer, 2, group);
  producer.Flush();

  EXPECT_EQ(server.state().batches.at(1).bodies, GetParam() ? (Texts{"0", "1", "0", "1", "0", "1"}) : Texts{"0"});
  EXPECT_EQ(server.state().stored.size(), 7U);
}

TEST(ProducerStreamsTest, ABurstOfOneMessageGroupLeavesInFullBatches) {
  Server server({.has_streams = true});
  Producer producer = Lingering(server);

  Futures futures = SendNumbers(producer, 5000, "g");
  producer.Flush();

  EXPECT_EQ(CodesOf(std::move(futures)), std::vector(5000, Code::kOk));
  const Server::State state = server.state();
  ASSERT_EQ(state.stored.size(), 5000U);
  for (int i = 0; i < 5000; ++i) ASSERT_EQ(state.stored[i], std::to_string(i));
  EXPECT_LT(state.batches.size(), 50U);
}

TEST(ProducerStreamsTest, AMessageGroupHasSeveralBatchesUnderWayUnlessThatIsTurnedOff) {
  for (const bool pipelines : {true, false}) {
    Server server({.first_answers = {{"SendMessage", {pb::OK, pb::CODE_UNSPECIFIED}}}, .has_streams = true});
    Producer producer = Lingering(server, {.batch = {.max_messages = 2}, .pipeline_message_groups = pipelines});
    ASSERT_TRUE(producer.Send({.topic = "t", .body = "x", .message_group = "g"}).ok());

    Futures futures;
    futures.push_back(producer.SendAsync({.topic = "t", .body = "hurried", .message_group = "g"}, {.timeout = 2s}));
    for (auto& later : SendNumbers(producer, 5, "g")) futures.push_back(std::move(later));
    producer.Flush();

    std::vector wanted(6, pipelines ? Code::kUnavailable : Code::kGroupStopped);
    wanted[0] = Code::kTimeout;
    EXPECT_EQ(CodesOf(std::move(futures)), wanted) << "kGroupStopped is only for what cannot be stored";
    EXPECT_EQ(producer.statistics().batches > 3, pipelines);
  }
}

// Batches are refused, or stored with a lost answer; some messages are bad, and attempts run out.
TEST_P(ProducerTest, NoMessageIsStoredAheadOfAnEarlierOneOfItsGroup) {
  constexpr int kGroups = 4, kEach = 60;
  std::mt19937_64 chance(sim::TestSeed());
  for (int round = 0; round < 12; ++round) {
    SCOPED_TRACE("round " + std::to_string(round));
    const std::string bad = std::to_string(chance() % (2 * kGroups * kEach));
    std::vector<int> stored(kGroups), wrong;  // so many of each group; on the server's thread
    const auto on_send = [&, faults = std::mt19937_64(chance())](const Server::Batch& batch) mutable {
      if (Refusing(bad)(batch) != pb::OK) return pb::ILLEGAL_MESSAGE_TAG;
      const uint64_t fault = faults() % 16;
      if (fault == 0) return pb::HA_NOT_AVAILABLE;
      for (const std::string& body : batch.bodies) {
        const int number = std::stoi(body), place = number / kGroups;
        if (place > stored[number % kGroups]) wrong.push_back(number);
        if (place == stored[number % kGroups]) ++stored[number % kGroups];
      }
      return fault == 1 ? pb::SLAVE_PERSISTENCE_TIMEOUT : pb::OK;
    };
    Server server = Serving({.shards = round % 4 == 3 ? Texts{"a", "b"} : Texts{"a"}, .on_send = on_send});
    const RetryOptions retry{
        .max_attempts = static_cast<int>(chance() % 3 * 2), .first_backoff = 1ms, .max_backoff = 4ms};
    Producer producer = Lingering(server, {.batch = {.max_messages = 1 + chance() % 20}, .retry = retry});

    Futures futures;
    for (int i = 0; i < kGroups * kEach; ++i) {
      futures.push_back(
          producer.SendAsync({.topic = "t", .body = std::to_string(i), .message_group = std::to_string(i % kGroups)}));
    }
    producer.Close();

    const std::vector<Code> codes = CodesOf(std::move(futures));
    server.WaitUntil([&](Server::State&) {
      EXPECT_EQ(wrong, std::vector<int>());
      for (int i = 0; i < kGroups * kEach; ++i) {
        const bool is_stored = i / kGroups < stored[i % kGroups];
        const bool follows_failure = i >= kGroups && codes[i - kGroups] != Code::kOk;
        const bool may_fail = follows_failure || retry.max_attempts > 0 || std::to_string(i) == bad;
        EXPECT_TRUE(codes[i] == Code::kOk ? is_stored && !follows_failure : may_fail) << i;
        EXPECT_FALSE(codes[i] == Code::kGroupStopped && is_stored) << i;
      }
      return true;
    });
  }
}

TEST(ProducerCallsTest, ASendThatTimesOutBehindOthersBlamesTheBufferAndNotTheServer) {
  Server server({.on_send = [](const Server::Batch&) {
    std::this_thread::sleep_for(10ms);
    return pb::OK;
  }});
  Producer producer = Lingering(server);
  ASSERT_TRUE(producer.Send({.topic = "t", .body = "x", .message_group = "g"}).ok());
  SendNumbers(producer, 1000, "g");

  const Status status = producer.Send({.topic = "t", .body = "x", .message_group = "g"}, {.timeout = 2s}).status();
  producer.Close(0s);

  EXPECT_EQ(status.code(), Code::kTimeout);
  EXPECT_THAT(status.message(), HasSubstr("buffer for earlier messages of its message group"));
}

TEST(ProducerStreamsTest, OnlyANewStreamShowsThatARightIsGone) {
  Server server(
      {.first_answers = {{"SendMessage", {pb::OK, pb::UNAUTHORIZED, pb::OK, pb::UNAUTHORIZED, pb::UNAUTHORIZED}}},
       .has_streams = true});
  Producer producer = Lingering(server);

  for (const Code wanted : {Code::kOk, Code::kOk, Code::kPermissionDenied})
    EXPECT_EQ(producer.Send({.topic = "t", .body = "x", .message_group = "g"}).status().code(), wanted);
}

TEST_P(ProducerTest, LargeBodiesAreCompressedWithZlibIfThatHelps) {
  Server server = Serving({});
  Producer producer = Lingering(server, {.compression = CompressionOptions{.min_bytes = 100}});
  const std::string large(10'000, 'x'), small(99, 'x');
  std::string noise;
  for (std::mt19937 chance; noise.size() < 1000;) noise += static_cast<char>(chance());

  for (const std::string& body : {large, small, noise}) ASSERT_TRUE(producer.Send({"t", body}).ok());

  const Texts stored = server.state().stored;
  std::string plain(large.size(), ' ');
  uLongf size = plain.size();
  EXPECT_EQ(uncompress(reinterpret_cast<Bytef*>(plain.data()), &size, reinterpret_cast<const Bytef*>(stored[0].data()),
                       stored[0].size()),
            Z_OK);
  EXPECT_TRUE(plain == large && stored[0].size() < 100 && stored[1] == small && stored[2] == noise);
  EXPECT_THAT(Producer::Create(server.connection(), {.compression = CompressionOptions{.level = 0}}).status().message(),
              HasSubstr("compression.level"));
}

TEST_P(ProducerTest, ACredentialsProviderThatFailsCostsOnlyAttempts) {
  Server server = Serving({});
  std::atomic<int> state = 0;
  ConnectionOptions connection = server.connection();
  connection.credentials_provider = [&]() -> Credentials {
    if (state == 0) throw std::runtime_error("the vault is sealed");
    return {state == 1 ? "a\nb" : "user", "secret"};
  };
  Producer producer = Producer::Create(connection, {.retry = {.max_attempts = 3}}).value();

  for (int round = 0; round < 2; ++round) {  // without and with a route
    state = 0;
    EXPECT_THAT(producer.Send({"t", "x"}).status().message(), HasSubstr("the vault is sealed"));
    state = 1;
    EXPECT_THAT(producer.Send({"t", "x"}).status().message(), HasSubstr("ASCII"));
    state = 2;
    EXPECT_TRUE(producer.Send({"t", "x"}).ok());
    server.CutStreams();
  }
  connection.credentials = {"user", "secret"};
  EXPECT_THAT(Producer::Create(connection).status().message(), HasSubstr("exclude each other"));
}

TEST_P(ProducerTest, AFailureStopsItsMessageGroupUntilItIsResumed) {
  Server server = Serving({.on_send = Refusing("1")});
  Producer producer = Lingering(server, {.batch = {.max_messages = 3}});
  const Message later{.topic = "t", .body = "later", .message_group = "g"};

  EXPECT_EQ(CodesOf(SendNumbers(producer, 4, "g")),
            (std::vector{Code::kOk, Code::kInvalidArgument, Code::kGroupStopped, Code::kGroupStopped}));
  EXPECT_EQ(producer.Send(later).status().code(), Code::kGroupStopped);
  EXPECT_TRUE(producer.Send({.topic = "t", .body = "other", .message_group = "h"}).ok());
  producer.Resume("t", "g");
  EXPECT_TRUE(producer.Send(later).ok());

  EXPECT_EQ(server.state().stored, (Texts{"0", "other", "later"}));
}

TEST_P(ProducerTest, ATimeoutEndsOnlyItsOwnSendAndNamesTheAddress) {
  Server server = Serving({.on_send = Silence});
  Producer producer = Lingering(server);
  Futures patient = SendNumbers(producer, 1);

  const Status status = producer.Send({"t", "x"}, {.timeout = 200ms}).status();
  producer.Close(0s);

  EXPECT_EQ(status.code(), Code::kTimeout);
  EXPECT_THAT(status.message(), HasSubstr(server.connection().endpoints[0]));
  EXPECT_EQ(CodesOf(std::move(patient)), std::vector{Code::kClosed});
}

TEST_P(ProducerTest, AFullBufferRefusesAndThatStopsTheMessageGroup) {
  Server server = Serving({.on_send = Silence});
  Producer producer = Lingering(server, {.buffer = {.max_messages = 2, .when_full = WhenFull::kRefuse}});

  Futures futures = SendNumbers(producer, 4, "g");
  producer.Close(0s);

  EXPECT_EQ(CodesOf(std::move(futures)),
            (std::vector{Code::kClosed, Code::kClosed, Code::kBufferFull, Code::kGroupStopped}));
}

TEST_P(ProducerTest, AFullBufferBlocksUntilThereIsRoomOrTheTimeIsOver) {
  Server server =
      Serving({.on_send = [](const Server::Batch& one) { return one.bodies[0] == "stuck" ? Silence(one) : pb::OK; }});
  Producer producer = Lingering(server, {.buffer = {.max_bytes = 1}});

  EXPECT_EQ(CodesOf(SendNumbers(producer, 10)), std::vector(10, Code::kOk));
  producer.SendAsync({"t", "stuck"}, nullptr);
  EXPECT_EQ(producer.SendAsync({"t", "x"}, {.timeout = 20ms}).get().status().code(), Code::kBufferFull);
  producer.Close(0s);
}

TEST_P(ProducerTest, ClosingAmidSendingThreadsAnswersEverySendOnce) {
  Server server = Serving({.shards = {"a", "b", "c"}, .on_send = [calls = 0](const Server::Batch& one) mutable {
                             return ++calls > 20 ? Silence(one) : calls % 4 == 0 ? pb::HA_NOT_AVAILABLE : pb::OK;
                           }});
  Producer producer = Lingering(server, {.batch = {.max_messages = 4}, .buffer = {.max_messages = 50}});
  std::vector<std::atomic<int>> answers(2000);
  std::vector<std::thread> threads;
  for (size_t first = 0; first < 4; ++first) {
    threads.emplace_back([&, first] {
      for (size_t i = first; i < answers.size(); i += 4)
        producer.SendAsync({.topic = "t", .body = "x", .message_group = i % 7 ? "" : "g"},
                           [&, i](auto) { ++answers[i]; });
    });
  }

  EXPECT_TRUE(server.WaitUntil([](Server::State& state) { return state.batches.size() > 20; }));
  producer.Close(0s);
  for (std::thread& thread : threads) thread.join();

  EXPECT_EQ(std::count(answers.begin(), answers.end(), 1), 2000);
  EXPECT_EQ(producer.Send({"t", "x"}).status().code(), Code::kClosed);
}

TEST_P(ProducerTest, DestructionSendsWhatLingers) {
  Server server = Serving({});

  Lingering(server).SendAsync({"t", "x"}, nullptr);

  EXPECT_EQ(server.state().stored, Texts{"x"});
}

TEST_P(ProducerTest, DestructionEndsACallUnderWay) {
  Server server = Serving({.first_answers = {{"QueryRoute", {pb::CODE_UNSPECIFIED}}}});

  auto future = Lingering(server).SendAsync({"t", "x"}, {.timeout = 50ms});

  EXPECT_EQ(future.get().status().code(), Code::kTimeout);
}

TEST_P(ProducerTest, ACallbackMayThrowSendFlushAndDestroyTheProducer) {
  Server server = Serving({});
  internal::Event returned, destroyed;
  ConnectionOptions connection = server.connection();
  connection.on_log = [last = std::shared_ptr<void>(nullptr, [&](void*) { destroyed.Set(); })](auto, auto) {};
  std::optional producer = Producer::Create(std::move(connection)).value();

  producer->SendAsync({"t", "first"}, [](auto) { throw 1; });
  producer->Flush();
  producer->SendAsync({"t", "second"}, [&](auto) {
    returned.Wait();
    EXPECT_TRUE(producer->Send({"t", "third"}).ok());
    producer->SendAsync({"t", "fourth"}, nullptr);
    producer->Flush();
    producer.reset();
  });
  returned.Set();
  destroyed.Wait();

  EXPECT_EQ(server.state().stored, (Texts{"first", "second", "third", "fourth"}));
}

TEST_P(ProducerTest, HooksHearOfFailuresAndCounts) {
  Server server = Serving({.first_answers = {{"SendMessage", {pb::HA_NOT_AVAILABLE}}}});
  std::string warnings;
  internal::Event counted;
  ConnectionOptions connection = server.connection();
  connection.on_log = [&](LogLevel level, std::string_view text) {
    warnings += level == LogLevel::kWarning ? text : "";
  };
  connection.statistics_interval = 5ms;
  connection.on_statistics = [&](const Statistics& now) {
    if (now.sent == 1 && now.send_retries == 1 && now.batches == 2 && now.pending == 0) counted.Set();
  };
  Producer producer = Producer::Create(connection).value();

  EXPECT_TRUE(producer.Send({"t", "x"}).ok());

  EXPECT_TRUE(counted.WaitFor(1min));
  EXPECT_THAT(warnings, HasSubstr("HA_NOT_AVAILABLE"));
}

TEST(ProducerStreamsTest, ItAsksAgainForStreamsAndTheirLossCostsNoAttempt) {
  Server server({});
  ConnectionOptions connection = server.connection();
  connection.streams.ask_again_after = 1s;
  Producer producer = Producer::Create(connection, {.retry = {.max_attempts = 1}}).value();
  ASSERT_TRUE(producer.Send({"t", "x"}).ok());

  server.WaitUntil([](Server::State& state) { return state.has_streams = true; });
  for (int i = 0; i < 1000 && server.state().calls["Publish"] < 2; ++i)
    ASSERT_TRUE(producer.SendAsync({"t", "x"}).get().ok());
  EXPECT_EQ(server.state().calls["Publish"], 2);
  server.WaitUntil([](Server::State& state) { return !(state.has_streams = false); });

  EXPECT_EQ(CodesOf(SendNumbers(producer, 600)), std::vector(600, Code::kOk));
  EXPECT_EQ(server.state().stored.size(), producer.statistics().sent);
}

TEST(ProducerStreamsTest, ASilentStreamIsReplaced) {
  Server server({.first_answers = {{"SendMessage", {pb::OK, pb::CODE_UNSPECIFIED}}}, .has_streams = true});
  ConnectionOptions connection = server.connection();
  connection.request_timeout = 500ms;
  Producer producer = Producer::Create(connection, {.timeout = 1min, .batch = {.max_messages = 1}}).value();

  EXPECT_EQ(CodesOf(SendNumbers(producer, 5)), std::vector(5, Code::kOk));

  EXPECT_GE(server.state().calls["Publish"], 2);
}

TEST(ProducerStreamsTest, AnAnswerForTooFewMessagesIsAnError) {
  const Server server({.is_rocketmq = true, .has_streams = true});
  Producer producer = Lingering(server, {.batch = {.max_messages = 3}, .retry = {.max_attempts = 1}});

  EXPECT_EQ(CodesOf(SendNumbers(producer, 3)), std::vector(3, Code::kInternal));
}

TEST(ProducerStreamsTest, ManyTopicsDoNotUseUpTheConnectionAndStreamsCanBeTurnedOff) {
  Server server({.has_streams = true});
  ConnectionOptions without = server.connection();
  without.streams.enabled = false;
  Producer producer = Lingering(server);

  for (int i = 0; i < 70; ++i) EXPECT_TRUE(producer.Send({std::to_string(i), "x"}).ok());
  EXPECT_TRUE(Producer::Create(without)->Send({"t", "x"}).ok());

  EXPECT_EQ(server.state().calls["Publish"], 64);
}

TEST(ProducerStreamsTest, OrderedSendsGetAStreamHoweverManyTopicsHaveOne) {
  Server server({.has_streams = true});
  Producer producer = Lingering(server);
  for (int i = 0; i < 70; ++i) ASSERT_TRUE(producer.Send({"normal" + std::to_string(i), "x"}).ok());
  for (int i = 0; i < 70; ++i)
    ASSERT_TRUE(producer.Send({.topic = "fifo" + std::to_string(i), .body = "x", .message_group = "g"}).ok());

  Futures futures = SendNumbers(producer, 2000, "g");
  producer.Flush();

  EXPECT_EQ(CodesOf(std::move(futures)), std::vector(2000, Code::kOk));
  EXPECT_EQ(server.state().calls["Publish"], 64 + 70 + 1);
  EXPECT_LT(server.state().batches.size(), 140U + 50U);
}

TEST(ProducerCallsTest, OnlyTheServersOwnThrottlingProvesThatNothingIsStored) {
  EXPECT_FALSE(internal::MayHaveHappened({Code::kThrottled, "over the quota", pb::TOO_MANY_REQUESTS}));
  EXPECT_TRUE(internal::MayHaveHappened({Code::kThrottled, "Received RST_STREAM with error code 11"}));
}

TEST(ProducerCallsTest, ATransactionThatHasEndedTheOtherWayIsStale) {
  const Server server({.first_answers = {{"EndTransaction", {pb::PRECONDITION_FAILED}}}});

  EXPECT_EQ(Lingering(server).Commit({.topic = "t", .transaction_id = "1"}).code(), Code::kStale);
}

}  // namespace
}  // namespace fulmar::client::fake
