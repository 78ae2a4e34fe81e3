#include "services/broker/groups/progress_match.h"

#include <cstdint>
#include <string>
#include <utility>

#include "gtest/gtest.h"
#include "services/broker/state/records.h"
#include "services/index/store/mem_kv.h"

namespace fulmar::broker {
namespace {

class ProgressMatchTest : public ::testing::Test {
 protected:
  static constexpr uint64_t kCreated = 1000;  // in µs, which is also the generation of the group's subscriptions

  void SetUp() override { ASSERT_TRUE(state_.Load().ok()); }
  void Apply(log::RecordType type, std::string body) {
    const log::AppliedRecord record{type, {++entries_}, common::SharedBytes(std::move(body))};
    Changes changes;
    state_.Apply({.index = {entries_}, .end = {entries_ + 1}, .records = {&record, 1}}, changes);
  }
  void Define(const index::GroupDefinition& group) { Apply(log::RecordType::kGroupCopy, EncodeGroupCopy(group)); }
  index::QueueProgress Matched(std::string name, uint64_t group_id, uint64_t generation = kCreated) {
    index::QueueProgress copy{.group = std::move(name), .topic_id = 1, .generation = generation, .group_id = group_id};
    MatchProgress(state_, copy);
    return copy;
  }

  const index::GroupDefinition group_{.name = "g", .created = index::TimeOfVersion(kCreated)};
  const uint64_t id_ = index::IdOf(group_);
  index::MemKv kv_;
  ShardState state_{kv_};
  int64_t entries_ = 0;
};

TEST_F(ProgressMatchTest, ACopyGetsTheNameThatItsGroupHasHere) {
  Define(group_);

  for (const std::string& name : {std::string("g"), std::string("renamed"), index::HiddenName(id_)}) {
    EXPECT_EQ(Matched(name, id_).group, "g");
    EXPECT_FALSE(Matched(name, id_).deleted);
  }
}

TEST_F(ProgressMatchTest, TheCopyOfAnotherGroupWithTheSameNameIsVoid) {
  Define(group_);

  EXPECT_TRUE(Matched("g", id_ + 1).deleted);
}

TEST_F(ProgressMatchTest, TheCopyOfAnUnknownGroupWaitsForThatGroupOnly) {
  const index::QueueProgress own = Matched("g", id_), other = Matched("g", id_ + 1), old = Matched("g", 0);
  Define(group_);

  EXPECT_FALSE(own.deleted || other.deleted || old.deleted);
  EXPECT_TRUE(IsProgressOf(*state_.FindGroup("g"), own));
  EXPECT_FALSE(IsProgressOf(*state_.FindGroup("g"), other));
  EXPECT_TRUE(IsProgressOf(*state_.FindGroup("g"), old));
}

TEST_F(ProgressMatchTest, ACopyFromBeforeTheDeletionOfItsSubscriptionIsVoid) {
  Define(group_);
  const index::SubscriptionDefinition again{.group = "g",
                                            .group_created = group_.created,
                                            .topic = "t",
                                            .topic_id = 1,
                                            .version = 3000,
                                            .earlier_removed = 2000};
  Apply(log::RecordType::kSubscriptionCopy, index::Encode(again));

  EXPECT_TRUE(Matched("g", id_).deleted);
  EXPECT_FALSE(Matched("g", id_, 2000).deleted);
}

TEST_F(ProgressMatchTest, AnOldCopyGetsTheIdOfTheGroupThatHadItsNameFirst) {
  Define(group_);

  for (const index::QueueProgress& copy : {Matched("g", 0, 0), Matched("g", 0), Matched(index::HiddenName(id_), 0)}) {
    EXPECT_EQ(copy.group_id, id_);
    EXPECT_EQ(copy.group, "g");
    EXPECT_FALSE(copy.deleted);
  }
}

TEST_F(ProgressMatchTest, AnOldCopyOfAnEarlierOrLaterGroupIsVoidForOneThatTookOverTheName) {
  Define(index::Named(group_, "h"));

  EXPECT_TRUE(Matched("h", 0, kCreated - 1).deleted);
  EXPECT_FALSE(Matched("h", 0).deleted);
  EXPECT_TRUE(Matched("h", 0, kCreated + 1).deleted);
}

}  // namespace
}  // namespace fulmar::broker
