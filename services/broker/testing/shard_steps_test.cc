// No step of a shard grows with what is stored. Method: a store that is several times larger than the bounds, and an
// index that counts the work of each task of the simulation.
#include <gtest/gtest.h>

#include <algorithm>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/broker/api/inspector.h"
#include "services/broker/state/dedup/dedup_runs.h"
#include "services/broker/state/held_messages.h"
#include "services/broker/testing/shard_cleaning_testing.h"
#include "services/broker/testing/shard_held_testing.h"
#include "services/index/rows/step_work_testing.h"
#include "services/log/api/log_transport.h"

namespace fulmar::broker {
namespace {

using index::MostWork;
using index::StepCountingKv;
using index::StepWork;

constexpr int kStored = 8000;
constexpr int64_t kMostRows = 2500;         // a slice reads 1,024 entries, and deletes a row for each
constexpr int64_t kMostSkipped = 2500;      // a slice covers 1 MiB of log, and these messages take 500 bytes
constexpr int64_t kMostRowsToApply = 1500;  // one send has 200 delayed messages, with up to 5 rows each
constexpr int64_t kMostVisits = 4000;       // a slice makes 1,024, and one step may begin several walks
constexpr absl::Duration kRetention = absl::Minutes(5);

class ShardStepsTest : public ShardHeldTest {
 protected:
  ShardStepsTest() {
    world.options.index_block_offsets = index::GroupIndex::kBlockOffsets;
    world.options.retention_time = kRetention;
    world.options.transaction_first_check = absl::Minutes(1);
    Topic("later", index::TopicType::kDelay);
    Topic("money", index::TopicType::kTransaction);
    Topic("ordered", index::TopicType::kFifo).queues = 1;
    Topic("once", index::TopicType::kNormal);
    auto kv = std::make_unique<StepCountingKv>();
    counted_.push_back(kv.get());
    world.kv = std::move(kv);
  }

  // `delay` is for the topic "later"; the topic "ordered" gets ten message groups.
  SendCommand MakeBatch(const std::string& topic, absl::Duration delay, int batch) {
    std::vector<std::string> bodies(static_cast<size_t>(batch));
    for (std::string& body : bodies) {
      ++number_;
      body = absl::StrCat(number_ % 10, "-", number_, std::string(400, ' '));
    }
    SendCommand command =
        topic == "ordered" ? ShardWorld::MakeFifo(topic, bodies) : ShardWorld::MakeSend(topic, bodies, "");
    if (topic == "money") command.type = 4;
    if (topic == "later") {
      command.type = 3;
      for (NewMessage& message : command.messages) message.delivery_ms = absl::ToUnixMillis(world.clock.Now() + delay);
    }
    return command;
  }
  void Store(const std::string& topic, int messages, absl::Duration delay = absl::ZeroDuration(), int batch = 200) {
    for (int sent = 0; sent < messages; sent += batch) {
      std::optional<absl::StatusOr<std::vector<SendOutcome>>> answer;
      world.shard->Send(MakeBatch(topic, delay, batch), [&answer](auto result) { answer = std::move(result); });
      ASSERT_TRUE(world.Await(answer).ok()) << answer->status();
    }
  }
  // A group has progress only in queues that have had a message.
  void UseQueues(const std::string& topic, int32_t from, int32_t end) {
    for (int32_t queue = from; queue < end; ++queue) {
      SendCommand command = MakeBatch(topic, {}, 1);
      command.queue = queue;
      world.shard->Send(std::move(command), [](const auto& sent) { EXPECT_TRUE(sent.ok()) << sent.status(); });
    }
  }
  // Lets what is due happen, and seals the segments. Returns a position after all that was stored before.
  LogPosition Seal() {
    world.scheduler.RunFor(absl::Seconds(1));
    const LogPosition end = world.Status().log.end;
    Fill(2);
    return end;
  }
  MostWork Watch(absl::Duration time) {
    for (StepCountingKv* const kv : counted_) kv->EndStep();
    MostWork most;
    const auto after_each_task = [&] {
      for (StepCountingKv* const kv : counted_) most.Add(kv->EndStep());
      return false;
    };
    world.scheduler.RunUntil(after_each_task, time);
    return most;
  }
  void ExpectBoundedSteps(absl::Duration time = absl::Seconds(3)) {
    const MostWork most = Watch(time);
    EXPECT_LE(most.rows, kMostRows);
    EXPECT_LE(most.rows_to_apply, kMostRowsToApply);
    EXPECT_LE(most.skipped, kMostSkipped);
    EXPECT_LE(most.visits, kMostVisits);
  }
  void ExpectRemovedInBoundedSteps() {
    const LogPosition end = Seal();

    ExpectBoundedSteps(world.options.retention_time + 2 * world.options.retention_check_interval);

    EXPECT_GE(world.Status().log.begin, end);
  }
  // Only slices of retention write without applying the log. False: none came.
  bool RunUntilSlice() {
    counted_.front()->EndStep();
    const auto was_slice = [this] {
      const StepWork step = counted_.front()->EndStep();
      return step.wrote && !step.applied;
    };
    return world.scheduler.RunUntil(was_slice, kRetention + absl::Minutes(1));
  }
  static int64_t RowsOf(const index::MemKv& kv, std::string_view prefix) {
    const auto contents = kv.Contents();
    return std::count_if(contents.begin(), contents.end(),
                         [&](const auto& row) { return row.first.starts_with(prefix); });
  }
  static int64_t TimersIn(index::KvStore& kv) {
    return std::ssize(HeldMessages(kv).Read(HeldLine::kTimers, {}, SIZE_MAX));
  }
  int64_t Rows(std::string_view prefix) const { return RowsOf(*world.kv, prefix); }

