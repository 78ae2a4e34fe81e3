#include "services/admin/cluster_problems.h"

#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/admin/problem_causes.h"

namespace fulmar::admin {
namespace {

using admin::v1::GetClusterStatusResponse;
using admin::v1::ServiceStatus;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

// Two registries, an offset service of three, and shard-0 with three brokers, the first of which leads.
class ClusterProblemsTest : public ::testing::Test {
 protected:
  ClusterProblemsTest() {
    Add("registry", "r1:1");
    Add("registry", "r2:1");
    AddLog("offset", "offset", "o");
    AddLog("broker", "shard-0", "b");
    admin::v1::ShardStatus& shard = *status.add_shards();
    shard.set_name("shard-0");
    shard.set_endpoint("b1:1");
    shard.set_serving(true);
  }

  ServiceStatus& Add(const std::string& role, const std::string& endpoint) {
    ServiceStatus& row = *status.add_services();
    row.set_role(role);
    row.set_endpoint(endpoint);
    row.set_serving(true);
    row.set_presence(admin::v1::PRESENCE_ANSWERS);
    return row;
  }
  void AddLog(const std::string& role, const std::string& log, const std::string& host) {
    admin::v1::ShardReplicas& replicas = *status.add_replicas();
    replicas.set_shard(log);
    for (uint64_t id = 1; id <= 3; ++id) {
      ServiceStatus& row = Add(role, host + std::to_string(id) + ":1");
      row.set_log(log);
      row.set_replica(id);
      admin::v1::Replica& replica = *replicas.add_replicas();
      replica.set_id(id);
      replica.set_role(id == 1 ? admin::v1::REPLICA_ROLE_LEADER : admin::v1::REPLICA_ROLE_FOLLOWER);
    }
  }
  void Kill(const std::string& endpoint) {
    for (ServiceStatus& row : *status.mutable_services()) {
      if (row.endpoint() != endpoint) continue;
      row.set_presence(admin::v1::PRESENCE_SILENT);
      row.set_serving(false);
      row.set_problem("does not answer: connection refused");
    }
  }
  std::vector<std::string> Needed(const std::string& node) const { return NeededFor(status, node).value(); }

  std::vector<std::string> Codes() const {
    std::vector<std::string> codes;
    for (const Problem& problem : ProblemsOf(status)) {
      EXPECT_THAT(problem.text + problem.remedy, ::testing::Not(HasSubstr("{")));
      codes.push_back(problem.code);
    }
    return codes;
  }

