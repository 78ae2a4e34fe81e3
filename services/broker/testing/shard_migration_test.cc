// What a leader writes into a log of an older format version before it serves (parts/migration.h).
#include <algorithm>
#include <memory>
#include <optional>
#include <string>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/broker/state/records.h"
#include "services/broker/testing/old_log.h"
#include "services/broker/testing/shard_world.h"
#include "services/common/sim/test_seed.h"
#include "services/index/format_record.h"
#include "services/index/notes/log_notes.h"
#include "services/log/api/migration.h"

namespace fulmar::broker {
namespace {

using log::RecordType;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

Records::value_type FormatRecord(uint32_t version) {
  return {RecordType::kShardFormat, index::EncodeFormatRecord(version)};
}
Records::value_type DrainsRecord(const index::Drains& drains) { return {RecordType::kDrains, index::Encode(drains)}; }

// This is how version 0.4.0 logs the drains until its upgrade is finalised.
Records::value_type NotedDrains(const index::Drains& drains) {
  index::QueueProgress note;
  note.group = index::kDrainsGroup;
  note.members.push_back({.expression = index::Encode(drains)});
  return {RecordType::kProgressBatch, EncodeProgressBatch({index::Encode(note)})};
}

// Its log has this format version, a key, and the topic "t" with the message "old". The cluster has version 4.
struct OldWorld : ShardWorld {
  explicit OldWorld(uint32_t version, const Records& more = {}) : ShardWorld(sim::TestSeed()) {
    options.log.may_migrate = true;
    definitions.format_version = kOldestRunningFormat;
    definitions.EnsureTopic({.name = "t", .queues = 1}, [](const auto&) {});
    HandleKey key;
    key.id = 1;
    const MessageView message{.type = 1,
                              .topic_id = definitions.topics["t"].topic_id,
                              .store_time_ms = absl::ToUnixMillis(clock.Now()),
                              .message_id = "id-old",
                              .body = "old"};
    Records records = {{RecordType::kHandleKey, EncodeHandleKey(key)},
                       {RecordType::kTopicCopy, EncodeTopicCopy(definitions.topics["t"])},
                       {RecordType::kMessage, EncodeMessageRecord(message)}};
    if (version > kFirstFormatVersion) records.push_back(FormatRecord(version));
    records.insert(records.end(), more.begin(), more.end());
    old_records = std::ssize(AppendAndRead(*this, records));
  }

  // Stops the shard, and returns what this version has appended.
  Records StopAndReadNews() {
    Stop();
    const Records all = AppendAndRead(*this);
    return {all.begin() + old_records, all.end()};
  }

  void ExpectMigratedOnce(const index::Drains& drains) {
    EXPECT_EQ(Status().drains, drains);
    EXPECT_THAT(Drain("t", "g"), ElementsAre("old"));
    const Records news = StopAndReadNews();
    EXPECT_EQ(std::ranges::count(news, FormatRecord(kOldestRunningFormat)), 1);
    EXPECT_EQ(std::ranges::count(news, DrainsRecord(drains)), 1);
  }

