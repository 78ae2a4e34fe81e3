#include "services/admin/survey_merge.h"

#include <string>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace fulmar::admin {
namespace {

using admin::v1::GetClusterStatusResponse;
using admin::v1::ServiceStatus;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

ServiceStatus Row(const std::string& role, const std::string& endpoint, const std::string& log = "",
                  uint64_t replica = 0) {
  ServiceStatus row;
  row.set_role(role);
  row.set_endpoint(endpoint);
  row.set_log(log);
  row.set_replica(replica);
  row.set_serving(true);
  return row;
}

SurveyAnswer Silent(const ServiceStatus& asked) { return {asked, absl::UnavailableError("connection refused")}; }

// A replica of shard-0, whose members are `members`; the last term that it heard of had this leader.
SurveyAnswer Broker(uint64_t id, uint64_t leader, uint64_t term, const std::vector<uint64_t>& members) {
  const std::string endpoint = "b" + std::to_string(id) + ":1";
  GetClusterStatusResponse said;
  said.set_process(100 + id);
  *said.add_services() = Row("broker", endpoint, "shard-0", id);
  admin::v1::ShardStatus& shard = *said.add_shards();
  shard.set_name("shard-0");
  shard.set_endpoint(endpoint);
  shard.set_serving(id == leader);
  shard.set_term(term);
  admin::v1::ShardReplicas& replicas = *said.add_replicas();
  replicas.set_shard("shard-0");
  replicas.set_term(term);
  for (const uint64_t member : members) {
    admin::v1::Replica& replica = *replicas.add_replicas();
    replica.set_id(member);
    replica.set_role(member == leader ? admin::v1::REPLICA_ROLE_LEADER : admin::v1::REPLICA_ROLE_FOLLOWER);
    if (member == id) replica.set_endpoint(endpoint);
  }
  return {Row("broker", endpoint, "shard-0", id), said};
}

std::vector<std::string> Rows(const GetClusterStatusResponse& status) {
  std::vector<std::string> rows;
  for (const ServiceStatus& row : status.services()) {
    const char* const presence = row.presence() == admin::v1::PRESENCE_ANSWERS  ? "answers"
                                 : row.presence() == admin::v1::PRESENCE_SILENT ? "silent"
                                                                                : "never seen";
    rows.push_back(row.role() + " " + row.endpoint() + " " + presence);
  }
  return rows;
}

TEST(SurveyMergeTest, AShardIsDescribedByItsLeaderWhoeverAnswersFirst) {
  const auto status = MergeSurvey({Broker(1, 2, 7, {1, 2}), Broker(2, 2, 7, {1, 2})});

  ASSERT_EQ(status.shards_size(), 1);
  EXPECT_TRUE(status.shards(0).serving());
  EXPECT_EQ(status.shards(0).endpoint(), "b2:1");
  EXPECT_EQ(status.replicas(0).replicas(0).endpoint(), "b1:1") << "others' addresses are known, too";
}

TEST(SurveyMergeTest, AFollowerThatItsLeaderDoesNotHearSaysItselfWhatAilsIt) {
  SurveyAnswer sick = Broker(1, 2, 7, {1, 2}), leader = Broker(2, 2, 7, {1, 2});
  sick.said->mutable_replicas(0)->mutable_replicas(0)->set_ailment("network");
  leader.said->mutable_replicas(0)->mutable_replicas(0)->set_lag_unknown(true);

  const auto status = MergeSurvey({sick, leader});

  EXPECT_EQ(status.replicas(0).replicas(0).ailment(), "network");
  EXPECT_THAT(status.services(0).problem(), HasSubstr("no entries from its leader (bad network"));
}

TEST(SurveyMergeTest, AFollowerWhoseWriteHangsHasASlowDiskAlthoughItsLeaderHasNotHeardThat) {
  SurveyAnswer frozen = Broker(1, 2, 7, {1, 2}), leader = Broker(2, 2, 7, {1, 2});
  frozen.said->mutable_replicas(0)->mutable_replicas(0)->set_write_micros(30'000'000);
  admin::v1::Replica& seen = *leader.said->mutable_replicas(0)->mutable_replicas(0);
  seen.set_write_micros(900);
  seen.set_lag(5);

  EXPECT_EQ(MergeSurvey({frozen, leader}).services(0).problem(),
            "it takes no entries from its leader (slow disk: a write takes up to 30s)");

  seen.set_active(true);
  EXPECT_EQ(MergeSurvey({frozen, leader}).replicas(0).replicas(0).ailment(), "") << "its leader can judge it";
}

TEST(SurveyMergeTest, AShardWithoutLeaderIsThereAndSaysSo) {
  const auto status = MergeSurvey({Broker(3, 0, 7, {1, 2, 3}), Silent(Row("broker", "b1:1", "shard-0", 1)),
                                   Silent(Row("broker", "b2:1", "shard-0", 2))});

  ASSERT_EQ(status.shards_size(), 1);
  EXPECT_FALSE(status.shards(0).serving());
  EXPECT_EQ(status.shards(0).endpoint(), "");
  EXPECT_THAT(status.shards(0).problem(), HasSubstr("no leader"));
  EXPECT_THAT(Rows(status), ElementsAre("broker b1:1 silent", "broker b2:1 silent", "broker b3:1 answers"));
}

TEST(SurveyMergeTest, AShardNoneOfWhoseBrokersAnswersIsThere) {
  const auto status = MergeSurvey({Silent(Row("broker", "", "shard-1"))});

  ASSERT_EQ(status.shards_size(), 1);
  EXPECT_EQ(status.shards(0).name(), "shard-1");
  EXPECT_FALSE(status.shards(0).serving());
}

TEST(SurveyMergeTest, AProcessWithTwoAddressesCountsOnce) {
  GetClusterStatusResponse said;
  said.set_process(5);
  *said.add_services() = Row("registry", "0.0.0.0:8081");

  const auto status = MergeSurvey({{Row("registry", "r1:1"), said}, {Row("registry", "10.0.0.1:1"), said}});

  EXPECT_THAT(Rows(status), ElementsAre("registry r1:1 answers")) << "and nobody is called by 0.0.0.0";
}

TEST(SurveyMergeTest, AMemberThatNobodyHasHeardOfIsMissedAndOneThatWasRemovedIsNot) {
  const auto status = MergeSurvey({Broker(1, 1, 7, {1, 2}), Silent(Row("broker", "b9:1", "shard-0", 9))});

  EXPECT_THAT(Rows(status), ElementsAre("broker b1:1 answers", "broker  silent"));
  EXPECT_EQ(status.services(1).replica(), 2u);
}

TEST(SurveyMergeTest, ARegistryIsMissedIfAnybodyHasEverReachedIt) {
  ServiceStatus never = Row("registry", "r2:1");
  never.set_presence(admin::v1::PRESENCE_NEVER_SEEN);

  EXPECT_THAT(Rows(MergeSurvey({Silent(never)})), ElementsAre("registry r2:1 never seen"));
  EXPECT_THAT(Rows(MergeSurvey({Silent(never), Silent(Row("registry", "r2:1"))})), ElementsAre("registry r2:1 silent"));
}

TEST(SurveyMergeTest, ASilentProcessKeepsTheExpiryThatItsCertificateHasShown) {
  ServiceStatus shown = Row("registry", "r2:1");
  shown.mutable_certificate_expiry()->set_seconds(100);

  const auto status = MergeSurvey({Silent(Row("registry", "r2:1")), Silent(shown)});

  ASSERT_THAT(Rows(status), ElementsAre("registry r2:1 silent"));
  EXPECT_EQ(status.services(0).certificate_expiry().seconds(), 100);
}

TEST(SurveyMergeTest, ACopyThatTwoReplicasHaveNoticedIsNamedOnceAtItsOriginal) {
  std::vector<SurveyAnswer> answers;
  for (const uint64_t id : {1, 2, 3}) answers.push_back(Broker(id, 1, 7, {1, 2, 3}));
  ServiceStatus third = Row("broker", "b3:1", "shard-0", 3);
  third.add_copies("copy:1");
  *answers[0].said->add_known() = *answers[1].said->add_known() = third;

  const auto status = MergeSurvey(answers);

  EXPECT_THAT(status.services(1).copies(), IsEmpty());
  EXPECT_THAT(status.services(2).copies(), ElementsAre("copy:1"));
}

TEST(SurveyMergeTest, NobodyAnswersNothing) { EXPECT_THAT(Rows(MergeSurvey({})), IsEmpty()); }

}  // namespace
}  // namespace fulmar::admin