  std::vector<StepCountingKv*> counted_;
  int number_ = 0;
};

TEST_F(ShardStepsTest, APlantedLoopOverTheStoreExceedsTheBound) {
  world.Start();
  Store("later", kStored, absl::Hours(1));

  world.shard->Status([this](const auto&) {  // runs on the shard
    for (const auto row = world.kv->Scan("w", "x"); row->Valid();) row->Next();
  });

  EXPECT_GT(Watch(absl::Seconds(1)).rows, kMostRows);
}

TEST_F(ShardStepsTest, RetentionRemovesDelayedMessagesInBoundedStepsAgainAndAgain) {
  world.Start();
  for (int round = 0; round < 2; ++round) {
    Store("later", kStored / 2);
    ExpectRemovedInBoundedSteps();
    EXPECT_EQ(Rows("w"), 0);
  }
}

TEST_F(ShardStepsTest, RetentionCarriesWaitingMessagesInBoundedSteps) {
  world.Start();
  Store("later", kStored, absl::Hours(1));

  ExpectRemovedInBoundedSteps();

  EXPECT_EQ(TimersIn(*world.kv), kStored);
  EXPECT_EQ(Rows("wb"), kStored);
}

TEST_F(ShardStepsTest, OpenTransactionsAreCheckedAndCarriedInBoundedSteps) {
  world.Start();
  Store("money", kStored);

  ExpectRemovedInBoundedSteps();

  EXPECT_EQ(world.Status().undecided_transactions, kStored);
}

TEST_F(ShardStepsTest, RetentionMeasuresAndCarriesABacklogInBoundedSteps) {
  world.Start();
  Store("ordered", kStored);
  ASSERT_TRUE(world.Receive("ordered", "stuck").ok());
  const LogPosition end = Seal();
  Store("once", 5 * kStored);

  ExpectRemovedInBoundedSteps();

  EXPECT_GE(world.Status().log.begin, end);
  EXPECT_EQ(world.Status().overdue_backlogs.at(0).messages, uint64_t{kStored});
  EXPECT_EQ(world.counts.lost, 0U);
}

TEST_F(ShardStepsTest, RetentionRemovesMessageGroupsInBoundedStepsAndCountsTheLoss) {
  world.options.retention_keep_unconsumed = kRetention;
  world.Start();
  Store("ordered", kStored);
  ASSERT_TRUE(world.Receive("ordered", "stuck").ok());

  ExpectRemovedInBoundedSteps();

  EXPECT_EQ(Rows("e") + Rows("b"), 0);
  EXPECT_EQ(world.counts.lost, uint64_t{kStored});
}

TEST_F(ShardStepsTest, DedupKeysAreCarriedAndExpireInBoundedSteps) {
  world.options.retention_time = absl::Seconds(4);
  world.options.retention_check_interval = absl::Seconds(1);
  world.definitions.topics.at("once").dedup_window = absl::Seconds(10);
  world.Start();
  Store("once", kStored);
  ExpectRemovedInBoundedSteps();
  EXPECT_EQ(Rows("dk"), kStored);

  const MostWork most = Watch(absl::Seconds(20));

  EXPECT_LE(most.rows, kMostRows);
  EXPECT_EQ(Rows("d"), 0);
}

TEST_F(ShardStepsTest, ExpiredDedupKeysBetweenTwoThatStayArePassedInBoundedSteps) {
  world.definitions.topics.at("once").dedup_window = absl::Seconds(10);
  Topic("rare", index::TopicType::kNormal).dedup_window = absl::Hours(1);
  world.Start();
  Store("rare", 1, {}, 1);
  Store("once", kStored);
  Store("rare", 1, {}, 1);

  ExpectBoundedSteps(absl::Seconds(30));

  EXPECT_EQ(Rows("d"), 2);
}

TEST_F(ShardStepsTest, DedupKeysExpireAsFastAsTheyCome) {
  constexpr int kPerSecond = 4000;
  world.definitions.topics.at("once").dedup_window = absl::Seconds(1);
  world.Start();

  for (int second = 0; second < 5; ++second) {
    Store("once", kPerSecond);
    world.scheduler.RunFor(absl::Seconds(1));
  }

  DedupRuns runs(*world.kv, SIZE_MAX);
  runs.Load();
  EXPECT_LE(Rows("dk") + static_cast<int64_t>(runs.keys()), 2 * kPerSecond);
}

TEST_F(ShardStepsTest, MessagesThatFallDueAtOneInstantAreReleasedInBoundedSteps) {
  world.Start();
  Store("later", kStored, absl::Minutes(1));

  const MostWork most = Watch(absl::Minutes(2));

  EXPECT_EQ(Rows("wt"), 0);
  EXPECT_LE(most.rows, kMostRows);
  EXPECT_LE(most.rows_to_apply, kMostRowsToApply);
}

TEST_F(ShardStepsTest, ACompactedTopicIsCleanedInBoundedSteps) {
  world.definitions.topics.at("once").retention.latest_of_key = true;
  world.Start();
  for (int i = 0; i < kStored; ++i)
    ASSERT_TRUE(SendWithKeys(world, ShardWorld::MakeSend("once", {"x"}, ""), {absl::StrCat("key-", i % 200)}).ok());

  ExpectBoundedSteps(3 * world.options.retention_check_interval);

  EXPECT_EQ(world.counts.compacted, uint64_t{kStored - 200});
}

TEST_F(ShardStepsTest, RetentionRemovesFasterThanAFloodStores) {
  constexpr int kBatch = 1000;
  world.Start();
  Store("later", kStored);
  const LogPosition end = Seal();
  ASSERT_TRUE(RunUntilSlice());

  int flood = 0;
  for (; flood < 2 * kStored && world.Status().log.begin < end; flood += kBatch) {
    Store("later", kBatch, absl::Hours(1), kBatch);
  }

  EXPECT_LE(flood, kStored);
}

TEST_F(ShardStepsTest, ACrashAfterEachSliceLosesNothingAndLeavesNothingBehind) {
  world.Start();
  Store("later", 400);
  Store("later", 200, absl::Hours(1));
  Store("ordered", 2400);
  const LogPosition end = Seal();

  int crashes = 0;
  for (; crashes < 100 && world.Status().log.begin < end; ++crashes) {
    ASSERT_TRUE(RunUntilSlice());
    ASSERT_TRUE(world.kv->Flush().ok());
    world.Kill();
    world.Start();
  }

  world.scheduler.RunFor(absl::Minutes(1));  // the last crash may have come before all files were deleted

  EXPECT_GT(crashes, 10);
  EXPECT_GE(world.Status().log.begin, end);
  EXPECT_EQ(Rows("e") + Rows("wd"), 0);
  world.options.retention_time = absl::Hours(2);
  ExpectRebuildsAlike();
  world.scheduler.RunFor(absl::Hours(1));
  EXPECT_EQ(world.Drain("later", "g").size(), 200u);
}

// By how much `count` grows at most in one task.
uint64_t MostInOneStep(ShardWorld& world, const uint64_t& count, absl::Duration time) {
  uint64_t most = 0, before = count;
  const auto after_each_task = [&] {
    most = std::max(most, count - std::exchange(before, count));
    return false;
  };
  world.scheduler.RunUntil(after_each_task, time);
  return most;
}

TEST_F(ShardStepsTest, ASendWakesManyFilteringGroupsInSeveralSteps) {
  constexpr int kGroups = 200, kMessages = 100;
  world.Start();
  for (int i = 0; i < kGroups; ++i) {
    const ReceiveCommand other{.filter = *Filter::Parse(FilterKind::kTag, "other"), .wait = absl::Seconds(20)};
    world.shard->Receive(world.MakeReceive("once", absl::StrCat("g", i), other), [](const auto&) {});
  }
  world.scheduler.RunFor(absl::Seconds(1));

  world.shard->Send(MakeBatch("once", {}, kMessages), [](const auto&) {});

  EXPECT_LE(MostInOneStep(world, world.counts.filtered, absl::Seconds(1)), 4000u);
  EXPECT_EQ(world.counts.filtered, uint64_t{kGroups} * kMessages);
}

TEST_F(ShardStepsTest, ASendWakesManyPullsInSeveralSteps) {
  constexpr uint64_t kPulls = 1000;
  world.definitions.topics.at("once").queues = 1;
  world.Start();
  Store("once", 1, {}, 1);
  uint64_t answered = 0;
  for (uint64_t i = 0; i < kPulls; ++i) {
    PullCommand pull{.client = {.client_id = "c"}, .topic = "once", .offset = 1};
    pull.wait = absl::Seconds(20);
    world.shard->Pull(pull, [&answered](const auto&) { ++answered; });
  }
  world.scheduler.RunFor(absl::Seconds(1));

  world.shard->Send(MakeBatch("once", {}, 1), [](const auto&) {});

  EXPECT_LE(MostInOneStep(world, answered, absl::Seconds(1)), 100u);
  EXPECT_EQ(answered, kPulls);
}

TEST_F(ShardStepsTest, ACostlyFilterLooksAtFewerMessagesInAStep) {
  world.Start();
  Store("once", 2000);
  std::string costly = "a = 0";
  for (int i = 1; i < 500; ++i) absl::StrAppend(&costly, " OR a = ", i);
  const ReceiveCommand receive{.filter = Filter::Parse(FilterKind::kSql, costly).value(), .wait = absl::Seconds(20)};

  world.shard->Receive(world.MakeReceive("once", "g", receive), [](const auto&) {});

  EXPECT_LE(MostInOneStep(world, world.counts.filtered, absl::Seconds(10)), 100u);
  EXPECT_EQ(world.counts.filtered, 2000u);
}

class WideTopicStepsTest : public ShardStepsTest {
 protected:
  static constexpr int kQueues = 64, kGroups = 200;
  void Begin(index::Overflow overflow) {
    index::TopicDefinition& topic = Topic("wide", index::TopicType::kNormal);
    topic.queues = kQueues;
    topic.capacity = {.messages = kQueues, .overflow = overflow};
    world.Start();
    for (int i = 0; i < kGroups; ++i) ASSERT_FALSE(world.Receive("wide", absl::StrCat("g", i)).ok());
    for (int i = 0; i < kQueues; ++i) ASSERT_TRUE(world.Send("wide", {"x"}).ok());
    world.scheduler.RunFor(absl::Seconds(2));
  }
};

TEST_F(WideTopicStepsTest, AFullOneIsMeasuredMoreRarelyTheLargerItIs) {
  Begin(index::Overflow::kReject);
  const int64_t before = common::Visits();

  for (int i = 0; i < 100; ++i) {
    ASSERT_FALSE(world.Send("wide", {"x"}).ok());
    world.scheduler.RunFor(absl::Milliseconds(10));
  }

  EXPECT_LE(common::Visits() - before, 60 * kQueues * kGroups);
}

TEST_F(WideTopicStepsTest, NewMessagesThatItDropsAreCountedForItsGroupsTogether) {
  Begin(index::Overflow::kDropNewest);
  const int64_t before = common::Visits();

  for (int i = 0; i < 100; ++i) world.shard->Send(MakeBatch("wide", {}, 1), [](const auto&) {});
  world.scheduler.RunFor(absl::Milliseconds(100));

  EXPECT_LE(common::Visits() - before, 10 * kQueues * kGroups);
  EXPECT_EQ(world.counts.dropped_of_groups, 100u * kGroups);
}

TEST_F(WideTopicStepsTest, ItsOldestMessagesGoInSeveralSteps) {
  Begin(index::Overflow::kDropOldest);

  for (int i = 0; i < kQueues; ++i) world.shard->Send(MakeBatch("wide", {}, 1), [](const auto&) {});

  EXPECT_LE(MostInOneStep(world, world.counts.dropped, absl::Seconds(5)), 8u);
  EXPECT_EQ(world.counts.dropped, uint64_t{kQueues});
}

// Each group has a subscription and, in the log, copies of its progress.
class CrowdedTopicTest : public ShardStepsTest {
 protected:
  static constexpr int kGroups = 3000;
  void Begin(index::Capacity capacity = {}) {
    world.options.progress_copy_interval = absl::Seconds(1);
    Topic("crowded", index::TopicType::kNormal).capacity = capacity;
    world.definitions.topics.at("crowded").version = 0;  // below that of its deletion
    world.Start();
    ASSERT_FALSE(world.Receive("plain", "g0").ok());
    for (int i = 0; i < kGroups; ++i) ASSERT_FALSE(world.Receive("crowded", absl::StrCat("g", i)).ok());
    world.scheduler.RunFor(absl::Seconds(3));
  }
};

TEST_F(CrowdedTopicTest, RetentionCountsTheMessagesBehindTheBlockedMessageGroupsOfItsLastGroup) {
  world.options.retention_keep_unconsumed = kRetention;
  world.Start();
  for (int i = 0; i < kGroups; ++i) ASSERT_FALSE(world.Receive("ordered", absl::StrCat("g", i)).ok());
  Store("ordered", kStored);
  const std::string last = absl::StrCat("g", kGroups - 1);
  while (world.Receive("ordered", last, {.max_messages = 32, .invisible_duration = absl::Hours(1)}).ok()) {
  }
  const LogPosition end = Seal();

  world.scheduler.RunFor(kRetention + 2 * world.options.retention_check_interval);

  EXPECT_GE(world.Status().log.begin, end);
  EXPECT_EQ(world.counts.lost, uint64_t{kStored} * kGroups);
}

TEST_F(CrowdedTopicTest, ItDropsItsOldestMessagesAsFastAsOneWithFewGroups) {
  Begin({.messages = 200, .overflow = index::Overflow::kDropOldest});

  Store("crowded", 8000);
  world.scheduler.RunFor(absl::Milliseconds(200));

  EXPECT_EQ(world.counts.dropped, 7800u);
}

TEST_F(CrowdedTopicTest, ItsRowsGoInSlicesAfterItsDeletionAlsoAcrossACrash) {
  Begin();
  ASSERT_GE(Rows("pg"), kGroups);
  const int64_t of_other_topic = Rows("pg") - kGroups;

  world.definitions.DeleteTopic("crowded", [](const auto&) {});
  EXPECT_LE(Watch(absl::Milliseconds(10)).rows_to_apply, kMostRowsToApply);
  ASSERT_TRUE(RunUntilSlice());
  ASSERT_TRUE(world.kv->Flush().ok());
  world.Kill();
  world.Start();

  EXPECT_TRUE(world.Group("g1").value().queues.empty());
  ExpectBoundedSteps();
  EXPECT_EQ(Rows("pg"), of_other_topic);
  EXPECT_EQ(Rows("s"), 1);
  EXPECT_EQ(Rows("u"), 0);
}

TEST_F(CrowdedTopicTest, ItsDeletionTakesBoundedStepsAndEndsItsReceivesAtOnce) {
  Begin();
  std::optional<absl::Status> answer;
  world.shard->Receive(world.MakeReceive("crowded", absl::StrCat("g", kGroups - 1), {.wait = absl::Seconds(20)}),
                       [&answer](const auto& result) { answer = result.status(); });
  world.scheduler.RunFor(absl::Seconds(1));

  world.definitions.DeleteTopic("crowded", [](const auto&) {});
  ExpectBoundedSteps(absl::Seconds(5));

  EXPECT_TRUE(answer.has_value() && absl::IsNotFound(*answer));
  EXPECT_EQ(world.progress.kept.size(), 1u);  // of the other topic
  EXPECT_EQ(Rows("s"), 1);
}

TEST_F(CrowdedTopicTest, ItsObserverGetsAStepForEachSliceOfWhatItHasToForget) {
  Begin();
  world.counts.slices_to_forget = 20;

  world.definitions.DeleteTopic("crowded", [](const absl::Status&) {});
  ExpectBoundedSteps();

  EXPECT_EQ(world.counts.slices_to_forget, 0);
}

TEST_F(CrowdedTopicTest, ItsLastGroupKeepsTheFilterOfAnAbsentMemberIfItComesBackBeforeTheSlicesHaveReachedIt) {
  Begin();
  const std::string last = absl::StrCat("g", kGroups - 1);
  const auto member = [](const char* tag) {
    return ReceiveCommand{.client = {.client_id = tag}, .filter = Filter::Parse(FilterKind::kTag, tag).value()};
  };
  ASSERT_FALSE(world.Receive("crowded", last, member("red")).ok());

  world.definitions.DeleteTopic("crowded", [](const auto&) {});
  ASSERT_TRUE(world.scheduler.RunUntil([this] { return Rows("u") > 0; }, absl::Seconds(5)));
  world.shard->Receive(world.MakeReceive("crowded", last, member("blue")), [](const auto&) {});
  ASSERT_TRUE(world.Send("crowded", {"for red"}, "red").ok());
  ASSERT_FALSE(world.Receive("crowded", last, member("blue")).ok());

  EXPECT_TRUE(world.Receive("crowded", last, member("red")).ok());
}

TEST_F(CrowdedTopicTest, AChangeOfItsTypeTakesBoundedStepsAndHoldsForAReceiveThatComesAtOnce) {
  Begin();
  index::TopicDefinition changed = world.definitions.topics.at("crowded");
  changed.type = index::TopicType::kFifo;

  world.definitions.UpdateTopic(changed, [](const auto&) {});
  EXPECT_LE(Watch(absl::Seconds(1)).visits, 2 * kMostVisits);
  world.shard->Send(ShardWorld::MakeFifo("crowded", {"a-1", "a-2"}), [](const auto&) {});

  const auto got = world.Receive("crowded", absl::StrCat("g", kGroups - 1),
                                 {.max_messages = 2, .auto_renew = true, .wait = absl::Seconds(5)});
  EXPECT_EQ(got.value().size(), 1u);
}

TEST_F(ShardStepsTest, AGroupHasProgressOnlyInQueuesThatHaveHadAMessage) {
  Topic("wide", index::TopicType::kNormal).queues = 1024;
  world.definitions.groups["g"] = {.name = "g", .from = index::StartFrom::kLatest, .created = world.clock.Now()};
  world.Start();
  ASSERT_FALSE(world.Receive("wide", "g").ok());
  world.scheduler.RunFor(absl::Seconds(1));
  EXPECT_EQ(world.progress.kept.size(), 1u);
  EXPECT_EQ(world.Group("g").value().queues.size(), 1024u);

  UseQueues("wide", 700, 702);
  world.scheduler.RunFor(absl::Seconds(1));
  EXPECT_EQ(world.progress.kept.size(), 3u);
  world.Kill();
  world.Start();
  UseQueues("wide", 5, 6);
  world.scheduler.RunFor(absl::Seconds(1));

  EXPECT_EQ(world.Drain("wide", "g").size(), 3u);
}

TEST_F(CrowdedTopicTest, ASendDoesNotVisitGroupsThatWaitForNothing) {
  Begin();
  std::optional<absl::StatusOr<std::vector<Delivered>>> answer;
  world.shard->Receive(world.MakeReceive("crowded", "g7", {.wait = absl::Seconds(20)}),
                       [&answer](auto result) { answer = std::move(result); });
  world.scheduler.RunFor(absl::Seconds(1));

  world.shard->Send(MakeBatch("crowded", {}, 1), [](const auto&) {});

  ExpectBoundedSteps(absl::Milliseconds(100));
  EXPECT_TRUE(answer.has_value() && answer->ok());
}

TEST_F(CrowdedTopicTest, AChangeReachesAllItsGroupsInBoundedSteps) {
  Begin();
  index::TopicDefinition changed = world.definitions.topics.at("crowded");
  changed.queues *= 2;
  changed.retention.unconsumed = absl::Hours(100);

  world.definitions.UpdateTopic(changed, [](const auto&) {});

  EXPECT_LE(Watch(absl::Seconds(5)).visits, 2 * kMostVisits);  // five walks begin, whatever the number of groups is
  UseQueues("crowded", changed.queues - 1, changed.queues);
  ExpectBoundedSteps(absl::Seconds(5));
  const auto is_added = [&changed](const auto& one) { return one.second.queue == changed.queues - 1; };
  EXPECT_EQ(std::ranges::count_if(world.progress.kept, is_added), kGroups);
}

TEST_F(CrowdedTopicTest, RetentionMovesItsGroupsInBoundedSteps) {
  world.options.retention_keep_unconsumed = kRetention;
  Begin();
  Store("crowded", 200);
  Seal();
  world.Drain("plain", "g0");

  ExpectBoundedSteps(kRetention + 2 * world.options.retention_check_interval);

  EXPECT_EQ(world.counts.lost, 200u * kGroups);
}

TEST_F(CrowdedTopicTest, ItsOwnLimitsWaitForItsSlowestGroupInBoundedSteps) {
  Begin();
  Store("crowded", 200);
  index::TopicDefinition topic = world.definitions.topics.at("crowded");
  topic.retention = {.messages = 10, .unconsumed = absl::Minutes(2)};
  world.definitions.UpdateTopic(topic, [](const auto&) {});
  world.scheduler.RunFor(absl::Seconds(1));

  ExpectBoundedSteps(absl::Seconds(100));
  EXPECT_EQ(world.counts.lost, 0u);
  ExpectBoundedSteps(absl::Minutes(2));
  EXPECT_EQ(world.counts.lost, 190u * kGroups);
}

// In each round, a reset or a new group comes one task later after the begin of a check.
TEST_F(ShardStepsTest, AResetAndANewGroupBeginBehindMessagesWhoseRemovalIsUnderWay) {
  constexpr absl::Duration kInterval = absl::Seconds(20);
  world.options.retention_time = absl::Hours(1);
  world.options.retention_check_interval = kInterval;
  Topic("kept", index::TopicType::kNormal).retention = {.messages = 10, .unconsumed = absl::Hours(1)};
  world.Start();
  ASSERT_FALSE(world.Receive("kept", "g").ok());
  const auto reset = [this](OffsetPolicy to) {
    world.shard->ResetGroupOffset("g", "kept", {.policy = to}, [](const auto&) {});
  };
  const auto fill = [&] {
    Store("kept", 200);
    reset(OffsetPolicy::kEnd);
    world.scheduler.RunFor(kInterval / 2);
  };
  fill();
  bool is_written = false;
  world.files.SetLatencyHook(
      [&is_written](sim::FileOp op, const std::string&, uint64_t) { is_written |= op == sim::FileOp::kWrite; });
  ASSERT_TRUE(world.scheduler.RunUntil([&is_written] { return is_written; }, kInterval));
  world.files.SetLatencyHook(nullptr);
  absl::Duration check = world.clock.Steady();

  for (int round = 0; round < 80; ++round) {
    fill();
    check += kInterval;
    int left = round / 2;
    world.scheduler.RunUntil([&] { return world.clock.Steady() >= check && left-- == 0; },
                             check + absl::Milliseconds(100) - world.clock.Steady());
    const std::string group = round % 2 == 0 ? "g" : absl::StrCat("new", round);
    if (group == "g") {
      reset(OffsetPolicy::kBeginning);
      world.scheduler.RunFor(absl::Seconds(1));
    }
    EXPECT_GE(world.Drain("kept", group).size(), 10u);
    if (group != "g") world.definitions.DeleteGroup(group, [](const auto&) {});
  }

  EXPECT_EQ(world.counts.lost, 0u);
}

// A removal that reaches a group's cursor first waits until that cursor is kept.
TEST_F(ShardStepsTest, AGroupThatComesWhileARemovalWaitsForProgressLosesNothing) {
  constexpr absl::Duration kInterval = absl::Seconds(20);
  world.options.retention_time = absl::Hours(1);
  world.options.retention_check_interval = kInterval;
  Topic("kept", index::TopicType::kNormal).retention = {.messages = 10, .unconsumed = absl::Hours(1)};
  world.Start();
  ASSERT_FALSE(world.Receive("kept", "g").ok());
  Store("kept", 200);
  world.scheduler.RunFor(kInterval - absl::Seconds(1));
  world.progress.write_takes = absl::Seconds(3);
  ASSERT_EQ(world.Drain("kept", "g").size(), 200u);
  Store("kept", 200);
  world.scheduler.RunFor(absl::Seconds(2));

  (void)world.Receive("kept", "new");
  world.progress.write_takes = absl::ZeroDuration();
  world.scheduler.RunFor(absl::Minutes(2));

  EXPECT_EQ(world.counts.lost, 0u);
  EXPECT_EQ(world.Drain("kept", "new").size(), 400u);
}

// Queues are looked at from the last name to the first, so "kept" has been decided on when the carrying of "busy"
// begins.
TEST_F(ShardStepsTest, AResetAndANewGroupBeginBehindMessagesWhoseSegmentIsAboutToGo) {
  for (const char* name : {"busy", "kept", "unread"})
    Topic(name, index::TopicType::kNormal).retention = {.unconsumed = absl::Hours(1)};
  world.Start();
  ASSERT_FALSE(world.Receive("busy", "slow").ok());
  Store("busy", 20, absl::ZeroDuration(), 20);
  for (const char* name : {"kept", "unread"}) Store(name, 200);
  ASSERT_EQ(world.Drain("kept", "g").size(), 200u);
  const LogPosition end = Seal();
  ASSERT_TRUE(world.scheduler.RunUntil([this] { return world.counts.carried_bytes > 0; }, 2 * kRetention));

  world.shard->ResetGroupOffset("g", "kept", {.policy = OffsetPolicy::kBeginning}, [](const auto&) {});
  for (const char* name : {"kept", "unread"}) (void)world.Receive(name, "new");
  world.scheduler.RunFor(kRetention);

  EXPECT_GE(world.Status().log.begin, end);
  EXPECT_EQ(world.counts.lost, 0u);
  EXPECT_EQ(world.Drain("busy", "slow").size(), 20u);
}

// A topic without rules of its own has been passed over when the carrying of "busy" begins.
TEST_F(ShardStepsTest, ATopicThatIsToldToKeepItsMessagesKeepsThoseWhoseSegmentIsAboutToGo) {
  Topic("busy", index::TopicType::kNormal).retention = {.unconsumed = absl::Hours(1)};
  world.definitions.topics.at("busy").queues = 20;
  const std::vector<index::Retention> rules = {{.time = absl::Hours(1)}, {.unconsumed = absl::Hours(1)}};
  for (size_t i = 0; i < rules.size(); ++i) Topic(absl::StrCat("told", i), index::TopicType::kNormal).version = 0;
  world.Start();
  ASSERT_FALSE(world.Receive("busy", "slow").ok());
  for (size_t i = 0; i < rules.size(); ++i) {
    const std::string name = absl::StrCat("told", i);
    ASSERT_FALSE(world.Receive(name, "g").ok());
    Store("busy", 20, absl::ZeroDuration(), 1);
    Store(name, 20, absl::ZeroDuration(), 20);
    const LogPosition end = Seal();
    world.scheduler.RunFor(kRetention - absl::Seconds(5));
    ASSERT_LT(world.Status().log.begin, end);
    const uint64_t carried = world.counts.carried_bytes;
    ASSERT_TRUE(world.scheduler.RunUntil([&] { return world.counts.carried_bytes > carried; }, kRetention));

    index::TopicDefinition topic = world.definitions.topics.at(name);
    topic.retention = rules[i];
    world.definitions.UpdateTopic(topic, [](const auto&) {});
    world.scheduler.RunFor(kRetention);

    EXPECT_GE(world.Status().log.begin, end);
    EXPECT_EQ(world.Drain(name, "g").size(), 20u) << name;
  }
}

TEST_F(ShardStepsTest, OtherChangesOfATopicDoNotHoldUpSegmentsThatAreAboutToGo) {
  index::TopicDefinition& busy = Topic("busy", index::TopicType::kNormal);
  busy.retention = {.unconsumed = absl::Hours(1)};
  busy.queues = 20;
  busy.version = 0;
  world.Start();
  ASSERT_FALSE(world.Receive("busy", "slow").ok());
  Store("busy", 20, absl::ZeroDuration(), 1);
  const LogPosition end = Seal();
  world.scheduler.RunFor(kRetention - absl::Seconds(5));
  ASSERT_TRUE(world.scheduler.RunUntil([this] { return world.counts.carried_bytes > 0; }, kRetention));

  world.definitions.UpdateTopic(world.definitions.topics.at("busy"), [](const auto&) {});
  world.scheduler.RunFor(absl::Milliseconds(500));

  EXPECT_GE(world.Status().log.begin, end);
}

// The dead letter of "g" has been passed over when the carrying of "%A" begins, whose name comes before "%DLQ%g".
class DeadLetterAboutToGoTest : public ShardStepsTest {
 protected:
  void SetUp() override {
    world.options.retention_keep_unconsumed = kRetention;
    for (const char* name : {"%A", "long"})
      Topic(name, index::TopicType::kNormal).retention = {.unconsumed = absl::Hours(1)};
    world.definitions.topics.at("%A").queues = 20;
    Topic("empty", index::TopicType::kNormal).version = 0;
    world.Start();
    ASSERT_FALSE(world.Receive("%A", "slow").ok());
    ASSERT_FALSE(world.Receive("empty", "g").ok());
    Store("%A", 20, absl::ZeroDuration(), 1);
    ASSERT_TRUE(world.Send("once", {"dead"}).ok());
    ASSERT_TRUE(world.Forward("once", "g", world.Receive("once", "g").value().at(0).receipt_handle).ok());
  }
  void RunUntilCarrying() {
    end_ = Seal();
    ASSERT_TRUE(world.scheduler.RunUntil([this] { return world.counts.carried_bytes > 0; }, 2 * kRetention));
  }
  void SetRetention(const std::string& name, const index::Retention& rules) {
    index::TopicDefinition topic = world.definitions.topics.at(name);
    topic.retention = rules;
    world.definitions.UpdateTopic(topic, [](const auto&) {});
  }
  size_t DeadLettersAfter(absl::Duration time) {
    world.scheduler.RunFor(time);
    EXPECT_GE(world.Status().log.begin, end_);
    return world.Drain("%DLQ%g", "undertaker").size();
  }

