#include "services/mirror/topic_copy.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/classic/wire/properties.h"
#include "services/classic/wire/stored_message.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/seeded_random.h"
#include "services/common/sim/sim_clock.h"
#include "services/common/sim/sim_files.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::mirror {
namespace {

// Both clusters in memory. A message is known by its time, which no other one has.
class Clusters final : public Source, public Target {
 public:
  struct Message {
    int64_t time = 0;
    std::string key;
    std::optional<Origin> origin = {};
  };
  struct Queue {
    std::vector<Message> messages;
    int64_t min = 0;
  };

  // A group in a queue of Fulmar.
  struct Progress {
    bool has_place = false;
    std::set<int64_t> done = {};
    int64_t acknowledged = 0;

    void Acknowledge(int64_t offset) { acknowledged += done.insert(offset).second ? 1 : 0; }
    void GoBackTo(int64_t offset) { done.erase(done.lower_bound(offset), done.end()); }
    int64_t cursor() const {
      int64_t offset = 0;
      while (done.contains(offset)) ++offset;
      return offset;
    }
  };

  explicit Clusters(uint64_t seed) : files(seed), random_(seed) {
    for (const char* broker : {"a", "b"}) {
      for (int32_t id = 0; id < 2; ++id) plan.queues.insert({"t", broker, id});
    }
    FULMAR_CHECK(files.MakeDirs("/mirror/moved").ok());
    Restart();
  }
  uint64_t Below(uint64_t end) { return random_.Next() % end; }
  const SourceQueue& Nth(uint64_t number) const {
    return *std::next(plan.queues.begin(), static_cast<int64_t>(number % 4));
  }
  void Send(uint64_t count, bool with_keys) {
    for (uint64_t i = 0; i < count; ++i) {
      const uint64_t key = Below(12);
      source[Nth(key)].messages.push_back({++now, with_keys ? absl::StrCat("k", key) : ""});
    }
  }
  void Restart(int64_t from_ms = 0) {
    copy = std::make_unique<TopicCopy>(TopicCopy::Options{"t", "/mirror/t", "/mirror/moved", from_ms},
                                       TopicCopy::Env{*this, *this, files, clock});
  }
  TopicProgress CatchUp() {
    failing = false;
    ++plan.survey;
    for (int turn = 0; turn < 1000 && !copy->Turn(plan).complete;) ++turn;
    clock.Advance(absl::Minutes(1));
    ++plan.survey;
    return copy->Turn(plan);
  }
  void SendToFulmar(int32_t queue) { target[queue].push_back({++now, ""}); }
  // Returns what the group has got.
  std::multiset<int64_t> ConsumeInFulmar(const std::string& group) {
    const std::multiset<int64_t> got = LeftFor(group);
    for (const auto& [id, queue] : target) {
      Progress& its = progress[{group, id}];
      its.has_place = true;
      for (int64_t offset = 0; offset < std::ssize(queue); ++offset) its.Acknowledge(offset);
    }
    return got;
  }
  void ConsumeUntil(int64_t time, const std::string& group = "g") {
    for (const auto& [name, queue] : source)
      plan.positions[group][name] = std::count_if(queue.messages.begin(), queue.messages.end(),
                                                  [&](const Message& one) { return one.time <= time; });
  }
  // What the group would get in Fulmar; for one without positions, everything.
  std::multiset<int64_t> LeftFor(const std::string& group) {
    std::multiset<int64_t> times;
    for (const auto& [id, queue] : target) {
      const std::set<int64_t>& done = progress[{group, id}].done;
      for (size_t at = 0; at < queue.size(); ++at) {
        if (!done.contains(static_cast<int64_t>(at))) times.insert(queue[at].time);
      }
    }
    return times;
  }

