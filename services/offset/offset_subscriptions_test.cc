// The cluster's format version, and subscriptions.
#include <string>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/common/sim/test_seed.h"
#include "services/offset/offset_testing.h"

namespace fulmar::offset {
namespace {

using index::SubscriptionDefinition;

class OffsetSubscriptionsTest : public ::testing::Test {
 protected:
  OffsetSubscriptionsTest() : node_(sim::TestSeed(), /*segment_bytes=*/64 << 10) {
    node_.options().deleted.keep = absl::ZeroDuration();
    FULMAR_CHECK(node_.Start().ok());
  }

  template <class T, class Call>
  T Ask(Call call) {
    auto answer = OffsetNode::NewAnswer<T>();
    call(OffsetNode::Into(answer));
    return node_.Wait(answer);
  }
  absl::Status Claim(uint32_t version, uint32_t newest, bool is_empty, int64_t term = 1) {
    index::ShardLog shard("a");
    shard.format_version = version;
    shard.newest_format_version = newest;
    shard.is_empty = is_empty;
    using Claimed = absl::StatusOr<OffsetNode::Progress>;
    return Ask<Claimed>([&](auto done) { node_.core().Claim(shard, Term{term}, done); }).status();
  }
  absl::Status Finalize() {
    return Ask<absl::Status>([&](auto done) { node_.core().RaiseFormat(5, done); });
  }
  SubscriptionDefinition New(const std::string& group, const std::string& topic) {
    return {.group = group,
            .group_created = node_.EnsureGroup(group).value().created,
            .topic = topic,
            .topic_id = node_.EnsureTopic(topic).value().topic_id};
  }
  absl::StatusOr<SubscriptionDefinition> Put(const SubscriptionDefinition& wanted) {
    return Ask<absl::StatusOr<SubscriptionDefinition>>([&](auto done) { node_.core().PutSubscription(wanted, done); });
  }
  std::vector<SubscriptionDefinition> List() {
    using Page = absl::StatusOr<std::vector<SubscriptionDefinition>>;
    return Ask<Page>([&](auto done) { node_.core().ListSubscriptions({}, done); }).value();
  }

