// Broadcast consumers that get a new id and host name at each start, and stop, die and start at random.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/broker/testing/shard_world.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::broker {
namespace {

using testing::IsEmpty;

// One program through all its starts.
struct Consumer {
  std::string tag;
  std::string id = {};  // empty while it is down
  absl::Duration stopped = {};
  bool has_started = false;
  std::set<std::string> owed = {};  // sent since its first start, and not finished
  int finished_again = 0;

  bool Takes(const std::string& body) const { return tag == "*" || body.starts_with(tag); }
  void ChangeTag(const std::string& other) {
    tag = other;
    std::erase_if(owed, [this](const std::string& body) { return !Takes(body); });
  }
};

class Host {
 public:
  Host(uint64_t seed, const std::vector<std::string>& tags) : world_(seed) {
    for (const std::string& tag : tags) consumers_.push_back({.tag = tag});
    world_.definitions.groups["g"] = {.name = "g", .mode = index::ConsumeMode::kBroadcast};
    world_.Start();
  }
  std::vector<Consumer>& consumers() { return consumers_; }
  const std::string& story() const { return story_; }
  uint64_t Below(uint64_t bound) { return world_.random.Next() % bound; }

  void Start(Consumer& consumer) {
    consumer.id = absl::StrCat("host-", ++starts_, "@1");
    consumer.has_started = true;
    Note(absl::StrCat("starts with ", consumer.tag), consumer);
    Connect(consumer.id);
  }
  void Stop(Consumer& consumer) {
    Note("stops", consumer);
    world_.shard->ClientStream({.client_id = consumer.id}, -1);
    End(consumer);
  }
  // Its stream stays open, and goes on asking in its name.
  void DieSilently(Consumer& consumer) {
    Note("dies", consumer);
    dead_.push_back(consumer);
    End(consumer);
    dead_.back().stopped = consumer.stopped;
  }
  void RestartShard() {
    Note("the shard is killed");
    world_.Kill();
    world_.Start();
    dead_.clear();
    for (const Consumer& consumer : consumers_) {
      if (!consumer.id.empty()) Connect(consumer.id);
    }
  }
  void Send(const std::string& tag) {
    const std::string body = absl::StrCat(tag, ++sent_);
    Note(absl::StrCat(body, " is sent"));
    ASSERT_TRUE(world_.Send("t", {body}, tag).ok());
    for (Consumer& consumer : consumers_) {
      if (consumer.has_started && consumer.Takes(body)) consumer.owed.insert(body);
    }
    AskForTheDead();
  }
  // It finishes `most` of the messages that it gets. False: it got none.
  bool Consume(Consumer& consumer, size_t most) {
    const std::vector<Delivered> messages = Receive(consumer, /*by_stream=*/false);
    for (const Delivered& message : messages) {
      if (most == 0) break;
      --most;
      Note(absl::StrCat("finishes ", ShardWorld::Body(message)), consumer);
      if (consumer.owed.erase(ShardWorld::Body(message)) == 0) ++consumer.finished_again;
      world_.Ack("t", "g", message.receipt_handle).IgnoreError();
    }
    return !messages.empty();
  }
  void Pass(absl::Duration time) {
    for (const absl::Duration end = Now() + time; Now() < end;) {
      world_.scheduler.RunFor(std::min(end - Now(), absl::Seconds(5)));
      for (const Consumer& consumer : consumers_) {
        if (!consumer.id.empty()) world_.shard->TouchClient({.client_id = consumer.id}, "g");
      }
      AskForTheDead();
      std::erase_if(dead_, [this](const Consumer& dead) {
        const bool is_noticed = Now() - dead.stopped > absl::Seconds(80);
        if (is_noticed) world_.shard->ClientStream({.client_id = dead.id}, -1);
        return is_noticed;
      });
    }
  }
  void FinishAll() {
    for (Consumer& consumer : consumers_) {
      if (consumer.id.empty()) Start(consumer);
    }
    for (int round = 0; round < 20; ++round) {
      Pass(absl::Seconds(10));
      for (Consumer& consumer : consumers_) {
        // A suspect comes in an answer of its own, so each message may need one.
        for (int answers = 0; answers <= sent_ && Consume(consumer, SIZE_MAX);) ++answers;
      }
    }
  }

