#include "services/broker/send/send_fences.h"

#include <cstdint>
#include <string>

#include "gtest/gtest.h"

namespace fulmar::broker {
namespace {

TEST(SendFencesTest, ItForgetsTheProducersThatWereSilentLongest) {
  SendFences fences(/*remembered=*/10);
  const auto passes = [&](uint64_t producer, uint64_t generation) {
    return fences.Pass({.topic = "t"}, {producer, generation}, /*place=*/1).ok();
  };

  for (uint64_t producer = 2; producer < 100; ++producer) ASSERT_TRUE(passes(producer, 1) && passes(1, 1));

  EXPECT_FALSE(passes(1, 0));
  EXPECT_FALSE(passes(95, 0));
  EXPECT_TRUE(passes(2, 0));
}

TEST(SendFencesTest, ANewProducerEndsTheEpochOfThoseWithItsClientIdAndOfNoOther) {
  SendFences fences;
  const auto pass = [&](const std::string& client, uint64_t producer, uint64_t epoch) {
    return fences.Pass({.client = {.client_id = client}, .topic = "t"}, {producer, 0, epoch}, /*place=*/1);
  };
  const auto named = [](const absl::Status& refusal) {
    const std::string text(refusal.message());
    return std::stoull(text.substr(text.rfind(' ')));
  };
  const uint64_t of_first = named(pass("me", 1, 0)), of_stranger = named(pass("other", 2, 0));
  ASSERT_TRUE(pass("me", 1, of_first).ok());

  const uint64_t of_second = named(pass("me", 3, 0));

  EXPECT_EQ(named(pass("me", 1, of_first)), of_second);
  EXPECT_TRUE(pass("me", 1, of_second).ok());
  EXPECT_TRUE(pass("me", 3, of_second).ok());
  EXPECT_TRUE(pass("other", 2, of_stranger).ok());
  EXPECT_NE(named(pass("me", 1, 0)), of_first);  // its first attempt may come late, too
}

}  // namespace
}  // namespace fulmar::broker
