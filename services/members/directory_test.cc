#include "services/members/directory.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <set>
#include <string>
#include <utility>

namespace fulmar::members {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;
using testing::Pair;

// Processes by the address at which they listen. Each round, every one of them asks the others.
class DirectoryTest : public testing::Test {
 protected:
  DirectoryTest() {
    for (const auto& [id, address] : founders_) StartOffset(address, id, founders_);
    Elect(1, {1, 2, 3});
  }

  Directory& Start(const std::string& address, v1::Role role, Directory::Options options, const std::string& stored) {
    options.self.set_role(role);
    options.self.set_address(address);
    options.self.set_process(++random_);
    running_.erase(address);
    return running_.try_emplace(address, options, stored).first->second;
  }
  Directory& StartOffset(const std::string& address, uint64_t id, Addresses replicas, const std::string& stored = "") {
    Directory::Options options{.self = {}, .replicas = std::move(replicas)};
    options.self.set_log(kOffsetLog);
    options.self.set_replica(id);
    return Start(address, v1::ROLE_OFFSET, options, stored);
  }
  // Its folder has this history, and its log is not open yet.
  Directory& StartWithHistory(const std::string& address, uint64_t id, History history) {
    Directory::Options options{.self = {}, .replicas = founders_, .history = history};
    options.replicas[id] = address;
    options.self.set_log(kOffsetLog);
    options.self.set_replica(id);
    return Start(address, v1::ROLE_OFFSET, options, "");
  }
  Directory& StartBroker(std::vector<std::string> offset_endpoints, const std::string& stored = "") {
    Directory::Options options{.self = {}, .offset_endpoints = std::move(offset_endpoints), .registries = {"r:1"}};
    options.self.set_log("shard-0");
    options.self.set_replica(1);
    return Start("b:1", v1::ROLE_BROKER, options, stored);
  }
  Directory& StartRegistry(const std::string& address, const std::string& offset_endpoint) {
    return Start(address, v1::ROLE_REGISTRY, {.self = {}, .offset_endpoints = {offset_endpoint}}, "");
  }
  // Starts the offset service of another cluster.
  void StartStranger(const std::string& address, uint64_t id) {
    Directory& stranger = StartOffset(address, id, {});
    stranger.Know({.term = 99, .leader = id, .history = {.cluster = 4711, .id = 47}, .members = {id}, .voters = {id}});
  }

  void Elect(uint64_t leader, const std::set<uint64_t>& members) { Elect(leader, members, history_); }
  void Elect(uint64_t leader, const std::set<uint64_t>& members, History history) {
    ++term_;
    for (auto& [address, one] : running_) {
      if (one.card().role() == v1::ROLE_OFFSET && members.contains(one.card().replica()))
        one.Know({.term = term_, .leader = leader, .history = history, .members = members, .voters = members});
    }
  }
  void RoundOf(Directory& one) {
    Answers answers;
    for (const std::string& address : one.ToAsk()) {
      const auto other = running_.find(address);
      if (other == running_.end()) {
        answers[address] = {.silence = "refused"};
        continue;
      }
      other->second.Hear(one.card());
      answers[address] = {.card = other->second.card()};
    }
    one.Take(std::move(answers), random_ += 2);
  }
  void Settle(int rounds = 6) {
    for (int round = 0; round < rounds; ++round) {
      for (auto& [address, one] : running_) RoundOf(one);
      for (auto& [address, one] : running_) LogProposalOf(one);
    }
  }
  // A test that gives a log its history also decides when that log gets its cluster.
  void LogProposalOf(const Directory& leader) {
    const v1::Card card = leader.card();
    if (leader.ClusterToLog() == 0 || card.history() != 0) return;
    std::set<uint64_t> members;
    for (const v1::Member& member : card.members()) members.insert(member.id());
    history_ = {.cluster = leader.ClusterToLog(), .id = leader.ClusterToLog()};
    Elect(card.replica(), members);
  }
  Directory& At(const std::string& address) { return running_.at(address); }

