// An index that hides a waiting message without any error is damaged, and the shard's own counts tell.
#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/broker/testing/shard_held_testing.h"

namespace fulmar::broker {
namespace {

using ::testing::HasSubstr;

// Two delayed messages wait in a sealed segment.
class LostHeldMessageTest : public ShardHeldTest {
 protected:
  void SetUp() override {
    world.options.retention_time = absl::Minutes(1);
    Topic("later", index::TopicType::kDelay);
    world.Start();
    ASSERT_THAT(world.Drain("later", "g"), testing::IsEmpty());  // From now on, the retention waits for this group.
    SendCommand command = ShardWorld::MakeSend("later", {"first", "second"}, "");
    command.type = 3;
    int64_t due_ms = absl::ToUnixMillis(world.clock.Now() + absl::Hours(1));
    for (NewMessage& message : command.messages) message.delivery_ms = due_ms--;  // So each has a row in the lane.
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
  void ExpectBothAfterRebuild(const std::string& damage) {
    const ShardStatus status = world.Status();
    EXPECT_TRUE(status.index.damaged);
    EXPECT_THAT(std::string(status.health.message()), HasSubstr(damage));
    world.Kill();
    world.kv = std::make_unique<index::MemKv>();
    world.Start();
    world.scheduler.RunFor(absl::Hours(1));
    EXPECT_THAT(world.Drain("later", "g"), testing::UnorderedElementsAre("first", "second"));
  }
  void RunRetention() {
    world.scheduler.RunFor(absl::Minutes(2));
    ASSERT_THAT(quiet.Text(), HasSubstr("retention_removes_segments"));
  }
};

TEST_F(LostHeldMessageTest, NothingIsReportedIfAllAreCarried) {
  RunRetention();

  EXPECT_TRUE(world.Status().serving);
}

// Method: the row of the first message is hidden until retention has carried the second one.
TEST_F(LostHeldMessageTest, OneThatRetentionHasOverlookedKeepsItsSegment) {
  const auto rows = BodyRows();
  ASSERT_EQ(rows.size(), 2u);
  index::KvBatch hide, show;
  hide.Delete(rows[0].first);
  show.Put(rows[0].first, rows[0].second);
  world.kv->Write(hide);
  ASSERT_TRUE(world.scheduler.RunUntil([&] { return BodyRows().back() != rows[1]; }, absl::Minutes(2)));
  world.kv->Write(show);

  RunRetention();

  ExpectBothAfterRebuild("retention has overlooked 1 held messages");
}

TEST_F(LostHeldMessageTest, ALineOfTimersThatEndsBeforeItsCountIsDamage) {
  world.Stop();
  index::KvBatch hide;
  hide.Delete(world.kv->Scan("wt", "wu")->key());
  world.kv->Write(hide);

  ASSERT_TRUE(world.TryStart().ok());
  world.scheduler.RunFor(absl::Seconds(5));

  ExpectBothAfterRebuild("has 1 of 2 delayed messages");
}

// Method: the receive itself meets the damage, before the shard looks at it.
TEST_F(LostHeldMessageTest, AReleasedOneWhoseRowCannotBeReadIsNotSkipped) {
  world.scheduler.RunFor(absl::Hours(1));
  world.Stop();
  world.Start();
  index::KvBatch spoil;
  for (const auto row = world.kv->Scan("ws", "wt"); row->Valid(); row->Next()) spoil.Put(row->key(), "?");
  world.kv->Write(spoil);

  EXPECT_THAT(world.Drain("later", "g"), testing::IsEmpty());
  world.scheduler.RunFor(world.options.progress_flush_interval);

  EXPECT_EQ(world.counts.lost, 0U);
  ExpectBothAfterRebuild("held message");
}

TEST_F(LostHeldMessageTest, AfterDamageNothingIsDeliveredAndNoProgressIsStored) {
  world.scheduler.RunFor(absl::Hours(1));
  world.Stop();
  world.Start();
  const auto first = world.Receive("later", "g", {.max_messages = 1});
  ASSERT_THAT(first.value(), testing::SizeIs(1));

  world.kv->ReportDamage(absl::DataLossError("a block's checksum is wrong"));

  world.Ack("later", "g", first->front().receipt_handle).IgnoreError();
  EXPECT_THAT(world.Drain("later", "g"), testing::IsEmpty());
  world.scheduler.RunFor(world.options.progress_flush_interval);
  ExpectBothAfterRebuild("a block's checksum is wrong");
}

}  // namespace
}  // namespace fulmar::broker
