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

constexpr int64_t kDay = 86'400'000;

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
    const auto is_here = [this](const std::string&, const auto& one) { return here.contains(one.client_id); };
    const auto has_place = [this](const std::string&, const auto& one) { return !without_place.contains(one.client_id); };
    for (const auto& [group, instance] : instances.TakeGone(now_ms, is_here, has_place)) {
      gone.push_back(instance.client_id);
    }
    return gone;
  }
  std::set<std::string> here, without_place;
  BroadcastInstances instances{{.max_per_group = 20}};
};

TEST_F(BroadcastInstancesTest, OneStaysWhileItIsHereOrHasAPlace) {
  for (const char* const client : {"gone", "ended", "here"}) Enter(client, 0);
  here = {"here"};
  without_place = {"ended", "here"};
  EXPECT_THAT(TakeGone(100 * kDay), testing::ElementsAre("ended"));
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

TEST_F(BroadcastInstancesTest, AnEndlessClientIdIsRefused) {
  const auto refused = instances.Enter("g", std::string(10'000, 'x'), 0);
  EXPECT_EQ(V2CodeOf(refused.status()), 40000);
}

}  // namespace
}  // namespace fulmar::broker
