#include "services/backup/backup_run.h"

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/backup/backup_test_world.h"
#include "services/backup/catalog.h"
#include "services/backup/log_restore.h"
#include "services/backup/server_notes.h"
#include "services/common/encoding/crc32c.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"
#include "services/log/format/segment_names.h"
#include "services/log/testing/plain_copy.h"

namespace fulmar::backup {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

class BackupRunTest : public ::testing::Test {
 protected:
  Day NextDay(int records, uint64_t replica = 1) {
    history.Append(records);
    return history.Snapshot(replica);
  }
  Published Publish(const Day& day) {
    const absl::StatusOr<Published> published = world.BackUp(day);
    FULMAR_CHECK(published.ok(), published.status().ToString());
    return *published;
  }
  // Its leader confirms it. The others go on without that entry, as after a start from a snapshot.
  Day DayWithAnEntryThatIsReplacedLater() {
    history.Append(30);
    log::LogNode* const old = history.group.Leader();
    const uint64_t id = log::LogGroup::IdOf(old);
    history.group.CutOff(id);
    old->Append("only here");
    history.group.scheduler.RunFor(absl::Seconds(5));
    Day day = history.Snapshot(id);
    day.leader = {.matched = {{id, {}}}};
    return day;
  }
  std::string Refusal(const Day& day) { return std::string(world.BackUp(day).status().message()); }
  std::vector<int64_t> Generations() { return *ListGenerations(*world.target); }
  std::string FileOf(const Published& published, size_t piece) {
    return world.target->NameOf(published.generation.logs.at("broker").pieces.at(piece).name.Path());
  }

