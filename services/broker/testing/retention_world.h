#ifndef FULMAR_BROKER_TESTING_RETENTION_WORLD_H_
#define FULMAR_BROKER_TESTING_RETENTION_WORLD_H_

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdint>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/broker/testing/shard_cleaning_testing.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::broker {

// A shard with small segments and a short retention. Nobody reads its topic "noise", which fills the segments.
class RetentionWorld : public testing::Test, public ShardWorld {
 protected:
  static constexpr int64_t kSegment = 64 << 10, kMessage = 4 << 10;
  static constexpr absl::Duration kRetention = absl::Seconds(30);

  RetentionWorld() : ShardWorld(sim::TestSeed()) {
    options.retention_check_interval = absl::Seconds(1);
    options.retention_time = kRetention;
    options.log.segment_bytes = kSegment;
    definitions.topics["orders"] = {.name = "orders", .topic_id = 7, .version = 1, .queues = 2};
    definitions.topics["noise"] = {.name = "noise", .topic_id = 8, .version = 1, .queues = 1};
  }

  // The group's consumer asks once, gets nothing, and stays away.
  void Subscribe(const std::string& group, const std::string& topic = "orders") {
    ASSERT_THAT(Drain(topic, group), testing::IsEmpty());
  }
  void Unsubscribe(const std::string& group) {
    index::SubscriptionDefinition removed = *definitions.subscriptions.Find({group, 7});
    removed.removed = true;
    definitions.PutSubscription(removed, [](const auto&) {});
    scheduler.RunFor(absl::Seconds(3));
  }
  void SendLarge(const std::string& topic, int count) {
    for (int i = 0; i < count; ++i) ASSERT_EQ(Send(topic, {std::string(kMessage, 'x')}).status(), absl::OkStatus());
  }
  // Fills some segments, and waits until they are beyond the retention.
  void Outlast(int segments = 12) {
    SendLarge("noise", 16 * segments);
    scheduler.RunFor(2 * kRetention);
  }
  int64_t Stored(const std::string& topic = "orders") { return std::ssize(PullAll(*this, topic).value()); }
  std::vector<std::string> Overdue() {
    std::vector<std::string> lines;
    for (const OverdueBacklog& backlog : Status().overdue_backlogs)
      lines.push_back(absl::StrCat(backlog.group, " ", backlog.topic, " ", backlog.messages));
    return lines;
  }

  common::LogCapture quiet;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_TESTING_RETENTION_WORLD_H_