  GetClusterStatusResponse status;
};

class ZoneProblemsTest : public ClusterProblemsTest {
 protected:
  // A letter for each process: the registries, the offset service, the brokers.
  void Place(const std::string& zones) {
    for (int i = 0; i < status.services_size(); ++i)
      status.mutable_services(i)->set_zone(
          zones[static_cast<size_t>(i)] == '-' ? "" : zones.substr(static_cast<size_t>(i), 1));
  }
};

TEST_F(ZoneProblemsTest, ThreeZonesAreSafeAndSoIsKnowingNone) {
  Place(
      "ab"
      "abc"
      "cab");
  EXPECT_THAT(Codes(), IsEmpty());
  Place(
      "--"
      "---"
      "---");
  EXPECT_THAT(Codes(), IsEmpty());
}

TEST_F(ZoneProblemsTest, AZoneWithAMajorityOfALogOrWithAllRegistriesIsNamed) {
  Place(
      "ab"
      "abc"
      "bab");
  ASSERT_THAT(Codes(), ElementsAre("zone_stops_log"));
  EXPECT_EQ(ProblemsOf(status)[0].text,
            "shard-0 stops if the zone b fails: 2 of its 3 replicas are there, and 2 must run");
  Place(
      "aa"
      "aaa"
      "aaa");
  EXPECT_THAT(Codes(), ElementsAre("zone_stops_log", "zone_stops_log", "zone_has_all_registries"));
}

TEST_F(ZoneProblemsTest, AProcessWithoutAZoneIsNamedIfOthersHaveOne) {
  Place(
      "ab"
      "abc"
      "a-c");
  EXPECT_THAT(Codes(), ElementsAre("zone_unknown"));
}

TEST_F(ClusterProblemsTest, EachIssuerThatIsAwayIsAProblemOfItsOwn) {
  *status.mutable_services(0)->add_causes() = MakeCause(Reason::kIssuerAway, "https://a: timeout", "a");
  *status.mutable_services(0)->add_causes() = MakeCause(Reason::kIssuerAway, "https://b: refused", "b");
  *status.mutable_services(0)->add_causes() = MakeCause(Reason::kFileRefused, "acl.yaml:3: wrong");
  ASSERT_THAT(Codes(), ElementsAre("issuer_away", "issuer_away", "file_refused"));
  EXPECT_THAT(ProblemsOf(status)[1].text, HasSubstr("the issuer b: https://b: refused"));
}

TEST_F(ClusterProblemsTest, TheCausesOfAProcessCountAndNotItsWords) {
  status.mutable_services(0)->set_problem("object storage fails: in other words");
  *status.mutable_services(0)->add_causes() = MakeCause(Reason::kIssuerAway, "refused", "b");

  ASSERT_THAT(Codes(), ElementsAre("issuer_away"));
  EXPECT_THAT(ProblemsOf(status)[0].text, HasSubstr("the issuer b: refused"));
}

TEST_F(ClusterProblemsTest, ALogThatAwaitsItsMigrationIsNamedOnceWithTheRefusal) {
  status.mutable_shards(0)->set_serving(false);
  status.mutable_shards(0)->set_problem("use --migrate");
  status.mutable_shards(0)->set_problem_reason("awaits_migration");
  for (const int leader : {2, 5}) {
    ServiceStatus& process = *status.mutable_services(leader);
    process.set_serving(false);
    process.set_problem("use --migrate");
    *process.add_causes() = MakeCause(Reason::kAwaitsMigration, process.problem());
  }

  ASSERT_THAT(Codes(), ElementsAre("awaits_migration", "awaits_migration"));
  EXPECT_EQ(ProblemsOf(status)[0].text, "the offset service does not serve until it is migrated: use --migrate");
  EXPECT_EQ(ProblemsOf(status)[1].severity, Severity::kDown);
}

TEST_F(ClusterProblemsTest, ACertificateIsNotedInItsLastWeekAndExplainsASilenceAfterwards) {
  constexpr int64_t kDay = 86'400;
  status.mutable_services(7)->mutable_certificate_expiry()->set_seconds(10 * kDay);
  status.mutable_time()->set_seconds(2 * kDay);
  EXPECT_THAT(Codes(), IsEmpty());

  status.mutable_time()->set_seconds(4 * kDay);
  EXPECT_THAT(Codes(), ElementsAre("certificate_expires"));
  Kill("b3:1");
  EXPECT_THAT(Codes(), ElementsAre("replica_silent", "certificate_expires"));

  status.mutable_time()->set_seconds(10 * kDay);
  ASSERT_THAT(Codes(), ElementsAre("certificate_expired"));
  EXPECT_EQ(ProblemsOf(status)[0].text, "the certificate of b3:1 has expired at 1970-01-11T00:00:00Z");
}

TEST_F(ClusterProblemsTest, ACopyOfAReplicaIsNamedWithBothAddresses) {
  status.mutable_services(7)->add_copies("copy:1");

  ASSERT_THAT(Codes(), ElementsAre("replica_copied"));
  EXPECT_THAT(ProblemsOf(status)[0].text, HasSubstr("shard-0 at b3:1 has a copy: a process at copy:1"));
}

TEST_F(ClusterProblemsTest, AProcessIsCutOffIfItAnswersOnlyInTheViewThatMissesTheOthers) {
  const GetClusterStatusResponse well = status;
  for (const char* const endpoint : {"b2:1", "b3:1", "r2:1"}) Kill(endpoint);
  const GetClusterStatusResponse isolated = std::exchange(status, well);
  for (const char* const endpoint : {"b1:1", "r2:1"}) Kill(endpoint);
  status.mutable_services(0)->add_causes()->set_reason(kCannotReach);

  EXPECT_TRUE(MayComeOfBeingCutOff(ProblemsOf(isolated)[0].code));
  EXPECT_THAT(CutOffEndpoints(isolated, status), ElementsAre("b1:1", "r1:1"));
}

TEST_F(ClusterProblemsTest, TwoVotersAreWorthANote) {
  status.mutable_replicas(0)->mutable_replicas()->RemoveLast();

  const std::vector<Problem> problems = ProblemsOf(status);

  ASSERT_EQ(problems.size(), 1U);
  EXPECT_THAT(problems[0].text, HasSubstr("the offset service has only two replicas"));
}

TEST_F(ClusterProblemsTest, AFullDiskAndARefusedFileAreProblemsThoughEverythingServes) {
  status.mutable_replicas(1)->mutable_replicas(2)->set_free_disk_bytes(0);
  status.mutable_replicas(1)->mutable_replicas(2)->set_endpoint("b3:1");
  status.mutable_services(0)->add_causes()->MergeFrom(
      MakeCause(Reason::kFileRefused, "the new certificate is not in force"));

  const std::vector<Problem> problems = ProblemsOf(status);

  ASSERT_EQ(problems.size(), 2U);
  EXPECT_EQ(problems[0].severity, Severity::kDegraded);
  EXPECT_EQ(problems[0].text, "registry at r1:1: the new certificate is not in force");
  EXPECT_EQ(problems[1].text, "the disk of replica 3 of shard-0 at b3:1 is full");
}

TEST_F(ClusterProblemsTest, AHealthyClusterHasNoProblem) { EXPECT_THAT(ProblemsOf(status), IsEmpty()); }

TEST_F(ClusterProblemsTest, ADeadReplicaIsNamedWithWhatToDo) {
  Kill("b2:1");

  const std::vector<Problem> problems = ProblemsOf(status);

  ASSERT_EQ(problems.size(), 1u);
  EXPECT_EQ(problems[0].severity, Severity::kDegraded);
  EXPECT_THAT(problems[0].text, HasSubstr("replica 2 of shard-0 at b2:1 does not answer"));
  EXPECT_THAT(problems[0].remedy, HasSubstr("fulmarctl shard replace shard-0 2 NEW"));
}

TEST_F(ClusterProblemsTest, WithoutAMajorityAShardIsDownAndTheReplicasToStartAreNamed) {
  Kill("b1:1");
  Kill("b2:1");
  status.mutable_shards(0)->set_serving(false);
  status.mutable_shards(0)->clear_endpoint();

  const std::vector<Problem> problems = ProblemsOf(status);

  ASSERT_EQ(problems.size(), 3u);
  EXPECT_EQ(problems[0].severity, Severity::kDown);
  EXPECT_THAT(problems[0].text, HasSubstr("Of its 3 replicas, 1 answers, and 2 must"));
  EXPECT_THAT(problems[0].remedy, HasSubstr("start replica 1 at b1:1, 2 at b2:1"));
}

TEST_F(ClusterProblemsTest, WhileReplicasChooseALeaderNobodyIsToldToStartThem) {
  for (admin::v1::Replica& replica : *status.mutable_replicas(0)->mutable_replicas())
    replica.set_role(admin::v1::REPLICA_ROLE_FOLLOWER);

  const std::vector<Problem> problems = ProblemsOf(status);

  ASSERT_EQ(problems.size(), 1u);
  EXPECT_THAT(problems[0].text, HasSubstr("the offset service has no leader now"));
  EXPECT_THAT(problems[0].remedy, HasSubstr("within a few seconds"));
}

TEST_F(ClusterProblemsTest, ARegistryThatNobodyHasReachedIsOnlyNoted) {
  ServiceStatus& row = Add("registry", "r3:1");
  row.set_serving(false);
  row.set_presence(admin::v1::PRESENCE_NEVER_SEEN);

  ASSERT_EQ(ProblemsOf(status).size(), 1u);
  EXPECT_EQ(ProblemsOf(status)[0].severity, Severity::kNote);
}

TEST_F(ClusterProblemsTest, ARegistryWithoutBrokersIsDownAndAnOffsetServiceAloneIsNot) {
  GetClusterStatusResponse registry, offset;
  registry.add_services()->set_role("registry");
  registry.mutable_services(0)->set_serving(true);
  offset.add_services()->set_role("offset");
  offset.mutable_services(0)->set_serving(true);
  for (auto* const alone : {&registry, &offset}) alone->mutable_services(0)->set_presence(admin::v1::PRESENCE_ANSWERS);

  ASSERT_EQ(ProblemsOf(registry).size(), 1u);
  EXPECT_THAT(ProblemsOf(registry)[0].text, HasSubstr("no broker"));
  EXPECT_THAT(ProblemsOf(offset), IsEmpty());
}

TEST_F(ClusterProblemsTest, AnyOneProcessMayStopUntilAnotherOneHas) {
  for (const char* const node : {"r1:1", "o2:1", "b1:1", "b3:1"}) EXPECT_THAT(Needed(node), IsEmpty()) << node;

  Kill("b2:1");
  Kill("r2:1");

  EXPECT_THAT(Needed("b1:1"), ElementsAre(HasSubstr("shard-0 needs it")));
  EXPECT_THAT(Needed("r1:1"), ElementsAre(HasSubstr("no other registry")));
  EXPECT_THAT(Needed("b2:1"), IsEmpty()) << "it is down already";
  EXPECT_THAT(Needed("o1:1"), IsEmpty());
  EXPECT_TRUE(absl::IsNotFound(NeededFor(status, "elsewhere:1").status()));
}

TEST_F(ClusterProblemsTest, AReplicaThatLagsDoesNotCountAsOneThatGoesOn) {
  status.mutable_replicas(1)->mutable_replicas(2)->set_lag(1'000'000);

  EXPECT_THAT(Needed("b1:1"), ElementsAre(HasSubstr("1 is up to date, and 2 must be")));
}

TEST_F(ClusterProblemsTest, FullReplicasDoNotCountForAMajority) {
  status.mutable_replicas(1)->mutable_replicas(2)->set_disk_full(true);
  EXPECT_THAT(Needed("b2:1"), ElementsAre(HasSubstr("the disk of replica 3 is full")));
  EXPECT_THAT(Needed("b3:1"), IsEmpty());

  Kill("b2:1");

  EXPECT_THAT(Codes(), ElementsAre("majority_full", "replica_silent", "replica_full"));
}

TEST_F(ClusterProblemsTest, ASickFollowerIsNamedWithItsMachineAndTheCause) {
  admin::v1::Replica& sick = *status.mutable_replicas(1)->mutable_replicas(2);
  sick.set_endpoint("b3:1");
  sick.set_write_micros(1'500'321);

  sick.set_ailment("slow_disk");
  EXPECT_THAT(Codes(), ElementsAre("replica_slow_disk"));
  EXPECT_THAT(ProblemsOf(status)[0].text, HasSubstr("replica 3 of shard-0 at b3:1 is slow: a write takes up to 1.5s"));
  sick.set_ailment("network");
  EXPECT_THAT(Codes(), ElementsAre("replica_bad_network"));
}

TEST_F(ClusterProblemsTest, OneProcessCanHaveAFailingStorageAndARefusedFile) {
  *status.mutable_services(5)->add_causes() = MakeCause(Reason::kStorageFails, "no answer");
  *status.mutable_services(5)->add_causes() = MakeCause(Reason::kFileRefused, "the new acl is not in force");

  EXPECT_THAT(Codes(), ElementsAre("object_storage_fails", "file_refused"));
  EXPECT_EQ(ProblemsOf(status)[0].arguments["detail"], "no answer");
}

TEST(ArchiveProblemsTest, LagIsOnlyNotedButAnArchiveThatSaysItIsStalledIsAProblem) {
  v1::DescribeGroupResponse group;
  group.add_queues()->mutable_oldest_unconsumed()->set_seconds(1);
  EXPECT_THAT(ProblemsOfArchive(group, absl::FromUnixSeconds(60)), IsEmpty());
  EXPECT_EQ(ProblemsOfArchive(group, absl::FromUnixSeconds(3600)).at(0).severity, Severity::kNote);

  group.add_client_ids("host@12@archive-stalled");

  EXPECT_EQ(ProblemsOfArchive(group, absl::FromUnixSeconds(60)).at(0).severity, Severity::kDegraded);
}

}  // namespace
}  // namespace fulmar::admin
