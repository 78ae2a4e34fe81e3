// Progress with very many messages in flight is saved in changes and parts, and taken over in slices.
#include <gtest/gtest.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/broker/testing/shard_held_testing.h"
#include "services/common/base/format_version.h"
#include "services/common/threads/long_work.h"
#include "services/index/deleted.h"

namespace fulmar::broker {
namespace {

constexpr int64_t kPartSize = 256, kMostVisitsInStep = 4000;
constexpr absl::Duration kWait = absl::Hours(1);

// The parameter says whether the topic has message groups.
class LargeProgressTest : public ShardHeldTest, public testing::WithParamInterface<bool> {
 protected:
  LargeProgressTest() {
    world.options.progress_part_size = kPartSize;
    Topic("t", GetParam() ? index::TopicType::kFifo : index::TopicType::kNormal).queues = 1;
  }

  void Send(const std::vector<std::string>& bodies) {
    SendCommand command = GetParam() ? ShardWorld::MakeFifo("t", bodies) : ShardWorld::MakeSend("t", bodies, "");
    const auto send = [&](auto done) { world.shard->Send(std::move(command), std::move(done)); };
    ASSERT_TRUE(world.Ask<std::vector<SendOutcome>>(send).ok());
  }
  // So many messages wait for an hour. In order, another one waits behind each.
  void Block(size_t messages) {
    for (int number = 0; number < (GetParam() ? 2 : 1); ++number) {
      for (size_t first = 0; first < messages; first += 100) {
        std::vector<std::string> bodies;
        for (size_t i = first; i < first + 100; ++i) bodies.push_back(absl::StrCat(i, "-", number));
        Send(bodies);
        blocked_ += bodies.size();
      }
      const ReceiveCommand command{.max_messages = 32, .invisible_duration = kWait, .wait = absl::Seconds(1)};
      while (world.Receive("t", "g", command).ok()) {
      }
    }
    // To pass the messages behind the blocked ones has changed every line, but only a delivery has that written.
    for (int i = 0; i < 2; ++i) {
      PassNewMessage();
      world.scheduler.RunFor(absl::Seconds(2));
    }
  }
  // A new message is sent and acknowledged. Earlier ones of its kind may come again, but no blocked one.
  void PassNewMessage() {
    const std::string body = absl::StrCat("free", ++passed_, "-0");
    Send({body});
    const std::vector<Delivered> got =
        world.Receive("t", "g", {.max_messages = 32, .invisible_duration = absl::Seconds(10), .wait = absl::Seconds(5)})
            .value();
    for (const Delivered& message : got) {
      ASSERT_TRUE(ShardWorld::Body(message).starts_with("free")) << ShardWorld::Body(message);
      ASSERT_TRUE(world.Ack("t", "g", message.receipt_handle).ok());
    }
  }
  void ExpectBlockedOnesComeOnceAndInOrder() {
    world.scheduler.RunFor(kWait);
    std::map<std::string, int> next;
    size_t messages = 0;
    for (const std::string& body : world.Drain("t", "g")) {
      if (body.starts_with("free")) continue;
      const std::string line = body.substr(0, body.find('-'));
      ASSERT_EQ(body, absl::StrCat(line, "-", next[line]++));
      ++messages;
    }
    EXPECT_EQ(messages, blocked_);
  }
  int64_t MostVisitsWithin(absl::Duration time) {
    int64_t most = 0, before = common::Visits();
    const auto after_each_task = [&] {
      most = std::max(most, common::Visits() - std::exchange(before, common::Visits()));
      return false;
    };
    world.scheduler.RunUntil(after_each_task, time);
    return most;
  }
  void KillAfterTasks(int tasks) {
    world.scheduler.RunUntil([&tasks] { return tasks-- == 0; }, absl::Milliseconds(200));
    world.Kill();
  }
  // Kills the first whole save of a leader, after one more task each time.
  void CrashInEachStepOfSaving(bool service_is_away) {
    for (int tasks = 0; tasks < 60 && !HasFatalFailure(); ++tasks) {
      world.progress.away = service_is_away;
      PassNewMessage();
      KillAfterTasks(tasks);
      world.progress.away = false;
      world.Start();
    }
  }

