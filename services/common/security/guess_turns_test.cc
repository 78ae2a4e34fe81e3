#include "services/common/security/guess_turns.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <string>
#include <string_view>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/common/sim/sim_clock.h"
#include "services/common/sim/sim_executor.h"

namespace fulmar::security {
namespace {

constexpr int kEachSecond = AccessOptions().guesses_per_second;
constexpr char kRight[] = "a-good-secret", kWrong[] = "another-secret", kSignedText[] = "20260101T000030Z";
constexpr char kHome[] = "10.1.2.3", kElsewhere[] = "10.9.9.9";

class GuessTurnsTest : public testing::Test {
 protected:
  GuessTurnsTest() {
    access_.Use(*Acl::Parse("users: {app: {secret: a-good-secret}, other: {secret: a-good-secret}}", "acl.yaml"));
  }

  // One call on a connection, a new one if none is given. `name` is added to told_ when its caller may know.
  void Call(const std::string& name, std::string_view secret, std::string_view address = kHome,
            std::string_view access_key = "app", bool* connection = nullptr) {
    bool fresh = false;
    bool& is_doubtful = connection == nullptr ? fresh : *connection;
    const std::string header = AuthorizationHeader(access_key, secret, kSignedText);
    const Caller caller = access_.Admit({.authorization = header, .date_time = kSignedText, .address = address});
    loop_.Invoke([&] {
      if (turns_.MayKnow(caller, is_doubtful)) return told_.push_back(name);
      turns_.Wait(caller, [this, name](bool in_time) {
        if (gone_ == name) return false;
        told_.push_back(in_time ? name : "too late");
        return true;
      });
    });
  }
  bool IsTold(std::string_view name) const { return std::count(told_.begin(), told_.end(), name) > 0; }

