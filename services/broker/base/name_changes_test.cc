// A shard that knows another topic or group under a name than the offset service does, mostly in migrated data.
#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/broker/state/records.h"
#include "services/broker/testing/old_log.h"
#include "services/broker/testing/shard_world.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"
#include "services/index/deleted.h"
#include "services/index/format_record.h"

namespace fulmar::broker {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

// The log has the topic "t" under the id 1, with two messages, and the group "g". The service has "t" under the id 2.
struct TwoIdsWorld : ShardWorld {
  TwoIdsWorld() : ShardWorld(sim::TestSeed()) { options.log.may_migrate = true; }

  absl::Time HoursAgo(int hours) const { return began - absl::Hours(hours); }
  uint64_t VersionOf(int hours_ago) const { return static_cast<uint64_t>(absl::ToUnixMicros(HoursAgo(hours_ago))); }
  index::TopicDefinition TopicOf(uint32_t id, int created_hours_ago, int changed_hours_ago) const {
    return {.name = "t",
            .topic_id = id,
            .version = VersionOf(changed_hours_ago),
            .queues = 1,
            .shards = {options.name},
            .created = HoursAgo(created_hours_ago)};
  }
  index::GroupDefinition GroupOf(int created_hours_ago, int changed_hours_ago) const {
    return {.name = "g", .version = VersionOf(changed_hours_ago), .created = HoursAgo(created_hours_ago)};
  }

  // The messages were stored two hours ago.
  void Prepare(uint32_t format_version = 2) {
    HandleKey key;
    key.id = 1;
    Records records = {{log::RecordType::kHandleKey, EncodeHandleKey(key)},
                       {log::RecordType::kTopicCopy, EncodeTopicCopy(own)},
                       {log::RecordType::kGroupCopy, EncodeGroupCopy(own_group)}};
    int64_t offset = 0;
    for (const char* const body : {"old-1", "old-2"}) {
      const MessageView message{.type = 1,
                                .topic_id = own.topic_id,
                                .offset = offset++,
                                .store_time_ms = absl::ToUnixMillis(HoursAgo(2)),
                                .message_id = body,
                                .body = body};
      records.emplace_back(log::RecordType::kMessage, EncodeMessageRecord(message));
    }
    if (format_version > kFirstFormatVersion)
      records.emplace_back(log::RecordType::kShardFormat, index::EncodeFormatRecord(format_version));
    AppendAndRead(*this, records);
    definitions.topics["t"] = theirs;
    definitions.groups["g"] = their_group;
    definitions.SetVersion(VersionOf(0));
  }
  void StartAndSettle() {
    Start();
    scheduler.RunFor(absl::Seconds(5));
  }

  // The first reminder decides, because the service sets aside by what it says.
  template <class Definition>
  std::optional<Definition> Reminded(std::vector<Definition> index::Definitions::*list, uint64_t id) const {
    const std::vector<Definition>& all = definitions.reminders.at(0).*list;
    const auto found = std::ranges::find(all, id, [](const Definition& one) { return index::IdOf(one); });
    return found == all.end() ? std::nullopt : std::optional(*found);
  }
  std::optional<index::TopicDefinition> RemindedTopic(uint32_t id) const {
    return Reminded(&index::Definitions::topics, id);
  }
  std::optional<index::GroupDefinition> RemindedGroup(const index::GroupDefinition& group) const {
    return Reminded(&index::Definitions::groups, index::IdOf(group));
  }

  // The service brings the shard's own topic back under another name, and a new group reads it.
  std::vector<std::string> UndeleteAndDrain() {
    definitions.UpdateTopic(definitions.topics["back"] = index::Named(own, "back"), [](const auto&) {});
    scheduler.RunFor(absl::Seconds(1));
    return Drain("back", "rescuer");
  }

