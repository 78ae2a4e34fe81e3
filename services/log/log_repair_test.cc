// Damage in the files of replicas, and how they repair it for each other.
#include <algorithm>
#include <cerrno>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"
#include "services/log/format/frame.h"
#include "services/log/format/segment_names.h"
#include "services/log/testing/log_test_group.h"

namespace fulmar::log {
namespace {

using ::testing::HasSubstr;

constexpr size_t kRecords = 80, kRecordBytes = 500;
constexpr absl::Duration kScrubInterval = absl::Seconds(20);

// The log has some closed segments, and memory has none of its older records.
class LogRepairTest : public testing::Test, public LogGroup {
 protected:
  LogRepairTest() : LogGroup(sim::TestSeed()) { options.cache_bytes = 1 << 10; }

  void Fill() {
    StartAll();
    leading = IdOf(AwaitLeader());
    second = leading % 3 + 1;
    third = second % 3 + 1;
    while (places.size() < kRecords) Add();
    scheduler.RunFor(absl::Seconds(1));
  }
  void Add() { places.push_back(*Leader()->AppendAndWait(Body(places.size()))); }
  static std::string Body(size_t number) { return BodyOf(static_cast<int>(number), kRecordBytes); }
  absl::StatusOr<std::string> Read(uint64_t id, size_t number) {
    return Node(id).Read(places[number].position, kRecordBytes);
  }
  sim::SimFiles& Disk(uint64_t id) { return replicas.at(id)->files; }

  // The file and the offset of a position.
  std::pair<std::string, uint64_t> Locate(uint64_t id, int64_t position) {
    const std::vector<SegmentInfo> segments = Node(id).Segments();
    const LogPosition base =
        std::ranges::find_if(segments, [&](const SegmentInfo& one) { return position < one.end.value; })->base;
    return {SegmentPath(options.dir, base), kSegmentHeaderBytes + static_cast<uint64_t>(position - base.value)};
  }
  void FlipAt(uint64_t id, int64_t position) {
    const auto [path, offset] = Locate(id, position);
    Disk(id).FlipBit(path, offset, static_cast<int>(random.Next() % 8));
  }
  void FlipRecord(uint64_t id, size_t number) { FlipAt(id, places[number].position.value + 100); }
  absl::Status Scan(uint64_t id) {
    return ScanLog(Disk(id), options.dir, [](const AppliedEntry&) { return true; });
  }
  void ExpectWhole(uint64_t id) {
    EXPECT_EQ(Scan(id), absl::OkStatus()) << "replica " << id;
    EXPECT_EQ(Node(id).Stats().damage, absl::OkStatus()) << "replica " << id;
  }