  LogPosition end_;
};

TEST_F(DeadLetterAboutToGoTest, ItStaysIfItsGroupSubscribesToATopicWithALongerTime) {
  RunUntilCarrying();

  (void)world.Receive("long", "g");

  EXPECT_EQ(DeadLettersAfter(kRetention), 1u);
}

TEST_F(DeadLetterAboutToGoTest, ItStaysIfAnEmptyTopicOfItsGroupGetsALongerTime) {
  RunUntilCarrying();

  SetRetention("empty", {.time = absl::Hours(1)});

  EXPECT_EQ(DeadLettersAfter(kRetention), 1u);
}

TEST_F(DeadLetterAboutToGoTest, ItStaysIfItsTopicLosesItsLimitsAndSoInheritsALongerTime) {
  SetRetention("%DLQ%g", {.messages = 100});
  ASSERT_FALSE(world.Receive("long", "g").ok());
  RunUntilCarrying();

  SetRetention("%DLQ%g", {});

  EXPECT_EQ(DeadLettersAfter(kRetention), 1u);
}

TEST_F(DeadLetterAboutToGoTest, OtherSubscriptionsDoNotHoldItUp) {
  RunUntilCarrying();

  (void)world.Receive("ordered", "g");
  (void)world.Receive("%A", "another");

  EXPECT_EQ(DeadLettersAfter(absl::Milliseconds(500)), 0u);
}

// At every instant, either its first or its last group has consumed nothing.
TEST_F(CrowdedTopicTest, ItsOwnLimitsWaitWhenItsGroupsChangePlacesWhileTheyAreLookedAt) {
  world.options.retention_time = absl::Hours(1);
  Topic("kept", index::TopicType::kNormal).retention = {.messages = 10, .unconsumed = absl::Hours(1)};
  world.Start();
  for (int i = 0; i < kGroups; ++i) ASSERT_FALSE(world.Receive("kept", absl::StrCat("g", i)).ok());
  Store("kept", 200);
  const auto reset = [this](int group, OffsetPolicy to) {
    world.shard->ResetGroupOffset(absl::StrCat("g", group), "kept", {.policy = to}, [](const auto&) {});
  };
  for (int i = 1; i < kGroups; ++i) reset(i, OffsetPolicy::kEnd);
  world.scheduler.RunFor(absl::Seconds(1));
  std::mt19937 random(1);  // NOLINT(cert-msc32-c,cert-msc51-cpp): the same in every run
  int behind = 0;
  int64_t visits = common::Visits();
  const auto after_each_task = [&] {
    const bool was_slice = common::Visits() - std::exchange(visits, common::Visits()) > 500;
    if (was_slice && random() % 2 == 0) {
      reset(kGroups - 1 - behind, OffsetPolicy::kBeginning);
      reset(std::exchange(behind, kGroups - 1 - behind), OffsetPolicy::kEnd);
    }
    return false;
  };

  world.scheduler.RunUntil(after_each_task, 20 * world.options.retention_check_interval);

  EXPECT_EQ(world.counts.lost, 0u);
  EXPECT_EQ(world.Drain("kept", absl::StrCat("g", behind)).size(), 200u);
  world.scheduler.RunFor(2 * world.options.retention_check_interval);
  reset(0, OffsetPolicy::kBeginning);
  world.scheduler.RunFor(absl::Seconds(1));
  EXPECT_EQ(world.Drain("kept", "g0").size(), 10u);
}

TEST_F(CrowdedTopicTest, CompactionSparesWhatItsLastGroupHasInBoundedSteps) {
  Begin();
  const auto send = [this] { return SendWithKeys(world, ShardWorld::MakeSend("crowded", {"x"}, ""), {"key"}).ok(); };
  ASSERT_TRUE(send());
  const std::string last = absl::StrCat("g", kGroups - 1);
  ASSERT_TRUE(world.Receive("crowded", last, {.invisible_duration = absl::Hours(1)}).ok());
  for (int i = 0; i < 10; ++i) ASSERT_TRUE(send());
  index::TopicDefinition topic = world.definitions.topics.at("crowded");
  topic.retention.latest_of_key = true;
  world.definitions.UpdateTopic(topic, [](const auto&) {});
  world.scheduler.RunFor(absl::Milliseconds(100));

  ExpectBoundedSteps(3 * world.options.retention_check_interval);

  EXPECT_EQ(world.counts.compacted, 9u);
}

TEST_F(CrowdedTopicTest, ItDropsItsOldestMessagesInBoundedSteps) {
  Begin({.messages = 200, .overflow = index::Overflow::kDropOldest});
  Store("crowded", 200);

  world.shard->Send(MakeBatch("crowded", {}, 150), [](const auto&) {});

  ExpectBoundedSteps();
  EXPECT_EQ(world.counts.dropped, 150u);
  EXPECT_EQ(world.counts.dropped_of_groups, 150u * kGroups);
}

TEST_F(CrowdedTopicTest, ItCountsNewMessagesThatItDropsInBoundedSteps) {
  Begin({.messages = 200, .overflow = index::Overflow::kDropNewest});
  Store("crowded", 200);

  for (int i = 0; i < 3; ++i) world.shard->Send(MakeBatch("crowded", {}, 1), [](const auto&) {});

  ExpectBoundedSteps();
  EXPECT_EQ(world.counts.dropped_of_groups, 3u * kGroups);
}

// Its room takes several steps to measure, and the sends that come meanwhile must not be decided by an old figure.
TEST_F(CrowdedTopicTest, ItRefusesExactlyWhatDoesNotFit) {
  Begin({.messages = 200, .overflow = index::Overflow::kReject});
  Store("crowded", 200);
  ASSERT_FALSE(world.Send("crowded", {"x"}).ok());
  const auto skip_all = [this](int group) {
    return world.Do([&](auto done) {
      world.shard->ResetGroupOffset(absl::StrCat("g", group), "crowded", {.policy = OffsetPolicy::kEnd},
                                    std::move(done));
    });
  };
  for (int i = 0; i < kGroups - 1; ++i) ASSERT_TRUE(skip_all(i).ok());
  EXPECT_FALSE(world.Send("crowded", {"x"}).ok());
  ASSERT_TRUE(skip_all(kGroups - 1).ok());
  world.scheduler.RunFor(absl::Seconds(5));

  std::vector<bool> taken;
  for (int i = 0; i < 3; ++i)
    world.shard->Send(MakeBatch("crowded", {}, 100), [&taken](const auto& result) { taken.push_back(result.ok()); });

  ExpectBoundedSteps();
  EXPECT_EQ(std::ranges::count(taken, true), 2);
  EXPECT_EQ(std::ranges::count(taken, false), 1);
}

TEST_F(CrowdedTopicTest, ItStaysFullWhenItsGroupsChangePlacesWhileItIsMeasured) {
  Begin({.messages = 200, .overflow = index::Overflow::kReject});
  Store("crowded", 200);
  const auto reset = [this](int group, OffsetPolicy to) {
    world.shard->ResetGroupOffset(absl::StrCat("g", group), "crowded", {.policy = to}, [](const auto&) {});
  };
  for (int i = 0; i < kGroups - 1; ++i) reset(i, OffsetPolicy::kEnd);
  world.scheduler.RunFor(absl::Seconds(5));
  std::optional<absl::StatusOr<std::vector<SendOutcome>>> answer;
  world.shard->Send(MakeBatch("crowded", {}, 1), [&answer](auto result) { answer = std::move(result); });
  const int64_t before = common::Visits();
  ASSERT_TRUE(world.scheduler.RunUntil([&] { return common::Visits() - before > 2000; }, absl::Seconds(1)));
  ASSERT_FALSE(answer.has_value());

  reset(0, OffsetPolicy::kBeginning);
  reset(kGroups - 1, OffsetPolicy::kEnd);

  EXPECT_FALSE(world.Await(answer).ok());
}

TEST_F(CrowdedTopicTest, AGroupThatAsksBeforeTheSlicesHaveReachedItHasLostTheSameMessages) {
  Begin({.messages = 200, .overflow = index::Overflow::kDropOldest});
  Store("crowded", 200);
  world.shard->Send(MakeBatch("crowded", {}, 150), [](const auto&) {});
  ASSERT_TRUE(world.scheduler.RunUntil([this] { return world.counts.dropped_of_groups > 0; }, absl::Seconds(5)));
  const uint64_t at_first = world.counts.dropped_of_groups;

  ASSERT_TRUE(world.Receive("crowded", absl::StrCat("g", kGroups - 1), {.max_messages = 32}).ok());

  ASSERT_LT(world.counts.dropped_of_groups, at_first * 10);  // the slices are far from it
  world.scheduler.RunFor(absl::Seconds(3));
  EXPECT_EQ(world.counts.dropped_of_groups, 150u * kGroups);
  EXPECT_EQ(world.counts.lost, 0u);
}

TEST_F(CrowdedTopicTest, ItCanBeDeletedWhileItsGroupsMove) {
  Begin({.messages = 200, .overflow = index::Overflow::kDropOldest});
  Store("crowded", 400);
  ASSERT_TRUE(world.scheduler.RunUntil([this] { return world.counts.dropped_of_groups > 0; }, absl::Seconds(5)));

  world.definitions.DeleteGroup(absl::StrCat("g", kGroups - 1), [](const auto&) {});
  world.definitions.DeleteTopic("crowded", [](const auto&) {});
  world.scheduler.RunFor(absl::Seconds(5));

  EXPECT_TRUE(world.Group("g1").value().queues.empty());
}

// The last of many broadcast clients acts long before the slices of a change have reached its place.
class SlicedChangeTest : public ShardStepsTest {
 protected:
  static constexpr size_t kClients = 600;
  static constexpr int kQueues = 64;

