// Retention reports a waiting message that it removes, which only a fault of ours can make it do.
#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/broker/testing/shard_held_testing.h"

namespace fulmar::broker {
namespace {

using ::testing::ContainsRegex;
using ::testing::HasSubstr;
using ::testing::Not;

// Two delayed messages wait in a sealed segment.
class LostHeldMessageTest : public ShardHeldTest {
 protected:
  void SetUp() override {
    world.options.retention_time = absl::Minutes(1);
    Topic("later", index::TopicType::kDelay);
    world.Start();
    SendCommand command = ShardWorld::MakeSend("later", {"first", "second"}, "");
    command.type = 3;
    for (NewMessage& message : command.messages)
      message.delivery_ms = absl::ToUnixMillis(world.clock.Now() + absl::Hours(1));
    world.shard->Send(std::move(command), [](const auto& sent) { EXPECT_TRUE(sent.ok()) << sent.status(); });
    Fill(2);
  }
  // The rows by which retention finds the bodies of held messages.
  std::vector<std::pair<std::string, std::string>> BodyRows() const {
    std::vector<std::pair<std::string, std::string>> rows;
    for (const auto& row : world.kv->Contents()) {
      if (row.first.starts_with("wb")) rows.emplace_back(row);
    }
    return rows;
  }
  void RunRetention() {
    world.scheduler.RunFor(absl::Minutes(2));
    ASSERT_THAT(quiet.Text(), HasSubstr("retention_removes_segments"));
  }
};

TEST_F(LostHeldMessageTest, NothingIsReportedIfAllAreCarried) {
  RunRetention();

  EXPECT_THAT(quiet.Text(), Not(HasSubstr("held_message_lost")));
}

// Method: the row of the first message is hidden until retention has carried the second one.
TEST_F(LostHeldMessageTest, OneThatRetentionHasOverlookedIsReported) {
  const auto rows = BodyRows();
  ASSERT_EQ(rows.size(), 2u);
  index::KvBatch hide, show;
  hide.Delete(rows[0].first);
  show.Put(rows[0].first, rows[0].second);
  world.kv->Write(hide);
  ASSERT_TRUE(world.scheduler.RunUntil([&] { return BodyRows().back() != rows[1]; }, absl::Minutes(2)));
  world.kv->Write(show);

  RunRetention();

  EXPECT_THAT(quiet.Text(), ContainsRegex("held_message_lost.*\"messages\":1,"));
}

}  // namespace
}  // namespace fulmar::broker
