// No message group ends on an older message: whatever a listener finishes, all later messages of its message group are
// finished afterwards. That must hold through crashes and resets, although listeners go on working meanwhile.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/broker/queue/late_listeners.h"
#include "services/broker/state/batch_handle.h"
#include "services/broker/testing/shard_world.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::broker {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

void DefineOrders(ShardWorld& world, int32_t queues) {
  world.options.log.tick_interval = absl::Minutes(10);  // a single voter needs no ticks
  world.definitions.topics["orders"] = {
      .name = "orders", .topic_id = 900, .version = 900, .type = index::TopicType::kFifo, .queues = queues};
  world.definitions.groups["g"] = {.name = "g", .version = 1, .retry = {.max_attempts = 1000}};
}

absl::Status SendOrders(ShardWorld& world, const std::vector<std::string>& bodies) {
  const auto send = [&](auto done) { world.shard->Send(ShardWorld::MakeFifo("orders", bodies), done); };
  return world.Ask<std::vector<SendOutcome>>(send).status();
}

// ---- single cases

class LastMessageTest : public testing::Test {
 protected:
  LastMessageTest() : world(sim::TestSeed()) {
    DefineOrders(world, 1);
    Start();
    EXPECT_TRUE(SendOrders(world, {"a-1", "a-2", "a-3"}).ok());
  }

  void Start() {
    world.Start();
    world.shard->ClientStream({.client_id = "consumer"}, +1);
  }
  void Crash() {
    world.Kill();
    Start();
  }
  void LetProgressBeWritten() { world.scheduler.RunFor(absl::Milliseconds(200)); }
  absl::Status Reset(OffsetPolicy policy) {
    return world.Do([&](auto done) { world.shard->ResetGroupOffset("g", "orders", {.policy = policy}, done); });
  }
  std::vector<Delivered> Push() {
    const ReceiveCommand command{.auto_renew = true, .attempt_id = absl::StrCat(++receives)};
    return world.Receive("orders", "g", command).value_or(std::vector<Delivered>());
  }
  // Returns the handle of the one message that is due, which must be `body`.
  std::string Get(const std::string& body) {
    const std::vector<Delivered> got = Push();
    EXPECT_EQ(got.size(), 1U) << body;
    if (got.empty()) return "";
    EXPECT_EQ(ShardWorld::Body(got.front()), body);
    return got.front().receipt_handle;
  }
  // Returns the handle of the next message, whose listener is still at work when its invisible time has ended.
  std::string GetAndOverrun() {
    const auto got = world.Receive("orders", "g", {.max_messages = 1, .invisible_duration = absl::Seconds(10)});
    world.scheduler.RunFor(absl::Seconds(11));
    return got.value().front().receipt_handle;
  }
  bool Ack(const std::string& handle) { return world.Ack("orders", "g", handle).ok(); }
  std::vector<std::string> Rest() { return world.Drain("orders", "g"); }

  common::LogCapture quiet;
  ShardWorld world;
  int receives = 0;
};

TEST_F(LastMessageTest, AMessageComesAgainAfterTheOneWhoseAcknowledgementACrashHasUndone) {
  ASSERT_TRUE(Ack(Get("a-1")));
  const std::string second = Get("a-2");
  Crash();

  EXPECT_TRUE(Ack(second));

  EXPECT_THAT(Rest(), ElementsAre("a-1", "a-2", "a-3"));
}

TEST_F(LastMessageTest, AnOldAcknowledgementDoesNotCountOnceAnEarlierMessageHasComeAgain) {
  ASSERT_TRUE(Ack(Get("a-1")));
  const std::string second = Get("a-2");
  Crash();
  ASSERT_TRUE(Ack(Get("a-1")));

  EXPECT_FALSE(Ack(second));

  EXPECT_THAT(Rest(), ElementsAre("a-2", "a-3"));
}

