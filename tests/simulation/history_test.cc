// The checker itself, where its rule has an exception.
#include "tests/simulation/history.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace fulmar::simulation {
namespace {

// The leader of term 1 delivers the second message of a message group; then the first one comes.
std::vector<std::string> ProblemsOfLateMessage(bool was_wanted, Term term) {
  const std::string first = "p:0:", second = "p:1:x";
  History history(absl::Milliseconds(150));
  history.Asked("g", "t", TagOf(second));
  if (was_wanted) history.Asked("g", "t", TagOf(first));
  history.Tried(first);
  history.Tried(second);
  history.Delivered("g", {{{"t", 0, 1}, second, "h1", absl::Seconds(1)}}, Term{1}, absl::Seconds(1), absl::UnixEpoch());
  history.Delivered("g", {{{"t", 0, 0}, first, "h0", absl::Seconds(1)}}, term, absl::Seconds(5), absl::UnixEpoch());
  return history.problems();
}

TEST(HistoryTest, AGroupMayGoBackToAMessageOnlyIfNobodyWantedIt) {
  const auto out_of_turn = testing::ElementsAre("g got p:0: after number 1");

  EXPECT_THAT(ProblemsOfLateMessage(/*was_wanted=*/false, Term{2}), testing::IsEmpty());
  EXPECT_THAT(ProblemsOfLateMessage(/*was_wanted=*/false, Term{1}), testing::IsEmpty());
  EXPECT_THAT(ProblemsOfLateMessage(/*was_wanted=*/true, Term{1}), out_of_turn);
  EXPECT_THAT(ProblemsOfLateMessage(/*was_wanted=*/true, Term{2}), out_of_turn);
}

bool IsLost(const std::string& asked_at, const std::string& stored_at) {
  const std::string body = "m";
  History history(absl::Milliseconds(150));
  history.Asked("g", asked_at, TagOf(body));
  history.Tried(body);
  history.Stored(stored_at, body);
  history.Finish({"g"});
  return !history.problems().empty();
}

TEST(HistoryTest, AFilterCountsWhereItWasAskedForAndWhereItsTopicMoves) {
  const std::string first = "t", second = first + History::kElsewhere;

  EXPECT_TRUE(IsLost(first, first));
  EXPECT_TRUE(IsLost(first, second));
  EXPECT_TRUE(IsLost(second, second));
  EXPECT_FALSE(IsLost(second, first));
}

// The acknowledgement of "undone" comes at 2 s, and the next leader delivers it again. Another one is answered at 3 s.
bool IsUndoneWrongly(absl::Duration other_came) {
  const History::Place undone{"t", 0, 0}, other{"t", 1, 0};
  const absl::Duration second = absl::Seconds(1);
  History history(absl::Milliseconds(150));
  history.Tried("undone");
  history.Tried("other");
  history.Delivered("g", {{undone, "undone", "h0", 9 * second}, {other, "other", "h1", 9 * second}}, Term{1}, second,
                    absl::UnixEpoch());
  history.Acknowledged("g", undone, "h0", Term{1}, 2 * second, 2 * second);
  history.Acknowledged("g", other, "h1", Term{1}, other_came, 3 * second);
  history.Delivered("g", {{undone, "undone", "h2", second}}, Term{2}, 20 * second, absl::UnixEpoch());
  return !history.problems().empty();
}

TEST(HistoryTest, ALeadersLastIntervalEndsWhenTheLastAcknowledgementCameThatItAnswered) {
  EXPECT_FALSE(IsUndoneWrongly(absl::Milliseconds(1900)));
  EXPECT_TRUE(IsUndoneWrongly(absl::Milliseconds(2200)));
}

}  // namespace
}  // namespace fulmar::simulation
