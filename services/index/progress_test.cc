#include "services/index/progress.h"

#include <limits>
#include <string>
#include <vector>

#include "absl/strings/escaping.h"
#include "gtest/gtest.h"

namespace fulmar::index {
namespace {

QueueProgress SomeProgress() {
  return {.group = "g",
          .topic_id = 7,
          .queue = 3,
          .cursor = 100,
          .acked = {{101, 103}, {110, 111}},
          .in_flight = {{.offset = 100, .attempt = 1, .invisible_until = absl::FromUnixMicros(1'000'000), .given = absl::Seconds(60), .auto_renew = true},
                        {.offset = 104, .attempt = 2, .invisible_until = absl::FromUnixMicros(999'000), .waiting_retry = true}},
          .sequence = 42};
}

TEST(ProgressTest, EncodesToTheBytesThatAreOnDisk) {
  EXPECT_EQ(absl::BytesToHexString(Encode(SomeProgress())),
            "03"                      // format
            "00"                      // flags
            "0167"                    // group
            "07000000" "03000000"     // topic id, queue
            "2a"                      // sequence
            "64"                      // cursor
            "02" "0102" "0701"        // acknowledged: 101..103, 110..111
            "02"                      // in flight:
            "00" "01" "01" "80897a" "e0d403"  //   100, attempt 1, auto renew, at 1 s, given 60 s
            "04" "02" "02" "cf0f" "00");      //   104, attempt 2, waiting, 1 ms earlier, given unknown
}

QueueProgress SomeOrderedProgress() {
  return {.group = "g",
          .topic_id = 7,
          .queue = 3,
          .cursor = 100,
          .in_flight = {{.offset = 5, .attempt = 1, .invisible_until = absl::FromUnixMicros(1), .acknowledged = true, .batch = 0x0102030405060708},
                        {.offset = 6, .attempt = 1, .invisible_until = absl::FromUnixMicros(1), .batch = 0x0102030405060708},
                        {.offset = 7, .attempt = 1, .invisible_until = absl::FromUnixMicros(1)}},
          .ordered = true,
          .open = {3, 99},
          .sequence = 42};
}

TEST(ProgressTest, OrderedProgressEncodesToTheBytesThatAreOnDisk) {
  EXPECT_EQ(absl::BytesToHexString(Encode(SomeOrderedProgress())),
            "03" "02" "0167" "07000000" "03000000" "2a" "64"
            "00"                                              // acknowledged ranges: none
            "03" "05" "01" "0c" "02" "00" "0807060504030201"  // in flight: 5, attempt 1, acknowledged, at 1 µs, its batch
            "01" "01" "10" "00" "00"                          //   6, of the same batch
            "01" "01" "00" "00" "00"                          //   7, of none
            "02" "03" "60");                                  // open: 3, 99
  EXPECT_EQ(DecodeProgress(Encode(SomeOrderedProgress())).value(), SomeOrderedProgress());
  EXPECT_EQ(SequenceOf(Encode(SomeOrderedProgress())), SomeOrderedProgress().sequence);
}

TEST(ProgressTest, LinesAreATaggedFieldBesideTheCountsAndGoWhenTheLogIsShorter) {
  QueueProgress progress = SomeOrderedProgress();
  progress.lines = {{.group = 0x0102, .messages = 40, .offsets = {3}}, {.group = 7, .messages = 50, .offsets = {5, 9}}};
  EXPECT_EQ(DecodeProgress(Encode(progress)).value(), SomeOrderedProgress()) << "format version 1 has no place for them";

  progress.counts.emplace();
  EXPECT_TRUE(absl::BytesToHexString(Encode(progress)).ends_with("a206" "17" "0201000000000000" "28" "01" "03" "0700000000000000" "32" "02" "0504"));
  EXPECT_EQ(DecodeProgress(Encode(progress)).value(), progress);

  CutAt(99, progress);
  EXPECT_TRUE(progress.lines.empty());
}

TEST(ProgressTest, TheGenerationIsATaggedFieldBesideTheCounts) {
  QueueProgress progress = SomeOrderedProgress();
  progress.generation = 5;
  EXPECT_EQ(DecodeProgress(Encode(progress)).value(), SomeOrderedProgress()) << "format version 1 has no place for it";

  progress.counts.emplace();
  EXPECT_TRUE(absl::BytesToHexString(Encode(progress)).ends_with("a806" "05"));
  EXPECT_EQ(DecodeProgress(Encode(progress)).value(), progress);
}

TEST(ProgressTest, TheStandingOfABroadcastClientIsATaggedFieldBesideTheCounts) {
  QueueProgress progress = SomeOrderedProgress();
  progress.counts.emplace();
  progress.standing = Standing::kLeftBehind;

  EXPECT_TRUE(absl::BytesToHexString(Encode(progress)).ends_with("c007" "02"));
  EXPECT_EQ(DecodeProgress(Encode(progress)).value(), progress);
}

TEST(ProgressTest, SuspicionsAreATaggedFieldBesideTheCounts) {
  QueueProgress progress{.group = "g", .topic_id = 7};
  for (int64_t offset = 0; offset < 20; ++offset) progress.in_flight.push_back({.offset = offset});
  progress.in_flight[1].suspicion = 64;
  progress.in_flight[2].suspicion = 5;
  progress.counts.emplace();

  EXPECT_TRUE(absl::BytesToHexString(Encode(progress)).ends_with("9208" "03" "004005"));
  EXPECT_EQ(DecodeProgress(Encode(progress)).value(), progress);
  EXPECT_LE(Encode(progress).size(), MaxEncodedBytes(progress));
}

TEST(ProgressTest, WhichMessagesHaveFailedIsATaggedFieldBesideTheCounts) {
  QueueProgress progress{.group = "g", .topic_id = 7};
  for (int64_t offset = 0; offset < 20; ++offset) progress.in_flight.push_back({.offset = offset, .attempt = 1, .failed = offset == 1 || offset == 15});
  EXPECT_FALSE(DecodeProgress(Encode(progress)).value().in_flight[1].failed) << "format version 1 has no place for it";

  progress.counts.emplace();
  EXPECT_TRUE(absl::BytesToHexString(Encode(progress)).ends_with("ba06" "02" "0280"));
  EXPECT_EQ(DecodeProgress(Encode(progress)).value(), progress);
}

TEST(ProgressTest, ProgressOfAnInstanceSaysWhoseItIs) {
  const QueueProgress progress{.group = "g", .topic_id = 7, .queue = 3, .cursor = 100, .sequence = 42, .instance = "h@1", .seen = absl::FromUnixMicros(258)};
  EXPECT_EQ(absl::BytesToHexString(Encode(progress)),
            "03" "04" "0167" "03684031" "0201000000000000" "07000000" "03000000" "2a" "64" "00" "00");
  EXPECT_EQ(DecodeProgress(Encode(progress)).value(), progress);
  EXPECT_EQ(SequenceOf(Encode(progress)), progress.sequence);
}

TEST(ProgressTest, ChangesEncodeToTheBytesThatAreOnDisk) {
  const QueueProgress changes{.group = "g", .topic_id = 7, .queue = 3, .cursor = 100, .acked = {{101, 103}}, .open = {105}, .sequence = 42, .changes_since = 41};
  EXPECT_EQ(absl::BytesToHexString(Encode(changes)), "03" "08" "0167" "07000000" "03000000" "2a" "29" "64" "01" "0102" "00" "01" "69");
  EXPECT_EQ(DecodeProgress(Encode(changes)).value(), changes);
  EXPECT_EQ(SequenceOf(Encode(changes)), changes.sequence);
}

TEST(ProgressTest, OrderedChangesAndAnchorsEncodeToTheBytesThatAreOnDisk) {
  const QueueProgress changes{.group = "g", .topic_id = 7, .cursor = 9, .acked = {{2, 4}}, .ordered = true, .open = {5}, .sequence = 42, .changes_since = 41,
                              .counts = QueueCounts(), .lines = {{1, 2, {5}}}, .part = Part::kLast};
  const QueueProgress anchor{.group = "g", .topic_id = 7, .cursor = 5, .sequence = 40, .counts = QueueCounts(), .whole_at = 42};
  EXPECT_EQ(absl::BytesToHexString(Encode(changes)),
            "05" "0a" "0167" "07000000" "00000000" "2a" "29" "09" "01" "f9ffffffffffffffff01" "02" "00" "01" "05" "00" "a2060b" "0100000000000000" "020105" "c80702");
  EXPECT_EQ(absl::BytesToHexString(Encode(anchor)), "05" "00" "0167" "07000000" "00000000" "28" "05" "00" "00" "00" "d0072a");
  EXPECT_EQ(DecodeProgress(Encode(changes)).value(), changes);
  EXPECT_EQ(DecodeProgress(Encode(anchor)).value(), anchor);
}

TEST(ProgressTest, ChangesCountBehindTheCopyThatTheySpeakOfOnly) {
  const QueueProgress whole{.group = "g", .topic_id = 7, .cursor = 10, .in_flight = {{.offset = 10, .attempt = 1}, {.offset = 12, .attempt = 1}}, .sequence = 5};
  const QueueProgress first{.group = "g", .topic_id = 7, .cursor = 11, .acked = {{13, 14}}, .sequence = 6, .changes_since = 5};
  const QueueProgress second{.group = "g", .topic_id = 7, .cursor = 11, .acked = {{12, 13}}, .sequence = 7, .changes_since = 6};
  const QueueProgress after_a_gap{.group = "g", .topic_id = 7, .cursor = 99, .sequence = 9, .changes_since = 8};
  const QueueProgress old{.group = "g", .topic_id = 7, .cursor = 2, .sequence = 4, .changes_since = 3};
  const QueueProgress other{.group = "h", .topic_id = 7, .cursor = 1, .sequence = 1};
  const QueueProgress orphan{.group = "i", .topic_id = 7, .cursor = 1, .sequence = 2, .changes_since = 1};

  const std::vector<QueueProgress> merged = MergeChanges({second, other, after_a_gap, whole, orphan, first, old});

  ASSERT_EQ(merged.size(), 2u);
  EXPECT_EQ(merged[0], (QueueProgress{.group = "g", .topic_id = 7, .cursor = 11, .acked = {{12, 14}}, .sequence = 7, .replaces_changes = true}));
  EXPECT_EQ(merged[1], other);
}

TEST(ProgressTest, WhatMembersAskForStandsAtTheEnd) {
  const QueueProgress progress{.group = "g", .topic_id = 7, .cursor = 100, .sequence = 42, .members = {{.expression = "a"}, {.sql = true, .expression = "b", .max_bytes = 300}}};
  EXPECT_EQ(absl::BytesToHexString(Encode(progress)),
            "04" "00" "0167" "07000000" "00000000" "2a" "64" "00" "00" "02" "00" "0161" "00" "01" "0162" "ac02");
  EXPECT_EQ(DecodeProgress(Encode(progress)).value(), progress);
  EXPECT_EQ(SequenceOf(Encode(progress)), progress.sequence);
}

TEST(ProgressTest, TheSecondFormatIsStillRead) {
  EXPECT_EQ(DecodeProgress(absl::HexStringToBytes("02" "00" "0167" "07000000" "03000000" "2a" "64" "02" "0102" "0701" "02" "00010180897ae0d403" "040202cf0f00")).value(),
            SomeProgress());
}

TEST(ProgressTest, TheFirstFormatIsStillRead) {
  QueueProgress old = SomeProgress();
  for (InFlight& message : old.in_flight) message.given = absl::ZeroDuration();
  EXPECT_EQ(DecodeProgress(absl::HexStringToBytes("01" "00" "0167" "07000000" "03000000" "2a" "64" "02" "0102" "0701" "02" "00010180897a" "040202cf0f")).value(), old);
}

TEST(ProgressTest, ImpossibleOrderedStatesAreRefused) {
  QueueProgress ranges = SomeOrderedProgress(), above = SomeOrderedProgress(), open = SomeOrderedProgress(), unordered = SomeOrderedProgress();
  ranges.acked = {{101, 102}};
  above.in_flight.front().offset = 100;
  open.open = {99, 3};
  unordered.ordered = false;
  for (const QueueProgress& progress : {ranges, above, open, unordered}) {
    EXPECT_EQ(CheckProgress(progress).code(), absl::StatusCode::kInvalidArgument);
  }
}

TEST(ProgressTest, DecodesToWhatWasEncoded) {
  EXPECT_EQ(DecodeProgress(Encode(SomeProgress())).value(), SomeProgress());
  EXPECT_EQ(SequenceOf(Encode(SomeProgress())), SomeProgress().sequence);
  EXPECT_EQ(DecodeProgress(Encode(QueueProgress{})).value(), QueueProgress{});
  QueueProgress deleted{.group = "g", .topic_id = 1, .deleted = true};
  EXPECT_EQ(DecodeProgress(Encode(deleted)).value(), deleted);
}

// Equal differences give equal bytes, which are written and read as one.
TEST(ProgressTest, MessagesAtEqualDistancesKeepTheirOwnOffsetsAndTimes) {
  for (const int64_t step : {1, 3}) {
    for (const int64_t later_ms : {0, 5}) {
      QueueProgress progress;
      for (int64_t i = 1; i < 40; ++i) {
        progress.in_flight.push_back({.offset = i * step, .attempt = 1, .invisible_until = absl::FromUnixMillis(i * later_ms), .batch = static_cast<uint64_t>(i / 20)});
        EXPECT_EQ(DecodeProgress(Encode(progress)).value(), progress);
      }
    }
  }
}

TEST(ProgressTest, ExtremeNumbersSurvive) {
  QueueProgress progress{.group = std::string(200, 'g'),
                         .topic_id = std::numeric_limits<uint32_t>::max(),
                         .queue = std::numeric_limits<int32_t>::max(),
                         .cursor = std::numeric_limits<int64_t>::max() - 10};
  progress.acked = {{progress.cursor + 1, progress.cursor + 10}};
  progress.in_flight = {
      {.offset = progress.cursor, .attempt = std::numeric_limits<int32_t>::max(), .invisible_until = absl::InfiniteFuture()},
      {.offset = progress.cursor + 5, .attempt = 1, .invisible_until = absl::InfinitePast()},
      {.offset = progress.cursor + 6, .attempt = 1, .invisible_until = absl::UnixEpoch()}};

  EXPECT_EQ(DecodeProgress(Encode(progress)).value(), progress);
}

TEST(ProgressTest, CutBytesAreDataLoss) {
  const std::string bytes = Encode(SomeProgress());
  for (size_t size = 0; size < bytes.size(); ++size) {
    EXPECT_EQ(DecodeProgress(bytes.substr(0, size)).status().code(), absl::StatusCode::kDataLoss) << size;
  }
  EXPECT_EQ(DecodeProgress(bytes + "x").status().code(), absl::StatusCode::kDataLoss);
}

TEST(ProgressTest, ImpossibleStatesAreDataLossAndRefused) {
  QueueProgress empty_range = SomeProgress(), below_cursor = SomeProgress(), unsorted = SomeProgress(),
                negative_queue = SomeProgress(), negative_cursor = SomeProgress(), negative_attempt = SomeProgress();
  empty_range.acked[0].end = empty_range.acked[0].begin;
  below_cursor.acked[0].begin = 99;
  std::swap(unsorted.in_flight[0], unsorted.in_flight[1]);
  negative_queue.queue = -1;
  negative_cursor.cursor = -1;
  negative_attempt.in_flight[0].attempt = -1;

  for (const QueueProgress& progress :
       {empty_range, below_cursor, unsorted, negative_queue, negative_cursor, negative_attempt}) {
    EXPECT_EQ(CheckProgress(progress).code(), absl::StatusCode::kInvalidArgument);
    EXPECT_EQ(DecodeProgress(Encode(progress)).status().code(), absl::StatusCode::kDataLoss);
  }
  EXPECT_TRUE(CheckProgress(SomeProgress()).ok());
}

TEST(ProgressTest, WhatAQueueDoesNotHaveYetIsTakenBack) {
  const auto cut = [](int64_t end) {
    QueueProgress progress;
    progress.cursor = 10;
    progress.acked = {{12, 14}, {16, 20}};
    progress.in_flight = {{.offset = 11}, {.offset = 15}};
    CutAt(end, progress);
    return progress;
  };
  EXPECT_EQ(cut(20), cut(100));
  EXPECT_EQ(cut(18).acked, (std::vector<OffsetRange>{{12, 14}, {16, 18}}));
  EXPECT_EQ(cut(15).acked, (std::vector<OffsetRange>{{12, 14}}));
  EXPECT_EQ(cut(15).in_flight, (std::vector<InFlight>{{.offset = 11}}));
  EXPECT_EQ(cut(15).cursor, 10);
  EXPECT_EQ(cut(7).cursor, 7);
  EXPECT_TRUE(cut(7).acked.empty() && cut(7).in_flight.empty());
}

}  // namespace
}  // namespace fulmar::index
