// Who gets a channel when listeners fail, and when the stored subscribers are outdated.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "services/broker/testing/channel_world.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::broker {
namespace {

using index::ChannelMode;
using testing::ElementsAre;
using testing::IsEmpty;
using testing::UnorderedElementsAre;

class ChannelOwnersTest : public testing::Test, public ChannelWorld {
 protected:
  ChannelOwnersTest() : ChannelWorld(sim::TestSeed()) { group().channels = ChannelMode::kExclusive; }

  static void Ok(const absl::Status& status) { EXPECT_EQ(status, absl::OkStatus()); }
  void Say(const Names& bodies) { Ok(Post(bodies).status()); }
  void Lists(const std::string& client, const Names& channels) { Ok(Sync(client, Action::kReplace, channels)); }
  // The client x has the first of two messages of the channel a.
  Delivered BeginWithListener() {
    Begin();
    Ok(Add("x", {"a"}));
    Say({"a-1", "a-2"});
    return Push("x").at(0);
  }
};

TEST_F(ChannelOwnersTest, TheNextAttemptGoesToThePresentSubscriberAfterTheGroupsDelay) {
  group().retry.delays = {absl::Seconds(50)};
  Ok(ReportFailure("x", BeginWithListener()));
  Ok(Add("y", {"a"}));
  EXPECT_THAT(Read("y"), IsEmpty());

  Pass(absl::Seconds(51));

  EXPECT_THAT(Push("x"), IsEmpty());
  const Delivered again = Push("y").at(0);
  EXPECT_EQ(Body(again), "a-1");
  EXPECT_EQ(again.attempt, 2);
}

TEST_F(ChannelOwnersTest, ALoserThatGivesUpInAnyWayCostsTheWinnerNeitherTimeNorAnAttempt) {
  group().retry = {.max_attempts = 1, .delays = {absl::Hours(1)}};
  const Delivered first = BeginWithListener();
  Ok(Add("y", {"a"}));
  Ok(ReportFailure("x", first));

  const Delivered second = Push("y").at(0);
  Ok(Add("z", {"a"}));
  Ok(Postpone("y", second, absl::Hours(1), /*pauses=*/true).status());

  const Delivered third = Push("z").at(0);
  Ok(Add("x", {"a"}));
  EXPECT_FALSE(Bury("z", third).ok());

  EXPECT_THAT(Read("x"), ElementsAre("a-1", "a-2"));
}

TEST_F(ChannelOwnersTest, ALoserThatGivesUpAfterTheWinnerHasFinishedRepeatsNothing) {
  const Delivered slow = BeginWithListener();
  Ok(Add("y", {"a"}));
  Pass(absl::Seconds(61));
  ASSERT_THAT(Read("y"), ElementsAre("a-1", "a-2"));

  EXPECT_FALSE(ReportFailure("x", slow).ok());
  Ok(Bury("x", slow));

  EXPECT_THAT(Read("y"), IsEmpty());
  EXPECT_EQ(Balance().ended[index::Outcome::kAcknowledged], 2);
}

TEST_F(ChannelOwnersTest, APauseEndsWhenItsSubscriberLosesTheChannel) {
  Ok(Postpone("x", BeginWithListener(), absl::Hours(1), /*pauses=*/true).status());

  Ok(Add("y", {"a"}));

  const Delivered again = Push("y").at(0);
  EXPECT_EQ(Body(again), "a-1");
  EXPECT_EQ(again.attempt, 1);
}

TEST_F(ChannelOwnersTest, ASubscriptionFromBeforeARestoreStaysInTheLagAndDeliversOnlyOnceItIsListed) {
  group().channels = ChannelMode::kShared;
  Begin();
  Ok(Add("x", {"a", "b"}));
  Ok(BackUp());
  Ok(Sync("x", Action::kRemove, {"a"}));
  Ok(Add("y", {"a"}));

  Ok(Restore());
  Say({"a-1", "b-1"});
  EXPECT_THAT(Read("x"), IsEmpty());
  Crash();
  EXPECT_THAT(Read("x"), IsEmpty());
  EXPECT_EQ(Balance().waiting, 2);

  Lists("x", {"b"});
  Lists("y", {"a"});
  Crash();
  EXPECT_THAT(Read("x"), ElementsAre("b-1"));
  EXPECT_THAT(Read("y"), ElementsAre("a-1"));
}

TEST_F(ChannelOwnersTest, ListsGiveExclusiveChannelsTheirOwnersAfterARestoreButTakeNoneThatWasDecidedSince) {
  Begin();
  Ok(Add("x", {"kept", "taken"}));
  Ok(BackUp());
  Ok(Add("y", {"taken", "new", "lost"}));

  Ok(Restore());
  Ok(Add("z", {"lost"}));
  Ok(Sync("z", Action::kRemove, {"lost"}));
  Say({"kept-1", "taken-1", "new-1", "lost-1"});
  Lists("y", {"taken", "new", "lost"});
  Lists("x", {"kept", "taken"});

  EXPECT_THAT(Read("x"), ElementsAre("kept-1"));
  EXPECT_THAT(Read("y"), UnorderedElementsAre("taken-1", "new-1"));
}

TEST_F(ChannelOwnersTest, ARestoredLogWithoutSubscribersTakesThemFromTheLists) {
  Begin();
  Say({"a-1"});
  EXPECT_THAT(Read("x"), IsEmpty());
  Ok(BackUp());
  Ok(Add("x", {"a"}));

  Ok(Restore());
  Lists("x", {"a"});

  EXPECT_THAT(Read("x"), ElementsAre("a-1"));
}

TEST_F(ChannelOwnersTest, AGroupThatBecomesExclusiveGivesEachChannelToItsLastSubscriber) {
  group().channels = ChannelMode::kShared;
  Begin();
  Ok(Add("x", {"a"}));
  Ok(Add("y", {"a", "b"}));
  Ok(Add("x", {"b"}));
  Crash();

  SetMode(ChannelMode::kExclusive);
  Say({"a-1", "b-1"});
  Lists("x", {"a", "b"});
  Lists("y", {"a", "b"});

  EXPECT_THAT(Read("x"), ElementsAre("b-1"));
  EXPECT_THAT(Read("y"), ElementsAre("a-1"));
}

TEST_F(ChannelOwnersTest, WhoeverUnsubscribedWhileTheGroupGotAllChannelsDoesNotGetItsChannelBack) {
  Begin();
  Ok(Add("x", {"a"}));
  SetMode(ChannelMode::kAll);
  Ok(Sync("x", Action::kRemove, {"a"}));

  SetMode(ChannelMode::kExclusive);
  Say({"a-1"});

  EXPECT_THAT(Read("x"), IsEmpty());
}

}  // namespace
}  // namespace fulmar::broker
