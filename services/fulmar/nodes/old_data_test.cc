// Method: real logs and indexes in a temporary folder, with the rows and records that each situation leaves.
#include "services/fulmar/nodes/old_data.h"

#include <filesystem>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/common/sim/seeded_random.h"
#include "services/common/sim/sim_clock.h"
#include "services/common/sim/sim_files.h"
#include "services/fulmar/nodes/nodes.h"
#include "services/index/format_record.h"
#include "services/index/rocks/temp_dir.h"
#include "services/log/format/raft_state.h"
#include "services/log/format/segment_names.h"
#include "services/log/testing/log_test_node.h"

namespace fulmar {
namespace {

using ::testing::AllOf;
using ::testing::HasSubstr;

class OldDataTest : public ::testing::Test {
 protected:
  OldDataTest() {
    server_.data = folder_.path();
    server_.peers = {"1@a:1", "2@b:1", "3@c:1"};
  }

  void WriteState(const std::string& log_dir, const std::vector<uint64_t>& voters, const log::Roster& roster = {}) {
    ASSERT_TRUE(files_.MakeDirs(log_dir).ok());
    const log::RaftState state{.shard_name = "s", .node_id = 1, .voters = voters, .roster = roster};
    ASSERT_TRUE(log::RaftStateFile::Create(files_, log::RaftStatePath(log_dir), state).ok());
  }
  void WriteIndex(const std::string& dir, uint32_t format_version, const std::vector<std::string>& groups = {"g"}) {
    common::ThreadExecutor background("back");
    std::unique_ptr<index::RocksKv> kv = index::RocksKv::Open({.dir = dir}, background).value();
    index::KvBatch batch;
    batch.Put(index::kFormatKey, index::EncodeIndexFormat(index::kFirstIndexFormat, format_version));
    index::PutApplied(batch, {.index = {2}, .term = {1}, .position = {100}});
    for (const std::string& group : groups) batch.Put(index::GroupKey(group), "definition");
    kv->Write(batch);
    EXPECT_TRUE(kv->Flush().ok());
    kv.reset();
    background.Stop();
  }
  void WritePeer(uint32_t of_offset, uint32_t of_broker) {
    for (const std::string& log_dir : {dirs_.offset_log, dirs_.broker_log}) WriteState(log_dir, {1, 2, 3});
    WriteIndex(dirs_.offset_index, of_offset);
    WriteIndex(dirs_.broker_index, of_broker);
  }
  std::map<std::string, std::string> AllFiles() {
    std::map<std::string, std::string> all;
    for (const auto& entry : std::filesystem::recursive_directory_iterator(folder_.path()))
      all[entry.path()] = entry.is_directory() ? "" : common::ReadWholeFile(files_, entry.path()).value();
    return all;
  }
  absl::Status Admit(KeptLogs logs = {.shard = true, .offset = true}) { return AdmitData(files_, logs, server_); }