  const absl::Time began = clock.Now();
  index::TopicDefinition own = TopicOf(1, 20, 20), theirs = TopicOf(2, 10, 10);
  index::GroupDefinition own_group = GroupOf(30, 30), their_group = own_group;
};

template <class Definition>
bool IsSetAside(const std::optional<Definition>& definition) {
  return definition && definition->deleted && index::WaitsForOperator(*definition->deleted);
}

class TwoIdsTest : public ::testing::Test, protected TwoIdsWorld {
  ::testing::ScopedTrace trace_{__FILE__, __LINE__, absl::StrCat("FULMAR_SEED=", sim::TestSeed())};
  common::LogCapture quiet_;
};

TEST_F(TwoIdsTest, AnEarlierTopicIsSetAsideEvenIfItWasChangedLast) {
  own.version = VersionOf(5);
  Prepare();

  StartAndSettle();

  EXPECT_TRUE(IsSetAside(RemindedTopic(1)));
  ASSERT_TRUE(Send("t", {"new"}).ok());
  EXPECT_THAT(Drain("t", "g"), ElementsAre("new"));
  EXPECT_THAT(UndeleteAndDrain(), ElementsAre("old-1", "old-2"));
}

TEST_F(TwoIdsTest, ALaterTopicKeepsTheNameEvenIfTheOtherOneWasChangedLast) {
  theirs = TopicOf(2, 25, 5);
  Prepare();

  StartAndSettle();

  EXPECT_EQ(RemindedTopic(1).value().name, "t");
  EXPECT_TRUE(index::KeepsName(RemindedTopic(1).value(), theirs));
  EXPECT_THAT(Drain("t", "g"), ElementsAre("old-1", "old-2"));
}

TEST_F(TwoIdsTest, AnotherTopicWithTheSameIdDoesNotGetTheMessages) {
  theirs = own;
  Prepare();
  definitions.topics.erase("t");
  definitions.topics["other"] = index::Named(TopicOf(1, 10, 10), "other");

  StartAndSettle();

  EXPECT_EQ(RemindedTopic(1).value().name, "t");
  EXPECT_THAT(Drain("t", "g"), ElementsAre("old-1", "old-2"));
}

TEST_F(TwoIdsTest, InAFinalisedLogTheTopicThatWasChangedLastKeepsTheName) {
  own.version = VersionOf(5);
  Prepare(3);

  StartAndSettle();

  EXPECT_THAT(Drain("t", "g"), ElementsAre("old-1", "old-2"));
}

TEST_F(TwoIdsTest, AfterTheMigrationTheTopicThatWasChangedLastTakesTheName) {
  theirs = own;
  Prepare();
  StartAndSettle();
  Kill();

  definitions.topics["t"] = TopicOf(2, 25, 1);
  StartAndSettle();

  EXPECT_THAT(Drain("t", "g"), IsEmpty());
  EXPECT_THAT(UndeleteAndDrain(), ElementsAre("old-1", "old-2"));
}

TEST_F(TwoIdsTest, AnEarlierGroupIsSetAsideEvenIfItWasChangedLast) {
  theirs = own;
  own_group = GroupOf(30, 5);
  their_group = GroupOf(10, 10);
  Prepare();

  StartAndSettle();

  EXPECT_TRUE(IsSetAside(RemindedGroup(own_group)));
  EXPECT_THAT(Drain("t", "g"), ElementsAre("old-1", "old-2"));
}

TEST_F(TwoIdsTest, ALaterGroupKeepsTheNameEvenIfTheOtherOneWasChangedLast) {
  their_group = GroupOf(40, 5);
  Prepare();

  StartAndSettle();

  EXPECT_EQ(RemindedGroup(own_group).value().name, "g");
  EXPECT_TRUE(index::KeepsName(RemindedGroup(own_group).value(), their_group));
}

TEST_F(TwoIdsTest, NoLimitRemovesTheMessagesOfATopicThatIsSetAside) {
  own.retention = {.time = absl::Hours(3), .messages = 1};
  own.message_ttl = absl::Hours(3);
  options.log.segment_bytes = 64 << 10;
  options.log.max_message_bytes = 32 << 10;
  options.retention_time = options.retention_keep_unconsumed = absl::Minutes(1);
  Prepare();
  StartAndSettle();

  for (int i = 0; i < 20; ++i) ASSERT_TRUE(Send("t", {std::string(16 << 10, 'x')}).ok());
  clock_ahead = absl::Hours(2);
  scheduler.RunFor(absl::Minutes(10));

  ASSERT_GT(Status().log.begin.value, 64 << 10);
  own.retention = {.time = absl::Hours(100)};
  own.message_ttl = absl::ZeroDuration();
  EXPECT_THAT(UndeleteAndDrain(), ElementsAre("old-1", "old-2"));
}

TEST_F(TwoIdsTest, ProgressBeyondTheEndsOfTheLaterTopicSkipsNothing) {
  Prepare();
  progress.kept[{"g", 2, 0, "", 0}] = {.group = "g", .topic_id = 2, .cursor = 2, .sequence = 9};
  Start(/*wait=*/false);

  ASSERT_TRUE(Send("t", {"a", "b", "c"}).ok());

  EXPECT_THAT(Drain("t", "g"), ElementsAre("a", "b", "c"));
}

TEST_F(TwoIdsTest, NobodyWaitsForAShardThatHadJoinedTheLaterTopicWithTheEarlierOne) {
  own.shards = theirs.shards = {"shard-b"};
  own.closed = theirs.closed = {{.shard = options.name, .ends = {2}}};
  Prepare();

  StartAndSettle();
  scheduler.RunFor(3 * options.route_lifetime);

  EXPECT_THAT(definitions.topics["t"].closed, IsEmpty());
  EXPECT_TRUE(IsSetAside(RemindedTopic(1)));
}

TEST_F(TwoIdsTest, WhatAnOldDeletionMeantIsDeletedAndNotSetAside) {
  theirs = own;
  Prepare();
  definitions.SetVersion(VersionOf(1));
  definitions.DeleteTopic("t", [](const absl::Status&) {});
  definitions.DeleteGroup("g", [](const absl::Status&) {});
  definitions.topics["t"] = TopicOf(2, 0, 0);
  definitions.groups["g"] = GroupOf(0, 0);

  StartAndSettle();

  EXPECT_EQ(RemindedTopic(1), std::nullopt);
  EXPECT_EQ(RemindedGroup(own_group), std::nullopt);
  ASSERT_TRUE(Send("t", {"new"}).ok());
  EXPECT_THAT(Drain("t", "g"), ElementsAre("new"));
}

TEST_F(TwoIdsTest, MessagesFromAfterAnOldDeletionAreSetAside) {
  for (const uint32_t deleted_id : {1U, 2U}) {
    TwoIdsWorld world;
    world.theirs.topic_id = deleted_id;
    world.Prepare();
    world.definitions.SetVersion(world.VersionOf(3));
    world.definitions.DeleteTopic("t", [](const absl::Status&) {});

    world.StartAndSettle();

    EXPECT_TRUE(IsSetAside(world.RemindedTopic(1)));
    EXPECT_GT(world.RemindedTopic(1).value().version, world.VersionOf(3)) << "or the service would not take it";
    EXPECT_THAT(world.UndeleteAndDrain(), ElementsAre("old-1", "old-2"));
    world.Kill();
    world.StartAndSettle();  // The new leader hears of the deletion again.
    EXPECT_THAT(world.Drain("back", "another"), ElementsAre("old-1", "old-2"));
  }
}

TEST_F(TwoIdsTest, APowerFailureAtAnyStepLeavesTheNameToTheLaterTopic) {
  bool has_reminded = false;
  for (int steps = 0; !has_reminded && !HasFailure(); ++steps) {
    TwoIdsWorld world;
    world.own.version = world.VersionOf(5);
    world.Prepare();
    world.Start(/*wait=*/false);
    int left = steps;
    ASSERT_TRUE(world.scheduler.RunUntil([&left] { return left-- <= 0; }, absl::Minutes(1)));
    has_reminded = !world.definitions.reminders.empty();

    world.LosePower();
    world.StartAndSettle();

    EXPECT_TRUE(IsSetAside(world.RemindedTopic(1))) << "after " << steps << " steps";
    EXPECT_THAT(world.UndeleteAndDrain(), ElementsAre("old-1", "old-2")) << "after " << steps << " steps";
  }
}

TEST_F(TwoIdsTest, ProgressOfTheFirstFormatGoesOnAndGetsItsSubscription) {
  theirs = own;
  Prepare(kFirstFormatVersion);
  progress.kept[{"g", 1, 0, "", 0}] = {.group = "g", .topic_id = 1, .cursor = 1, .sequence = 9};

  StartAndSettle();

  const index::SubscriptionDefinition* const stored = definitions.subscriptions.Find({"g", 1});
  ASSERT_NE(stored, nullptr);
  EXPECT_EQ(stored->origin, index::SubscriptionOrigin::kEarlierProgress);
  EXPECT_THAT(Drain("t", "g"), ElementsAre("old-2"));
}

}  // namespace
}  // namespace fulmar::broker