  void Begin(index::TopicType type) {
    Topic("news", type).queues = kQueues;
    world.definitions.topics.at("news").version = 0;  // below those of updates
    world.definitions.groups["all"] = {
        .name = "all", .order = index::DeliveryOrder::kConcurrent, .mode = index::ConsumeMode::kBroadcast};
    world.Start();
    for (size_t i = 0; i < kClients; ++i) ASSERT_TRUE(Receive(absl::StrCat("host-", i, "@1")).empty());
    world.scheduler.RunFor(absl::Seconds(2));
  }
  std::vector<Delivered> Receive(const std::string& client) {
    return world.Receive("news", "all", {.client = {.client_id = client}, .max_messages = 32})
        .value_or(std::vector<Delivered>());
  }
  size_t Count(const std::string& client) {
    size_t count = 0;
    while (const size_t more = Receive(client).size()) count += more;
    return count;
  }
  void RunUntilSlicesBegin() {
    const auto was_slice = [this] { return counted_.front()->EndStep().visits > int64_t{kClients} + 100; };
    counted_.front()->EndStep();
    ASSERT_TRUE(world.scheduler.RunUntil(was_slice, absl::Seconds(1)));
  }
  // Doubles the queues, and stores a message in each.
  void WidenAndSend() {
    index::TopicDefinition wider = world.definitions.topics.at("news");
    wider.queues = 2 * kQueues;
    world.definitions.UpdateTopic(wider, [](const auto&) {});
    RunUntilSlicesBegin();
    for (int i = 0; i < 2 * kQueues; ++i)
      world.shard->Send(ShardWorld::MakeSend("news", {"x"}, ""), [this](const auto& sent) { stored_ += sent.ok(); });
  }
  void AwaitSends() {
    ASSERT_TRUE(world.scheduler.RunUntil([this] { return stored_ == 2 * kQueues; }, absl::Seconds(1)));
  }