  const Addresses founders_ = {{1, "o:1"}, {2, "o:2"}, {3, "o:3"}};
  std::map<std::string, Directory> running_;
  History history_;  // that the offset service's log has got by itself
  uint64_t random_ = 100, term_ = 0;
};

TEST_F(DirectoryTest, OneAddressIsEnoughToFindTheWholeOffsetService) {
  Directory& broker = StartBroker({"o:2"});

  Settle();

  EXPECT_THAT(broker.OffsetEndpoints(), ElementsAre("o:1", "o:2", "o:3"));
  EXPECT_EQ(broker.AnsweringOffset(), "o:1");
  EXPECT_NE(broker.cluster(), 0);
  for (const auto& [address, one] : running_) EXPECT_EQ(one.cluster(), broker.cluster()) << address;
}

TEST_F(DirectoryTest, APeerKeepsCallingALeaderThatLearnsTheClusterFirst) {
  Directory::Options options{.self = {}, .replicas = founders_, .offset_endpoints = {"o:1", "o:2", "o:3"}};
  options.self.set_log("shard-0");
  options.self.set_replica(2);
  Directory& broker = Start("b:2", v1::ROLE_BROKER, options, "");
  Elect(1, {1, 2, 3}, {.id = 7});
  Answers answers;
  for (const auto& [id, address] : founders_) answers[address].card = At(address).card();
  answers["o:1"].card->set_cluster(5);
  answers["o:3"].card->set_cluster(6);
  answers["o:3"].card->set_history(8);
  answers["o:2"].card = broker.card();
  *answers["o:2"].card->add_beside() = At("o:2").card();

  broker.Take(answers, 1);

  EXPECT_THAT(broker.OffsetEndpoints(), ElementsAre("o:1", "o:2"));
}

TEST_F(DirectoryTest, LeaderThatDiesWhileItProposesAnIdentityComesBackAsAMember) {
  RoundOf(At("o:1"));
  const std::string stored = At("o:1").Text();
  ASSERT_NE(At("o:1").ClusterToLog(), 0);
  running_.erase("o:1");
  Elect(2, {1, 2, 3});
  Settle();

  StartOffset("o:1", 1, founders_, stored).Know({.members = {1, 2, 3}, .voters = {1, 2, 3}});
  Settle();

  EXPECT_NE(At("o:1").cluster(), 0);
  EXPECT_EQ(At("o:1").cluster(), At("o:2").cluster());
}

TEST_F(DirectoryTest, ALogWithAHistoryDecidesOnTheCluster) {
  Elect(1, {1, 2, 3}, {.id = 10});
  Settle();
  const uint64_t proposed = At("o:1").ClusterToLog();
  ASSERT_NE(proposed, 0);
  for (const auto& [address, one] : running_) EXPECT_EQ(one.cluster(), 0) << address;
  EXPECT_EQ(At("o:2").ClusterToLog(), 0);

  Elect(1, {1, 2, 3}, {.cluster = proposed, .id = 10});

  for (const auto& [address, one] : running_) EXPECT_EQ(one.cluster(), proposed) << address;
  EXPECT_EQ(At("o:1").ClusterToLog(), 0);
}

TEST_F(DirectoryTest, AMigratedLogKeepsTheClusterThatAMajorityHasInItsFiles) {
  running_.erase("o:1");
  running_.erase("o:3");
  Elect(2, {1, 2, 3}, {.id = 10});
  Settle();
  EXPECT_EQ(At("o:2").ClusterToLog(), 0) << "its own file lacks the number, and it has heard nobody";

  StartOffset("o:1", 1, founders_, "cluster: 4711");
  Elect(2, {1, 2, 3}, {.id = 10});
  Settle();

  EXPECT_EQ(At("o:2").ClusterToLog(), 4711);
}

TEST_F(DirectoryTest, AStrangerGetsNoMembersAddressBeforeEitherSideKnowsItsCluster) {
  Elect(1, {1, 2, 3}, {.id = 10});
  running_.erase("o:3");
  Directory& stranger = StartWithHistory("x:3", 3, {.id = 20});

  Settle();

  EXPECT_THAT(At("o:1").replicas(), testing::Contains(Pair(3, "o:3")));
  EXPECT_THAT(stranger.OtherReplicas(), IsEmpty());
}

TEST_F(DirectoryTest, ABrokerFollowsARestoredServiceButNoCopyBesideTheOriginal) {
  Elect(1, {1, 2, 3}, {.cluster = 7, .id = 10});
  Directory& broker = StartBroker({"drill:1", "o:1"});
  Settle();
  const History child = {.cluster = 7, .id = 11, .parent = 10};
  StartWithHistory("drill:1", 1, child).Know({.term = 99, .leader = 1, .history = child, .members = {1}});
  Settle();
  EXPECT_THAT(broker.OffsetEndpoints(), ElementsAre("o:1", "o:2", "o:3"));
  EXPECT_THAT(broker.ProblemWith("drill:1"), testing::HasSubstr("another history"));

  running_.erase("drill:1");
  StartWithHistory("o:1", 1, child).Know({.term = 99, .leader = 1, .history = child, .members = {1}});
  for (const uint64_t id : {2, 3}) StartOffset(founders_.at(id), id, founders_).Know({});
  Settle();

  EXPECT_THAT(broker.OffsetEndpoints(), ElementsAre("o:1"));
  EXPECT_EQ(broker.cluster(), 7);
}

TEST_F(DirectoryTest, EverybodyFollowsAReplacementAndRemembersIt) {
  Directory& broker = StartBroker({"o:1"});
  Settle();
  running_.erase("o:1");
  StartOffset("o:4", 4, {{2, "o:2"}, {4, "o:4"}});
  Settle();
  ASSERT_THAT(broker.OffsetEndpoints(), ElementsAre("o:1", "o:2", "o:3"));

  Elect(4, {2, 3, 4});
  Settle();

  EXPECT_THAT(At("o:3").OtherReplicas(), ElementsAre("o:2", "o:4"));
  EXPECT_THAT(StartBroker({"o:1"}, broker.Text()).OffsetEndpoints(), ElementsAre("o:2", "o:3", "o:4"));
  EXPECT_THAT(StartOffset("o:3", 3, founders_, At("o:3").Text()).OtherReplicas(), ElementsAre("o:2", "o:4"));
}

TEST_F(DirectoryTest, ChangedListOrDamagedFileIsANewBeginning) {
  Directory& broker = StartBroker({"o:1"});
  Settle();

  EXPECT_THAT(StartBroker({"drill:1"}, broker.Text()).ToAsk(), ElementsAre("drill:1", "r:1"));
  EXPECT_THAT(StartOffset("o:3", 3, {{1, "d:1"}, {3, "o:3"}}, At("o:3").Text()).ToAsk(), ElementsAre("d:1"));
  EXPECT_THAT(StartBroker({"o:1"}, "offset {").OffsetEndpoints(), ElementsAre("o:1"));
}

TEST_F(DirectoryTest, CopyOfAReplicaGetsNoAddressWhileTheOriginalAnswers) {
  Settle();
  StartOffset("copy:3", 3, founders_, At("o:3").Text());

  Settle();
  EXPECT_THAT(At("o:1").replicas(), testing::Contains(Pair(3, "o:3")));

  running_.erase("o:3");
  Settle();
  EXPECT_THAT(At("o:1").replicas(), testing::Contains(Pair(3, "copy:3")));
}

TEST_F(DirectoryTest, CopyOfAReplicaIsNamedWhileItRunsButARestartedReplicaIsNot) {
  Settle();
  const Directory::OwnLog log = {.history = history_, .members = {1, 2, 3}, .voters = {1, 2, 3}};
  StartOffset("o:3", 3, founders_, At("o:3").Text()).Know(log);
  RoundOf(At("o:3"));
  EXPECT_THAT(At("o:1").CopiesOf(3), IsEmpty());

  StartOffset("copy:3", 3, founders_, At("o:3").Text()).Know(log);
  Settle();
  EXPECT_THAT(At("o:1").CopiesOf(3), ElementsAre("copy:3"));
  EXPECT_THAT(At("o:1").CopiesOf(2), IsEmpty());

  running_.erase("copy:3");
  Settle();
  EXPECT_THAT(At("o:1").CopiesOf(3), IsEmpty());
}

TEST_F(DirectoryTest, EmptyReplicaFindsTheOwnerOfItsIdAsLongAsThatAnswers) {
  Settle();
  Directory& empty = StartOffset("new:2", 2, {{1, "o:1"}, {2, "new:2"}});
  empty.Know({});

  RoundOf(empty);
  EXPECT_EQ(empty.OwnerOfId(), std::nullopt);
  Settle();
  EXPECT_EQ(empty.OwnerOfId(), "o:2");

  running_.erase("o:2");
  Settle();
  EXPECT_EQ(empty.OwnerOfId(), "");
}

TEST_F(DirectoryTest, EmptyReplicaFindsThatOwnerBeforeThatKnowsItsCluster) {
  const std::string stored = "cluster: 4711";
  Directory& empty = StartOffset("new:2", 2, {{1, "o:1"}, {2, "new:2"}}, stored);
  empty.Know({});

  for (int round = 0; round < 3; ++round) RoundOf(empty);

  ASSERT_EQ(At("o:2").cluster(), 0);
  EXPECT_EQ(empty.OwnerOfId(), "o:2");
}

TEST_F(DirectoryTest, StrangerThatCalledBeforeTheClusterHadAnIdentityIsForgotten) {
  Directory& alone = StartOffset("a:7", 7, {{2, "o:2"}, {7, "a:7"}});
  alone.Know({.term = 1, .leader = 7, .members = {7}, .voters = {7}});
  RoundOf(alone);
  RoundOf(At("o:2"));
  ASSERT_THAT(At("o:2").replicas(), testing::Contains(Pair(7, "a:7")));

  Settle();

  EXPECT_THAT(At("o:2").replicas(), testing::Not(testing::Contains(Pair(7, "a:7"))));
}

TEST_F(DirectoryTest, ServerThatHasRunAloneTakesNoIdentityFromAClusterInItsList) {
  Settle();
  Directory& alone = StartOffset("a:7", 7, {{2, "o:2"}, {3, "o:3"}, {7, "a:7"}});
  RoundOf(alone);

  alone.Know({.term = 1, .leader = 7, .members = {7}, .voters = {7}});
  Settle();

  EXPECT_NE(alone.cluster(), 0);
  EXPECT_NE(alone.cluster(), At("o:2").cluster());
}

TEST_F(DirectoryTest, StrangerAtAKnownAddressIsLeftOutAndNamed) {
  Directory& broker = StartBroker({"o:3"});
  Settle();
  const uint64_t cluster = broker.cluster();

  StartStranger("o:3", 3);
  Settle();

  EXPECT_EQ(broker.cluster(), cluster);
  EXPECT_THAT(broker.OffsetEndpoints(), ElementsAre("o:1", "o:2"));
  EXPECT_THAT(At("o:1").OtherReplicas(), ElementsAre("o:2"));
  EXPECT_THAT(broker.ProblemWith("o:3"), testing::HasSubstr("another cluster"));
  EXPECT_THAT(broker.ProblemWith("o:1"), IsEmpty());
}

TEST_F(DirectoryTest, NewIdentityIsBelievedOnlyWhereTheServiceWas) {
  Directory& broker = StartBroker({"former:1", "o:1"});
  Settle();
  const uint64_t cluster = broker.cluster();
  for (const auto& [id, address] : founders_) running_.erase(address);

  StartStranger("former:1", 1);
  Settle();
  EXPECT_EQ(broker.cluster(), cluster);

  running_.erase("former:1");
  StartStranger("o:2", 1);
  Settle();
  EXPECT_NE(broker.cluster(), cluster);
  EXPECT_THAT(broker.OffsetEndpoints(), ElementsAre("o:2"));
}

TEST_F(DirectoryTest, AWrongDiskWithoutALeaderDoesNotMakeABrokerForgetItsService) {
  Directory& broker = StartBroker({"o:2"});
  Settle();
  const uint64_t cluster = broker.cluster();
  auto away = std::exchange(running_, {});
  running_.insert(away.extract("b:1"));
  const History other = {.cluster = 7, .id = 10};
  StartWithHistory("o:2", 2, other).Know({.term = 99, .history = other, .members = {2, 9}, .voters = {2, 9}});
  Settle();

  away.erase("o:2");
  running_.erase("o:2");
  running_.merge(away);
  Settle();

  EXPECT_EQ(broker.cluster(), cluster);
  EXPECT_EQ(broker.AnsweringOffset(), "o:1");
}

TEST_F(DirectoryTest, AFollowerWhereTheServiceWasLeadsToARestoredOneElsewhere) {
  Directory& broker = StartBroker({"o:2"});
  Settle();
  for (const auto& [id, address] : founders_) running_.erase(address);
  const History restored = {.cluster = 7, .id = 11};
  StartWithHistory("o:2", 2, restored);
  StartWithHistory("new:1", 9, restored);
  Elect(9, {2, 9}, restored);

  Settle();

  EXPECT_EQ(broker.AnsweringOffset(), "new:1");
}

TEST_F(DirectoryTest, BrokerLearnsOfRegistriesAndKeepsThemWhileTheOffsetServiceIsAway) {
  Directory& broker = StartBroker({"o:1"});
  StartRegistry("r:2", "o:3");
  StartRegistry("r:3", "o:3");
  Settle(10);
  ASSERT_THAT(broker.Registries(), ElementsAre("r:1", "r:2", "r:3"));

  running_.erase("r:3");
  Settle(15);
  EXPECT_THAT(broker.Registries(), ElementsAre("r:1", "r:2"));

  for (const char* address : {"o:1", "o:2", "o:3", "r:2"}) running_.erase(address);
  Settle(15);
  EXPECT_THAT(StartBroker({"o:1"}, broker.Text()).Registries(), ElementsAre("r:1", "r:2"));
}

TEST_F(DirectoryTest, ForgottenRegistryIsLeftOutUntilItAnswers) {
  Directory& broker = StartBroker({"o:1"});
  StartRegistry("r:2", "o:3").ForgetRegistry("r:1");

  Settle(10);
  EXPECT_THAT(broker.Registries(), ElementsAre("r:2"));

  StartRegistry("r:1", "o:3");
  Settle();
  EXPECT_THAT(broker.Registries(), ElementsAre("r:1", "r:2"));
}

}  // namespace
}  // namespace fulmar::members