 private:
  absl::Duration Now() const { return world_.clock.Steady(); }
  void Note(const std::string& event) { absl::StrAppend(&story_, "\n", absl::FormatDuration(Now()), ": ", event); }
  void Note(const std::string& event, const Consumer& consumer) {
    Note(absl::StrCat("consumer ", &consumer - consumers_.data(), " (", consumer.id, ") ", event));
  }
  void AskForTheDead() {
    for (const Consumer& dead : dead_) Receive(dead, /*by_stream=*/true);
  }
  void End(Consumer& consumer) {
    consumer.id.clear();
    consumer.stopped = Now();
    world_.scheduler.RunFor(absl::Milliseconds(1));
  }
  void Connect(const std::string& id) {
    world_.shard->ClientStream({.client_id = id}, +1);
    std::optional<absl::StatusOr<bool>> answer;
    world_.shard->Subscribe({.client_id = id}, "g", {"t"}, [&](const absl::Status& status) { answer = status.ok(); });
    ASSERT_TRUE(world_.Await(answer).value());
  }
  std::vector<Delivered> Receive(const Consumer& consumer, bool by_stream) {
    ReceiveCommand command;
    command.client = {.client_id = consumer.id, .by_stream = by_stream};
    command.filter = Filter::Parse(FilterKind::kTag, consumer.tag).value();
    command.invisible_duration = absl::Seconds(30);
    return world_.Receive("t", "g", std::move(command)).value_or(std::vector<Delivered>());
  }