  const std::string last_ = absl::StrCat("host-", kClients - 1, "@1");
  int stored_ = 0;
};

TEST_F(SlicedChangeTest, AClientGetsTheMessagesOfAddedQueues) {
  Begin(index::TopicType::kNormal);

  WidenAndSend();
  AwaitSends();

  EXPECT_EQ(Count(last_), size_t{2 * kQueues});
}

TEST_F(SlicedChangeTest, AClientGetsThemAlsoIfTheLeaderDiesBeforeItHasWrittenItsPlaceThere) {
  Begin(index::TopicType::kNormal);
  WidenAndSend();
  AwaitSends();

  world.Kill();
  world.Start();

  EXPECT_EQ(Count(last_), size_t{2 * kQueues});
}

TEST_F(SlicedChangeTest, ANewOrderHoldsForAReceiveThatComesAtOnce) {
  Begin(index::TopicType::kFifo);
  world.shard->Send(ShardWorld::MakeFifo("news", {"a-1", "a-2"}), [](const auto&) {});
  world.scheduler.RunFor(absl::Seconds(1));
  index::GroupDefinition changed = world.definitions.groups.at("all");
  changed.order = index::DeliveryOrder::kFifo;
  const ReceiveCommand one{.client = {.client_id = last_}, .max_messages = 1};

  world.definitions.UpdateGroup(changed, [](const auto&) {});
  RunUntilSlicesBegin();

  EXPECT_TRUE(world.Receive("news", "all", one).ok());
  EXPECT_FALSE(world.Receive("news", "all", one).ok());  // "a-2" waits for "a-1"
}

class FloodTest : public ShardStepsTest {
 protected:
  static constexpr int kBatch = 1000, kSends = 40;

  void Flood(const std::string& topic) {
    for (int i = 0; i < kSends; ++i) {
      world.shard->Send(MakeBatch(topic, absl::Hours(1), kBatch), [this, i](const auto& sent) {
        (sent.ok() ? stored_ : refused_).push_back(i);
        if (!sent.ok()) why_ = sent.status();
      });
    }
  }
  void AwaitAnswers() {
    const auto has_all = [this] { return stored_.size() + refused_.size() == kSends; };
    ASSERT_TRUE(world.scheduler.RunUntil(has_all, absl::Minutes(1)));
  }

  std::vector<int> stored_, refused_;
  absl::Status why_;
};

TEST_F(FloodTest, ASendToAnotherTopicPassesItAndItKeepsItsOrder) {
  world.definitions.topics.at("once").dedup_window = absl::Hours(1);
  Topic("other", index::TopicType::kNormal);
  world.Start();
  for (const char* const topic : {"once", "later", "money", "ordered"}) {
    stored_.clear();
    Flood(topic);

    ASSERT_TRUE(world.Send("other", {"x"}).ok());
    EXPECT_LE(stored_.size(), size_t{kSends / 2}) << topic;
    AwaitAnswers();

    EXPECT_EQ(stored_.size(), size_t{kSends}) << topic;
    EXPECT_TRUE(std::ranges::is_sorted(stored_)) << topic;
  }
}

TEST_F(FloodTest, OtherCallsPassRepeatsOfDedupKeysWhichKeepTheirOrder) {
  world.definitions.topics.at("once").dedup_window = absl::Hours(1);
  world.Start();
  std::vector<std::string> bodies;
  for (int i = 0; i < kBatch; ++i) bodies.push_back(absl::StrCat("m", i));
  ASSERT_TRUE(world.Send("once", bodies).ok());

  for (int i = 0; i < kSends; ++i) {
    world.shard->Send(ShardWorld::MakeSend("once", bodies, ""),
                      [this, i](const auto& sent) { (sent.ok() ? stored_ : refused_).push_back(i); });
  }
  size_t answered_before = kSends;
  // An empty send is refused without the log, so only the work of the thread comes before its answer.
  world.shard->Send(ShardWorld::MakeSend("once", {}, ""), [&](const auto&) { answered_before = stored_.size(); });
  AwaitAnswers();

  EXPECT_LE(answered_before, size_t{kSends / 2});
  EXPECT_EQ(stored_.size(), size_t{kSends});
  EXPECT_TRUE(std::ranges::is_sorted(stored_));
  EXPECT_EQ(world.counts.deduplicated, uint64_t{kSends * kBatch});
}

TEST_F(FloodTest, ASendToAnotherTopicAlsoPassesLargeBatchesOfPlainMessages) {
  Topic("other", index::TopicType::kNormal);
  world.options.log.max_pending_bytes = 1 << 30;
  world.Start();
  for (int i = 0; i < 3; ++i) Flood("once");

  ASSERT_TRUE(world.Send("other", {"x"}).ok());

  EXPECT_LE(stored_.size(), size_t{kSends});
  EXPECT_TRUE(world.scheduler.RunUntil([this] { return stored_.size() == 3 * kSends; }, absl::Minutes(1)));
}

TEST_F(FloodTest, ASendThatWouldWaitLongIsRefusedAtOnceHoweverFewBytesWait) {
  world.options.log.max_pending_bytes = 1 << 30;
  world.Start();

  for (int i = 0; i < 4; ++i) Flood("later");
  ASSERT_TRUE(world.scheduler.RunUntil([this] { return !stored_.empty(); }, absl::Minutes(1)));
  const size_t refused_at_once = refused_.size();
  const auto has_all = [this] { return stored_.size() + refused_.size() == 4 * kSends; };
  ASSERT_TRUE(world.scheduler.RunUntil(has_all, absl::Minutes(1)));

  EXPECT_NEAR(stored_.size(), 130, 5);  // A delayed message counts as 8 µs.
  EXPECT_EQ(refused_.size(), refused_at_once);
  EXPECT_NE(why_.message().find("a second of work"), std::string::npos) << why_;
  EXPECT_TRUE(world.Send("once", {"x"}).ok());
}

TEST_F(FloodTest, WhatWaitsForItsTurnIsBounded) {
  world.options.log.max_pending_bytes = 8 << 20;
  world.Start();

  Flood("later");
  AwaitAnswers();

  EXPECT_GE(stored_.size(), 9u);
  EXPECT_FALSE(refused_.empty());
  EXPECT_NE(why_.message().find("topic 'later' gets messages faster"), std::string::npos) << why_;
  EXPECT_EQ(TimersIn(*world.kv), std::ssize(stored_) * kBatch);
}

TEST_F(FloodTest, WhatWaitsForItsTurnIsAnsweredWhenTheShardStops) {
  world.Start();
  Flood("later");

  world.shard->Stop([] {});

  AwaitAnswers();
  EXPECT_FALSE(refused_.empty());
}

TEST_F(FloodTest, WhatWaitsForItsTurnIsAnsweredWhenItsTopicIsDeleted) {
  world.Start();
  Flood("later");

  world.definitions.DeleteTopic("later", [](const auto&) {});

  AwaitAnswers();
  EXPECT_TRUE(absl::IsNotFound(why_)) << why_;
}

// The world's own shard is not used: `world.shard` is the leader of three replicas.
class FollowerStepsTest : public ShardStepsTest, private log::LogTransport {
 protected:
  struct Replica {
    explicit Replica(sim::SimScheduler& scheduler) : thread(scheduler, "shard"), disk(scheduler, "disk") {}
    sim::SimFiles files{sim::TestSeed()};
    StepCountingKv kv;
    sim::SimExecutor thread, disk;
    std::unique_ptr<Shard> owned;
    Shard* shard = nullptr;
  };