  absl::StatusOr<Pulled> Pull(const SourceQueue& name, int64_t offset) override {
    FULMAR_RETURN_IF_ERROR(Call());
    if (name.broker == away) return absl::UnavailableError("it is away");
    const Queue& queue = source[name];
    Pulled pulled{.messages = {},
                  .next = std::max(offset, queue.min),
                  .min = queue.min,
                  .end = std::ssize(queue.messages),
                  .connection = connection};
    if (offset > pulled.end) pulled.next = queue.min;  // as RocketMQ 4.9 does
    if (pulled.next != offset) return pulled;
    for (uint64_t left = 1 + Below(8); left > 0 && pulled.next < pulled.end; --left, ++pulled.next) {
      const Message& message = queue.messages[static_cast<size_t>(pulled.next)];
      std::string properties;
      classic::AppendProperty(properties, classic::property::kMessageGroup, message.key);
      classic::AppendStoredMessage(
          {.offset = pulled.next, .store_ms = message.time, .body = "x", .topic = "t", .properties = properties},
          pulled.messages);
    }
    return pulled;
  }
  absl::StatusOr<int64_t> OffsetNear(const SourceQueue&, int64_t) override { return 0; }

  absl::StatusOr<Range> RangeFrom(const SourceQueue& name, int64_t offset) override {
    return Range{offset, std::ssize(source[name].messages)};
  }

  absl::StatusOr<std::vector<TargetQueue>> Open(const std::string& topic, const TopicPlan&) override {
    return Find(topic);
  }
  absl::StatusOr<std::vector<TargetQueue>> Find(const std::string& topic) override {
    std::vector<TargetQueue> all(static_cast<size_t>(queues), {topic, "s"});
    for (int32_t id = 0; id < queues; ++id) all[static_cast<size_t>(id)].id = id;
    return all;
  }
  absl::Status Store(const TargetQueue&, std::string messages) override {
    for (std::string_view bytes = messages; !bytes.empty();) {
      FULMAR_RETURN_IF_ERROR(Call());
      const classic::StoredMessage message = *classic::TakeStoredMessage(bytes);
      const auto properties = classic::ParseProperties(message.properties);
      const std::string key(FindProperty(properties, classic::property::kMessageGroup));
      target[key.empty() ? message.queue : key.back() % queues].push_back(
          {message.store_ms, key, Origin::Parse(FindProperty(properties, classic::property::kMirrored))});
    }
    return Call();
  }
  absl::StatusOr<int64_t> End(const TargetQueue& queue) override {
    FULMAR_RETURN_IF_ERROR(Call());
    return std::ssize(target[queue.id]);
  }
  absl::StatusOr<TargetMark> MarkAt(const TargetQueue& queue, int64_t offset) override {
    FULMAR_RETURN_IF_ERROR(Call());
    if (offset < 0 || offset >= std::ssize(target[queue.id])) return TargetMark();
    return TargetMark{.offset = offset, .store_ms = target[queue.id][static_cast<size_t>(offset)].time};
  }
  absl::StatusOr<Page> Origins(const TargetQueue& queue, int64_t offset) override {
    FULMAR_RETURN_IF_ERROR(Call());
    Page page{.messages = {}, .next = offset};
    for (; page.next < std::min(offset + 16, std::ssize(target[queue.id])); ++page.next)
      page.messages.emplace_back(
          page.next, forgets_origins ? std::nullopt : target[queue.id][static_cast<size_t>(page.next)].origin);
    return page;
  }
  absl::StatusOr<GroupPlace> EndConsumed(const std::string& group, const TargetQueue& queue,
                                         const Consumed& consumed) override {
    FULMAR_RETURN_IF_ERROR(Call());
    Progress& its = progress[{group, queue.id}];
    const bool has_members = with_members.contains(group) && !hides_consumers;
    const bool moves =
        !has_members && consumed.done == std::ssize(its.done) && (consumed.cursor || !consumed.ranges.empty());
    if (moves) {
      its.has_place = true;
      for (int64_t offset = 0; offset < consumed.cursor.value_or(0); ++offset) its.Acknowledge(offset);
      for (auto [offset, end] : consumed.ranges) {
        for (; offset < end && takes_ranges; ++offset) its.Acknowledge(offset);
      }
    }
    FULMAR_RETURN_IF_ERROR(Call());
    return GroupPlace{.cursor = its.has_place ? std::optional(its.cursor()) : std::nullopt,
                      .end = std::ssize(target[queue.id]),
                      .done = std::ssize(its.done),
                      .acknowledged = hides_consumers ? 0 : its.acknowledged,
                      .has_members = has_members,
                      .was_moved = moves};
  }

