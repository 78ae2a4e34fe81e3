#include "services/admin/finalizing.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "services/admin/cluster_problems.h"

namespace fulmar::admin {
namespace {

using ::testing::AllOf;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

// An upgraded cluster that is not final yet: a registry, an offset service and a broker, in this order.
class FinalizingTest : public ::testing::Test {
 protected:
  FinalizingTest() {
    v1::ShardStatus& shard = *status.add_shards();
    shard.set_name("shard-0");
    shard.set_serving(true);
    for (const auto& [role, log] : {std::pair("registry", ""), {"offset", "offset"}, {"broker", "shard-0"}}) {
      v1::ServiceStatus& process = *status.add_services();
      process.set_role(role);
      process.set_log(log);
      process.set_endpoint(std::string(role) + ":1");
      process.set_serving(true);
      process.set_presence(v1::PRESENCE_ANSWERS);
      process.set_newest_format_version(5);
    }
    SetFormat(4);
  }
  void SetFormat(uint32_t version) {
    status.mutable_shards(0)->set_format_version(version);
    for (const int keeper : {1, 2}) status.mutable_services(keeper)->set_format_version(version);
  }
  std::vector<std::string> Codes() const {
    std::vector<std::string> codes;
    for (const Problem& problem : ProblemsOf(status)) codes.push_back(problem.code);
    return codes;
  }
  std::string Refusal() const { return std::string(CheckAllKnowFormat(status, 5).message()); }

  v1::GetClusterStatusResponse status;
};

TEST_F(FinalizingTest, AnUpgradeIsNotedUntilItIsFinal) {
  EXPECT_EQ(Refusal(), "");
  EXPECT_THAT(Codes(), ElementsAre("upgrade_not_finalized"));
  SetFormat(5);
  EXPECT_THAT(Codes(), IsEmpty());
  EXPECT_THAT(LogsBelowFormat(status, 5), IsEmpty());
}

TEST_F(FinalizingTest, EveryProcessThatIsOlderOrAwayIsNamed) {
  status.mutable_services(0)->set_newest_format_version(4);
  EXPECT_THAT(Codes(), IsEmpty()) << "the upgrade is still under way";
  status.mutable_services(1)->set_presence(v1::PRESENCE_SILENT);
  EXPECT_THAT(Refusal(), AllOf(HasSubstr("registry:1 runs an older program"), HasSubstr("offset:1 does not answer")));
}

TEST_F(FinalizingTest, AClusterInAnOldFormatIsToldItsTwoWays) {
  SetFormat(3);
  EXPECT_THAT(Refusal(), AllOf(HasSubstr("has format version 3"), HasSubstr("0.4.0"), HasSubstr("--migrate")));
}

TEST_F(FinalizingTest, AServerThatKnowsNoShardCannotDecide) {
  status.clear_shards();
  EXPECT_THAT(Refusal(), HasSubstr("ask a registry"));
}

TEST_F(FinalizingTest, AnOlderProcessInAFinalClusterIsAProblem) {
  SetFormat(5);
  status.mutable_services(0)->set_newest_format_version(4);
  EXPECT_THAT(Codes(), ElementsAre("process_too_old"));
}

TEST_F(FinalizingTest, AReplicaThatHasNotAppliedTheVersionIsWaitedFor) {
  SetFormat(5);
  status.mutable_services(2)->set_format_version(4);
  EXPECT_THAT(LogsBelowFormat(status, 5), ElementsAre(HasSubstr("broker:1")));
}

}  // namespace
}  // namespace fulmar::admin