  ptrdiff_t old_records = 0;
};

index::Drains SomeDrains() { return {{"shard-b", {.drained = true, .version = 7}}}; }

class OldLogTest : public testing::TestWithParam<uint32_t> {
  testing::ScopedTrace seed_{__FILE__, __LINE__, absl::StrCat("FULMAR_SEED=", sim::TestSeed())};
};
INSTANTIATE_TEST_SUITE_P(Formats, OldLogTest, testing::Values(1, 2, 3));

TEST_P(OldLogTest, FormatAndDrainsAreLoggedBeforeAnEarlySendAndTheClaim) {
  OldWorld world(GetParam());
  world.options.earlier_drains = SomeDrains();

  world.Start(/*wait=*/false);
  ASSERT_TRUE(world.Send("t", {"new"}).ok());

  EXPECT_THAT(world.Drain("t", "g"), ElementsAre("old", "new"));
  Records news = world.StopAndReadNews();
  // NameChanges logs a note first, which every older version passes over.
  if (GetParam() < 3 && news.at(0).first == RecordType::kProgressBatch) news.erase(news.begin());
  EXPECT_EQ(news.at(0), FormatRecord(kOldestRunningFormat));
  EXPECT_EQ(news.at(1), DrainsRecord(SomeDrains()));
}

TEST_P(OldLogTest, WithoutPermissionTheLeaderWritesNothingAndSaysWhatToDo) {
  OldWorld world(GetParam());
  world.options.log.may_migrate = false;
  world.options.earlier_drains = SomeDrains();

  world.Start(/*wait=*/false);
  const absl::Status early = world.Send("t", {"new"}).status();
  world.scheduler.RunFor(absl::Minutes(1));

  EXPECT_THAT(early.message(), HasSubstr("--migrate"));
  EXPECT_THAT(world.Receive("t", "g").status().message(), HasSubstr("--migrate"));
  EXPECT_FALSE(world.Status().serving);
  EXPECT_EQ(world.Status().health, log::CheckMayRun(world.options.log, GetParam()));
  EXPECT_EQ(world.progress.claimed, Term());
  EXPECT_THAT(world.StopAndReadNews(), IsEmpty());

  world.options.log.may_migrate = true;
  world.Start();
  world.ExpectMigratedOnce(SomeDrains());
}

// Method: the first leader ends after each of its steps in turn, until one has come as far as its claim.
TEST_P(OldLogTest, TheNextLeaderFinishesWhatACrashOrAFullDiskHasInterrupted) {
  enum Blow { kKill, kPowerLoss, kFullDisk };
  for (const Blow blow : {kKill, kPowerLoss, kFullDisk}) {
    bool has_claimed = false;
    for (int steps = 0; !has_claimed; ++steps) {
      SCOPED_TRACE(absl::StrCat("blow ", blow, " after ", steps, " steps"));
      ASSERT_LT(steps, 1000);
      OldWorld world(GetParam());
      world.options.earlier_drains = SomeDrains();
      world.Start(/*wait=*/false);
      world.scheduler.RunUntil([left = steps]() mutable { return left-- == 0; }, absl::Minutes(1));
      has_claimed = world.progress.claimed != Term();

      if (blow == kFullDisk) {
        world.files.SetOverwritesNeedSpace(true);
        world.files.SetCapacity(0);
        world.scheduler.RunFor(absl::Seconds(5));
        world.files.SetCapacity(std::nullopt);
      }
      blow == kPowerLoss ? world.LosePower() : world.Kill();
      world.Start();

      world.ExpectMigratedOnce(SomeDrains());
    }
  }
}

// The log refuses even internal records while this index is out of room.
struct FillingKv final : index::MemKv {
  bool overfull() const override { return answers_with_room-- <= 0; }
  mutable int64_t answers_with_room = 0;
};

TEST_P(OldLogTest, ALeaderWhoseLogRefusesARecordSaysSoAndGoesOnWhenThereIsRoom) {
  int refusals = 0;
  for (int room = 0;; ++room) {
    SCOPED_TRACE(absl::StrCat("room for ", room));
    ASSERT_LT(room, 100);
    OldWorld world(GetParam());
    world.options.earlier_drains = SomeDrains();
    world.kv = std::make_unique<FillingKv>();
    int64_t& answers_with_room = static_cast<FillingKv&>(*world.kv).answers_with_room = room;
    world.Start(/*wait=*/false);
    world.scheduler.RunFor(absl::Seconds(5));
    if (world.progress.claimed != Term()) break;
    ++refusals;
    EXPECT_THAT(world.Status().health.message(), HasSubstr("cannot be brought to format version 4"));
    EXPECT_FALSE(world.Send("t", {"new"}).ok());

    answers_with_room = INT64_MAX;
    world.scheduler.RunFor(absl::Seconds(5));

    EXPECT_EQ(world.Status().health, absl::OkStatus());
    world.ExpectMigratedOnce(SomeDrains());
  }
  EXPECT_GE(refusals, 2) << "the format and the drains";
}

TEST(ShardMigrationTest, TheNewerMarkOfNoteAndFileCounts) {
  OldWorld world(3, {NotedDrains({{"a", {true, 5}}, {"b", {true, 5}}, {"c", {true, 5}}})});
  world.options.earlier_drains = {{"a", {false, 4}}, {"b", {false, 6}}, {"d", {true, 1}}};

  world.Start();

  world.ExpectMigratedOnce({{"a", {true, 5}}, {"b", {false, 6}}, {"c", {true, 5}}, {"d", {true, 1}}});
}

TEST(ShardMigrationTest, AFinalisedLogNeedsNoPermissionAndGetsItsNotedDrainsAsOneRecord) {
  OldWorld world(3, {NotedDrains(SomeDrains()), FormatRecord(kOldestRunningFormat)});
  world.options.log.may_migrate = false;

  world.Start();
  world.Stop();
  world.Start();

  const Records news = world.StopAndReadNews();
  EXPECT_EQ(news.at(0), DrainsRecord(SomeDrains()));
  EXPECT_EQ(std::ranges::count(news, RecordType::kDrains, &Records::value_type::first), 1);
  EXPECT_EQ(std::ranges::count(news, RecordType::kShardFormat, &Records::value_type::first), 0);
}

// Its claim would raise the format version of the whole cluster.
TEST(ShardMigrationTest, AnOldLogWithoutTopicsNeedsPermissionToo) {
  ShardWorld world(sim::TestSeed());
  HandleKey key;
  key.id = 1;
  AppendAndRead(world, {{RecordType::kHandleKey, EncodeHandleKey(key)}});

  world.Start(/*wait=*/false);
  world.scheduler.RunFor(absl::Seconds(5));

  EXPECT_THAT(world.Status().health.message(), HasSubstr("--migrate"));
  EXPECT_EQ(world.progress.claimed, Term());
}

TEST(ShardMigrationTest, ANewLogNeedsNoPermissionAlsoAfterACrashAndFollowsTheFormatOfItsCluster) {
  for (const uint32_t of_cluster : {kOldestRunningFormat, kNewestFormatVersion}) {
    bool has_claimed = false;
    for (int steps = 0; !has_claimed; ++steps) {
      SCOPED_TRACE(absl::StrCat("FULMAR_SEED=", sim::TestSeed(), ", killed after ", steps, " steps"));
      ASSERT_LT(steps, 1000);
      ShardWorld world(sim::TestSeed());
      world.definitions.format_version = of_cluster;
      world.Start(/*wait=*/false);
      world.scheduler.RunUntil([left = steps]() mutable { return left-- == 0; }, absl::Minutes(1));
      has_claimed = world.progress.claimed != Term();

      world.Kill();
      world.Start();
      world.scheduler.RunFor(absl::Seconds(1));

      EXPECT_EQ(world.Status().format_version, of_cluster);
      world.Stop();
      EXPECT_EQ(AppendAndRead(world).at(0), FormatRecord(kOldestRunningFormat));
    }
  }
}

}  // namespace
}  // namespace fulmar::broker
