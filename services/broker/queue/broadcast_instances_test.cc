#include "services/broker/queue/broadcast_instances.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <set>
#include <string>

#include "absl/strings/str_cat.h"
#include "services/common/base/errors.h"

namespace fulmar::broker {
namespace {

using testing::IsEmpty;
using testing::SizeIs;

constexpr int64_t kDay = 86'400'000, kMinute = 60'000;

class BroadcastInstancesTest : public testing::Test {
 protected:
  // The client connects and is here from now on.
  BroadcastInstances::Instance* Enter(const std::string& client, int64_t now_ms) {
    here.insert(client);
    const auto instance = instances.Enter("g", client, now_ms).value();
    return instance;
  }
  std::vector<std::string> TakeGone(int64_t now_ms) {
    std::vector<std::string> gone;
    for (const auto& [group, instance] : instances.TakeGone(now_ms, [this](std::string_view, std::string_view id) { return here.contains(std::string(id)); })) {
      gone.push_back(instance.client_id);
    }
    return gone;
  }
  std::set<std::string> here;
  BroadcastInstances instances{{.max_per_group = 20, .kept_ms = kDay}};
};

TEST_F(BroadcastInstancesTest, TheHostIsWhatStandsBeforeTheFirstAtSign) {
  EXPECT_TRUE(BroadcastInstances::IsSameHost("host-1@10@0@a", "host-1@11@0@b"));
  EXPECT_FALSE(BroadcastInstances::IsSameHost("host-1@10@0@a", "host-2@10@0@a"));
  EXPECT_FALSE(BroadcastInstances::IsSameHost("consumer", "consumer"));
}

TEST_F(BroadcastInstancesTest, ProgressIsKeptForADayOfAbsenceAndForSomeMinutesBehindASuccessor) {
  BroadcastInstances::Instance* const first = Enter("a@1", 0);
  Enter("b@1", 0);
  EXPECT_THAT(TakeGone(10 * kDay), IsEmpty()) << "they are here";
  here.clear();
  Enter("a@2", 10 * kDay + 1);
  first->succeeded = true;
  EXPECT_THAT(TakeGone(10 * kDay + BroadcastInstances::kSucceededMs - 1), IsEmpty());
  EXPECT_THAT(TakeGone(10 * kDay + BroadcastInstances::kSucceededMs), testing::ElementsAre("a@1"));
  EXPECT_THAT(TakeGone(11 * kDay - 1), IsEmpty());
  EXPECT_THAT(TakeGone(11 * kDay), testing::ElementsAre("b@1"));
}

TEST_F(BroadcastInstancesTest, OneThatWasNotGoneAfterAllKeepsItsPlace) {
  Enter("a@1", 0)->succeeded = true;
  here.clear();
  Enter("a@2", 1);
  Enter("a@1", 2);
  here = {"a@2"};
  EXPECT_THAT(TakeGone(kDay), IsEmpty());
  EXPECT_THAT(TakeGone(kDay + 2), testing::ElementsAre("a@1"));
}

TEST_F(BroadcastInstancesTest, TheLongestGoneMakeRoomForNewOnesAndTheLivingDoNot) {
  for (int i = 0; i < 20; ++i) Enter(absl::StrCat("host-", i, "@1"), i);
  const auto refused = instances.Enter("g", "host-20@1", 20);
  EXPECT_EQ(V2CodeOf(refused.status()), 42900) << refused.status();
  EXPECT_THAT(TakeGone(21), IsEmpty());
  for (int i = 0; i < 5; ++i) here.erase(absl::StrCat("host-", i, "@1"));
  EXPECT_THAT(TakeGone(22), SizeIs(2)) << "no more than needed";
  Enter("host-20@1", 23);
}

TEST_F(BroadcastInstancesTest, ARestoredOneHasTimeToComeBackWhateverWasWrittenOfIt) {
  instances.Restore("g", "a@1", -100 * kDay, 0);
  EXPECT_THAT(TakeGone(times::kRestartMs - 1), IsEmpty());
  EXPECT_THAT(TakeGone(times::kRestartMs), testing::ElementsAre("a@1"));
}

TEST_F(BroadcastInstancesTest, AnEndlessClientIdIsRefused) {
  const auto refused = instances.Enter("g", std::string(10'000, 'x'), 0);
  EXPECT_EQ(V2CodeOf(refused.status()), 40000);
}

}  // namespace
}  // namespace fulmar::broker