  sim::SimFiles files;
  sim::SimClock clock;
  TopicPlan plan;
  std::map<SourceQueue, Queue> source;
  std::map<int32_t, std::vector<Message>> target;
  std::map<std::pair<std::string, int32_t>, Progress> progress;
  std::set<std::string> with_members;
  std::unique_ptr<TopicCopy> copy;
  int64_t now = 0;
  int32_t queues = 4;
  uint64_t connection = 1;
  std::string away;
  bool failing = false, forgets_origins = false, hides_consumers = false, takes_ranges = true;

 private:
  absl::Status Call() {
    clock.Advance(absl::Milliseconds(20));
    return failing && Below(40) == 0 ? absl::UnavailableError("no answer") : absl::OkStatus();
  }
  sim::SeededRandom random_;
};

std::multiset<int64_t> Times(int64_t first, int64_t last) {
  std::multiset<int64_t> times;
  for (int64_t time = first; time <= last; ++time) times.insert(time);
  return times;
}

// Calls fail before and after their effect, the mirror is killed and loses its folder, and the source loses its newest
// messages. Returns what is wrong in the end.
std::string Storm(Clusters& world) {
  world.queues = static_cast<int32_t>(1 + world.Below(4));
  world.failing = true;
  for (int step = 0; step < 60; ++step) {
    world.Send(world.Below(12), /*with_keys=*/world.Below(2) == 0);
    world.ConsumeUntil(world.now / 2);
    world.copy->Turn(world.plan);
    if (world.Below(5) == 0) world.Restart();
    if (world.Below(30) == 0) world.files.Remove("/mirror/t").IgnoreError();
    if (world.Below(8) > 0) continue;
    std::vector<Clusters::Message>& messages = world.source[world.Nth(world.Below(4))].messages;
    for (uint64_t lost = world.Below(6); lost > 0 && !messages.empty() && messages.back().time > world.now / 2; --lost)
      messages.pop_back();
    ++world.connection;
  }
  if (!world.CatchUp().complete) return "it does not catch up";
  const std::multiset<int64_t> all = world.LeftFor("new"), left = world.LeftFor("g");
  for (const auto& [name, queue] : world.source) {
    for (const Clusters::Message& message : queue.messages) {
      if (all.count(message.time) != 1)
        return absl::StrCat("message ", message.time, " is there ", all.count(message.time), " times");
      if (message.time > world.now / 2 && !left.contains(message.time))
        return absl::StrCat("the group skips message ", message.time);
    }
  }
  std::map<std::pair<SourceQueue, std::string>, int64_t> newest;
  for (const auto& [id, queue] : world.target) {
    for (const Clusters::Message& message : queue) {
      if (std::exchange(newest[{message.origin->queue, message.key}], message.time) > message.time)
        return absl::StrCat("message ", message.time, " was overtaken");
    }
  }
  return "";
}

// Three groups move at any time. Meanwhile, messages are sent to both sides, groups are reset on both, calls fail, and
// the mirror is killed.
class MovingGroups {
 public:
  explicit MovingGroups(Clusters& world) : world_(world) {
    world.queues = static_cast<int32_t>(1 + world.Below(4));
    world.takes_ranges = world.Below(3) > 0;
  }

  // Returns what is wrong.
  std::string Run() {
    for (int step = 0; step < 120 && wrong_.empty(); ++step) Step(groups_[world_.Below(groups_.size())]);
    for (Group& group : groups_) {
      if (!group.has_moved) Consume(group, /*most=*/world_.now);
      if (!group.has_moved) Switch(group);
      world_.CatchUp();
      group.got.merge(world_.ConsumeInFulmar(group.name));
      for (int64_t time = 1; time <= world_.now; ++time) {
        if (!group.got.contains(time)) wrong_ = absl::StrCat(group.name, " misses message ", time);
      }
    }
    return wrong_;
  }

 private:
  struct Group {
    std::string name;
    bool has_moved = false;
    std::multiset<int64_t> got = {};
  };

