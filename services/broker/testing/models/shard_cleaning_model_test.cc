// Retention, compaction and the cleaning of segments against a model that knows only what was sent and when. Topics
// with different limits share one log, which is killed, loses power or loses its index, mostly in the middle of that
// work. Other topics and groups are changed in the middle of it.
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <functional>
#include <map>
#include <random>
#include <set>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "services/broker/testing/shard_cleaning_testing.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::broker {
namespace {

class CleaningModel {
 public:
  // Changes the shard behind the model's back: before its start, and before each later one.
  using Fault = std::function<void(ShardWorld&)>;

  explicit CleaningModel(
      uint64_t seed, Fault fault = [](ShardWorld&) {})
      : world_(seed), random_(seed), fault_(std::move(fault)) {
    world_.options.retention_check_interval = absl::Seconds(2);
    world_.options.retention_time = kBrokerKeeps;
    world_.options.log.segment_bytes = kSegment;
    world_.options.log.cache_bytes = 8 << 10;
    world_.options.compaction_keys = seed % 2 == 0 ? 3 : 1000;
    topics_["plain"];
    topics_["few"].limits = {.messages = 5};
    topics_["young"].limits = {.time = absl::Seconds(70)};
    topics_["awaited"].limits = {.messages = 2, .unconsumed = absl::Hours(10)};
    topics_["keyed"].limits = topics_["ordered"].limits = {.latest_of_key = true};
    uint32_t id = 100;
    for (const auto& [name, topic] : topics_) {
      index::TopicDefinition& definition = world_.definitions.topics[name];
      definition = {.name = name, .topic_id = ++id, .version = 1, .type = index::TopicType::kMixed, .queues = 3};
      if (name == "keyed") definition.type = index::TopicType::kNormal;
      definition.retention = topic.limits;
    }
    for (int i = 0; i < kIdle; ++i) {
      const std::string name = absl::StrCat("idle-", i);
      world_.definitions.EnsureTopic({.name = name, .queues = 1}, [](const auto&) {});
      world_.definitions.EnsureGroup({.name = name}, [](const auto&) {});
    }
  }

  // The first difference; empty if there is none.
  std::string Run(int steps) {
    fault_(world_);
    world_.Start();
    for (const auto& [name, topic] : topics_) {
      Send(name);
      Consume(name, 1);
    }
    world_.scheduler.RunFor(absl::Seconds(1));
    for (int step = 1; step <= steps && problem_.empty(); ++step) {
      const std::string& name = std::next(topics_.begin(), Below(std::ssize(topics_)))->first;
      const int64_t what = Below(100);
      if (what < 75) Send(what < 20 ? "few" : name);
      if (what >= 75 && what < 83) Consume(name, 1 + static_cast<int32_t>(Below(4)));
      if (what >= 83 && what < 90) Compare(name, /*settled=*/false);
      if (what >= 90 && what < 97) RunIntoWork();
      if (what >= 94 && what < 97) Redefine();
      if (what >= 97) Crash();
      if (step % 250 == 0) Settle();
    }
    for (const auto& [name, topic] : topics_) ConsumeTheRest(name);
    return problem_;
  }
  const Counts& counts() const { return world_.counts; }

 private:
  static constexpr int64_t kSegment = 64 << 10;
  static constexpr int kIdle = 16;  // topics and groups whose definitions only the retention and Redefine() write
  static constexpr absl::Duration kBrokerKeeps = absl::Minutes(4), kLate = absl::Seconds(6);
  struct Message {
    std::string body, key;
    absl::Time sent;
    std::string place;  // queue, offset and position, as they were first seen
    bool consumed = false, gone = false;
  };
  struct ModelTopic {
    index::Retention limits;
    std::vector<Message> messages;
  };

  int64_t Below(int64_t end) { return static_cast<int64_t>(random_() % static_cast<uint64_t>(end)); }
  void Expect(bool holds, const std::string& topic, std::string_view what, std::string_view body = "") {
    if (!holds && problem_.empty()) problem_ = absl::StrCat(what, ": ", topic, " ", body.substr(0, 60));
  }
  static size_t NumberOf(const std::string& body) { return std::stoul(body.substr(body.find('-') + 1)); }

