// The key of a fair topic gets into the index on every way into a queue, and keeps its name.
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/broker/api/inspector.h"
#include "services/broker/send/placement.h"
#include "services/broker/state/fair_key.h"
#include "services/broker/testing/shard_held_testing.h"
#include "services/common/encoding/wire_writer.h"

namespace fulmar::broker {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

class FairKeysTest : public ShardHeldTest {
 protected:
  FairKeysTest() {
    index::TopicDefinition& topic = Topic("t", index::TopicType::kMixed);
    topic.queues = 1;
    topic.fair_key = "tenant";
    world.definitions.SetVersion(topic.version);
    world.definitions.groups["fair"] = {.name = "fair", .version = 1, .order = index::DeliveryOrder::kFair};
  }

  // An empty tenant stands for a message without the property.
  SendCommand SendOf(const std::vector<std::string>& tenants, const std::string& message_group = "") {
    std::vector<std::string> bodies(tenants.size());
    for (std::string& body : bodies) body = absl::StrCat("m", ++sent_);
    SendCommand command = ShardWorld::MakeSend("t", bodies, "");
    std::string system;
    wire::Writer(system).BytesIfSet(kMessageGroupField, message_group);
    if (!message_group.empty()) command.type = sent_as::kFifo;
    for (size_t i = 0; i < tenants.size(); ++i) {
      NewMessage& message = command.messages[i];
      const std::string user = ShardWorld::UserProperty("region", "north") +
                               (tenants[i].empty() ? "" : ShardWorld::UserProperty("tenant", tenants[i]));
      MessageView view = ParseMessageRecord(message.record).value();
      view.type = command.type;
      view.system = system;
      view.user = user;
      view.group_hash = message.group_hash = MessageGroupHash(message_group);
      message.record = EncodeMessageRecord(view);
    }
    return command;
  }
  std::vector<SendOutcome> Send(SendCommand command) {
    return world
        .Ask<std::vector<SendOutcome>>([&](auto done) { world.shard->Send(std::move(command), std::move(done)); })
        .value();
  }
  void SetFairKey(const std::string& name) {
    index::TopicDefinition topic = world.definitions.topics.at("t");
    topic.fair_key = name;
    world.definitions.UpdateTopic(topic, [](const auto&) {});
    world.scheduler.RunFor(absl::Seconds(1));
  }
  std::vector<uint64_t> IndexedKeys() {
    const index::QueueId queue{world.definitions.topics.at("t").topic_id, 0};
    std::vector<uint64_t> keys;
    for (const index::QueueEntry& entry : index::QueueIndex(*world.kv).Read(queue, 0, INT64_MAX, 1000).value())
      keys.push_back(entry.fair_key());
    return keys;
  }
  std::vector<KeyBacklog> BusiestKeys(const std::string& group) {
    const auto ask = [&](auto done) {
      world.shard->Inspect([group, done = std::move(done)](const absl::StatusOr<Inspector*>& inspector) mutable {
        inspector.value()->BusiestKeys(group, std::move(done));
      });
    };
    return world.Ask<std::vector<KeyBacklog>>(ask).value();
  }

 private:
  int sent_ = 0;
};

TEST_F(FairKeysTest, BatchesTimersAndTransactionsAreIndexedAlikeAfterARestartAndARebuild) {
  world.definitions.topics["t"].dedup_window = absl::Minutes(10);
  world.Start();
  Send(SendOf({"a", "b", ""}));
  SendCommand with_repeat = SendOf({"c"});  // A batch with a repeat is stored one by one.
  with_repeat.messages.push_back(with_repeat.messages.front());
  Send(std::move(with_repeat));
  SendCommand delayed = SendOf({"timer"}), half = SendOf({"half"});
  delayed.type = sent_as::kDelay;
  delayed.messages[0].delivery_ms = absl::ToUnixMillis(world.clock.Now() + absl::Minutes(1));
  half.type = sent_as::kTransaction;
  Send(std::move(delayed));
  const EndTransactionCommand commit{
      .topic = "t", .transaction_id = Send(std::move(half))[0].transaction_id, .resolution = Resolution::kCommit};

  world.Kill();
  world.Start();
  ASSERT_TRUE(world.Do([&](auto done) { world.shard->EndTransaction(commit, std::move(done)); }).ok());
  world.scheduler.RunFor(absl::Minutes(2));

  EXPECT_THAT(IndexedKeys(), ElementsAre(FairKeyHash("a"), FairKeyHash("b"), FairKeyHash(""), FairKeyHash("c"),
                                         FairKeyHash("half"), FairKeyHash("timer")));
  ExpectRebuildsAlike();
}

TEST_F(FairKeysTest, AMessageKeepsItsKeyAndThatItsNameWhenTheSettingChanges) {
  world.Start();
  Send(SendOf({"a", "a", "a", "a"}));
  SetFairKey("region");
  Send(SendOf({"a", "b", "c"}));
  SetFairKey("");
  Send(SendOf({"a", "b"}, "order-1"));
  Send(SendOf({"a"}));

  ExpectRebuildsAlike();

  const uint64_t a = FairKeyHash("a"), north = FairKeyHash("north"), order = MessageGroupHash("order-1");
  EXPECT_THAT(IndexedKeys(), ElementsAre(a, a, a, a, north, north, north, order, order, 0));
  ASSERT_TRUE(world.Receive("t", "fair", {.max_messages = 1}).ok());
  std::vector<std::pair<std::string, int64_t>> shown;
  for (const KeyBacklog& key : BusiestKeys("fair")) shown.emplace_back(key.key, key.waiting + key.at_work);
  EXPECT_EQ(shown, (decltype(shown){{"a", 4}, {"north", 3}, {"order-1", 2}, {"", 1}}));
}

TEST_F(FairKeysTest, MessagesThatCameWhileNobodyAskedCountForTheirKeys) {
  world.Start();
  Send(SendOf({"busy"}));
  ASSERT_TRUE(world.Receive("t", "fair").ok());

  for (int i = 0; i < 50; ++i) Send(SendOf(std::vector<std::string>(100, "busy")));
  Send(SendOf({"quiet"}));

  EXPECT_THAT(BusiestKeys("fair"), ElementsAre(KeyBacklog{"t", "busy", 5000, 1}, KeyBacklog{"t", "quiet", 1, 0}));
}

TEST_F(FairKeysTest, AnOrderedGroupOfTheSameTopicGoesByMessageGroupsAlone) {
  world.Start();
  Send(SendOf({"a", "b"}, "order-1"));
  Send(SendOf({"a"}, "order-2"));
  Send(SendOf({"a", "a"}));

  std::vector<std::string> at_once;
  for (int i = 0; i < 5; ++i) {
    for (const Delivered& one : world.Receive("t", "g", {.max_messages = 1}).value_or(std::vector<Delivered>()))
      at_once.push_back(ShardWorld::Body(one));
  }

  EXPECT_THAT(at_once, ::testing::UnorderedElementsAre("m1", "m3", "m4", "m5"));
  EXPECT_THAT(BusiestKeys("g"), IsEmpty());
}

TEST_F(FairKeysTest, ATopicWithoutAFairKeyStoresNothingMore) {
  world.definitions.topics["t"].fair_key.clear();
  world.Start();
  SendCommand command = SendOf({"a"});
  const size_t bytes = command.messages[0].record.size();

  Send(std::move(command));

  EXPECT_EQ(world.Receive("t", "g").value().at(0).record.size(), bytes);
  EXPECT_THAT(IndexedKeys(), ElementsAre(0));
}

}  // namespace
}  // namespace fulmar::broker