  common::LogCapture quiet_;
  ShardWorld world_;
  std::vector<Consumer> consumers_, dead_;
  std::string story_;
  int starts_ = 0, sent_ = 0;
};

void ExpectNothingMissed(Host& host) {
  host.FinishAll();
  for (const Consumer& consumer : host.consumers())
    EXPECT_THAT(consumer.owed, IsEmpty()) << consumer.id << host.story();
}

TEST(ShardSuccessionTest, ASlowConsumerKeepsItsBacklogWhenItsNeighboursRestartAroundIt) {
  Host host(1, {"*", "*", "*"});
  Consumer &first = host.consumers()[0], &second = host.consumers()[1], &slow = host.consumers()[2];
  for (Consumer& consumer : host.consumers()) host.Start(consumer);
  host.Send("a");
  host.Consume(first, 1);
  host.Consume(second, 1);
  host.Stop(second);
  host.Stop(first);
  host.Start(first);
  host.Pass(absl::Minutes(2));
  host.Consume(first, SIZE_MAX);
  host.Stop(first);
  host.Stop(slow);
  for (Consumer& consumer : host.consumers()) {
    host.Start(consumer);
    host.Pass(absl::Seconds(10));
  }

  ExpectNothingMissed(host);
}

TEST(ShardSuccessionTest, TheFilterOfADeadNeighbourSkipsNothing) {
  Host host(1, {"a", "b"});
  Consumer &dying = host.consumers()[0], &closing = host.consumers()[1];
  for (Consumer& consumer : host.consumers()) host.Start(consumer);
  host.Stop(closing);
  host.DieSilently(dying);
  host.Start(dying);
  host.Send("b");
  host.Pass(absl::Seconds(2));

  ExpectNothingMissed(host);
}

TEST(ShardSuccessionTest, WhatADeadPredecessorPassesOverLaterIsNotInherited) {
  Host host(1, {"a", "*"});
  Consumer &dying = host.consumers()[0], &neighbour = host.consumers()[1];
  for (Consumer& consumer : host.consumers()) host.Start(consumer);
  for (int queue = 0; queue < 4; ++queue) host.Send("a");
  host.DieSilently(dying);
  dying.ChangeTag("*");
  host.Start(dying);
  host.Send("b");
  host.Consume(neighbour, SIZE_MAX);

  ExpectNothingMissed(host);
}

TEST(ShardSuccessionTest, AnAdditionalConsumerTakesNothingFromOneThatIsDown) {
  Host host(1, {"*", "*"});
  host.Start(host.consumers()[0]);
  host.Stop(host.consumers()[0]);
  host.Send("a");
  host.Start(host.consumers()[1]);
  host.Consume(host.consumers()[1], 1);
  host.Pass(absl::Minutes(1));

  ExpectNothingMissed(host);
}

TEST(ShardSuccessionTest, ANewLeaderKnowsThatAnIdleConsumerHasOnlyJustStopped) {
  Host host(1, {"*", "*"});
  Consumer &idle = host.consumers()[0], &busy = host.consumers()[1];
  for (Consumer& consumer : host.consumers()) host.Start(consumer);
  host.Pass(absl::Minutes(30));
  host.Stop(idle);
  host.Send("a");
  host.Consume(busy, 1);
  host.Pass(absl::Seconds(1));
  host.RestartShard();
  host.Pass(absl::Seconds(5));
  host.Stop(busy);

  ExpectNothingMissed(host);
}

TEST(ShardSuccessionTest, TheOnlyConsumerOfAHostFinishesNothingTwice) {
  Host host(1, {"*"});
  Consumer& only = host.consumers()[0];
  for (int start = 0; start < 5; ++start) {
    host.Start(only);
    host.Send("a");
    host.Send("a");
    host.Consume(only, 1);
    host.Stop(only);
  }

  ExpectNothingMissed(host);
  EXPECT_EQ(only.finished_again, 0);
}

TEST(ShardSuccessionTest, SuspectsOfAPredecessorAllComeThoughOneAtATime) {
  Host host(1, {"*"});
  Consumer& only = host.consumers()[0];
  host.Start(only);
  for (int message = 0; message < 30; ++message) host.Send("a");
  host.Consume(only, 0);
  host.Pass(absl::Minutes(1));
  host.Consume(only, 0);
  host.Stop(only);
  host.Pass(absl::Minutes(1));

  ExpectNothingMissed(host);
}

void DoSomething(Host& host) {
  Consumer& consumer = host.consumers()[host.Below(host.consumers().size())];
  const uint64_t choice = host.Below(100);
  if (choice < 25) return host.Send(host.Below(2) == 0 ? "a" : "b");
  if (choice < 40) return host.Pass(absl::Milliseconds(host.Below(host.Below(4) == 0 ? 200'000 : 10'000)));
  if (choice < 41) return host.Pass(absl::Minutes(15));
  if (choice < 43) return host.RestartShard();
  if (consumer.id.empty() && choice < 50) consumer.ChangeTag(std::string(1, "ab*"[host.Below(3)]));  // and starts
  if (consumer.id.empty()) return choice < 70 ? host.Start(consumer) : void();
  if (choice < 80) return void(host.Consume(consumer, host.Below(2) == 0 ? SIZE_MAX : 1));
  return choice < 94 ? host.Stop(consumer) : host.DieSilently(consumer);
}

TEST(ShardSuccessionTest, NoConsumerMissesAMessage) {
  const std::vector<std::vector<std::string>> hosts = {{"*"}, {"*", "*"}, {"a", "b"}, {"*", "*", "*"}, {"a", "b", "*"}};
  uint64_t seed = sim::TestSeed();
  for (const std::vector<std::string>& tags : hosts) {
    SCOPED_TRACE(testing::PrintToString(tags));
    Host host(seed++, tags);
    for (Consumer& consumer : host.consumers()) host.Start(consumer);
    for (int step = 0; step < 120; ++step) DoSomething(host);
    ExpectNothingMissed(host);
  }
}

}  // namespace
}  // namespace fulmar::broker