  void Send(const std::string& name) {
    std::vector<Message>& messages = topics_[name].messages;
    const int64_t key = Below(1 + Below(20));  // some are rare
    const std::string padding(static_cast<size_t>(Below(name == "few" ? 12'000 : 600)), '.');
    messages.push_back({.body = absl::StrCat(key % 4, "-", messages.size(), padding),
                        .key = absl::StrCat(key),
                        .sent = world_.clock.Now()});
    const Message& message = messages.back();
    SendCommand command =
        name == "ordered" ? ShardWorld::MakeFifo(name, {message.body}) : ShardWorld::MakeSend(name, {message.body}, "");
    const bool delayed = name == "plain" && Below(3) == 0;
    if (delayed) {
      command.type = 3;
      command.messages.front().delivery_ms = absl::ToUnixMillis(message.sent) + 5;
    }
    Expect(SendWithKeys(world_, std::move(command), {message.key}).ok(), name, "refused", message.body);
    if (delayed) world_.scheduler.RunFor(absl::Milliseconds(100));
  }

  bool Consume(const std::string& name, int32_t count) {
    const auto received = world_.Receive(name, "g", {.max_messages = count});
    if (!received.ok()) return false;
    ModelTopic& topic = topics_[name];
    for (const Delivered& delivered : *received) {
      const size_t number = NumberOf(ShardWorld::Body(delivered));
      Message& message = topic.messages.at(number);
      Expect(!message.gone && message.body == ShardWorld::Body(delivered), name, "delivered, but removed",
             message.body);
      for (size_t i = 0; name == "ordered" && i < number; ++i) {
        const Message& earlier = topic.messages[i];
        Expect(earlier.consumed || earlier.body[0] != message.body[0] || !MustStay(topic, i), name, "overtaken",
               earlier.body);
      }
      message.consumed |= world_.Ack(name, "g", delivered.receipt_handle).ok();
    }
    return true;
  }

  void ConsumeTheRest(const std::string& name) {
    while (Consume(name, 32)) {
    }
    const ModelTopic& topic = topics_[name];
    for (size_t i = 0; i < topic.messages.size(); ++i)
      Expect(topic.messages[i].consumed || !MustStay(topic, i), name, "never delivered", topic.messages[i].body);
  }

  static bool IsReplaced(const ModelTopic& topic, size_t i) {
    return std::any_of(topic.messages.begin() + static_cast<ptrdiff_t>(i) + 1, topic.messages.end(),
                       [&](const Message& later) { return later.key == topic.messages[i].key; });
  }
  bool MustStay(const ModelTopic& topic, size_t i) const {
    const index::Retention& limits = topic.limits;
    if (limits.latest_of_key) return !IsReplaced(topic, i);
    if (limits.unconsumed > absl::ZeroDuration()) return !topic.messages[i].consumed;
    if (limits.messages > 0 && i + limits.messages < topic.messages.size()) return false;
    if (limits == index::Retention() && !topic.messages[i].consumed) return true;
    const absl::Duration age = world_.clock.Now() - topic.messages[i].sent + absl::Milliseconds(1);
    return age < (limits.time > absl::ZeroDuration() ? limits.time : kBrokerKeeps);
  }
  // When the shard has had time. The broker's own limit waits for the last message of a segment.
  bool MustBeGone(const ModelTopic& topic, size_t i) const {
    const index::Retention& limits = topic.limits;
    if (limits.latest_of_key) return IsReplaced(topic, i);
    if (limits.messages > 0)
      return limits.unconsumed == absl::ZeroDuration() && i + limits.messages < topic.messages.size();
    return world_.clock.Now() - topic.messages[i].sent >
           (limits.time > absl::ZeroDuration() ? limits.time + kLate : 2 * kBrokerKeeps);
  }

  // Returns the bytes that the topic has.
  int64_t Compare(const std::string& name, bool settled) {
    ModelTopic& topic = topics_[name];
    const absl::StatusOr<std::vector<Delivered>> all = PullAll(world_, name);
    Expect(all.ok(), name, "unreadable", all.status().message());
    std::set<size_t> present;
    int64_t bytes = 0;
    for (const Delivered& found : all.value_or(std::vector<Delivered>())) {
      const std::string body = ShardWorld::Body(found),
                        place = absl::StrCat(found.queue, "/", found.offset, "/", found.position.value);
      Message& message = topic.messages.at(NumberOf(body));
      Expect(present.insert(NumberOf(body)).second && !message.gone, name, "came back", body);
      if (message.place.empty()) message.place = place;
      Expect(message.body == body && message.place == place, name, "changed", body);
      bytes += static_cast<int64_t>(found.record.size());
    }
    for (size_t i = 0; i < topic.messages.size(); ++i) {
      Message& message = topic.messages[i];
      if (std::exchange(message.gone, !present.contains(i))) continue;
      Expect(!message.gone || !MustStay(topic, i), name, "lost", message.body);
      Expect(message.gone || !settled || !MustBeGone(topic, i), name, "not removed", message.body);
    }
    return bytes;
  }

  // Until the shard has carried or compacted something, and a few tasks further.
  void RunIntoWork() {
    const bool copies = Below(3) > 0;
    const auto work = [&] { return world_.counts.carried_bytes + (copies ? 0 : world_.counts.compacted); };
    const uint64_t before = work();
    int64_t more = Below(200);
    world_.scheduler.RunUntil([&] { return work() > before && --more < 0; }, absl::Seconds(5));
  }

  // Changes each idle topic and group once, some tasks after the other, so that one change is mostly under way.
  void Redefine() {
    FakeDefinitionStore& store = world_.definitions;
    for (int i = 0; i < kIdle; ++i) {
      const std::string name = absl::StrCat("idle-", i);
      store.UpdateTopic(store.topics.at(name), [](const auto&) {});
      store.UpdateGroup(store.groups.at(name), [](const auto&) {});
      int64_t tasks = Below(30);
      world_.scheduler.RunUntil([&] { return --tasks < 0; }, absl::Milliseconds(10));
    }
    world_.scheduler.RunFor(absl::Milliseconds(100));
    const std::string stale = StaleDefinition(world_);
    Expect(stale.empty(), stale, "a change was undone");
  }

  void Crash() {
    RunIntoWork();
    const int64_t how = Below(3);
    how == 0 ? world_.LosePower() : world_.Kill();
    if (how == 1) world_.kv = std::make_unique<index::MemKv>();
    fault_(world_);
    world_.Start();
  }

  void Settle() {
    world_.scheduler.RunFor(absl::Seconds(31));                                // what a crash left out is visible again
    for (const char* const name : {"keyed", "ordered"}) ConsumeTheRest(name);  // messages in work are not compacted
    ConsumeTheRest("plain");  // nor does the broker remove awaited ones
    world_.scheduler.RunFor(absl::Seconds(20));
    int64_t alive = 0;
    for (const auto& [name, topic] : topics_) alive += Compare(name, /*settled=*/true);
    Expect(LogBytes(world_) <= 2 * alive + 2 * kSegment, "all", "space not freed",
           absl::StrCat(LogBytes(world_), " for ", alive));
    world_.Stop();
    ASSERT_TRUE(world_.kv->Flush().ok());
    world_.Start();
    const auto before = QueueRows();
    world_.Kill();
    world_.kv = std::make_unique<index::MemKv>();
    world_.Start();
    const auto after = QueueRows();
    const auto [was, is] = std::mismatch(before.begin(), before.end(), after.begin(), after.end());
    Expect(was == before.end() && is == after.end(), "all", "a new index differs",
           was == before.end() ? "" : absl::BytesToHexString(was->first));
  }
  std::map<std::string, std::string> QueueRows() {
    std::map<std::string, std::string> rows = index::ComparableContents(*world_.kv, world_.options.index_block_offsets);
    std::erase_if(
        rows, [](const auto& row) { return std::string_view("qocr").find(row.first[0]) == std::string_view::npos; });
    return rows;
  }

  common::LogCapture quiet_;
  ShardWorld world_;
  std::mt19937_64 random_;
  Fault fault_;
  std::map<std::string, ModelTopic> topics_;
  std::string problem_;
};

TEST(ShardCleaningModelTest, EachTopicHasExactlyWhatItsLimitsSay) {
  const char* const runs = std::getenv("FULMAR_CLEANING_RUNS");
  for (uint64_t run = 0; run < (runs != nullptr ? std::stoul(runs) : 4); ++run) {
    CleaningModel model(sim::TestSeed() + run);
    ASSERT_EQ(model.Run(1000), "") << "FULMAR_SEED=" << sim::TestSeed() + run;
    EXPECT_GT(model.counts().carried_bytes, 100'000u);
    EXPECT_GT(model.counts().compacted, 100u);
  }
}

TEST(ShardCleaningModelTest, PlantedFaultsAreFound) {
  const auto limits = [](const char* topic, index::Retention wrong) {
    return [=](ShardWorld& world) { world.definitions.topics[topic].retention = wrong; };
  };
  const auto forgets_copies = [](ShardWorld& world) {
    index::KvBatch batch;
    batch.DeleteRange("r", "s");
    world.kv->Write(batch);
  };
  const std::vector<std::pair<CleaningModel::Fault, std::string>> faults = {
      {limits("few", {.messages = 4}), "lost: few"},
      {limits("few", {.messages = 6}), "not removed: few"},
      {limits("young", {.time = absl::Seconds(60)}), "lost: young"},
      {limits("awaited", {.messages = 2}), "lost: awaited"},
      {limits("keyed", {}), "not removed: keyed"},
      {limits("keyed", {.time = absl::Minutes(2), .latest_of_key = true}), "keyed"},
      {limits("plain", {.latest_of_key = true}), "lost: plain"},
      {[](ShardWorld& world) { world.options.log.segment_bytes = 4 << 20; }, "space not freed"},
      {forgets_copies, ":"},
  };
  for (const auto& [fault, expected] : faults) {
    const std::string found = CleaningModel(1, fault).Run(1000);
    EXPECT_NE(found.find(expected), std::string::npos) << "expected '" << expected << "', found '" << found << "'";
  }
}

}  // namespace
}  // namespace fulmar::broker
