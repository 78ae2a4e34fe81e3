#include "services/gateway/link/message_runs.h"

#include <string>
#include <vector>

#include "gtest/gtest.h"

namespace fulmar::gateway {
namespace {

std::string Framed(const std::vector<std::string>& messages) {
  std::string bytes;
  for (const std::string& message : messages) bytes += PrefixOf(message.size()) + message;
  return bytes;
}

TEST(MessageRunsTest, MessagesComeOutWholeHoweverTheyAreCut) {
  const std::vector<std::string> sent = {"", "a", std::string(300, 'b'), "", "", "cd", ""};
  const std::string bytes = Framed(sent);
  for (size_t step = 1; step <= bytes.size(); ++step) {
    MessageRuns runs;

    for (size_t at = 0; at < bytes.size(); at += step) ASSERT_TRUE(runs.Add(bytes.substr(at, step)));

    std::vector<std::string> got;
    while (const auto message = runs.Next()) got.emplace_back(message->view());
    ASSERT_EQ(got, sent) << step;
    EXPECT_FALSE(runs.is_inside_message());
  }
}

TEST(MessageRunsTest, MessagesThatComeTogetherAreOneRunWithoutTheUnfinishedOne) {
  const std::string many = Framed(std::vector<std::string>(1000, "small"));
  MessageRuns runs;

  ASSERT_TRUE(runs.Add(many + PrefixOf(10) + "half"));

  EXPECT_EQ(runs.front(), "small");
  EXPECT_EQ(runs.NextRun()->view(), many);
  EXPECT_TRUE(runs.empty());
  EXPECT_TRUE(runs.is_inside_message());
}

TEST(MessageRunsTest, OtherBytesAreRefused) {
  EXPECT_FALSE(MessageRuns().Add("no healthy upstream"));
  EXPECT_FALSE(MessageRuns().Add(Framed({"a"}) + std::string("\1\0\0\0\0", 5)));
}

}  // namespace
}  // namespace fulmar::gateway
