#include <gtest/gtest.h>

#include <vector>

#include "fulmar/client/balancer.h"

namespace fulmar::client {
namespace {

using namespace std::chrono_literals;

// How many of 6,000 messages with different keys each shard gets. A share deviates by 39 or less on average.
std::vector<int> Shares(const Balancer& balancer, const std::vector<ShardLoad>& shards) {
  std::vector<int> shares(shards.size());
  for (int i = 0; i < 6000; ++i) ++shares.at(balancer({.keys = {std::to_string(i)}}, shards));
  return shares;
}

TEST(BalancerTest, WeightsDecideTheSharesAndZeroIsTheLastResort) {
  const Balancer balancer = WeightedRandom({{"a", 0}, {"b", 5}, {"z", 0}});

  const std::vector<int> shares = Shares(balancer, {{"a"}, {"b"}, {"c"}});

  EXPECT_EQ(shares[0], 0);
  EXPECT_NEAR(shares[1], 5000, 300);
  EXPECT_NEAR(Shares(balancer, {{"a"}, {"z"}})[0], 3000, 300);
}

TEST(BalancerTest, LeastActiveSharesEvenlyAmongEquals) {
  const std::vector<int> shares = Shares(LeastActive(), {{"a", 2}, {"b", 3}, {"c", 2}});

  EXPECT_EQ(shares[1], 0);
  EXPECT_NEAR(shares[0], 3000, 300);
}

TEST(BalancerTest, ShortestResponseWeighsTimeByLoadAndMeasuresWithOneMessage) {
  EXPECT_EQ(Shares(ShortestResponse(), {{"a", 3, 1ms}, {"b", 0, 5ms}})[0], 6000);
  EXPECT_EQ(Shares(ShortestResponse(), {{"a", 5, 1ms}, {"b", 0, 5ms}})[0], 0);
  EXPECT_EQ(Shares(ShortestResponse(), {{"a", 0, 1ms}, {"b", 0}})[0], 0);
  EXPECT_EQ(Shares(ShortestResponse(), {{"a", 9, 1ms}, {"b", 1}})[0], 6000);
}

// Producers of different versions must agree, so these numbers may never change.
TEST(BalancerTest, ConsistentHashStaysWhatItWas) {
  EXPECT_EQ(Shares(ConsistentHash(), {{"shard-0"}, {"shard-1"}, {"shard-2"}}), (std::vector{2002, 1957, 2041}));
}

}  // namespace
}  // namespace fulmar::client