  void SetUp() override {
    ShardOptions options = world.options;
    options.log.voters = {1, 2, 3};
    for (const uint64_t id : options.log.voters) {
      Replica& replica = replicas_.try_emplace(id, world.scheduler).first->second;
      options.log.node_id = id;
      const log::LogEnv env{.files = replica.files,
                            .clock = world.clock,
                            .random = world.random,
                            .shard = replica.thread,
                            .writer = replica.disk,
                            .reader = replica.disk,
                            .transport = this};
      replica.owned = Shard::Open(options, {env, replica.kv, world.progress, world.definitions, &world.counts}).value();
      replica.shard = replica.owned.get();
      replica.shard->Start();
      replica.kv.CountOnly(replica.thread);
      counted_.push_back(&replica.kv);
    }
    world.scheduler.RunFor(absl::Seconds(30));
    for (auto& [id, replica] : replicas_) {
      if (replica.shard->HoldsLease()) world.shard = std::move(replica.owned);
    }
    ASSERT_NE(world.shard, nullptr);
  }
  void TearDown() override {
    for (auto& [id, replica] : replicas_) {
      replica.thread.Stop();
      replica.disk.Stop();
    }
    world.shard.reset();
  }

  // Begins to hand over to a follower, which is `world.shard` from now on.
  void ChangeLeader() {
    const auto next = std::ranges::find_if(replicas_, [](const auto& one) { return one.second.owned != nullptr; });
    world.shard->TransferLeader(next->first, [](const absl::Status& status) { EXPECT_TRUE(status.ok()) << status; });
    for (auto& [id, replica] : replicas_) {
      if (replica.owned == nullptr) replica.owned = std::move(world.shard);
    }
    world.shard = std::move(next->second.owned);
  }

  std::map<uint64_t, Replica> replicas_;

 private:
  void Send(log::ReplicaMessage message) override {
    Shard* const to = replicas_.at(message.to).shard;
    to->Step(std::move(message));
  }
};

TEST_F(FollowerStepsTest, FollowersRemoveWhatTheLeaderRemovedInBoundedSteps) {
  Store("later", kStored / 2);
  Store("ordered", kStored / 2);

  ExpectRemovedInBoundedSteps();

  for (const auto& [id, replica] : replicas_) EXPECT_EQ(RowsOf(replica.kv, "w") + RowsOf(replica.kv, "e"), 0) << id;
}

TEST_F(FollowerStepsTest, ALeaderThatHandsOverHasWrittenWhatItsGroupsLostToAFullTopic) {
  constexpr uint64_t kGroups = 1000;
  Topic("full", index::TopicType::kNormal).capacity = {.messages = 200, .overflow = index::Overflow::kDropOldest};
  for (uint64_t i = 0; i < kGroups; ++i) ASSERT_FALSE(world.Receive("full", absl::StrCat("g", i)).ok());
  const auto in_balance = [this](index::Outcome how) {
    int64_t messages = 0;
    for (const auto& [id, progress] : world.progress.kept)
      messages += progress.counts ? progress.counts->ended[how] : 0;
    return messages;
  };
  Store("full", 400);
  ASSERT_TRUE(world.scheduler.RunUntil([this] { return world.counts.dropped_of_groups > 0; }, absl::Seconds(5)));

  ChangeLeader();
  world.scheduler.RunFor(absl::Seconds(20));

  EXPECT_EQ(in_balance(index::Outcome::kRemoved), 0);
  EXPECT_EQ(in_balance(index::Outcome::kDropped), int64_t{200 * kGroups});
}

// The group "g" has one dead letter of the topic "plain", so everything that a further one needs is defined.
class LettersAtHandoverTest : public FollowerStepsTest {
 protected:
  void SetUp() override {
    FollowerStepsTest::SetUp();
    world.definitions.groups["marks"] = {.name = "marks", .version = 49, .order = index::DeliveryOrder::kConcurrent};
    ASSERT_EQ(world.Forward("plain", "g", HandleOf("first")), absl::OkStatus());
  }

  // Sends the message, and receives it.
  std::string HandleOf(const std::string& body) {
    EXPECT_TRUE(world.Send("plain", {body}).ok());
    return world.Receive("plain", "g", {.invisible_duration = absl::Seconds(20)}).value().at(0).receipt_handle;
  }

  void Redrive(Done<RetriedLetters> done) {
    RetryLettersCommand command;
    command.letters = {.group = "g", .progress_group = "marks"};
    command.redrive = {.to = "", .allowed_topics = {"plain"}};
    world.shard->RetryDeadLetters(command, std::move(done));
  }
  std::vector<std::string> RedriveAndConsume() {
    EXPECT_TRUE(world.Ask<RetriedLetters>([this](auto done) { Redrive(std::move(done)); }).ok());
    return world.Drain("plain", "g");
  }

  // What `copy` gives to the log is not yet committed when the handover begins.
  void HandOverDuring(const std::function<void()>& copy) {
    std::vector<sim::SimExecutor*> of_followers;
    for (auto& [id, replica] : replicas_) {
      if (replica.owned != nullptr) of_followers.push_back(&replica.disk);
    }
    for (sim::SimExecutor* const disk : of_followers) disk->Pause();
    copy();
    world.scheduler.RunFor(absl::Milliseconds(50));
    world.progress.write_takes = absl::Milliseconds(50);  // The next leader claims before a late write arrives.
    ChangeLeader();
    world.scheduler.RunFor(absl::Milliseconds(200));
    for (sim::SimExecutor* const disk : of_followers) disk->Resume();
    world.scheduler.RunFor(absl::Seconds(40));
    ASSERT_TRUE(world.Status().serving);
  }
};

TEST_F(LettersAtHandoverTest, AMessageOnItsWayIntoTheDeadLettersDoesNotComeAgain) {
  const std::string handle = HandleOf("second");

  HandOverDuring([&] {
    world.shard->ForwardToDeadLetter(
        {.client = {.client_id = "consumer"}, .topic = "plain", .group = "g", .receipt_handle = handle},
        [](const absl::Status& moved) { EXPECT_EQ(moved, absl::OkStatus()); });
  });

  EXPECT_EQ(world.Drain("plain", "g"), std::vector<std::string>());
  EXPECT_EQ(world.counts.dead_lettered, 2U);
}

TEST_F(LettersAtHandoverTest, ALetterOnItsWayToItsTopicIsSentOnce) {
  ASSERT_EQ(RedriveAndConsume(), std::vector<std::string>{"first"});
  ASSERT_EQ(world.Forward("plain", "g", HandleOf("second")), absl::OkStatus());

  HandOverDuring([this] { Redrive([](const auto& /*batch*/) {}); });

  EXPECT_EQ(world.Drain("plain", "g"), std::vector<std::string>{"second"});
  EXPECT_EQ(RedriveAndConsume(), std::vector<std::string>());
}

TEST_F(FollowerStepsTest, AWaitingReceiveGetsNothingThatTheNextLeaderWouldNotKnowOf) {
  ASSERT_TRUE(world.Send("once", {"first"}).ok());
  world.progress.write_takes = absl::Milliseconds(500);
  const ReceiveCommand waits{.invisible_duration = absl::Minutes(10), .wait = absl::Seconds(20)};
  ASSERT_EQ(world.Receive("once", "g", waits).value().size(), 1u);
  const auto deliveries = std::make_shared<size_t>(0);
  world.shard->Receive(world.MakeReceive("once", "g", waits), [deliveries](absl::StatusOr<std::vector<Delivered>> got) {
    *deliveries += got.ok() ? got->size() : 0;
  });
  Shard* const old_leader = world.shard.get();

  ChangeLeader();
  world.scheduler.RunFor(absl::Milliseconds(400));  // The last write of the progress is under way.
  old_leader->Send(ShardWorld::MakeSend("once", {"second"}, ""), [](const auto& sent) { EXPECT_TRUE(sent.ok()); });
  world.scheduler.RunFor(absl::Seconds(20));

  EXPECT_EQ(*deliveries, 0u);
  EXPECT_EQ(world.Drain("once", "g"), std::vector<std::string>{"second"});
}

TEST_F(FollowerStepsTest, ANewLeaderDoesNotCountTheMessagesBehindBlockedMessageGroups) {
  Store("ordered", kStored);
  const ReceiveCommand heads{.max_messages = 32, .auto_renew = true};
  ASSERT_EQ(world.Receive("ordered", "g", heads).value().size(), 10u);
  ReceiveCommand passes = heads;
  passes.wait = absl::Seconds(1);
  ASSERT_FALSE(world.Receive("ordered", "g", passes).ok());
  SendCommand free = ShardWorld::MakeFifo("ordered", {"free-0"});
  world.shard->Send(std::move(free), [](const auto&) {});
  ASSERT_TRUE(world.Ack("ordered", "g", world.Receive("ordered", "g", passes).value().front().receipt_handle).ok());
  world.scheduler.RunFor(absl::Seconds(1));

  ChangeLeader();
  ExpectBoundedSteps();

  world.scheduler.RunFor(absl::Minutes(2));
  EXPECT_EQ(world.Drain("ordered", "g").size(), size_t{kStored});
}

TEST_F(FollowerStepsTest, ANewLeaderDoesNotLookUpManyBlockedMessageGroups) {
  constexpr size_t kLines = 3200;
  const auto send_to_each = [&](int number) {
    std::vector<std::string> bodies;
    for (size_t i = 0; i < kLines; ++i) {
      bodies.push_back(absl::StrCat(i, "-", number));
      if (bodies.size() < 100) continue;
      world.shard->Send(ShardWorld::MakeFifo("ordered", std::exchange(bodies, {})), [](const auto&) {});
      world.scheduler.RunFor(absl::Milliseconds(20));
    }
  };
  ReceiveCommand heads{.max_messages = 32, .invisible_duration = absl::Minutes(1)};
  send_to_each(0);
  for (size_t out = 0; out < kLines;) out += world.Receive("ordered", "g", heads).value().size();
  send_to_each(1);
  heads.wait = absl::Seconds(1);
  ASSERT_FALSE(world.Receive("ordered", "g", heads).ok());
  world.scheduler.RunFor(absl::Seconds(1));

  ChangeLeader();
  EXPECT_LE(Watch(absl::Seconds(3)).rows, kMostRows);

  world.scheduler.RunFor(absl::Minutes(2));
  EXPECT_EQ(world.Drain("ordered", "g").size(), 2 * kLines);
}

TEST_F(FollowerStepsTest, AFloodIsAppliedInBoundedStepsButSharesItsSyncs) {
  const log::LogStats before = world.Status().log;

  for (int i = 0; i < 64; ++i) world.shard->Send(MakeBatch("later", absl::Hours(1), 50), [](const auto&) {});
  ExpectBoundedSteps();

  EXPECT_GE(world.Status().log.committed.value - before.committed.value, 32);
  for (auto& [id, replica] : replicas_) {
    EXPECT_EQ(TimersIn(replica.kv), 64 * 50) << id;
    std::optional<absl::StatusOr<ShardStatus>> status;
    replica.shard->Status([&status](auto result) { status = std::move(result); });
    EXPECT_LE(world.Await(status)->log.syncs, before.syncs + 24) << id;  // each of the small segments takes some
  }
}

TEST_F(FollowerStepsTest, AllReplicasReleaseAFloodInBoundedStepsAndIntoTheSameRows) {
  Store("later", kStored, absl::Minutes(1));

  ExpectBoundedSteps(absl::Minutes(2));

  const auto rows_of_held = [](const Replica& replica) {
    auto rows = replica.kv.Contents();
    std::erase_if(rows, [](const auto& row) { return !row.first.starts_with("w") && !row.first.starts_with("q"); });
    return rows;
  };
  for (const auto& [id, replica] : replicas_) {
    EXPECT_EQ(RowsOf(replica.kv, "wt"), 0) << id;
    EXPECT_LE(RowsOf(replica.kv, "wd") + RowsOf(replica.kv, "q"), kStored / 16) << id;
    EXPECT_TRUE(rows_of_held(replica) == rows_of_held(replicas_.at(1))) << id;
  }
}

TEST_F(FollowerStepsTest, ANewLeaderAndSearchesPassReleasedTimersInBoundedSteps) {
  Store("later", kStored);
  Store("later", 200, absl::Minutes(1));
  world.scheduler.RunFor(absl::Seconds(1));
  size_t found = 0;

  ChangeLeader();
  ExpectBoundedSteps();
  world.shard->FindMessages({.delayed = true}, [&](const auto& outcome) { found = outcome.value().messages.size(); });
  ExpectBoundedSteps(absl::Minutes(1));

  EXPECT_EQ(found, 32u);
  for (const auto& [id, replica] : replicas_) EXPECT_EQ(RowsOf(replica.kv, "wt"), 0) << id;
}

// Each of many groups has progress in one of a few topics, and lacks its only message.
class GroupStepsTest : public FollowerStepsTest {
 protected:
  static constexpr int kGroups = 5000, kTopics = 50;