  size_t blocked_ = 0, passed_ = 0;
};

TEST_P(LargeProgressTest, AFlushWritesOnlyWhatHasChanged) {
  world.Start();
  Block(3000);
  const size_t before = world.progress.bytes;

  for (int i = 0; i < 20; ++i) {
    PassNewMessage();
    world.scheduler.RunFor(absl::Milliseconds(100));
  }

  EXPECT_LT(world.progress.bytes - before, 20 * 200U);
}

TEST_P(LargeProgressTest, ANewLeaderTakesItOverAndSavesItInBoundedSteps) {
  world.Start();
  Block(8000);
  world.Kill();

  world.Start(/*wait=*/false);
  EXPECT_LE(MostVisitsWithin(absl::Seconds(3)), kMostVisitsInStep);
  PassNewMessage();
  world.scheduler.RunFor(absl::Seconds(1));

  for (const auto& [key, copy] : world.progress.kept) EXPECT_LE(index::EntriesOf(copy), size_t{2 * kPartSize});
  EXPECT_LE(MostVisitsWithin(kWait), kMostVisitsInStep);  // All fall due together.
  ExpectBlockedOnesComeOnceAndInOrder();
}

TEST_P(LargeProgressTest, ANewLeaderServesAnotherGroupBeforeItHasTakenItOver) {
  world.Start();
  Block(8000);
  ASSERT_FALSE(world.Receive("plain", "neighbour").ok());
  ASSERT_TRUE(world.Send("plain", {"x"}).ok());
  world.scheduler.RunFor(absl::Seconds(1));
  world.Kill();
  world.progress.away = true;
  world.Start(/*wait=*/false);
  std::optional<int64_t> neighbour_at, own_at;

  // The large group asks first.
  world.shard->Receive(world.MakeReceive("t", "g", {}), [&own_at](const auto&) { own_at = common::Visits(); });
  world.shard->Receive(world.MakeReceive("plain", "neighbour", {}), [&neighbour_at](const auto& got) {
    if (got.ok()) neighbour_at = common::Visits();
  });
  world.scheduler.RunFor(absl::Milliseconds(200));
  world.progress.away = false;
  world.scheduler.RunFor(absl::Seconds(3));

  ASSERT_TRUE(neighbour_at.has_value() && own_at.has_value());
  EXPECT_GT(*own_at - *neighbour_at, 2 * common::kVisitsPerSlice);
  ExpectBlockedOnesComeOnceAndInOrder();
}

TEST_P(LargeProgressTest, AGroupThatIsServedFirstDoesNotSpendTheMemoryThatItTakes) {
  world.Start();
  Block(8000);
  ASSERT_FALSE(world.Receive("plain", "neighbour").ok());
  ASSERT_TRUE(world.Send("plain", std::vector<std::string>(32, "x")).ok());
  world.scheduler.RunFor(absl::Seconds(1));
  world.Kill();
  world.options.waiting_work_bytes = 256 << 10;  // The large group has spent all of that.
  world.progress.away = true;
  world.Start(/*wait=*/false);
  size_t messages = 0;

  world.shard->Receive(world.MakeReceive("t", "g", {}), [](const auto&) {});
  world.shard->Receive(world.MakeReceive("plain", "neighbour", {.max_messages = 32}),
                       [&messages](const auto& got) { messages = got.ok() ? got->size() : 0; });
  world.scheduler.RunFor(absl::Milliseconds(200));
  world.progress.away = false;
  world.scheduler.RunFor(absl::Seconds(3));

  EXPECT_EQ(messages, 8U);  // These take a sixteenth of the last quarter.
}

TEST_P(LargeProgressTest, TheFirstDeadLettersOfAGroupAreStoredInBoundedSteps) {
  constexpr size_t kLetters = 3000;
  world.Start();
  std::vector<std::string> sent, handles;
  while (sent.size() < kLetters) {
    std::vector<std::string> bodies;
    while (bodies.size() < 30) bodies.push_back(sent.emplace_back(absl::StrCat(sent.size(), "-0")));
    Send(bodies);
    for (const Delivered& message : world.Receive("t", "g", {.max_messages = 32}).value())
      handles.push_back(message.receipt_handle);
  }
  ASSERT_EQ(handles.size(), kLetters);
  world.definitions.hold = true;  // So all of them wait for the topic of the dead letters.
  for (const std::string& handle : handles)
    world.shard->ForwardToDeadLetter({.topic = "t", .group = "g", .receipt_handle = handle}, [](const auto&) {});
  world.scheduler.RunFor(absl::Milliseconds(100));

  world.definitions.hold = false;
  world.definitions.Release();

  EXPECT_LE(MostVisitsWithin(absl::Seconds(1)), kMostVisitsInStep);
  EXPECT_EQ(world.counts.dead_lettered, kLetters);
  EXPECT_EQ(world.Drain(index::DeadLetterTopicOf("g"), "reader").size(), kLetters);
}

TEST_P(LargeProgressTest, NoAcknowledgementWaitsForANewLeaderToWriteItAgain) {
  world.Start();
  Block(3000);
  world.Kill();
  world.Start();
  world.progress.write_takes = absl::Milliseconds(200);  // All parts take more than two seconds.

  for (int i = 0; i < 20; ++i) {
    const absl::Time before = world.clock.Now();
    PassNewMessage();
    EXPECT_LT(world.clock.Now() - before, absl::Seconds(1));
    world.scheduler.RunFor(absl::Milliseconds(150));
  }

  world.Kill();
  world.Start();
  PassNewMessage();
  ExpectBlockedOnesComeOnceAndInOrder();
}

TEST_P(LargeProgressTest, ACrashInEachStepOfTakingItOverChangesNothing) {
  world.Start();
  Block(2000);
  world.Kill();

  for (int tasks = 0; tasks < 80; ++tasks) {
    world.Start(/*wait=*/false);
    KillAfterTasks(tasks);
  }

  world.Start();
  PassNewMessage();
  ExpectBlockedOnesComeOnceAndInOrder();
}

TEST_P(LargeProgressTest, ACrashInEachStepOfSavingItChangesNothing) {
  world.Start();
  Block(1000);

  CrashInEachStepOfSaving(/*service_is_away=*/false);
  CrashInEachStepOfSaving(/*service_is_away=*/true);

  ExpectBlockedOnesComeOnceAndInOrder();
}

TEST_P(LargeProgressTest, AnOffsetServiceThatWasAwayGetsItInParts) {
  world.Start();
  ASSERT_FALSE(world.Receive("t", "g").ok());
  world.progress.away = true;
  Block(2000);

  world.progress.away = false;
  world.scheduler.RunFor(absl::Seconds(5));

  std::vector<index::QueueProgress> rows;
  for (const auto& [key, copy] : world.progress.kept) rows.push_back(copy);
  EXPECT_EQ(index::MergeChanges(rows).at(0).in_flight.size(), 2000U);
  EXPECT_TRUE(std::ranges::all_of(rows, [](const auto& row) { return index::EntriesOf(row) <= 2 * kPartSize; }));
}

TEST_P(LargeProgressTest, ThePeriodicCopiesInTheLogAreChangesAndSuffice) {
  world.options.progress_copy_interval = absl::Seconds(1);
  world.Start();
  Block(3000);
  world.scheduler.RunFor(absl::Seconds(3));
  const LogPosition before = world.Status().log.end;

  for (int i = 0; i < 5; ++i) {
    PassNewMessage();
    world.scheduler.RunFor(absl::Seconds(2));
  }

  EXPECT_LT(world.Status().log.end.value - before.value, 5 * 2000);
  world.Kill();
  world.progress.kept.clear();
  world.Start();
  PassNewMessage();
  ExpectBlockedOnesComeOnceAndInOrder();
}

TEST_P(LargeProgressTest, BeforeAnUpgradeIsFinalNothingIsWrittenThatTheLastReleaseCannotRead) {
  world.definitions.format_version = kOldestRunningFormat;
  world.Start();
  ASSERT_EQ(world.Status().format_version, kOldestRunningFormat);
  Block(2000);
  PassNewMessage();
  world.scheduler.RunFor(absl::Seconds(1));

  for (const auto& [key, copy] : world.progress.kept)
    EXPECT_TRUE(copy.part == index::Part::kNone && copy.whole_at == 0 && !(copy.ordered && copy.changes_since != 0));

  world.definitions.RaiseFormat(kNewestFormatVersion, [](const auto&) {});
  world.scheduler.RunFor(absl::Seconds(1));
  PassNewMessage();
  world.scheduler.RunFor(absl::Seconds(1));
  world.Kill();
  world.Start();
  ExpectBlockedOnesComeOnceAndInOrder();
}

INSTANTIATE_TEST_SUITE_P(InOrderOrNot, LargeProgressTest, testing::Bool());

// A broadcast group with 6,400 places, whose even clients have acknowledged everything.
class WideGroupTest : public LargeProgressTest {
 protected:
  static constexpr size_t kClients = 200, kQueues = 32;