  testing::ScopedTrace seed{__FILE__, __LINE__, absl::StrCat("FULMAR_SEED=", sim::TestSeed())};
  common::LogCapture quiet;
  uint64_t leading = 0, second = 0, third = 0;
  std::vector<RecordPlace> places;
};

TEST_F(LogRepairTest, AReadThatMeetsDamageGetsTheRecordFromAnotherReplica) {
  Fill();
  const std::string path = Locate(leading, places[3].position.value).first, before = Disk(leading).Contents(path);
  FlipRecord(leading, 3);

  EXPECT_EQ(Read(leading, 3).value_or(""), Body(3));

  EXPECT_EQ(Disk(leading).DurableContents(path), before);
  EXPECT_EQ(Node(leading).Stats().repairs, 1u);
  EXPECT_EQ(IdOf(Leader()), leading);
}

TEST_F(LogRepairTest, DamageThatAnotherReaderReportsIsRepairedWithoutAScrub) {
  Fill();
  FlipRecord(second, 3);
  scheduler.RunFor(absl::Seconds(5));
  ASSERT_TRUE(absl::IsDataLoss(Scan(second)));

  Node(second).damage_reports.Report(places[3].position);
  scheduler.RunFor(absl::Seconds(5));

  ExpectWhole(second);
}

// Method: a bit in each byte of one frame's header, of a segment's last frame, and of a segment's own fields.
TEST_F(LogRepairTest, HeadersGetTheirOwnBytesAgain) {
  options.scrub_interval = absl::Seconds(1);
  Fill();
  const SegmentInfo segment = Node(second).Segments().at(1);
  const std::string path = SegmentPath(options.dir, segment.base), before = Disk(second).Contents(path);
  const uint64_t last_frame = kSegmentHeaderBytes + static_cast<uint64_t>(segment.end.value - segment.base.value) -
                              kRecordBytes - kRecordHeaderBytes - kFrameHeaderBytes;

  for (const uint64_t header : {uint64_t{0}, uint64_t{kSegmentHeaderBytes}, last_frame}) {
    for (uint64_t byte = 0; byte < kFrameHeaderBytes; ++byte) {
      Disk(second).FlipBit(path, header + byte, static_cast<int>(random.Next() % 8));
      scheduler.RunFor(absl::Seconds(2));
      ASSERT_TRUE(Disk(second).Contents(path) == before) << "byte " << header + byte;
    }
  }
}

TEST_F(LogRepairTest, ManyLostFramesInARowFitTheChainAgain) {
  options.scrub_interval = kScrubInterval;
  Fill();
  for (int64_t at = places[5].position.value; at < places[40].position.value; at += 7) FlipAt(second, at);

  scheduler.RunFor(2 * kScrubInterval);

  ExpectWhole(second);
}

TEST_F(LogRepairTest, TheWriterDoesNotUndoARepairOfTheLastBlock) {
  options.scrub_interval = kScrubInterval;
  Fill();
  FlipAt(leading, places.back().position.value - 10);  // In the header of the last frame.

  scheduler.RunFor(2 * kScrubInterval);
  Add();

  EXPECT_EQ(Node(leading).Stats().repairs, 1u);
  ExpectWhole(leading);
}

TEST_F(LogRepairTest, AllReplicasMayBeDamagedAtOnceAtDifferentPlaces) {
  Fill();
  const std::map<uint64_t, std::vector<size_t>> damaged = {{leading, {2, 3}}, {second, {1, 3, 4}}, {third, {2, 4}}};
  for (const auto& [id, numbers] : damaged) {
    for (const size_t number : numbers) FlipRecord(id, number);
  }

  for (const auto& [id, numbers] : damaged) {
    for (size_t number = 0; number < kRecords; ++number) EXPECT_EQ(Read(id, number).value_or(""), Body(number));
  }

  for (const uint64_t id : options.voters) ExpectWhole(id);
}

TEST_F(LogRepairTest, DamageWithoutAGoodCopyIsNamedUntilOneComesBack) {
  Fill();
  for (const uint64_t id : {leading, second}) FlipRecord(id, 3);
  FlipRecord(leading, 6);
  CutOff(third);

  EXPECT_TRUE(absl::IsDataLoss(Read(leading, 3).status()));
  EXPECT_EQ(Read(leading, 6).value_or(""), Body(6)) << "other places are repaired meanwhile";
  scheduler.RunFor(absl::Minutes(3));
  const LogStats stats = Node(leading).Stats();
  EXPECT_THAT(std::string(stats.damage.message()), HasSubstr("00000000000000000000.seg is damaged at byte"));
  EXPECT_FALSE(stats.beyond_repair);

  network.Heal();
  scheduler.RunFor(absl::Seconds(5));

  for (const uint64_t id : options.voters) ExpectWhole(id);
}

TEST_F(LogRepairTest, ALeaderThatGetsNoCopyHandsOver) {
  Fill();
  drop_store_chunks = true;  // Version 0.4.0 does not answer.
  FlipRecord(leading, 3);

  EXPECT_TRUE(absl::IsDataLoss(Read(leading, 3).status()));
  scheduler.RunFor(absl::Seconds(15));

  ASSERT_NE(Leader(), nullptr);
  EXPECT_EQ(Read(IdOf(Leader()), 3).value_or(""), Body(3));
}

TEST_F(LogRepairTest, AFollowerCatchesUpAcrossTheLeadersDamage) {
  Fill();
  CutOff(third);
  while (places.size() < 2 * kRecords) Add();
  FlipRecord(leading, kRecords + 5);

  network.Heal();
  scheduler.RunFor(absl::Seconds(10));

  EXPECT_EQ(Node(third).machine.Bodies().size(), places.size());
  ExpectWhole(leading);
}

// Method: they start without a state, so they need every entry.
TEST_F(LogRepairTest, TwoReplicasThatStartWithDamageKeepTheirLogs) {
  Fill();
  FlipRecord(second, 3);
  FlipAt(third, places[50].position.value - 10);
  FlipRecord(third, kRecords - 1);
  for (const uint64_t id : {second, third}) Node(id).StopAndClose();

  for (const uint64_t id : {second, third}) ASSERT_EQ(TryStart(id), absl::OkStatus());
  scheduler.RunFor(absl::Seconds(15));

  for (const uint64_t id : {second, third}) {
    EXPECT_EQ(Node(id).machine.Bodies(), Node(leading).machine.Bodies());
    EXPECT_EQ(Node(id).machine.forgotten, 0);
    ExpectWhole(id);
  }
}

TEST_F(LogRepairTest, AReplicaWithoutItsFirstEntryDoesNotStart) {
  Fill();
  const AppliedPoint applied = Node(second).machine.applied;
  FlipAt(second, 20);
  Node(second).StopAndClose();

  EXPECT_TRUE(absl::IsDataLoss(TryStart(second, applied)));
}

// Method: the replica is restarted first, because it could still read a file that it has open.
TEST_F(LogRepairTest, AMissingFileIsBeyondRepairAndItsRecordsDoNotCountAsRemoved) {
  Fill();
  const AppliedPoint applied = Node(second).machine.applied;
  Kill(second);
  ASSERT_EQ(TryStart(second, applied), absl::OkStatus());
  ASSERT_TRUE(Disk(second).Remove(Locate(second, places[3].position.value).first).ok());

  EXPECT_TRUE(absl::IsDataLoss(Read(second, 3).status()));

  EXPECT_TRUE(Node(second).Stats().beyond_repair);
}

TEST_F(LogRepairTest, AReplayThatMeetsDamageWhichTheOthersHaveRemovedIsBeyondRepair) {
  Fill();
  FlipRecord(second, 3);
  Node(second).StopAndClose();
  for (const uint64_t id : {leading, third}) Node(id).RemoveSegmentsBelow(places[kRecords / 2].position);

  ASSERT_EQ(TryStart(second), absl::OkStatus());
  scheduler.RunFor(absl::Seconds(15));

  EXPECT_TRUE(Node(second).Stats().beyond_repair);
}

TEST_F(LogRepairTest, ADiskThatDoesNotKeepTheRepairIsBeyondIt) {
  Fill();
  FlipRecord(second, 3);
  Disk(second).Ignore(sim::FileOp::kWrite, "00000000000000000000.seg");

  EXPECT_TRUE(absl::IsDataLoss(Read(second, 3).status()));

  EXPECT_TRUE(Node(second).Stats().beyond_repair);
}

TEST_F(LogRepairTest, ACopyOfOtherEntriesIsNotWritten) {
  Fill();
  const auto forge = [](uint64_t, ReplicaMessage& message) {
    std::optional<FrameHeader> header = ParseFrameHeader(message.store_chunk.rows.view());
    if (!header.has_value()) return false;
    std::string rows(message.store_chunk.rows.view());
    ++header->term.value;
    EncodeFrameHeader(*header, rows.data());
    message.store_chunk.rows = common::SharedBytes(std::move(rows));
    return false;
  };
  is_lost = forge;
  FlipRecord(second, 3);

  EXPECT_TRUE(absl::IsDataLoss(Read(second, 3).status()));

  EXPECT_EQ(Node(second).Stats().repairs, 0u);
  EXPECT_FALSE(Node(second).Stats().beyond_repair);
}

TEST_F(LogRepairTest, NeitherRetentionNorAShortageIsTakenForDamage) {
  options.scrub_interval = absl::Milliseconds(10);
  Fill();

  for (int round = 0; round < 200; ++round) {
    Add();
    Disk(second).SetShortage(round % 20 < 5 ? EMFILE : 0);
    if (round % 7 == 0) Leader()->RemoveSegmentsBelow(places[places.size() - 40].position);
    scheduler.RunFor(absl::Milliseconds(random.Next() % 100));
  }

  EXPECT_THAT(quiet.Text(), testing::Not(HasSubstr("log_damaged")));
}

TEST_F(LogRepairTest, ASingleReplicaRepairsAHeaderAndNamesOtherDamage) {
  options.voters = {1};
  options.scrub_interval = kScrubInterval;
  Fill();
  const std::string path = SegmentPath(options.dir, {0});
  Disk(1).FlipBit(path, 30);
  scheduler.RunFor(2 * kScrubInterval);
  ExpectWhole(1);

  FlipRecord(1, 3);
  scheduler.RunFor(2 * kScrubInterval);

  EXPECT_THAT(std::string(Node(1).Stats().damage.message()), HasSubstr(absl::StrCat(path, " is damaged at byte")));
  EXPECT_FALSE(Node(1).Stats().beyond_repair);
  Node(1).RemoveSegmentsBelow(places.back().position);
  EXPECT_EQ(Node(1).Stats().damage, absl::OkStatus());
}

}  // namespace
}  // namespace fulmar::log