  void SetUp() override {
    world.options.retention_time = absl::Seconds(30);
    FollowerStepsTest::SetUp();
    for (int i = 0; i < kTopics; ++i) ASSERT_TRUE(world.Send(absl::StrCat("t", i), {"x"}).ok());
    for (int i = 0; i < kGroups; ++i)
      world.definitions.EnsureGroup({.name = absl::StrCat("g", i), .created = world.clock.Now()}, [](const auto&) {});
    ExpectBoundedSteps();
    for (int i = 0; i < kGroups; ++i) {
      Reset(absl::StrCat("g", i), absl::StrCat("t", i % kTopics));
      if (i % 250 == 249) ExpectBoundedSteps(absl::Milliseconds(100));  // calls that wait together end in one step
    }
  }
  void Reset(const std::string& group, const std::string& topic, OffsetPolicy to = OffsetPolicy::kBeginning) {
    world.shard->ResetGroupOffset(group, topic, {.policy = to}, [](const auto& reset) { ASSERT_TRUE(reset.ok()); });
  }
  // Of all groups.
  int64_t Lag() {
    int64_t sum = -1;
    world.shard->CollectLag([&sum](const absl::StatusOr<std::vector<GroupLag>>& lags) {
      sum = 0;
      for (const GroupLag& lag : lags.value()) sum += lag.lag;
    });
    ExpectBoundedSteps();
    return sum;
  }
};

TEST_F(GroupStepsTest, APlantedLoopOverAllGroupsExceedsTheBound) {
  common::GrowingMap<int, int> groups;
  for (int i = 0; i < kGroups; ++i) groups[i] = 0;

  world.shard->Status([&groups](const auto&) {  // runs on the shard
    for (auto& [name, seen] : groups) ++seen;
  });

  EXPECT_GT(Watch(absl::Seconds(1)).visits, kMostVisits);
}

TEST_F(GroupStepsTest, StatusLagAndTheRowsOfTheConsoleTakeBoundedSteps) {
  ASSERT_TRUE(world.Receive("t3", "g3").ok());
  size_t readers = 0;
  std::string from;

  world.shard->Status([](const auto& status) { EXPECT_EQ(status.value().in_flight, 1); });
  EXPECT_EQ(Lag(), kGroups);
  do {
    world.shard->Inspect([&](const absl::StatusOr<Inspector*>& shard) {
      EXPECT_FALSE(shard.value()->Groups(from, SIZE_MAX, Inspector::Detail::kAll).empty());
      readers += shard.value()->ReadersOf("t3", from).size();
    });
    ExpectBoundedSteps(absl::Milliseconds(1));
  } while (!from.empty());

  EXPECT_EQ(readers, size_t{kGroups / kTopics});
}

TEST_F(GroupStepsTest, ANewLeaderAdoptsAllProgressInBoundedSteps) {
  ChangeLeader();
  ExpectBoundedSteps();

  EXPECT_EQ(Lag(), kGroups);
}

TEST_F(GroupStepsTest, ANewLeaderServesAGroupThatWaitsBeforeItHasAdoptedTheOthers) {
  const std::string group = "g999", topic = "t49";  // the last in the order of names
  world.progress.away = true;
  ChangeLeader();
  ASSERT_TRUE(world.scheduler.RunUntil([this] { return world.shard->HoldsLease(); }, absl::Seconds(5)));
  std::optional<bool> had_all;
  const auto on_ack = [&](const absl::StatusOr<std::vector<absl::Status>>& acked) {
    EXPECT_TRUE(acked.value().at(0).ok());
    world.shard->Status([&had_all](const auto& status) { had_all = status.value().serving; });
  };

  world.shard->Receive(world.MakeReceive(topic, group, {.wait = absl::Seconds(20)}), [&](const auto& got) {
    world.shard->Ack({{}, topic, group, {{got.value().at(0).receipt_handle, ""}}}, on_ack);
  });
  world.progress.away = false;
  ExpectBoundedSteps();

  EXPECT_EQ(had_all, false);
  EXPECT_EQ(Lag(), kGroups - 1);
}

TEST_F(GroupStepsTest, AnAnswerThatComesBackWhileOthersAreServedEarlyLeavesItsGroupsProgressAlone) {
  const std::string handle = world.Receive("t48", "g998").value().at(0).receipt_handle;
  ASSERT_TRUE(world.Ack("t48", "g998", handle).ok());
  world.scheduler.RunFor(absl::Seconds(1));
  world.progress.away = true;
  ChangeLeader();
  ASSERT_TRUE(world.scheduler.RunUntil([this] { return world.shard->HoldsLease(); }, absl::Seconds(5)));

  world.shard->Receive(world.MakeReceive("t49", "g999", {.wait = absl::Seconds(20)}),
                       [&](const auto&) { world.shard->ReturnUndelivered("g998", {handle}); });
  world.progress.away = false;
  ExpectBoundedSteps();

  EXPECT_EQ(Lag(), kGroups - 1);
}

TEST_F(GroupStepsTest, ANewLeaderWritesOnlyWhatChangesAlsoIfThatBeginsAtOnce) {
  world.definitions.misses_reminders = true;  // so that the answer to one comes after the first write
  ChangeLeader();
  world.scheduler.RunFor(absl::Seconds(3));
  const uint64_t before = world.progress.bytes;

  ASSERT_TRUE(world.Receive("t3", "g3").ok());
  world.scheduler.RunFor(absl::Seconds(1));
  world.definitions.misses_reminders = false;
  world.scheduler.RunFor(absl::Seconds(5));

  EXPECT_LE(world.progress.bytes - before, 10u * kGroups);
}

TEST_F(GroupStepsTest, ANewLeaderWaitsForTheMembersOfAllGroupsInBoundedStepsAndWithoutWriting) {
  for (int i = 0; i < kGroups; ++i) {
    const ReceiveCommand command = world.MakeReceive(absl::StrCat("t", i % kTopics), absl::StrCat("g", i),
                                                     {.filter = *Filter::Parse(FilterKind::kTag, "none")});
    world.shard->Receive(command, [](const auto&) {});
    if (i % 250 == 249) world.scheduler.RunFor(absl::Milliseconds(100));
  }
  world.scheduler.RunFor(absl::Seconds(1));
  const uint64_t before = world.progress.bytes;

  ChangeLeader();
  ExpectBoundedSteps(absl::Seconds(20));

  EXPECT_LE(world.progress.bytes - before, 10u * kGroups);
}

TEST_F(GroupStepsTest, AResetOfManyTopicsTakesBoundedSteps) {
  for (int i = kTopics; i < 400; ++i) {
    ASSERT_TRUE(world.Send(absl::StrCat("t", i), {"x"}).ok());
    Reset("g0", absl::StrCat("t", i));
  }
  world.scheduler.RunFor(absl::Seconds(1));
  ASSERT_EQ(Lag(), kGroups + 400 - kTopics);

  Reset("g0", "", OffsetPolicy::kEnd);
  ExpectBoundedSteps();

  EXPECT_EQ(Lag(), kGroups - 1);
}

TEST_F(GroupStepsTest, DeletionsChangesAndClientsThatGoTakeBoundedSteps) {
  ASSERT_TRUE(world.Receive("t3", "g3").ok());  // its client vanishes
  index::GroupDefinition changed = world.definitions.groups.at("g2");
  changed.order = index::DeliveryOrder::kFifo;

  world.definitions.DeleteTopic("t0", [](const auto&) {});
  world.definitions.DeleteGroup("g1", [](const auto&) {});
  world.definitions.UpdateGroup(changed, [](const auto&) {});
  ExpectBoundedSteps();
  EXPECT_EQ(Lag(), kGroups - kGroups / kTopics - 1);

  ExpectBoundedSteps(world.options.client_silence);
  EXPECT_EQ(world.Status().clients, 0);
}

TEST_F(GroupStepsTest, AGoodbyeTakesBoundedSteps) {
  world.shard->TouchClient({.client_id = "leaving"}, "g3");
  const int64_t before = world.Status().clients;

  world.shard->ClientTerminated({.client_id = "leaving"}, "g3");

  ExpectBoundedSteps();
  EXPECT_LT(world.Status().clients, before);
}

TEST_F(GroupStepsTest, AnOffsetServiceThatWasAwayGetsAllProgressInBoundedSteps) {
  world.progress.away = true;
  for (int i = 0; i < kGroups; ++i) {
    Reset(absl::StrCat("g", i), absl::StrCat("t", i % kTopics), OffsetPolicy::kEnd);
    if (i % 250 == 249) ExpectBoundedSteps(absl::Milliseconds(100));
  }
  ExpectBoundedSteps(absl::Seconds(10));

  world.progress.away = false;

  ExpectBoundedSteps(absl::Seconds(20));
  EXPECT_EQ(std::ranges::count_if(world.progress.kept, [](const auto& one) { return one.second.cursor > 0; }), kGroups);
}

TEST_F(GroupStepsTest, RetentionCarriesAllDefinitionsInBoundedSteps) {
  ExpectRemovedInBoundedSteps();

  const LogPosition begin = world.Status().log.begin;
  for (const auto& [id, replica] : replicas_) {
    for (const auto row = replica.kv.Scan("g", "h"); row->Valid(); row->Next())
      ASSERT_GE(index::DecodeStored(row->value())->position, begin) << id << row->key();
  }
}

TEST_F(GroupStepsTest, ATopicThatLeavesLooksAtAllGroupsInBoundedSteps) {
  ASSERT_TRUE(world.Send("leaving", {"x"}).ok());
  ASSERT_EQ(world.Drain("leaving", "g1").size(), 1u);
  world.definitions.EnsureGroup({.name = "newcomer", .created = world.clock.Now()}, [](const auto&) {});
  index::TopicDefinition moved = world.definitions.topics.at("leaving");
  moved.shards = {"other"};
  moved.closed = {{.shard = world.options.name, .ends = {}}};
  std::string waits_for;

  world.definitions.UpdateTopic(moved, [](const auto&) {});
  ExpectBoundedSteps(world.options.route_lifetime + absl::Seconds(5));
  world.shard->DescribeTopic("leaving", [&](const auto& state) { waits_for = state.value().waits_for; });
  ExpectBoundedSteps();

  EXPECT_NE(waits_for.find("may want its 1 messages: newcomer"), std::string::npos) << waits_for;
}

TEST_F(GroupStepsTest, AnOffsetServiceWithoutItsDataGetsAllProgressInBoundedSteps) {
  const std::vector<Delivered> out = world.Receive("t3", "g3").value();
  world.scheduler.RunFor(absl::Seconds(1));

  world.progress.kept.clear();
  world.progress.claimed = Term();
  Reset("g1", "t1", OffsetPolicy::kEnd);
  ExpectBoundedSteps(absl::Seconds(15));

  EXPECT_GE(world.progress.kept.size(), size_t{kGroups});
  EXPECT_TRUE(world.Ack("t3", "g3", out.front().receipt_handle).ok());
  EXPECT_EQ(Lag(), kGroups - 2);
}

// Each client of one broadcast group has progress in many queues, and lacks the only message.
class BroadcastStepsTest : public FollowerStepsTest {
 protected:
  static constexpr size_t kClients = 300, kQueues = 64;

