#ifndef FULMAR_BROKER_TESTING_SHARD_HELD_TESTING_H_
#define FULMAR_BROKER_TESTING_SHARD_HELD_TESTING_H_

#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <string>

#include "absl/strings/str_cat.h"
#include "services/broker/testing/shard_world.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::broker {

inline constexpr int kConflict = 40014, kTopicNotFound = 40402;  // codes of the protocol

// For tests of messages that wait outside of their queue, whatever for: a shard with small segments, retention, and a topic "plain" to fill them.
class ShardHeldTest : public testing::Test {
 protected:
  ShardHeldTest() : world(sim::TestSeed()) {
    world.options.log.segment_bytes = 256 << 10;
    world.options.retention_time = absl::Hours(2);
    world.options.retention_check_interval = absl::Seconds(10);
    Topic("plain", index::TopicType::kNormal);
  }
  index::TopicDefinition& Topic(const std::string& name, index::TopicType type) {
    index::TopicDefinition topic;
    topic.name = name;
    topic.topic_id = static_cast<uint32_t>(900 + world.definitions.topics.size());
    topic.version = 900;
    topic.type = type;
    topic.queues = 2;
    return world.definitions.topics[name] = topic;
  }
  void Fill(int segments) {
    const std::string body(8 << 10, 'x');
    for (int i = 0; i < segments * 32; ++i) ASSERT_TRUE(world.Send("plain", {absl::StrCat(i, body)}).ok());
  }
  // Of the index, but for how far it is.
  std::map<std::string, std::string> Contents() {
    std::map<std::string, std::string> contents = index::ComparableContents(*world.kv, world.options.index_block_offsets);
    std::erase_if(contents, ChangesAtEachStart);
    return contents;
  }
  // What the log alone makes, against what was there.
  void ExpectRebuildsAlike() {
    world.scheduler.RunFor(absl::Milliseconds(50));  // the subscription of the last receive may be on its way
    const auto before = Contents();
    world.Kill();
    world.kv = std::make_unique<index::MemKv>();
    world.Start();
    world.scheduler.RunFor(absl::Milliseconds(1));
    EXPECT_EQ(Contents(), before);
  }

  common::LogCapture quiet;
  ShardWorld world;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_TESTING_SHARD_HELD_TESTING_H_