// The next leader would otherwise renew the message for hours, for a consumer that has long forgotten it.
TEST_F(LastMessageTest, NoCrashUndoesTheOutcomeOfALongWork) {
  const auto work_long = [&](const std::string& body) {
    std::string handle = Get(body);
    EXPECT_THAT(Push(), IsEmpty());  // which proves that the answer has arrived
    world.scheduler.RunFor(absl::Seconds(5));
    return handle;
  };
  const auto crash_and_wait = [&] {
    Crash();
    world.scheduler.RunFor(absl::Seconds(30));
  };
  const ClientRef client{.client_id = "consumer"};

  ASSERT_TRUE(Ack(work_long("a-1")));
  crash_and_wait();

  const ChangeInvisibleCommand fail{
      .client = client, .topic = "orders", .group = "g", .receipt_handle = work_long("a-2")};
  ASSERT_TRUE(world.Ask<std::string>([&](auto done) { world.shard->ChangeInvisible(fail, done); }).ok());
  crash_and_wait();

  const DeadLetterCommand give_up{
      .client = client, .topic = "orders", .group = "g", .receipt_handle = work_long("a-2")};
  ASSERT_TRUE(world.Do([&](auto done) { world.shard->ForwardToDeadLetter(give_up, done); }).ok());
  crash_and_wait();

  EXPECT_THAT(Rest(), ElementsAre("a-3"));
}

TEST_F(LastMessageTest, AMessageThatOnlyWaitsInTheBufferOfAFastConsumerIsAcknowledgedWithoutAWrite) {
  index::GroupDefinition group = world.definitions.groups["g"];
  group.max_per_member = 100;
  world.definitions.SetVersion(1000);
  world.definitions.UpdateGroup(group, [](const auto&) {});
  world.scheduler.RunUntilIdle();
  const std::string fast = Get("a-1");
  std::vector<std::string> buffered;
  for (int i = 0; i < 40; ++i) {
    const std::string body = absl::StrCat("b", i, "-1");
    ASSERT_TRUE(SendOrders(world, {body}).ok());
    buffered.push_back(Get(body));
  }
  ASSERT_THAT(Push(), IsEmpty());
  world.scheduler.RunFor(absl::Milliseconds(10));
  ASSERT_TRUE(Ack(fast));
  world.scheduler.RunFor(absl::Seconds(5));

  ASSERT_TRUE(Ack(buffered.front()));
  Crash();

  world.scheduler.RunFor(absl::Seconds(30));
  EXPECT_THAT(Rest(), testing::Contains("b0-1"));
}

TEST_F(LastMessageTest, AcknowledgementsThatAreRepeatedAfterACrashMakeNothingComeAgain) {
  const std::string first = Get("a-1");
  ASSERT_TRUE(Ack(first));
  LetProgressBeWritten();
  const std::string second = Get("a-2");
  Crash();
  ASSERT_TRUE(Ack(second));
  ASSERT_THAT(Rest(), ElementsAre("a-3"));

  EXPECT_FALSE(Ack(second));
  EXPECT_FALSE(Ack(first));

  EXPECT_THAT(Rest(), IsEmpty());
}

TEST_F(LastMessageTest, AListenerThatOutlastsACrashIsFollowedByTheLaterMessages) {
  const std::string slow = Get("a-1");
  Crash();
  ASSERT_THAT(Rest(), ElementsAre("a-1", "a-2", "a-3"));

  EXPECT_FALSE(Ack(slow));

  EXPECT_THAT(Rest(), ElementsAre("a-2", "a-3"));
}

TEST_F(LastMessageTest, AListenerThatOutlastsItsInvisibleTimeIsFollowedByTheLaterMessagesOnceForEachDelivery) {
  const std::string slow = GetAndOverrun();
  const std::string slower = GetAndOverrun();
  const std::string quick = Get("a-1");
  ASSERT_TRUE(Ack(quick));
  ASSERT_THAT(Rest(), ElementsAre("a-2", "a-3"));

  EXPECT_FALSE(Ack(quick));
  EXPECT_THAT(Rest(), IsEmpty()) << "the repeat of an acknowledgement that has counted is not late";
  for (const std::string& handle : {slow, slower}) {
    EXPECT_FALSE(Ack(handle));
    EXPECT_THAT(Rest(), ElementsAre("a-2", "a-3"));
    EXPECT_FALSE(Ack(handle));
    EXPECT_THAT(Rest(), IsEmpty());
  }
}

TEST_F(LastMessageTest, ALateListenerThatAsksForMoreTimeIsFollowedWhenItHasFinished) {
  const std::string slow = GetAndOverrun();
  ASSERT_THAT(Rest(), ElementsAre("a-1", "a-2", "a-3"));
  EXPECT_FALSE(world.Change("orders", "g", slow, absl::Minutes(1)).ok());
  EXPECT_THAT(Rest(), IsEmpty());

  EXPECT_FALSE(Ack(slow));
  Crash();

  EXPECT_THAT(Rest(), ElementsAre("a-2", "a-3"));
}