  common::LogCapture quiet;
  LogHistory history{sim::TestSeed()};
  BackupWorld world{history, Storage::kFolder, sim::TestSeed()};
};

TEST_F(BackupRunTest, DamageInTheSourceIsNotedForItsServer) {
  const Day day = NextDay(100);
  const std::vector<log::RecoveredSegment> segments = *log::ListSegments(history.disk, day.dir);
  const uint64_t in_header = 20, in_first_entry = log::kSegmentHeaderBytes + 20;
  ASSERT_GT(segments.size(), 2U);

  for (const log::RecoveredSegment& segment : {segments.front(), segments[1]}) {
    for (const uint64_t byte : {in_header, in_first_entry}) {
      history.disk.FlipBit(segment.path, byte, 1);

      EXPECT_THAT(Refusal(day), HasSubstr("repeat the backup"));
      EXPECT_EQ(TakeDamageNote(history.disk, day.dir), segment.header.base);
      history.disk.FlipBit(segment.path, byte, 1);
    }
  }

  Publish(day);
  EXPECT_EQ(TakeDamageNote(history.disk, day.dir), std::nullopt);
}

TEST_F(BackupRunTest, ReplicasTakeTurnsEachWritesOnlyWhatIsNewAndTheRestoredLogGoesOn) {
  world.options.pieces.small_bytes = 0;
  Publish(NextDay(100));
  Day day;
  for (const uint64_t replica : {2U, 3U, 1U}) {
    day = NextDay(3, replica);
    EXPECT_LT(Publish(day).written_bytes["broker"], 3 * 900 + 2 * log::kSegmentHeaderBytes);
  }
  EXPECT_EQ(Publish(day).written_bytes["broker"], 0U);

  EXPECT_THAT(Generations(), ElementsAre(4, 5));
  ASSERT_EQ(world.Restore(5).status(), absl::OkStatus());
  log::LogNode node(*world.restored, history.group.scheduler, history.group.random, log::SmallLog());
  ASSERT_EQ(node.OpenAndLead(), absl::OkStatus());
  EXPECT_EQ(node.machine.records.size(), day.records.size());
  EXPECT_TRUE(node.AppendAndWait("goes on").ok());
  node.StopAndClose();
}

TEST_F(BackupRunTest, FrequentRunsMakeNoMorePiecesThanOne) {
  world.options.pieces = {};
  size_t pieces = 0;
  Day day;
  for (int run = 0; run < 30; ++run) pieces = Publish(day = NextDay(1)).generation.logs["broker"].pieces.size();
  EXPECT_LE(pieces, SourceLog::Open(history.disk, day.dir)->segments().size());
}

TEST_F(BackupRunTest, AnInterruptedRunIsGoneOnWith) {
  const Day day = NextDay(100);
  world.folder.FailNth(sim::FileOp::kRename, 1, "generations");
  ASSERT_FALSE(world.BackUp(day).ok());
  EXPECT_EQ(Publish(day).written_bytes["broker"], 0U);
  EXPECT_EQ(world.Check(), absl::OkStatus());
}

TEST_F(BackupRunTest, AReplicaBehindItsLeaderIsRefusedAndPartialRunsKeepTheLastWholeGeneration) {
  Publish(NextDay(5));
  const uint64_t follower = log::LogGroup::IdOf(history.group.Leader()) % 3 + 1;
  history.group.CutOff(follower);
  const Day behind = NextDay(20, follower);
  EXPECT_THAT(Refusal(behind), HasSubstr("this replica is behind"));

  world.options.partial = true;
  for (int run = 0; run < 3; ++run) Publish(behind);
  EXPECT_THAT(Generations(), ElementsAre(1, 3, 4));
  EXPECT_THAT(std::string(world.Restore(4).status().message()), HasSubstr("--partial"));
  EXPECT_EQ(world.Restore(4, /*partial=*/true)->size(), 5U);
}

TEST_F(BackupRunTest, AReplicaIsRefusedIfItsLeaderDoesNotKnowItToHaveTheSameEntries) {
  Day day = NextDay(5);
  for (auto& [id, matched] : day.leader.matched) matched = {};
  EXPECT_THAT(Refusal(day), HasSubstr("this replica does not follow it"));
}

TEST_F(BackupRunTest, AReplicaThatLagsBehindTheLastBackupIsNotTakenForAnotherLog) {
  const Day earlier = NextDay(30);
  Publish(NextDay(30));
  const absl::Status refused = world.BackUp(earlier, {.name = "broker", .dir = earlier.dir}).status();
  EXPECT_THAT(std::string(refused.message()), HasSubstr("this replica is behind the last backup"));
  EXPECT_THAT(Generations(), ElementsAre(1));
}

TEST_F(BackupRunTest, WithoutALeaderTheCopyIsPublishedWithItsDoubt) {
  const Day day = NextDay(5);
  const auto nobody = [](const std::string&) -> absl::StatusOr<LeaderEnd> { return absl::UnavailableError("silence"); };
  const absl::StatusOr<Published> published =
      world.BackUp(day, {.name = "broker", .dir = day.dir, .ask_leader = nobody});
  ASSERT_EQ(published.status(), absl::OkStatus());
  EXPECT_THAT(std::string(published->doubt.message()), HasSubstr("silence"));
  EXPECT_TRUE(ReadGeneration(*world.target, 1)->logs.at("broker").unchecked);
  EXPECT_EQ(world.Check(), absl::OkStatus());
}

TEST_F(BackupRunTest, EvenTheFirstRunRefusesASourceWithoutItsFirstSegment) {
  const Day day = NextDay(60);
  const std::string first = SourceLog::Open(history.disk, day.dir)->segments().front().path;
  ASSERT_TRUE(history.disk.Remove(first).ok());
  EXPECT_THAT(Refusal(day), HasSubstr(first));
}

TEST_F(BackupRunTest, EntriesThatTheNextLeaderHasReplacedAreReplacedInTheBackup) {
  history.Append(30);
  log::LogNode* const old = history.group.Leader();
  const uint64_t id = log::LogGroup::IdOf(old);
  history.group.CutOff(id);
  old->Append("never committed");
  history.group.scheduler.RunFor(absl::Seconds(5));
  const Day cut_off = history.Snapshot(id);
  ASSERT_EQ(cut_off.records.rbegin()->second, "never committed");
  ASSERT_TRUE(world.BackUp(cut_off, {.name = "broker", .dir = cut_off.dir})->generation.logs["broker"].unchecked);

  const Day next = NextDay(5, id % 3 + 1);
  Publish(next);
  EXPECT_TRUE(*world.Restore(2) == next.records);
}

TEST_F(BackupRunTest, EntriesOfAWholeGenerationAreNotReplacedInSilence) {
  const Day before = DayWithAnEntryThatIsReplacedLater();
  Publish(before);
  const Day next = NextDay(5, log::LogGroup::IdOf(history.group.AwaitLeader()));
  world.options.keep = 1;

  EXPECT_THAT(Refusal(next), HasSubstr("the last entries of the generation before"));
  world.options.partial = true;
  Publish(next);

  EXPECT_TRUE(*world.Restore(1) == before.records);
}

TEST_F(BackupRunTest, RunsWithoutALeaderHandOnWhatAWholeGenerationHad) {
  const Day before = DayWithAnEntryThatIsReplacedLater();
  Publish(before);
  world.options.keep = 1;
  for (int run = 0; run < 2; ++run) ASSERT_TRUE(world.BackUp(before, {.name = "broker", .dir = before.dir}).ok());
  ASSERT_THAT(Generations(), ElementsAre(3));
  const Day next = NextDay(5, log::LogGroup::IdOf(history.group.AwaitLeader()));

  EXPECT_THAT(Refusal(next), HasSubstr("the last entries of the generation before"));
  EXPECT_FALSE(world.BackUp(next, {.name = "broker", .dir = next.dir}).ok()) << "nor without a leader";

  world.options.partial = true;
  Publish(next);
  world.options.partial = false;
  EXPECT_TRUE(Publish(next).generation.IsWhole()) << "they are given up once";
}

TEST_F(BackupRunTest, AnUncheckedGenerationOfAnEarlierVersionDoesNotHideTheWholeOneBeforeIt) {
  Generation earlier = Publish(DayWithAnEntryThatIsReplacedLater()).generation;
  earlier.number = 2;
  earlier.logs["broker"].unchecked = true;
  ASSERT_TRUE(world.target->Write(ManifestPath(2), EncodeManifest(earlier)).ok());

  const Day next = NextDay(5, log::LogGroup::IdOf(history.group.AwaitLeader()));

  EXPECT_THAT(Refusal(next), HasSubstr("the last entries of the generation before"));
}

TEST_F(BackupRunTest, ARunThatFindsTheFolderFullLeavesItAsItWas) {
  Publish(NextDay(5));
  const Day day = NextDay(60);
  const uint64_t used = world.folder.UsedBytes();
  const std::vector<std::string> pieces = world.Pieces();

  int failures = 0;
  for (uint64_t room = 0;; room += 1000, ++failures) {
    world.folder.SetCapacity(used + room);
    const absl::Status status = world.BackUp(day).status();
    if (status.ok()) break;
    ASSERT_TRUE(absl::IsResourceExhausted(status)) << status;
    ASSERT_EQ(world.Pieces(), pieces) << room;
    ASSERT_EQ(world.folder.UsedBytes(), used) << room;
  }
  EXPECT_GT(failures, 20);
  EXPECT_EQ(world.Check(), absl::OkStatus());
}

TEST_F(BackupRunTest, AReplicaWithoutItsStateFileIsComparedWithTheLeaderToo) {
  history.Append(5);
  const uint64_t follower = log::LogGroup::IdOf(history.group.Leader()) % 3 + 1;
  history.group.CutOff(follower);
  const Day behind = NextDay(20, follower);
  history.disk.Remove(log::RaftStatePath(behind.dir)).IgnoreError();

  EXPECT_THAT(Refusal(behind), HasSubstr("this replica is behind"));
}

TEST_F(BackupRunTest, ALogThatHasLostEntriesIsRefusedAlsoByAPlainCopy) {
  const Day older = NextDay(5), newer = NextDay(5);
  ASSERT_TRUE(log::CopyLog(history.disk, newer.dir, "/plain").ok());
  const auto confirm = [&](const std::string&) { return older.leader; };
  const absl::Status status =
      world.BackUp(older, {.name = "broker", .dir = older.dir, .plain_copy = "/plain", .ask_leader = confirm}).status();
  EXPECT_THAT(std::string(status.message()), HasSubstr("does not continue"));
  EXPECT_TRUE(world.BackUp(newer, {.name = "broker", .dir = newer.dir, .plain_copy = "/plain"}).ok());
  EXPECT_THAT(Refusal(older), HasSubstr("does not continue"));
}

TEST_F(BackupRunTest, ADamagedPieceIsNamedAndTheNextRunRepairsAllGenerationsThatHaveIt) {
  const Day day = NextDay(60);
  const Published first = Publish(day);
  world.folder.FlipBit(FileOf(first, 1), log::kSegmentHeaderBytes + 100);  // a piece may have only one record
  const absl::Status damage = VerifyCopy(*world.target, first.generation.logs.at("broker")).status();
  EXPECT_THAT(std::string(damage.message()), HasSubstr(FileOf(first, 1)));
  EXPECT_TRUE(absl::IsDataLoss(world.Restore(1).status()));

  Publish(day);
  EXPECT_THAT(world.said, ElementsAre(HasSubstr(FileOf(first, 1))));
  EXPECT_EQ(world.Check(), absl::OkStatus());
}

TEST_F(BackupRunTest, APartialRestoreLeavesOutALostBeginningAndEndsAtLaterDamage) {
  const Published published = Publish(NextDay(60));
  const std::vector<Piece>& pieces = published.generation.logs.at("broker").pieces;
  for (const size_t lost : {0U, 3U}) ASSERT_TRUE(world.folder.Remove(FileOf(published, lost)).ok());

  const absl::StatusOr<Records> records = world.Restore(1, /*partial=*/true);
  ASSERT_EQ(records.status(), absl::OkStatus());
  EXPECT_EQ(records->begin()->first, pieces[1].name.begin + 64);
  EXPECT_EQ(static_cast<int64_t>(records->size()), pieces[2].end.next_index.value - pieces[0].end.next_index.value);
}

TEST_F(BackupRunTest, EachDamagedByteOfAManifestIsNoticedAndTheNextRunGoesOn) {
  const Day day = NextDay(5);
  const std::string text = EncodeManifest(Publish(day).generation);
  for (size_t at = 0; at < text.size(); ++at) {
    std::string damaged = text;
    damaged[at] ^= 1;
    EXPECT_TRUE(absl::IsDataLoss(ParseManifest(damaged).status())) << at;
    EXPECT_TRUE(absl::IsDataLoss(ParseManifest(text.substr(0, at)).status())) << at;
  }
  world.folder.FlipBit(world.target->NameOf(ManifestPath(1)), 40);
  Publish(day);
  EXPECT_TRUE(*world.Restore(2) == day.records);
}

TEST_F(BackupRunTest, ATargetOfALaterFormatIsLeftAlone) {
  const Day day = NextDay(5);
  const std::string text = EncodeManifest(Publish(day).generation);
  const std::string rest = absl::StrReplaceAll(text.substr(text.find(',') + 1), {{R"("format":1)", R"("format":2)"}});
  const std::string later =
      absl::StrCat(R"({"crc32c":")", absl::Hex(common::Crc32c(rest), absl::kZeroPad8), "\",", rest);
  ASSERT_TRUE(world.target->Write(ManifestPath(1), later).ok());
  EXPECT_THAT(Refusal(day), HasSubstr("format 2"));
}

TEST(ManifestTest, Format1KeepsItsBytes) {
  const log::LogCursor end{.position = {300}, .next_index = {4}, .term = {2}, .time_ms = 1000};
  Generation generation{.number = 7};
  generation.logs["broker"] = {.shard = "shard-0",
                               .time = absl::FromUnixMillis(2000),
                               .first = end,
                               .pieces = {{{"broker", 6, 0, 300, 0xabc}, end}}};
  const std::string golden =
      R"({"crc32c":"7c7674fe","format":1,"generation":7,"logs":{"broker":{)"
      R"("first":{"entry":3,"position":300,"term":2,"time_ms":1000},"missing":"","pieces":[{"entry":3,)"
      R"("file":"broker-0000000006-00000000000000000000-00000000000000000300-00000abc.seg",)"
      R"("position":300,"term":2,"time_ms":1000}],"shard":"shard-0","time_ms":2000,"unchecked":false}}})"
      "\n";
  EXPECT_EQ(EncodeManifest(generation), golden);
  ASSERT_EQ(ParseManifest(golden).status(), absl::OkStatus());
  EXPECT_EQ(EncodeManifest(*ParseManifest(golden)), golden);
}

}  // namespace
}  // namespace fulmar::backup