  void SetUp() override {
    world.definitions.topics.at("t").queues = kQueues;
    world.definitions.groups["g"] = group_;
    world.Start();
    for (size_t i = 0; i < kClients; ++i) ASSERT_FALSE(Receive(i).ok());
    for (size_t i = 0; i < kQueues; ++i) {
      SendCommand command = ShardWorld::MakeSend("t", {"x"}, "");
      command.queue = static_cast<int32_t>(i);
      world.shard->Send(std::move(command), [](const auto&) {});
    }
    world.scheduler.RunFor(absl::Seconds(2));
    for (size_t i = 0; i < kClients; i += 2) {
      for (const Delivered& message : Receive(i).value()) ASSERT_TRUE(world.Ack("t", "g", message.receipt_handle).ok());
    }
  }
  absl::StatusOr<std::vector<Delivered>> Receive(size_t client) {
    return world.Receive("t", "g", {.client = {.client_id = absl::StrCat("host-", client, "@1")}, .max_messages = 32});
  }
  void Delete() {
    const index::Deleted deleted = index::SetAside("g", 0, world.clock.Now());
    world.definitions.UpdateGroup(index::Hidden(group_, deleted), [](const auto&) {});
  }
  void BringBack() {
    world.definitions.UpdateGroup(index::Named(group_, "g"), [](const auto&) {});
  }
  // Returns in the middle of the slices.
  void RunSomeSlices() {
    const int64_t before = common::Visits();
    ASSERT_TRUE(world.scheduler.RunUntil([before] { return common::Visits() > before + 3000; }, absl::Seconds(1)));
  }
  void DeleteAndBeginToBringBack() {
    Delete();
    world.scheduler.RunFor(absl::Milliseconds(2100));
    BringBack();
    RunSomeSlices();
  }
  void BringBackAndExpectAllProgress() {
    BringBack();
    world.scheduler.RunFor(absl::Seconds(2));
    ExpectAllProgress();
  }
  void ExpectAllProgress() {
    for (size_t i = 0; i < kClients; ++i)
      ASSERT_EQ(Receive(i).value_or(std::vector<Delivered>()).size(), i % 2 == 0 ? 0 : kQueues) << i;
  }