  const index::TempDir folder_;
  const DataDirs dirs_{folder_.path()};
  common::PosixFiles files_;
  ServerOptions server_;
};

TEST_F(OldDataTest, APeerIsRefusedWithItsWaysOutAndNoFileChanges) {
  WritePeer(kOldestRunningFormat, 3);
  ASSERT_TRUE(common::ReplaceFile(files_, dirs_.broker_index + "/000001.sst.trash", "an old table").ok());
  const std::map<std::string, std::string> before = AllFiles();

  const absl::Status refusal = Admit();

  EXPECT_TRUE(absl::IsFailedPrecondition(refusal));
  EXPECT_THAT(refusal.message(), AllOf(HasSubstr(dirs_.broker_log), HasSubstr("format version 3"),
                                       HasSubstr("cluster finalize"), HasSubstr("only this one with --migrate")));
  EXPECT_TRUE(AllFiles() == before);
}

TEST_F(OldDataTest, EachServiceIsJudgedByItsOwnLog) {
  WritePeer(kFirstFormatVersion, kOldestRunningFormat);

  EXPECT_THAT(Admit({.offset = true}).message(), HasSubstr("format version 1"));
  EXPECT_EQ(Admit({.shard = true}), absl::OkStatus());
  EXPECT_EQ(Admit({}), absl::OkStatus());
}

TEST_F(OldDataTest, TheFlagConsentsForAllLogsAndARestoreForItsOwn) {
  WritePeer(2, 2);
  ASSERT_TRUE(common::ReplaceFile(files_, MayMigratePath(dirs_.offset_log), "").ok());

  EXPECT_EQ(Admit({.offset = true}), absl::OkStatus());
  EXPECT_TRUE(MayMigrate(files_, server_, dirs_.offset_log));
  EXPECT_FALSE(Admit().ok());
  server_.migrate = true;
  EXPECT_EQ(Admit(), absl::OkStatus());
}

TEST_F(OldDataTest, OnlyAStandaloneServerWithoutPeersConsentsByItself) {
  for (const std::string& log_dir : {dirs_.offset_log, dirs_.broker_log}) WriteState(log_dir, {1});
  WriteIndex(dirs_.broker_index, 3);

  EXPECT_FALSE(Admit().ok()) << "It gets peers at this start.";
  server_.peers.clear();
  EXPECT_FALSE(Admit({.shard = true}).ok());
  EXPECT_EQ(Admit(), absl::OkStatus());
  EXPECT_TRUE(MayMigrate(files_, server_, dirs_.broker_log));
}

TEST_F(OldDataTest, APeerThatIsStartedWithoutItsListIsStillOne) {
  WritePeer(3, 3);
  server_.peers.clear();

  EXPECT_FALSE(Admit().ok());
}

TEST_F(OldDataTest, AReplicaThatHasAppliedOnlyTheOldEntriesOfAMigratedLogStarts) {
  WriteState(dirs_.broker_log, {1, 2, 3}, {.history = {.id = 5}, .folders = {{2, 7}}});
  WriteIndex(dirs_.broker_index, kFirstFormatVersion);

  EXPECT_EQ(Admit(), absl::OkStatus());
}

TEST_F(OldDataTest, ANewClusterThatHasStoppedBeforeItsFormatRecordStarts) {
  WriteState(dirs_.broker_log, {1, 2, 3});
  WriteIndex(dirs_.broker_index, kFirstFormatVersion, /*groups=*/{});

  EXPECT_EQ(Admit(), absl::OkStatus());
}

TEST_F(OldDataTest, WithoutAnIndexTheLeaderDecidesAndHasNoConsent) {
  WriteState(dirs_.broker_log, {1, 2, 3});
  const std::map<std::string, std::string> before = AllFiles();

  EXPECT_EQ(Admit(), absl::OkStatus());

  EXPECT_FALSE(MayMigrate(files_, server_, dirs_.broker_log));
  EXPECT_TRUE(AllFiles() == before);
}

TEST_F(OldDataTest, TheLogOfARunningServerSpeaksForAnIndexThatWasNeverSaved) {
  sim::SimClock clock;
  sim::SimScheduler scheduler(clock);
  sim::SeededRandom random(1);
  sim::SimFiles disk(1);
  log::LogOptions options = log::SmallLog();
  options.dir = dirs_.broker_log;
  log::LogNode node(disk, scheduler, random, options);
  node.machine.format_version = kFirstFormatVersion;
  ASSERT_TRUE(node.OpenAndLead().ok());
  const auto check_after = [&](uint32_t version) {
    node.OnShard([&] {
      node.log().Append(log::RecordType::kShardFormat, index::EncodeFormatRecord(version), log::Durability::kSync,
                        log::AppendClass::kInternal, [](const absl::StatusOr<log::RecordPlace>&) {});
    });
    scheduler.RunFor(absl::Seconds(1));
    return AdmitData(disk, {.shard = true}, server_, Evidence::kIndexOrLog);
  };

  EXPECT_THAT(check_after(3).message(), HasSubstr("format version 3"));
  EXPECT_EQ(check_after(kOldestRunningFormat), absl::OkStatus());
}

}  // namespace
}  // namespace fulmar