  void SetUp() override {
    Topic("news", index::TopicType::kNormal).queues = kQueues;
    world.definitions.topics.at("news").version = 0;  // below those of updates
    world.definitions.groups["all"] = {.name = "all", .mode = index::ConsumeMode::kBroadcast};
    FollowerStepsTest::SetUp();
    UseQueues("news", 0, kQueues);
    UseQueues("once", 0, world.definitions.topics.at("once").queues);
    world.scheduler.RunFor(absl::Minutes(2));
    for (size_t i = 0; i < kClients; ++i) ASSERT_FALSE(Receive(i).ok());
    ASSERT_TRUE(world.Send("news", {"x"}).ok());
    world.scheduler.RunFor(absl::Seconds(2));
  }
  absl::StatusOr<std::vector<Delivered>> Receive(size_t client) {
    return world.Receive("news", "all", {.client = {.client_id = absl::StrCat("host-", client, "@1")}});
  }
  void ExpectEachClientGetsTheMessage() {
    for (size_t i = 0; i < kClients; ++i) ASSERT_EQ(Receive(i).value_or(std::vector<Delivered>()).size(), 1u) << i;
  }
};

TEST_F(BroadcastStepsTest, ANewLeaderAdoptsThePlacesOfAllClientsInBoundedSteps) {
  ChangeLeader();
  ExpectBoundedSteps();

  ExpectEachClientGetsTheMessage();
}

TEST_F(BroadcastStepsTest, ItFindsThemInItsLogIfTheOffsetServiceHasLostThem) {
  world.progress.kept.clear();

  ChangeLeader();
  ExpectBoundedSteps(absl::Seconds(10));

  EXPECT_GE(world.progress.kept.size(), kClients * kQueues);
  ExpectEachClientGetsTheMessage();
}

TEST_F(BroadcastStepsTest, ALeaderThatClaimsAgainKeepsWhatIsOutInBoundedSteps) {
  world.progress.kept.clear();
  world.progress.claimed = Term();
  const std::vector<Delivered> out = Receive(0).value();

  ExpectBoundedSteps(absl::Seconds(15));

  EXPECT_GE(world.progress.kept.size(), kClients * kQueues);
  EXPECT_TRUE(world.Ack("news", "all", out.front().receipt_handle).ok());
  EXPECT_FALSE(Receive(0).ok());
  EXPECT_TRUE(Receive(1).ok());
}

TEST_F(BroadcastStepsTest, LagADescriptionAndAResetTakeBoundedSteps) {
  std::vector<GroupLag> lags;
  GroupState state;

  world.shard->CollectLag([&lags](const auto& found) { lags = found.value(); });
  world.shard->DescribeGroup("all", [&state](const auto& found) { state = found.value(); });
  ExpectBoundedSteps();
  world.shard->ResetGroupOffset("all", "news", {.policy = OffsetPolicy::kEnd},
                                [](const auto& reset) { EXPECT_TRUE(reset.ok()); });
  ExpectBoundedSteps();

  ASSERT_EQ(lags.size(), 1u);
  EXPECT_EQ(lags.front().lag, 1);
  EXPECT_EQ(lags.front().balance.waiting, int64_t{kClients});
  EXPECT_EQ(state.queues.size(), kClients * kQueues);
  EXPECT_TRUE(std::ranges::is_sorted(state.queues, {}, &GroupQueueState::client_id));
  EXPECT_FALSE(Receive(kClients - 1).ok());
}

TEST_F(BroadcastStepsTest, AllClientsGetAddedQueuesInBoundedSteps) {
  index::TopicDefinition wider = world.definitions.topics.at("news");
  wider.queues = 2 * kQueues;

  world.definitions.UpdateTopic(wider, [](const auto&) {});
  ExpectBoundedSteps();
  UseQueues("news", kQueues, 2 * kQueues);
  ExpectBoundedSteps();

  EXPECT_GE(world.progress.kept.size(), 2 * kClients * kQueues);
}

TEST_F(BroadcastStepsTest, ALeaderThatIsToHandOverServesOnWhileItWritesAddedQueues) {
  world.progress.write_takes = absl::Milliseconds(100);  // 7.5 s for all
  index::TopicDefinition wider = world.definitions.topics.at("news");
  wider.queues = 2 * kQueues;
  world.definitions.UpdateTopic(wider, [](const auto&) {});
  world.scheduler.RunFor(absl::Milliseconds(100));
  UseQueues("news", kQueues, 2 * kQueues);
  world.scheduler.RunFor(absl::Milliseconds(100));
  Shard& before = *world.shard;
  bool has_served = false;

  ChangeLeader();
  before.Receive(world.MakeReceive("news", "all", {.client = {.client_id = "host-0@1"}}),
                 [&has_served](const auto& got) { has_served = got.ok(); });
  world.scheduler.RunFor(absl::Milliseconds(100));

  EXPECT_TRUE(has_served);
  world.scheduler.RunFor(absl::Seconds(4));
  EXPECT_TRUE(world.Status().serving);
}

TEST_F(BroadcastStepsTest, AChangeOfOrderTakesBoundedSteps) {
  index::GroupDefinition changed = world.definitions.groups.at("all");
  changed.order = index::DeliveryOrder::kFifo;

  world.definitions.UpdateGroup(changed, [](const auto&) {});
  ExpectBoundedSteps();

  const auto is_ordered = [](const auto& one) { return one.second.ordered; };
  EXPECT_EQ(std::ranges::count_if(world.progress.kept, is_ordered), int64_t{kClients * kQueues});
  ExpectEachClientGetsTheMessage();
}

TEST_F(BroadcastStepsTest, TheProgressOfAllClientsGoesWithTheirTopicAndNoOtherDoes) {
  ASSERT_FALSE(world.Receive("once", "all", {.client = {.client_id = "host-0@1"}}).ok());
  world.scheduler.RunFor(absl::Seconds(2));
  const auto rows = [](const Replica& replica) { return RowsOf(replica.kv, "pall"); };
  const int64_t of_other_topic = world.definitions.topics.at("once").queues;
  ASSERT_EQ(rows(replicas_.at(1)), int64_t{kClients * kQueues} + of_other_topic);

  world.definitions.DeleteTopic("news", [](const auto&) {});

  EXPECT_LE(Watch(absl::Seconds(5)).rows_to_apply, kMostRowsToApply);
  EXPECT_EQ(std::ranges::count_if(world.progress.kept, [](const auto& one) { return one.second.group == "all"; }),
            of_other_topic);
  for (const auto& [id, replica] : replicas_) EXPECT_EQ(rows(replica), of_other_topic) << id;
}

}  // namespace
}  // namespace fulmar::broker