  const index::GroupDefinition group_{.name = "g", .mode = index::ConsumeMode::kBroadcast};
};

TEST_P(WideGroupTest, ItsDeletionTakesBoundedStepsAndKeepsAllProgress) {
  world.scheduler.RunFor(absl::Seconds(2));

  Delete();

  EXPECT_LE(MostVisitsWithin(absl::Seconds(2)), kMostVisitsInStep);
  BringBackAndExpectAllProgress();
}

TEST_P(WideGroupTest, ItCanComeBackBeforeTheSlicesAreOver) {
  Delete();
  RunSomeSlices();

  BringBackAndExpectAllProgress();
}

TEST_P(WideGroupTest, ItComesBackInBoundedStepsAndItsProgressIsInTheLogAgain) {
  Delete();
  world.scheduler.RunFor(absl::Seconds(2));

  BringBack();
  world.shard->DescribeGroup("g", [](const auto&) {});

  EXPECT_LE(MostVisitsWithin(absl::Seconds(3)), kMostVisitsInStep);
  world.Kill();
  world.progress.kept.clear();
  world.Start();
  ExpectAllProgress();
}

TEST_P(WideGroupTest, ASendDoesNotWaitBehindAllItsProgressWhenItComesBack) {
  ASSERT_TRUE(world.Send("plain", {"first"}).ok());
  DeleteAndBeginToBringBack();
  const auto rows_in_log = [this] {
    return std::ranges::count_if(world.kv->Contents(), [](const auto& row) { return row.first.starts_with("pg"); });
  };
  world.StallDisk(absl::Milliseconds(100));
  world.scheduler.RunFor(absl::Milliseconds(50));
  std::optional<int64_t> ahead;

  world.shard->Send(ShardWorld::MakeSend("plain", {"x"}, ""), [&](const auto&) { ahead = rows_in_log(); });

  world.scheduler.RunFor(absl::Seconds(2));
  EXPECT_LT(ahead.value(), rows_in_log() * 3 / 4);
}

TEST_P(WideGroupTest, ItsTopicComesBackInBoundedSteps) {
  const index::TopicDefinition topic = world.definitions.topics.at("t");
  const index::TopicDefinition hidden = index::SetAside(topic, world.clock.Now());
  world.definitions.SetVersion(1000);
  world.definitions.UpdateTopic(world.definitions.topics[hidden.name] = hidden, [](const auto&) {});
  world.scheduler.RunFor(absl::Seconds(2));
  ASSERT_TRUE(world.Group("g").value().queues.empty());

  world.definitions.UpdateTopic(index::Named(topic, "t"), [](const auto&) {});
  world.shard->DescribeTopic("t", [](const auto& state) { EXPECT_TRUE(state.ok()) << state.status(); });

  EXPECT_LE(MostVisitsWithin(absl::Seconds(3)), kMostVisitsInStep);
  ExpectAllProgress();
}

TEST_P(WideGroupTest, WhileItComesBackItsClientsAreServedAndNewcomersWait) {
  DeleteAndBeginToBringBack();
  std::map<size_t, absl::StatusOr<std::vector<Delivered>>> got;

  for (const size_t client : {kClients - 2, kClients - 1, kClients}) {
    const ReceiveCommand command{.client = {.client_id = absl::StrCat("host-", client, "@1")}, .max_messages = 32};
    world.shard->Receive(world.MakeReceive("t", "g", command),
                         [&got, client](auto answer) { got.emplace(client, std::move(answer)); });
  }

  EXPECT_LE(MostVisitsWithin(absl::Seconds(1)), kMostVisitsInStep);
  EXPECT_TRUE(absl::IsNotFound(got.at(kClients - 2).status()));
  EXPECT_EQ(got.at(kClients - 1).value().size(), kQueues);
  EXPECT_TRUE(absl::IsResourceExhausted(got.at(kClients).status()));
  EXPECT_EQ(Receive(kClients).value().size(), kQueues);
}

TEST_P(WideGroupTest, AResetWhileItComesBackMovesAllClients) {
  DeleteAndBeginToBringBack();

  world.shard->ResetGroupOffset("g", "t", {.policy = OffsetPolicy::kEnd},
                                [](const absl::Status& reset) { EXPECT_TRUE(reset.ok()) << reset; });

  world.scheduler.RunFor(absl::Seconds(2));
  for (size_t i = 0; i < kClients; ++i) ASSERT_FALSE(Receive(i).ok()) << i;
}

TEST_P(WideGroupTest, ItCanBeDeletedAgainWhileItComesBack) {
  DeleteAndBeginToBringBack();

  Delete();
  world.scheduler.RunFor(absl::Seconds(2));

  BringBackAndExpectAllProgress();
}

INSTANTIATE_TEST_SUITE_P(Unordered, WideGroupTest, testing::Values(false));

}  // namespace
}  // namespace fulmar::broker
