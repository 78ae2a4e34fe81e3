#include "services/insight/front_watch.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <optional>

namespace fulmar::insight {
namespace {

// Takes a snapshot with this front, and returns the second from which that has stood.
int64_t SinceAfter(FrontWatch& watch, int64_t second, int64_t offset, std::optional<int64_t> expires = std::nullopt) {
  Inspector::Front front;
  front.message.offset = offset;
  if (expires) front.expires = absl::FromUnixSeconds(*expires);
  Snapshot snapshot;
  snapshot.groups.emplace_back().readings.emplace_back().fronts = {front};
  watch.Take(snapshot, absl::FromUnixSeconds(second));
  return absl::ToUnixSeconds(watch.StandOf("", "", front, absl::FromUnixSeconds(second)).since);
}

TEST(FrontWatchTest, AFrontStandsFromTheLastSnapshotThatHadAnotherOne) {
  FrontWatch watch;

  EXPECT_EQ(SinceAfter(watch, 10, 1), 10);
  EXPECT_EQ(SinceAfter(watch, 15, 1), 10);
  EXPECT_EQ(SinceAfter(watch, 20, 2), 15);
  EXPECT_EQ(SinceAfter(watch, 25, 2), 15);
}

TEST(FrontWatchTest, AConsumerWhoseMessagesExpireDoesNotMove) {
  FrontWatch watch;

  EXPECT_EQ(SinceAfter(watch, 10, 1, 12), 10);
  EXPECT_EQ(SinceAfter(watch, 15, 2, 17), 10);
  EXPECT_EQ(SinceAfter(watch, 20, 3, 40), 10);
  EXPECT_EQ(SinceAfter(watch, 25, 4, 45), 20);
}

// The topic has 1000 messages, of which the group has finished `done`. The others outside its lag were skipped.
FrontWatch::Stand StandAfter(FrontWatch& watch, int64_t second, Inspector::Front front, int64_t done = 0,
                             int64_t skipped = 0) {
  front.message.client_id = "a";
  Snapshot snapshot;
  snapshot.topics.emplace_back().end = 1000;
  Inspector::Reading& reading = snapshot.groups.emplace_back().readings.emplace_back();
  reading.done = done;
  reading.lag = 1000 - done - skipped;
  reading.fronts = {front};
  watch.Take(snapshot, absl::FromUnixSeconds(second));
  return watch.StandOf("", "", front, absl::FromUnixSeconds(second));
}

Inspector::Front FetchedAt(int64_t offset) {
  Inspector::Front front;
  front.kind = Inspector::Front::Kind::kFetched;
  front.message.offset = offset;
  return front;
}

Inspector::Front HeldAt(int64_t offset, int64_t received) {
  Inspector::Front front;
  front.message.offset = offset;
  front.message.out_since = absl::FromUnixSeconds(received);
  return front;
}

TEST(FrontWatchTest, AFrontHasMovedOnlyIfItsWorkerWasSeenAtAnotherMessageJustBefore) {
  FrontWatch watch;
  watch.Take({}, absl::FromUnixSeconds(5));

  EXPECT_FALSE(StandAfter(watch, 10, FetchedAt(400), 400).has_moved);
  EXPECT_TRUE(StandAfter(watch, 15, FetchedAt(410), 410).has_moved);
  watch.Take({}, absl::FromUnixSeconds(20));
  EXPECT_FALSE(StandAfter(watch, 25, FetchedAt(420), 420).has_moved);
}

TEST(FrontWatchTest, ASkipIsNoProgressOfAStuckQueue) {
  FrontWatch watch;
  StandAfter(watch, 10, FetchedAt(400), 400);
  StandAfter(watch, 30, FetchedAt(400), 450);
  FrontWatch without_skip = watch;
  watch.Take({}, absl::FromUnixSeconds(35));

  EXPECT_FALSE(StandAfter(without_skip, 40, FetchedAt(401), 500).follows_skip);
  EXPECT_TRUE(StandAfter(watch, 40, FetchedAt(401), 500, 1).follows_skip);
  EXPECT_TRUE(StandAfter(watch, 60, FetchedAt(401), 550, 1).follows_skip);
  EXPECT_FALSE(StandAfter(watch, 65, FetchedAt(402), 600, 1).follows_skip);
}

TEST(FrontWatchTest, AMemberThatComesBackUnderItsOldIdBeginsAnew) {
  FrontWatch watch;
  StandAfter(watch, 10, FetchedAt(400), 400);
  StandAfter(watch, 150, FetchedAt(400), 400);
  Inspector::Front restarted = FetchedAt(400);
  restarted.joined = absl::FromUnixSeconds(153);

  EXPECT_EQ(StandAfter(watch, 155, restarted, 400).since, restarted.joined);
}

TEST(FrontWatchTest, TheQueueOfAMemberThatFallsSilentHasStoodSinceItsLastProgress) {
  FrontWatch watch;
  StandAfter(watch, 10, FetchedAt(400), 400);
  StandAfter(watch, 25, FetchedAt(400), 400);
  const Inspector::Front unread{
      .kind = Inspector::Front::Kind::kUnread, .message = {.offset = 400}, .last_reader = "a"};

  EXPECT_EQ(watch.StandOf("", "", unread, absl::FromUnixSeconds(27)).since, absl::FromUnixSeconds(10));
}

TEST(FrontWatchTest, AnUnreadShardBeginsAnewWhenItsFirstReceiverComes) {
  FrontWatch watch;
  Inspector::Front unread{.kind = Inspector::Front::Kind::kUnread};
  StandAfter(watch, 1, unread);
  StandAfter(watch, 100, unread);
  unread.first_receiver = 7;

  EXPECT_EQ(StandAfter(watch, 105, unread).since, absl::FromUnixSeconds(100));
  EXPECT_EQ(StandAfter(watch, 110, unread).since, absl::FromUnixSeconds(100));
}

TEST(FrontWatchTest, AConsumerMovesWhileItWorksOffABatch) {
  FrontWatch watch;
  auto since_with = [&watch, second = 10](int64_t messages) mutable {
    Inspector::Front front = HeldAt(1, 9);
    front.messages = messages;
    second += 5;
    return absl::ToUnixSeconds(StandAfter(watch, second, front).since);
  };
  for (const int64_t messages : {32, 24, 16}) since_with(messages);

  for (const int64_t messages : {8, 12, 9, 8, 1}) EXPECT_EQ(since_with(messages), 25) << messages;
}

bool IsStandingAt(const FrontWatch& watch, int64_t second, Inspector::Front front) {
  front.message.client_id = "a";
  return watch.HasStandingFront("", {.fronts = {front}}, absl::FromUnixSeconds(second));
}

TEST(FrontWatchTest, AFrontMayWaitForItsTurnOnlyIfItsMemberWasBehindWhenItGotThere) {
  for (const int64_t unfinished : {5, 500}) {
    FrontWatch watch;
    Inspector::Front front;
    for (const int64_t second : {10, 15, 20}) {
      front = FetchedAt(second);
      front.messages = unfinished;
      StandAfter(watch, second, front, second);
    }

    EXPECT_FALSE(IsStandingAt(watch, 25, front));
    EXPECT_EQ(IsStandingAt(watch, 40, front), unfinished == 5);
  }
}

TEST(FrontWatchTest, AConsumerThatNeededLongForOneMessageBeginsAnewWithTheNext) {
  FrontWatch watch;
  StandAfter(watch, 10, HeldAt(1, 9));
  StandAfter(watch, 30, HeldAt(1, 9));

  EXPECT_EQ(StandAfter(watch, 35, HeldAt(2, 32), 1).since, absl::FromUnixSeconds(30));
}

}  // namespace
}  // namespace fulmar::insight
