#include "services/broker/settle/waiting_retries.h"

#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace fulmar::broker {
namespace {

TEST(WaitingRetriesTest, ARetryThatIsNotStoredFailsAllWhoWaitedAndStandsInForNone) {
  WaitingRetries retries;
  std::vector<absl::Status> answers;
  const auto hand_back = [&] {
    return retries.Add({}, /*now_ms=*/1, /*due_ms=*/10, [&](const absl::Status& end) { answers.push_back(end); });
  };
  index::DoneStatus first = hand_back();
  EXPECT_TRUE(hand_back() == nullptr);
  EXPECT_THAT(answers, testing::IsEmpty());

  const absl::Status full = absl::ResourceExhaustedError("the disk is full");
  std::move(first)(full);

  EXPECT_THAT(answers, testing::ElementsAre(full, full));
  EXPECT_TRUE(hand_back() != nullptr);
}

}  // namespace
}  // namespace fulmar::broker