  sim::SimClock clock_;
  sim::SimScheduler scheduler_{clock_};
  sim::SimExecutor loop_{scheduler_, "loop"};
  common::Metrics metrics_;
  AccessControl access_{clock_, metrics_, {.allows_plaintext = true}};
  GuessTurns turns_{loop_, clock_, &access_};
  std::vector<std::string> told_;
  std::string gone_;
};

TEST_F(GuessTurnsTest, GuessesOverNewConnectionsAreToldInTurn) {
  for (int i = 0; i < 5 * kEachSecond; ++i) Call("guess", kWrong);
  EXPECT_EQ(told_.size(), kEachSecond);

  scheduler_.RunFor(absl::Seconds(1));
  EXPECT_EQ(told_.size(), 2 * kEachSecond);
  scheduler_.RunFor(absl::Seconds(10));
  EXPECT_EQ(told_.size(), 5 * kEachSecond);
}

// Otherwise the early answer would tell it.
TEST_F(GuessTurnsTest, TheRightOneAmongManyGuessesWaitsLikeThem) {
  for (int i = 0; i < kEachSecond; ++i) Call("guess", kWrong);
  Call("right", kRight);
  for (int i = 0; i < 2 * kEachSecond; ++i) Call("guess", kWrong);

  scheduler_.RunFor(absl::Seconds(1));
  EXPECT_FALSE(IsTold("right"));
  scheduler_.RunFor(absl::Seconds(2));
  EXPECT_TRUE(IsTold("right"));
}

TEST_F(GuessTurnsTest, WhoHasSignedRightlyNeverWaitsForGuessersNorDoesAnybodyElsewhere) {
  Call("user", kRight);
  for (int i = 0; i < 100 * kEachSecond; ++i) Call("guess", kWrong);

  Call("user again", kRight);
  Call("new pod", kRight, kElsewhere);
  Call("other", kRight, kHome, "other");

  EXPECT_TRUE(IsTold("user again"));
  EXPECT_TRUE(IsTold("new pod"));
  EXPECT_TRUE(IsTold("other"));
}

TEST_F(GuessTurnsTest, AUserWhoComesForTheFirstTimeWhileAGuesserWaitsIsNext) {
  for (int i = 0; i < 100 * kEachSecond; ++i) Call("guess", kWrong);

  Call("user", kRight);
  scheduler_.RunFor(absl::Seconds(1) / kEachSecond);
  EXPECT_TRUE(IsTold("user"));
  Call("user again", kRight);
  EXPECT_TRUE(IsTold("user again"));
}

TEST_F(GuessTurnsTest, AfterAWrongSignatureTheConnectionWaitsUntilItHasShownARightOne) {
  bool connection = false;
  Call("user", kRight);
  Call("wrong", kWrong, kHome, "app", &connection);

  Call("right", kRight, kHome, "app", &connection);
  EXPECT_FALSE(IsTold("right"));
  scheduler_.RunFor(absl::Seconds(1));
  EXPECT_TRUE(IsTold("right"));
}

TEST_F(GuessTurnsTest, TheTurnOfWhoHasGoneIsTheNextOnes) {
  for (int i = 0; i < kEachSecond; ++i) Call("guess", kWrong);
  Call("stays", kWrong);
  Call("goes", kWrong);
  gone_ = "goes";

  scheduler_.RunFor(absl::Seconds(1) / kEachSecond);

  EXPECT_TRUE(IsTold("stays"));
}

// Who has gone may wait on, while a newer one has each turn.
TEST_F(GuessTurnsTest, OnlySoManyWait) {
  for (size_t i = 0; i < GuessTurns::kMaxWaiting + 1000; ++i) Call("guess", kWrong);
  EXPECT_EQ(std::count(told_.begin(), told_.end(), "too late"), 1000 - kEachSecond);

  Call("user", kRight, kElsewhere);
  EXPECT_TRUE(IsTold("user"));
  for (int i = 0; i < kEachSecond; ++i) Call("guess", kWrong, kElsewhere, "other");
  Call("new user", kRight, kElsewhere, "other");
  scheduler_.RunFor(absl::Seconds(1) / kEachSecond);
  EXPECT_TRUE(IsTold("new user"));
}

TEST_F(GuessTurnsTest, NobodyWaitsForEver) {
  constexpr int kMore = 900;
  for (int i = 0; i < kMore * kEachSecond; ++i) Call("guess", kWrong);

  scheduler_.RunFor(GuessTurns::kLongestWait + absl::Seconds(1));

  EXPECT_EQ(told_.size(), kMore * kEachSecond);
  EXPECT_TRUE(IsTold("too late"));
}

// Whoever invents them shares the turns of one, and those who are known stay so.
TEST_F(GuessTurnsTest, AccessKeysWithoutEndTakeNoMemoryWithoutEnd) {
  Call("user", kRight);
  for (size_t i = 1; i < GuessTurns::kMaxSources; ++i) Call("invented", kWrong, kHome, absl::StrCat("key-", i));
  told_.clear();

  for (int i = 0; i < 3 * kEachSecond; ++i) Call("one more", kWrong, kHome, absl::StrCat("new-", i));
  EXPECT_EQ(told_.size(), kEachSecond);
  Call("user again", kRight);
  EXPECT_TRUE(IsTold("user again"));

  scheduler_.RunFor(absl::Seconds(10));
  told_.clear();
  for (int i = 0; i < 3 * kEachSecond; ++i) Call("later", kWrong, kHome, absl::StrCat("later-", i));
  EXPECT_EQ(told_.size(), 3 * kEachSecond);  // what was remembered has been forgotten
}

TEST_F(GuessTurnsTest, ANetworkOfIPv6IsOneAddress) {
  for (int i = 0; i < 3 * kEachSecond; ++i) Call("guess", kWrong, absl::StrCat("2001:db8::", i + 1));
  EXPECT_EQ(told_.size(), kEachSecond);
}

}  // namespace
}  // namespace fulmar::security