  void Step(Group& group) {
    world_.Send(world_.Below(8), /*with_keys=*/world_.Below(2) == 0);
    if (world_.Below(4) == 0)
      world_.SendToFulmar(static_cast<int32_t>(world_.Below(static_cast<uint64_t>(world_.queues))));
    const uint64_t event = world_.Below(16);
    if (group.has_moved) {
      if (event < 6) group.got.merge(world_.ConsumeInFulmar(group.name));
      if (event == 6) world_.ConsumeUntil(world_.now, group.name);  // Somebody skips its backlog in RocketMQ.
    } else if (event == 0) {
      for (auto& [queue, position] : world_.plan.positions[group.name]) position /= 2;
    } else if (event == 1) {
      Clusters::Progress& progress = world_.progress[{group.name, 0}];
      progress.GoBackTo(progress.cursor() / 2);
    } else if (event == 2) {
      Switch(group);
    } else {
      Consume(group, /*most=*/12);
    }
    world_.failing = true;
    ++world_.plan.survey;
    world_.copy->Turn(world_.plan);
    if (world_.Below(6) == 0) world_.Restart();
  }

  // In RocketMQ, with its own speed in each queue.
  void Consume(Group& group, int64_t most) {
    for (const SourceQueue& name : world_.plan.queues) {
      const std::vector<Clusters::Message>& messages = world_.source[name].messages;
      int64_t& position = world_.plan.positions[group.name][name];
      const int64_t count = most == world_.now ? most : static_cast<int64_t>(world_.Below(static_cast<uint64_t>(most)));
      for (const int64_t end = std::min(position + count, std::ssize(messages)); position < end; ++position)
        group.got.insert(messages[static_cast<size_t>(position)].time);
    }
  }

  void Switch(Group& group) {
    Consume(group, /*most=*/1);  // It has positions from now on.
    const GroupProgress status = world_.CatchUp().groups.at(group.name);
    if (status.has_moved) wrong_ = absl::StrCat(group.name, " counts as moved too early");
    if (status.ahead > 0) return;  // The status says no.
    const std::multiset<int64_t> left = world_.LeftFor(group.name);
    int64_t repeats = 0;
    for (const auto& [name, position] : world_.plan.positions[group.name]) {
      const std::vector<Clusters::Message>& messages = world_.source[name].messages;
      for (size_t at = 0; at < messages.size(); ++at) {
        const bool is_consumed = std::cmp_less(at, position), comes = left.contains(messages[at].time);
        repeats += is_consumed && comes ? 1 : 0;
        if (!is_consumed && !comes)
          wrong_ = absl::StrCat(group.name, " misses message ", messages[at].time, " at its switch");
      }
    }
    if (repeats > status.repeats + status.replayed)
      wrong_ = absl::StrCat(group.name, " gets ", repeats, " again, and not ", status.repeats + status.replayed);
    // Its consumers run for a moment, in which the mirror sees them.
    world_.with_members.insert(group.name);
    world_.CatchUp();
    world_.with_members.erase(group.name);
    group.has_moved = true;
  }