TEST_F(LastMessageTest, AListenerWhoseMessageHasBecomeADeadLetterIsFollowedByTheLaterMessages) {
  world.definitions.SetVersion(1000);
  world.definitions.UpdateGroup({.name = "g", .retry = {.max_attempts = 1}}, [](const auto&) {});
  LetProgressBeWritten();
  const std::string slow = GetAndOverrun();
  ASSERT_THAT(Rest(), ElementsAre("a-2", "a-3"));

  EXPECT_FALSE(Ack(slow));

  EXPECT_THAT(Rest(), ElementsAre("a-2", "a-3"));
}

TEST(LateListenersTest, AnAcknowledgementCountsAsLateWhereListenersWereForgotten) {
  LateListeners late;
  for (int64_t offset = 0; std::cmp_less_equal(offset, LateListeners::kMostMessages); ++offset)
    late.NoteOvertaken(2 * offset);

  EXPECT_TRUE(late.NoteAcknowledgement(0, 7));
  EXPECT_FALSE(late.NoteAcknowledgement(1, 7));
  EXPECT_TRUE(late.NoteAcknowledgement(2, 7));
  EXPECT_FALSE(late.NoteAcknowledgement(2, 7));
}

TEST_F(LastMessageTest, AListenerThatOutlastsAResetIsFollowedByTheLaterMessagesAlsoUnderTheNextLeader) {
  const std::string slow = Get("a-1");
  ASSERT_TRUE(Reset(OffsetPolicy::kBeginning).ok());
  ASSERT_THAT(Rest(), ElementsAre("a-1", "a-2", "a-3"));
  LetProgressBeWritten();
  Crash();

  EXPECT_FALSE(Ack(slow));
  Crash();

  EXPECT_THAT(Rest(), ElementsAre("a-2", "a-3"));
}

TEST_F(LastMessageTest, AMessageThatIsOutWhenALateListenerReportsComesAgainWhenItsOwnListenerHasFinished) {
  const std::string slow = Get("a-1");
  ASSERT_TRUE(Reset(OffsetPolicy::kBeginning).ok());
  ASSERT_TRUE(Ack(Get("a-1")));
  const std::string second = Get("a-2");

  EXPECT_FALSE(Ack(slow));

  EXPECT_THAT(Push(), IsEmpty());
  EXPECT_FALSE(Ack(second));
  const std::vector<Delivered> again = Push();
  ASSERT_EQ(again.size(), 1U);
  EXPECT_EQ(ShardWorld::Body(again.front()), "a-2");
  EXPECT_EQ(again.front().attempt, 1);
}

TEST_F(LastMessageTest, AMessageThatIsBeingReadWhenALateListenerReportsWaitsForItsTurn) {
  const std::string slow = Get("a-1");
  ASSERT_TRUE(Reset(OffsetPolicy::kBeginning).ok());
  ASSERT_TRUE(Ack(Get("a-1")));
  const std::string second = Get("a-2");
  ASSERT_TRUE(Ack(second));
  LetProgressBeWritten();
  Crash();      // Bodies now come from the disk.
  Ack(second);  // The progress is loaded.

  const ReceiveCommand command{.client = {.client_id = "consumer"},
                               .topic = "orders",
                               .group = "g",
                               .auto_renew = true,
                               .wait = absl::Seconds(1)};
  const absl::StatusOr<std::vector<Delivered>> got = world.Ask<std::vector<Delivered>>([&](auto done) {
    world.shard->Receive(command, done);
    world.shard->Ack({command.client, "orders", "g", {{slow, ""}}}, [](const auto&) {});
  });

  ASSERT_EQ(got.value().size(), 1U);
  EXPECT_EQ(ShardWorld::Body(got->front()), "a-2");
}

TEST_F(LastMessageTest, ALateListenerBringsNothingBackThatAResetHasSkipped) {
  const std::string slow = Get("a-1");
  ASSERT_TRUE(Reset(OffsetPolicy::kEnd).ok());
  ASSERT_TRUE(SendOrders(world, {"a-4"}).ok());
  ASSERT_THAT(Rest(), ElementsAre("a-4"));
  LetProgressBeWritten();
  Crash();

  EXPECT_FALSE(Ack(slow));

  EXPECT_THAT(Rest(), ElementsAre("a-4"));
}