  OffsetNode node_;
};

TEST_F(OffsetSubscriptionsTest, ANewClusterGetsTheNewestVersion) {
  ASSERT_TRUE(Claim(4, 5, /*is_empty=*/true).ok());
  EXPECT_EQ(node_.core().format_version(), 5);
}

TEST_F(OffsetSubscriptionsTest, ANewClusterWithAnOlderBrokerDoesNot) {
  ASSERT_TRUE(Claim(1, 4, /*is_empty=*/true).ok());
  EXPECT_EQ(node_.core().format_version(), 4);
}

TEST_F(OffsetSubscriptionsTest, AServiceThatLostItsDataTakesTheVersionOfItsShards) {
  ASSERT_TRUE(Claim(4, 5, /*is_empty=*/false).ok());
  EXPECT_EQ(node_.core().format_version(), 4) << "that upgrade was not final";
  ASSERT_TRUE(Claim(5, 5, /*is_empty=*/false, 2).ok());
  EXPECT_EQ(node_.core().format_version(), 5);
}

TEST_F(OffsetSubscriptionsTest, FinalizingLastsAndRefusesOlderBrokers) {
  ASSERT_TRUE(Claim(4, 4, /*is_empty=*/true).ok());
  ASSERT_TRUE(Finalize().ok());
  ASSERT_TRUE(Finalize().ok());
  node_.LosePower();
  ASSERT_TRUE(node_.Start().ok());

  EXPECT_TRUE(Put(New("g", "t")).ok());
  EXPECT_THAT(std::string(Claim(4, 4, false, 2).message()), ::testing::HasSubstr("start it with the newer program"));
}

TEST_F(OffsetSubscriptionsTest, AChangeThatIsBasedOnAnOlderVersionGetsTheStoredOne) {
  ASSERT_TRUE(Claim(4, 5, /*is_empty=*/true).ok());
  SubscriptionDefinition of_a = Put(New("g", "t")).value(), of_b = of_a;
  of_a.filters = {{.wish = {.expression = "a"}, .shards = {"a"}}};
  of_b.filters = {{.wish = {.expression = "b"}, .shards = {"b"}}};
  const SubscriptionDefinition stored = Put(of_a).value();
  EXPECT_EQ(stored.filters, of_a.filters);
  EXPECT_EQ(Put(of_b).value(), stored);
}

TEST_F(OffsetSubscriptionsTest, TheyEndWithTheirGroupOrTopic) {
  ASSERT_TRUE(Claim(4, 5, /*is_empty=*/true).ok());
  const SubscriptionDefinition of_old_group = Put(New("g", "t")).value(), kept = Put(New("h", "t")).value();
  ASSERT_TRUE(Put(New("h", "u")).ok());
  ASSERT_TRUE(node_.DeleteGroup("g").ok());
  ASSERT_TRUE(node_.DeleteTopic("u").ok());
  node_.PurgeDeleted("a");
  node_.scheduler().RunFor(absl::Seconds(1));
  ASSERT_TRUE(node_.EnsureGroup("g").ok());
  EXPECT_TRUE(absl::IsNotFound(Put(of_old_group).status()));
  EXPECT_THAT(List(), ::testing::ElementsAre(kept));
}

TEST_F(OffsetSubscriptionsTest, ThoseOfACrowdedTopicAreGoneAtOnceAndStaySoAcrossACrash) {
  ASSERT_TRUE(Claim(4, 5, /*is_empty=*/true).ok());
  const SubscriptionDefinition kept = Put(New("h", "u")).value();
  for (int i = 0; i < 2000; ++i) ASSERT_TRUE(Put(New(std::to_string(i), "t")).ok());
  std::vector<SubscriptionDefinition> watched;

  ASSERT_TRUE(node_.DeleteTopic("t").ok());
  node_.PurgeDeleted("a");
  auto watch = node_.core().WatchDefinitions(0, [&](const index::DefinitionEvent& event) {
    if (event.kind == index::DefinitionEvent::kSubscription) watched.push_back(event.subscription);
  });
  EXPECT_THAT(List(), ::testing::ElementsAre(kept));
  ASSERT_TRUE(node_.scheduler().RunUntil([&] { return !watched.empty(); }, absl::Seconds(1)));
  watch.reset();
  node_.Kill();
  ASSERT_TRUE(node_.Start().ok());

  EXPECT_THAT(watched, ::testing::ElementsAre(kept));
  EXPECT_THAT(List(), ::testing::ElementsAre(kept));
}

TEST_F(OffsetSubscriptionsTest, AWatchBeginsWithTheVersionAndHasEverySubscriptionAlsoOfALargeCluster) {
  ASSERT_TRUE(Claim(4, 5, /*is_empty=*/true).ok());
  for (const int groups : {1, 600}) {
    for (int i = 0; i < groups; ++i) ASSERT_TRUE(Put(New(std::to_string(i), "t")).ok());
    using Event = index::DefinitionEvent;
    std::vector<Event::Kind> kinds;
    const auto watch = node_.core().WatchDefinitions(0, [&](const Event& event) { kinds.push_back(event.kind); });
    node_.scheduler().RunFor(absl::Seconds(1));
    EXPECT_EQ(kinds.at(0), Event::kFormat);
    EXPECT_EQ(std::count(kinds.begin(), kinds.end(), Event::kSubscription), groups);
  }
}

TEST_F(OffsetSubscriptionsTest, VersionAndSubscriptionsOutlastTheSegmentsThatStoredThem) {
  ASSERT_TRUE(Claim(4, 5, /*is_empty=*/true).ok());
  const SubscriptionDefinition early = Put(New("g", "t")).value();
  SubscriptionDefinition busy = Put(New("h", "t")).value();
  for (int i = 0; i < 3000 && node_.Status().log.begin.value < (128 << 10); ++i) {
    busy.filters = {{.wish = {.expression = std::string(4000, static_cast<char>('a' + i % 2))}, .shards = {"a"}}};
    busy = Put(busy).value();
    node_.scheduler().RunFor(absl::Milliseconds(100));
  }
  ASSERT_GE(node_.Status().log.begin.value, 128 << 10);
  node_.Kill();
  node_.ForgetIndex();
  ASSERT_TRUE(node_.Start().ok());

  EXPECT_THAT(List(), ::testing::ElementsAre(early, busy));
  EXPECT_EQ(node_.core().format_version(), 5);
}

}  // namespace
}  // namespace fulmar::offset
