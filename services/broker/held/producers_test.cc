#include "services/broker/held/producers.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/broker/api/shard.h"
#include "services/broker/state/message_record.h"

namespace fulmar::broker {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

class ProducersTest : public testing::Test {
 protected:
  static constexpr auto kNamedIt = Producers::Because::kNamedIt, kSentHalf = Producers::Because::kSentHalf;
  uint64_t Client(const std::string& id, int streams = 1) {
    const uint64_t number = clients.Touch({.client_id = id}, 0);
    for (int i = 0; i < streams; ++i) clients.Stream({.client_id = id}, +1, 0);
    return number;
  }
  std::vector<std::string> Reachable(const std::string& topic) {
    std::vector<std::string> ids;
    for (const Producers::Producer& one : producers.Reachable(topic)) ids.push_back(one.client_id);
    return ids;
  }
  ClientTable clients{ClientTable::Limits()};
  Producers producers{clients};
};

TEST_F(ProducersTest, OnlyThoseOfTheTopicWithAStreamAreReachable) {
  producers.Add(Client("a"), "t", kNamedIt);
  producers.Add(Client("b"), "u", kNamedIt);
  producers.Add(Client("no stream", 0), "t", kNamedIt);

  EXPECT_THAT(Reachable("t"), ElementsAre("a"));
  EXPECT_THAT(Reachable("v"), IsEmpty());
  clients.Stream({.client_id = "no stream"}, +1, 0);
  EXPECT_THAT(Reachable("t"), ElementsAre("a", "no stream"));
}

TEST_F(ProducersTest, WhoSentAHalfMessageStaysASenderWhateverItNames) {
  const uint64_t a = Client("a");
  producers.Add(a, "t", kNamedIt);
  EXPECT_EQ(producers.Reachable("t").at(0).why, kNamedIt);
  producers.Add(a, "t", kSentHalf);
  producers.Add(a, "t", kNamedIt);
  EXPECT_EQ(producers.Reachable("t").at(0).why, kSentHalf);
}

TEST_F(ProducersTest, AGoneClientIsForgottenWithAllItsTopics) {
  const uint64_t a = Client("a");
  producers.Add(a, "t", kNamedIt);
  producers.Add(a, "u", kNamedIt);
  producers.Add(Client("b"), "t", kNamedIt);
  producers.Remove({a, 12345});
  EXPECT_THAT(Reachable("t"), ElementsAre("b"));
  EXPECT_THAT(Reachable("u"), IsEmpty());
  EXPECT_EQ(producers.topics(), 1u);
}

TEST_F(ProducersTest, ASenderIsKnownByTheHashOfItsIdWhileItHasAStream) {
  const uint64_t a = Client("a", 0);
  EXPECT_FALSE(producers.AddSender(ClientHash("a"), "t"));
  EXPECT_FALSE(producers.AddSender(ClientHash("b"), "t"));
  EXPECT_EQ(producers.topics(), 0u);

  clients.Stream({.client_id = "a"}, +1, 0);
  EXPECT_TRUE(producers.AddSender(ClientHash("a"), "t"));
  EXPECT_THAT(Reachable("t"), ElementsAre("a"));

  clients.Remove(clients.Find({.client_id = "a"}));
  producers.Remove({a});
  EXPECT_FALSE(producers.AddSender(ClientHash("a"), "t"));
}

TEST_F(ProducersTest, NeitherATopicNorAClientGrowsWithoutBound) {
  const uint64_t one = Client("one");
  for (size_t i = 0; i < 3 * Producers::kMaxTopicsOfClient; ++i) producers.Add(one, absl::StrCat("t", i), kNamedIt);
  EXPECT_EQ(producers.topics(), Producers::kMaxTopicsOfClient);

  std::vector<uint64_t> all;
  for (size_t i = 0; i < 3 * Producers::kMaxOfTopic; ++i) producers.Add(all.emplace_back(Client(absl::StrCat("c", i))), "full", kNamedIt);
  EXPECT_EQ(Reachable("full").size(), Producers::kMaxOfTopic);
  EXPECT_EQ(Reachable("full").front(), absl::StrCat("c", 2 * Producers::kMaxOfTopic));

  all.push_back(one);
  producers.Remove(all);
  EXPECT_EQ(producers.topics(), 0u);
}

TEST_F(ProducersTest, TheTopicsOfAClientCountInTheMemoryForClients) {
  const uint64_t a = Client("a"), b = Client("b");
  const size_t before = clients.bytes();
  producers.Add(a, "t", kNamedIt);
  const size_t one = clients.bytes() - before;
  EXPECT_GT(one, 0u);
  for (size_t i = 0; i < 3 * Producers::kMaxTopicsOfClient; ++i) producers.Add(b, absl::StrCat("t", 100 + i), kNamedIt);
  EXPECT_LT(clients.bytes() - before, 2 * one * Producers::kMaxTopicsOfClient);

  clients.Remove(clients.Find({.client_id = "b"}));
  producers.Remove({b});
  EXPECT_LE(clients.bytes(), before);
}

}  // namespace
}  // namespace fulmar::broker