TEST_F(LastMessageTest, AResetThatSkipsNothingDoesNotHideALateListener) {
  const std::string slow = Get("a-1");
  Crash();
  ASSERT_THAT(Rest(), ElementsAre("a-1", "a-2", "a-3"));
  ASSERT_TRUE(Reset(OffsetPolicy::kEnd).ok());

  EXPECT_FALSE(Ack(slow));

  EXPECT_THAT(Rest(), ElementsAre("a-2", "a-3"));
}

TEST_F(LastMessageTest, NothingComesAgainBeforeAResetIsDurable) {
  ASSERT_THAT(Rest(), ElementsAre("a-1", "a-2", "a-3"));
  bool is_answered = false;
  world.shard->ResetGroupOffset("g", "orders", {}, [&](const absl::Status&) { is_answered = true; });
  world.scheduler.RunUntilIdle();

  EXPECT_THAT(Push(), IsEmpty());

  ASSERT_TRUE(world.scheduler.RunUntil([&] { return is_answered; }, absl::Seconds(1)));
  EXPECT_THAT(Rest(), ElementsAre("a-1", "a-2", "a-3"));
}

// ---- seeded runs

// Members of all kinds whose listeners take their time. They know nothing of crashes and resets, and repeat a call
// until it is answered.
class ListenersRun {
 public:
  explicit ListenersRun(uint64_t seed) : random_(seed), world_(seed) {
    DefineOrders(world_, 1 + static_cast<int32_t>(Below(2)));
    for (uint64_t i = 1 + Below(3); i > 0; --i)
      members_.push_back({.name = absl::StrCat("member-", i), .kind = static_cast<Kind>(Below(3))});
    Start();
    for (const Member& member : members_) Receive(member);
  }
  ~ListenersRun() { Kill(); }