  Clusters& world_;
  std::vector<Group> groups_ = {{"a"}, {"b"}, {"c"}};
  std::string wrong_;
};

class TopicCopyTest : public testing::Test {
 protected:
  common::LogCapture quiet;
  Clusters world{sim::TestSeed()};
};

TEST_F(TopicCopyTest, EveryMessageIsCopiedOnceAndInOrderWhateverFails) {
  for (uint64_t seed = sim::TestSeed(); seed < sim::TestSeed() + 40; ++seed) {
    Clusters stormy(seed);
    ASSERT_EQ(Storm(stormy), "") << "FULMAR_SEED=" << seed;
  }
}

TEST_F(TopicCopyTest, TheStormFindsAMirrorThatDoesNotKnowItsCopies) {
  world.forgets_origins = true;

  EXPECT_THAT(Storm(world), testing::HasSubstr(" times"));
}

TEST_F(TopicCopyTest, AGroupGetsExactlyTheRestWhereQueuesFlowTogether) {
  for (int i = 0; i < 500; ++i) world.Send(1, /*with_keys=*/i % 2 == 0);
  world.ConsumeUntil(321);

  world.CatchUp();

  EXPECT_EQ(world.LeftFor("g"), Times(322, 500));
}

TEST_F(TopicCopyTest, GroupsThatMoveOneAtATimeMissNothingAndRepeatOnlyWhatWasAnnounced) {
  for (uint64_t seed = sim::TestSeed(); seed < sim::TestSeed() + 40; ++seed) {
    Clusters moving(seed);
    ASSERT_EQ(MovingGroups(moving).Run(), "") << "FULMAR_SEED=" << seed;
  }
}

TEST_F(TopicCopyTest, TheMovesFindAMirrorThatDoesNotSeeWhoHasMoved) {
  std::string found;
  for (uint64_t seed = sim::TestSeed(); seed < sim::TestSeed() + 100 && found.empty(); ++seed) {
    Clusters moving(seed);
    moving.hides_consumers = true;
    found = MovingGroups(moving).Run();
  }

  EXPECT_THAT(found, testing::HasSubstr("misses message"));
}

TEST_F(TopicCopyTest, AGroupKeepsWhatWasSentToFulmarAndPassesTheCopiesAfterIt) {
  world.queues = 1;
  world.Send(3, false);
  world.CatchUp();
  world.SendToFulmar(0);
  world.Send(3000, false);
  world.ConsumeUntil(3004);

  const GroupProgress group = world.CatchUp().groups.at("g");

  EXPECT_EQ(world.LeftFor("g"), Times(4, 4));
  EXPECT_EQ(std::pair(group.direct, group.repeats), std::pair(int64_t{1}, int64_t{0}));
}

TEST_F(TopicCopyTest, CountsTheCopiesThatFulmarLeavesOpen) {
  world.queues = 1;
  world.takes_ranges = false;
  world.SendToFulmar(0);
  world.Send(40, false);
  world.ConsumeUntil(31);

  EXPECT_EQ(world.CatchUp().groups.at("g").repeats, 30);
}

TEST_F(TopicCopyTest, AGroupThatWasSetBackInRocketMqIsAheadUntilItCatchesUpOrIsSetBackInFulmarToo) {
  world.queues = 1;
  world.Send(40, false);
  world.ConsumeUntil(30);
  world.CatchUp();

  world.ConsumeUntil(10);
  EXPECT_EQ(world.CatchUp().groups.at("g").ahead, 20);
  world.ConsumeUntil(25);
  EXPECT_EQ(world.CatchUp().groups.at("g").ahead, 5);
  world.progress[{"g", 0}].GoBackTo(25);
  EXPECT_EQ(world.CatchUp().groups.at("g").ahead, 0);
}

TEST_F(TopicCopyTest, ASkipInRocketMqLeavesAGroupThatHasMovedUntilItsFileIsDeleted) {
  world.Send(20, false);
  world.ConsumeUntil(10);
  world.CatchUp();
  world.ConsumeInFulmar("g");
  world.Restart();
  world.Send(10, false);
  world.ConsumeUntil(30);

  const GroupProgress group = world.CatchUp().groups.at("g");
  EXPECT_TRUE(group.has_moved);
  EXPECT_EQ(group.repeats, 10);
  EXPECT_EQ(world.LeftFor("g"), Times(21, 30));

  ASSERT_TRUE(world.files.Remove("/mirror/moved/" + FileNameOf("g")).ok());
  EXPECT_FALSE(world.CatchUp().groups.at("g").has_moved);
  EXPECT_THAT(world.LeftFor("g"), testing::IsEmpty());
}

TEST_F(TopicCopyTest, AMirrorWithoutItsFolderSeesThatAGroupIsFurtherInFulmar) {
  world.Send(20, false);
  world.ConsumeUntil(10, "moved");
  world.ConsumeUntil(10, "other");
  world.CatchUp();
  world.ConsumeInFulmar("moved");
  ASSERT_TRUE(world.files.Remove("/mirror/t").ok());
  world.Restart();

  const TopicProgress progress = world.CatchUp();

  EXPECT_TRUE(progress.groups.at("moved").has_moved);
  EXPECT_FALSE(progress.groups.at("other").has_moved);
}

TEST_F(TopicCopyTest, SaysWhatAGroupLacksFromBeforeTheChosenTime) {
  world.Send(100, false);
  world.ConsumeUntil(50);
  world.Restart(/*from_ms=*/61);

  EXPECT_EQ(world.CatchUp().left_out.at("g"), 10);
  EXPECT_EQ(world.LeftFor("new"), Times(61, 100));
}

TEST_F(TopicCopyTest, CountsWhatTheSourceDeletedBeforeItWasCopied) {
  world.CatchUp();
  world.Send(400, false);
  world.source[world.Nth(0)].min = 7;
  world.Restart();

  EXPECT_EQ(world.CatchUp().missed, 7);
  EXPECT_EQ(world.LeftFor("new").size(), 393);
}

TEST_F(TopicCopyTest, ABrokerThatIsAwayHoldsUpNoOtherAndNothingCountsAsComplete) {
  world.Send(40, false);
  world.away = "a";

  const TopicProgress progress = world.CatchUp();

  EXPECT_FALSE(progress.complete || progress.problem.ok());
  EXPECT_EQ(world.LeftFor("new").size(),
            world.source[world.Nth(2)].messages.size() + world.source[world.Nth(3)].messages.size());
}

TEST_F(TopicCopyTest, RefusesToGoOnAtATargetThatLacksTheCopies) {
  world.Send(40, false);
  world.CatchUp();
  world.target.clear();
  world.Restart();

  EXPECT_THAT(world.copy->Turn(world.plan).problem.ToString(), testing::HasSubstr("delete /mirror/t"));
}

TEST_F(TopicCopyTest, CopiesAgainWhatTheTargetLostSinceTheCheckpoint) {
  world.queues = 1;
  world.Send(10, false);
  world.CatchUp();
  world.Send(5, false);
  world.copy->Turn(world.plan);
  world.target[0].resize(12);
  while (world.now < 20) world.target[0].push_back({++world.now, ""});

  EXPECT_TRUE(world.CatchUp().complete);
  EXPECT_EQ(world.LeftFor("new"), Times(1, 20));
}

TEST_F(TopicCopyTest, AResetHoldsUntilTheGroupConsumesInRocketMq) {
  world.queues = 1;
  world.Send(40, false);
  world.ConsumeUntil(20);
  world.CatchUp();
  world.progress[{"g", 0}].GoBackTo(3);
  world.Restart();

  world.CatchUp();
  EXPECT_EQ(world.LeftFor("g"), Times(4, 40));

  world.ConsumeUntil(30);
  world.CatchUp();
  EXPECT_EQ(world.LeftFor("g"), Times(31, 40));
}

TEST_F(TopicCopyTest, AnOldPositionSkipsNothingOfATopicThatWasMadeAnew) {
  world.Send(40, false);
  world.ConsumeUntil(40);
  world.CatchUp();
  world.source.clear();
  world.Send(400, false);

  world.CatchUp();

  EXPECT_EQ(world.LeftFor("g"), Times(41, 440));
}

TEST_F(TopicCopyTest, AnOldPositionSkipsNothingWhenTheQueueLosesItsEndAgain) {
  std::vector<Clusters::Message>& messages = world.source[world.Nth(0)].messages;
  const auto lose_and_send = [&](size_t kept, size_t end) {
    messages.resize(kept);
    while (messages.size() < end) messages.push_back({++world.now, ""});
    ++world.connection;
    world.CatchUp();
    world.Restart();
  };
  lose_and_send(0, 6);
  world.ConsumeUntil(6);
  world.CatchUp();
  lose_and_send(/*kept=*/4, /*end=*/12);  // 7 to 14

  lose_and_send(/*kept=*/10, /*end=*/12);  // 15 and 16

  EXPECT_EQ(world.LeftFor("g"), Times(7, 16));
}

TEST_F(TopicCopyTest, RefusesToSkipTheOlderMessagesOfAnotherSource) {
  world.now = 1000;
  world.Send(400, false);
  world.CatchUp();
  for (const uint64_t messages : {20U, 900U}) {
    world.source.clear();
    world.now = 0;
    world.Send(messages, false);
    world.Restart();

    EXPECT_THAT(world.copy->Turn(world.plan).problem.ToString(), testing::HasSubstr("another cluster"));
  }
}

}  // namespace
}  // namespace fulmar::mirror