  void Step() {
    const uint64_t choice = Below(10);
    if (choice < 5) {
      std::vector<std::string> bodies;
      for (uint64_t i = 1 + Below(6); i > 0; --i) {
        const std::string group = absl::StrCat("k", Below(4));
        bodies.push_back(absl::StrCat(group, "-", sent_[group].size()));
        sent_[group].push_back(bodies.back());
      }
      ASSERT_TRUE(SendOrders(world_, bodies).ok());
    } else if (choice < 7) {
      Kill();
      world_.scheduler.RunFor(absl::Milliseconds(Below(300)));
      Start();
    } else if (choice < 8) {  // the next crash may come before its answer
      const ResetOffset reset{.policy = OffsetPolicy::kTime,
                              .time = world_.clock.Now() - absl::Seconds(Below(20)),
                              .check = [](int64_t, int64_t skipped) {
                                return skipped == 0 ? absl::OkStatus() : absl::AbortedError("it would skip");
                              }};
      world_.shard->ResetGroupOffset("g", "orders", reset, [](const absl::Status&) {});
    }
    world_.scheduler.RunFor(absl::Milliseconds(Below(4) == 0 ? Below(20'000) : Below(120)));
  }

  // The judge knows only what was sent, and what listeners have finished.
  void Judge() {
    bool is_quiet = false;
    for (int i = 0; i < 200 && !is_quiet; ++i) {
      world_.scheduler.RunFor(absl::Seconds(5));
      is_quiet = Lag() == 0 && busy_ == 0;
    }
    ASSERT_TRUE(is_quiet) << "the group has stalled";
    for (const auto& [group, bodies] : sent_) {
      const std::vector<std::string>& finished = finished_[group];
      std::map<std::string, size_t> last;
      for (size_t i = 0; i < finished.size(); ++i) last[finished[i]] = i + 1;
      size_t previous = 0;
      for (const std::string& body : bodies) {
        ASSERT_GT(last[body], previous) << body << " did not follow its predecessor: " << absl::StrJoin(finished, " ");
        previous = last[body];
      }
    }
  }

 private:
  enum class Kind { kPush, kSimple, kStream };
  struct Member {
    std::string name;
    Kind kind;
  };
  using Answer = std::shared_ptr<const std::vector<Delivered>>;
  // A call gets a function, which it runs when it is answered. That returns false if the answer was lost in a crash.
  using Arrives = std::function<bool()>;
  using Call = std::function<void(Arrives)>;

  uint64_t Below(uint64_t bound) { return random_.Next() % bound; }

  void Start() {
    world_.Start();
    is_up_ = true;
    for (const Member& member : members_) world_.shard->ClientStream({.client_id = member.name}, +1);
    for (auto& [number, call] : std::exchange(open_calls_, {})) Make(std::move(call));
  }
  void Kill() {
    is_up_ = false;
    world_.Kill();
  }
  void Make(Call call) {
    const uint64_t number = ++calls_;
    open_calls_[number] = call;
    if (is_up_) call([this, number] { return is_up_ && open_calls_.erase(number) > 0; });
  }
  int64_t Lag() {
    int64_t lag = 0;
    const GroupState group = world_.Group("g").value();
    for (const auto& queue : group.queues) lag += queue.lag;
    return lag;
  }

  void Receive(const Member& member) {
    const ReceiveCommand command{.client = {.client_id = member.name},
                                 .max_messages = 1 + static_cast<int32_t>(Below(6)),
                                 .auto_renew = member.kind != Kind::kSimple,
                                 .wait = absl::Seconds(20),
                                 .attempt_id = member.kind == Kind::kPush ? absl::StrCat(calls_) : "",
                                 .stream = member.kind == Kind::kStream ? calls_ + 1 : 0};
    Make([this, &member, command](const Arrives& arrives) {
      world_.shard->Receive(world_.MakeReceive("orders", "g", command),
                            [this, &member, arrives](absl::StatusOr<std::vector<Delivered>> got) {
                              if (!arrives()) return;
                              if (!got.ok() || member.kind != Kind::kSimple) Receive(member);
                              if (!got.ok()) return;
                              ++busy_;
                              Listen(member, std::make_shared<std::vector<Delivered>>(*std::move(got)), 0);
                            });
    });
  }

  // The messages of one answer are processed one after the other, as Java's push consumer does it.
  void Listen(const Member& member, const Answer& answer, uint32_t index) {
    if (index == answer->size()) {
      --busy_;
      if (member.kind == Kind::kSimple) Receive(member);
      return;
    }
    listeners_.After(absl::Milliseconds(Below(6) == 0 ? Below(3000) : Below(30)), [this, &member, answer, index] {
      const std::string body = ShardWorld::Body((*answer)[index]);
      finished_[body.substr(0, body.find('-'))].push_back(body);
      Make([this, &member, answer, index](const Arrives& arrives) {
        Acknowledge(member, *answer, index, [this, &member, answer, index, arrives] {
          if (arrives()) Listen(member, answer, index + 1);
        });
      });
    });
  }

  void Acknowledge(const Member& member, const std::vector<Delivered>& answer, uint32_t index,
                   const std::function<void()>& then) {
    const ClientRef client{.client_id = member.name};
    const Delivered& message = answer[index];
    if (member.kind != Kind::kStream) {
      world_.shard->Ack({.client = client, .topic = "orders", .group = "g", .entries = {{message.receipt_handle, ""}}},
                        [then](const auto&) { then(); });
      return;
    }
    const HandleRun run{
        .queue = message.queue, .offset = message.offset, .attempt = message.attempt, .serial = message.serial};
    world_.shard->Settle({.stream = {.client = client, .topic = "orders", .group = "g", .auto_renew = true},
                          .handle = EncodeBatchHandle(*answer.front().source, {run})},
                         [then](const auto&) { then(); });
  }

  sim::SeededRandom random_;
  ShardWorld world_;
  sim::SimExecutor listeners_{world_.scheduler, "listeners"};
  std::vector<Member> members_;
  bool is_up_ = false;
  uint64_t calls_ = 0;
  std::map<uint64_t, Call> open_calls_;
  int busy_ = 0;                                                     // answers that are being worked on
  std::map<std::string, std::vector<std::string>> sent_, finished_;  // by message group
};

// Replay: FULMAR_SEED=<seed>.
TEST(LastMessageSeededTest, EveryMessageFollowsItsPredecessorThroughCrashesAndResets) {
  const uint64_t seed = sim::TestSeed();
  SCOPED_TRACE(absl::StrCat("FULMAR_SEED=", seed));
  common::LogCapture quiet;
  for (uint64_t run = 0; run < 20 && !HasFailure(); ++run) {
    SCOPED_TRACE(absl::StrCat("run ", run));
    ListenersRun listeners(seed + run);
    for (int step = 0; step < 25; ++step) listeners.Step();
    listeners.Judge();
  }
}

}  // namespace
}  // namespace fulmar::broker
