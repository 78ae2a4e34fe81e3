// Replicas of a real log on simulated disks, with an object storage in memory.
#include "services/tier/mover.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <set>

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"
#include "services/log/format/segment_names.h"
#include "services/log/testing/log_test_group.h"
#include "services/tier/log_folders.h"
#include "services/tier/restore.h"
#include "services/tier/stub_copies.h"

namespace fulmar::tier {
namespace {

using testing::HasSubstr;
constexpr char kFolder[] = "s3://bucket/log";

class FakeObjects final : public Objects {
 public:
  absl::StatusOr<std::string> Read(const std::string& name, uint64_t offset, uint64_t size) override {
    FULMAR_RETURN_IF_ERROR(Call());
    if (!all.contains(name)) return absl::NotFoundError(name);
    return all[name].substr(std::min(offset, all[name].size()), size);
  }
  absl::Status Write(const std::string& name, std::string_view bytes) override {
    FULMAR_RETURN_IF_ERROR(Call());
    all[name] = bytes;
    return Call();
  }
  absl::Status Remove(const std::string& name) override {
    all.erase(name);
    return Call();
  }
  absl::StatusOr<std::vector<std::string>> List(const std::string& folder) override {
    FULMAR_RETURN_IF_ERROR(Call());
    std::vector<std::string> names;
    for (const auto& [name, bytes] : all) {
      if (name.starts_with(folder + "/")) names.push_back(name.substr(folder.size() + 1));
    }
    return names;
  }

  std::map<std::string, std::string> all;
  std::function<bool()> fails = [] { return false; };

 private:
  absl::Status Call() const { return fails() ? absl::UnavailableError("no answer") : absl::OkStatus(); }
};

// The storage as one replica reaches it.
class WayToObjects final : public Objects {
 public:
  explicit WayToObjects(Objects& objects) : objects_(objects) {}
  absl::StatusOr<std::string> Read(const std::string& name, uint64_t offset, uint64_t size) override {
    ++reads;
    return may_read ? objects_.Read(name, offset, size) : absl::PermissionDeniedError(name);
  }
  absl::Status Write(const std::string& name, std::string_view bytes) override { return objects_.Write(name, bytes); }
  absl::Status Remove(const std::string& name) override { return objects_.Remove(name); }
  absl::StatusOr<std::vector<std::string>> List(const std::string& folder) override { return objects_.List(folder); }

  int reads = 0;
  bool may_read = true;

 private:
  Objects& objects_;
};

using Records = std::map<int64_t, std::string>;  // by position

absl::StatusOr<Records> RecordsIn(common::Files& files, const std::string& dir) {
  Records records;
  FULMAR_RETURN_IF_ERROR(log::ScanLog(files, dir, [&](const log::AppliedEntry& entry) {
    for (const log::AppliedRecord& record : entry.records) records[record.position.value] = record.body.view();
    return true;
  }));
  return records;
}

class MoverTest : public testing::Test {
 protected:
  struct Process {
    Process(const Mover::Options& options, sim::SimFiles& disk, Objects& objects, const common::Clock& clock)
        : way(objects),
          blocks(way, clock, 2),
          files(disk, blocks),
          copies(options.dir, files, way),
          mover(options, files, way, clock) {
      copies.UseFolder(options.folder);
    }
    WayToObjects way;
    BlockCache blocks;
    TieredFiles files;
    StubCopies copies;
    Mover mover;
  };

  MoverTest() {
    group.options.max_message_bytes = 8 << 10;
    group.files_of = [this](uint64_t id, sim::SimFiles& disk) -> common::Files& {
      const auto report = [this, id](LogPosition segment) { group.Node(id).damage_reports.Report(segment); };
      const Mover::Options options{.dir = group.options.dir,
                                   .folder = folder,
                                   .replica = id,
                                   .segment_bytes = group.options.segment_bytes,
                                   .upload_interval = absl::Seconds(1),
                                   .piece_bytes = 6000,
                                   .on_damage = report};
      return (processes[id] = std::make_unique<Process>(options, disk, objects, group.clock))->files;
    };
    group.far_segments_of = [this](uint64_t id) { return older.contains(id) ? nullptr : &processes[id]->copies; };
    for (uint64_t id = 1; id <= 3; ++id) Start(id);
  }
  uint64_t Below(uint64_t end) { return group.random.Next() % end; }
  void Start(uint64_t id, log::AppliedPoint applied = {}) {
    group.options.segment_bytes = static_cast<int64_t>(12 + 4 * id) << 10;  // each cuts elsewhere
    ASSERT_EQ(group.TryStart(id, applied), absl::OkStatus());
  }
  uint64_t Leader() { return log::LogGroup::IdOf(group.AwaitLeader()); }
  void Append(uint64_t count) {
    for (uint64_t i = 0; i < count; ++i) {
      const std::string body = log::BodyOf(static_cast<int>(stored.size()), 100 + Below(900));
      if (const auto place = group.AwaitLeader()->AppendAndWait(body); place.ok()) stored[place->position.value] = body;
    }
    group.scheduler.RunFor(absl::Seconds(1));
  }
  absl::Status Round(uint64_t id, int64_t indexed = INT64_MAX) {
    const log::LogStats stats = group.Node(id).Stats();
    absl::Status moved = processes[id]->mover.Round({stats.leader, members, stats.applied_end.value, indexed});
    group.Node(id).far().room = processes[id]->mover.room();
    return moved;
  }
  void Settle() {
    for (int round = 0; round < 4; ++round) {
      group.scheduler.RunFor(absl::Seconds(5));
      for (uint64_t id = 1; id <= 3; ++id) ASSERT_EQ(Round(id), absl::OkStatus());
    }
  }
  absl::StatusOr<Records> Restored() {
    sim::SimFiles disk(1);
    Process process({}, disk, objects, group.clock);
    FULMAR_RETURN_IF_ERROR(RestoreFromPieces(process.files, objects, folder, "/log", 1).status());
    disk.LosePower();
    log::LogNode node(process.files, group.scheduler, group.random, log::SmallLog());
    FULMAR_RETURN_IF_ERROR(node.OpenAndLead());
    return RecordsIn(process.files, "/log");
  }
  void ExpectWhole(const absl::StatusOr<Records>& records, int64_t from = 0) {
    ASSERT_EQ(records.status(), absl::OkStatus());
    EXPECT_TRUE(std::includes(records->begin(), records->end(), stored.lower_bound(from), stored.end()));
  }
  absl::StatusOr<std::string> ReadFirst(uint64_t id) {
    group.scheduler.RunFor(absl::Seconds(2));
    return group.Node(id).Read({stored.begin()->first}, static_cast<uint32_t>(stored.begin()->second.size()));
  }

  common::LogCapture quiet;
  std::string folder = kFolder;
  std::vector<uint64_t> members = {1, 2, 3};
  std::set<uint64_t> older;  // their program neither gives nor takes stubs
  FakeObjects objects;
  std::map<uint64_t, std::unique_ptr<Process>> processes;
  log::LogGroup group{sim::TestSeed()};
  Records stored;
};

TEST_F(MoverTest, EachByteIsUploadedOnceAndEveryReplicaReadsItsOwnSegmentsBack) {
  for (uint64_t next = 1; next <= 3; ++next) {
    Append(60);
    Settle();
    log::LogNode& leader = *group.AwaitLeader();
    leader.OnShard([&] { return leader.log().TransferLeader(next); }).IgnoreError();
    group.scheduler.RunFor(absl::Seconds(3));
  }
  Settle();

  int64_t uploaded = 0;
  for (const auto& [id, process] : processes) {
    uploaded += process->mover.bytes().uploaded;
    EXPECT_EQ(process->mover.bytes().local, 0);
    EXPECT_GT(process->mover.bytes().moved, 60'000);
    ExpectWhole(RecordsIn(process->files, group.options.dir));
  }
  EXPECT_EQ(uploaded, group.AwaitLeader()->Stats().end.value);
  ExpectWhole(Restored());
}

TEST_F(MoverTest, DamageThatAnUploadOrAMoveMeetsIsRepairedAndTheNextRoundsGoOn) {
  Append(100);
  const uint64_t leader = Leader(), follower = leader % 3 + 1;

  for (const uint64_t id : {leader, follower}) {
    const std::string path = log::SegmentPath(group.options.dir, group.Node(id).Segments().at(1).base);
    group.replicas[id]->files.FlipBit(path, log::kSegmentHeaderBytes + 2000, 1);
    EXPECT_TRUE(absl::IsDataLoss(Round(id))) << id;
    group.scheduler.RunFor(absl::Seconds(5));

    EXPECT_EQ(Round(id), absl::OkStatus());
    EXPECT_EQ(group.Node(id).Stats().repairs, 1U);
  }
  Settle();
  ExpectWhole(Restored());
}

TEST_F(MoverTest, NothingIsLostWhileStorageDisksAndPowerFail) {
  objects.fails = [this] { return Below(12) == 0; };
  int64_t removed_below = 0;
  for (int step = 0; step < 60; ++step) {
    Append(Below(15));
    const uint64_t id = 1 + Below(3);
    if (Below(6) == 0)
      group.replicas[id]->files.FailNth(Below(2) == 0 ? sim::FileOp::kSync : sim::FileOp::kWrite, 1, "stub.tmp");
    for (uint64_t each = 1; each <= 3; ++each) Round(each).IgnoreError();
    if (Below(6) == 0 && !stored.empty())
      group.Node(id).RemoveSegmentsBelow({removed_below = stored.rbegin()->first / 2});
    if (Below(4) > 0) continue;
    const log::AppliedPoint applied = group.Node(id).machine.applied;
    group.Crash(id);
    Start(id, applied);  // which needs no storage
  }
  objects.fails = [] { return false; };
  for (uint64_t round = 0; round < 30; ++round) {  // faults that were ordered may still strike
    group.scheduler.RunFor(absl::Seconds(1));
    Round(1 + round % 3).IgnoreError();
  }

  for (const auto& [id, process] : processes) ExpectWhole(RecordsIn(process->files, group.options.dir), removed_below);
  ExpectWhole(Restored(), removed_below);
}

TEST_F(MoverTest, AWrongShortOrMissingObjectIsNeverTakenForARemovedOrDamagedRecord) {
  Append(100);
  Settle();
  const auto [name, whole] = *objects.all.begin();
  const std::function<void(const std::string&)> faults[] = {
      [this](const std::string& its) { objects.all[its].back() ^= 1; },
      [this](const std::string& its) { objects.all[its].pop_back(); },
      [this](const std::string& its) { objects.all.erase(its); }};

  for (const auto& fault : faults) {
    fault(name);
    EXPECT_THAT(ReadFirst(1).status().ToString(), testing::AllOf(testing::StartsWith("UNAVAILABLE"), HasSubstr(name)));
    objects.all[name] = whole;
  }

  EXPECT_EQ(ReadFirst(1).value_or(""), stored.begin()->second);
}

TEST_F(MoverTest, ASegmentWhoseCopyIsWrongStaysOnTheDiskAndIsUploadedAgainOnceThatIsDeleted) {
  Append(100);
  ASSERT_EQ(Round(Leader(), /*indexed=*/0), absl::OkStatus());
  ASSERT_EQ(processes[Leader()]->mover.bytes().moved, 0);
  const auto second = std::next(objects.all.begin());
  second->second.back() ^= 1;

  EXPECT_THAT(Round(Leader()).ToString(), HasSubstr(second->first + " is not what was uploaded"));
  ExpectWhole(RecordsIn(processes[Leader()]->files, group.options.dir));
  EXPECT_TRUE(absl::IsDataLoss(Restored().status()));

  objects.all.erase(second);
  EXPECT_THAT(Restored().status().ToString(), HasSubstr("lacks the piece"));
  Settle();
  ExpectWhole(Restored());
}

TEST_F(MoverTest, RetentionRemovesPiecesWhenTheLastReplicaHasGivenThemUp) {
  Append(200);
  Settle();
  const std::string first = objects.all.begin()->first;
  const LogPosition below{stored.rbegin()->first / 2};

  for (uint64_t id = 1; id <= 3; ++id) {
    EXPECT_TRUE(objects.all.contains(first));
    group.Node(id).RemoveSegmentsBelow(below);
    Settle();
  }
  Append(100);  // into files that were no stubs
  Settle();

  EXPECT_FALSE(objects.all.contains(first));
  for (const auto& [id, process] : processes) ExpectWhole(RecordsIn(process->files, group.options.dir), below.value);
}

TEST_F(MoverTest, ARestoreMissesAnyOnePiece) {
  Append(100);
  Settle();

  for (const auto& [name, bytes] : std::map(objects.all)) {
    if (!name.ends_with(".piece")) continue;
    objects.all.erase(name);
    EXPECT_THAT(Restored().status().ToString(), HasSubstr("lacks the pieces")) << name;
    objects.all[name] = bytes;
  }
}

TEST_F(MoverTest, ALogTakesItsSegmentsAlongToANewFolderAndCanBeRestoredMeanwhile) {
  Append(100);
  Settle();
  const auto before = objects.all;
  folder = "s3://bucket/new";
  for (uint64_t id = 1; id <= 3; ++id) {
    const log::AppliedPoint applied = group.Node(id).machine.applied;
    group.Crash(id);
    Start(id, applied);
  }
  Append(50);
  Settle();
  Settle();
  EXPECT_TRUE(std::includes(objects.all.begin(), objects.all.end(), before.begin(), before.end()));

  auto not_copied_yet = objects.all.extract(objects.all.lower_bound(folder));
  ExpectWhole(Restored());
  objects.all.insert(std::move(not_copied_yet));

  for (const auto& [name, bytes] : before) objects.all.erase(name);
  ExpectWhole(Restored());
  for (const auto& [id, process] : processes) {
    EXPECT_EQ(process->mover.bytes().elsewhere, 0);
    ExpectWhole(RecordsIn(process->files, group.options.dir));
  }
}

TEST_F(MoverTest, WhatAnotherDataFolderOfTheSameReplicaNeedsStaysForAWeek) {
  Append(200);
  Settle();
  const std::string first = objects.all.begin()->first;
  for (uint64_t id = 1; id <= 3; ++id) group.Node(id).RemoveSegmentsBelow({stored.rbegin()->first / 2});

  for (const int days : {6, 8}) {
    const User other{.replica = 1, .time = group.clock.Now() - absl::Hours(24 * days)};
    ASSERT_EQ(NoteUser(objects, folder, 77, other), absl::OkStatus());
    Settle();
    EXPECT_EQ(objects.all.contains(first), days == 6);
  }
}

TEST_F(MoverTest, ALogWithAnotherHistoryUploadsNothing) {
  Append(5);
  const int64_t end = group.AwaitLeader()->Stats().end.value;
  Append(5);

  for (const Piece& other : {Piece{.end = end, .term = 77}, Piece{.end = 100 * end, .term = 1}}) {
    objects.all = {{absl::StrCat(kFolder, "/", other.Name()), ""}};
    EXPECT_THAT(Round(Leader()).ToString(), HasSubstr("another broker.tier.location"));
  }
  EXPECT_EQ(processes[Leader()]->mover.bytes().uploaded, 0);
}

// Replica 4 joins a log that is in the storage.
class StubCopiesTest : public MoverTest {
 protected:
  static constexpr uint64_t kNew = 4;
  using Change = log::MemberChange;

  StubCopiesTest() {
    Append(200);
    Settle();
  }
  absl::Status ChangeMembers(Change::Kind kind) {
    const auto answer = std::make_shared<std::optional<absl::Status>>();
    log::LogNode& leader = *group.AwaitLeader();
    leader.OnShard([&] {
      leader.log().ChangeMembers({{kind, kNew}}, [answer](absl::Status done) { *answer = done; });
    });
    group.scheduler.RunUntil([&] { return answer->has_value(); }, absl::Seconds(10));
    return answer->value_or(absl::DeadlineExceededError("no answer"));
  }
  void Join() {
    if (members.back() == kNew) {
      ASSERT_EQ(ChangeMembers(Change::Kind::kRemove), absl::OkStatus());
      group.Kill(kNew);
      processes.erase(kNew);
      group.replicas.erase(kNew);
      group.scheduler.RunFor(absl::Seconds(1));
    }
    members = {1, 2, 3, kNew};
    ASSERT_EQ(ChangeMembers(Change::Kind::kAddLearner), absl::OkStatus());
    Start(kNew);
  }
  void Restart(uint64_t id) {
    const log::AppliedPoint applied = group.Node(id).machine.applied;
    std::vector<log::RecordingMachine::Record> records = group.Node(id).machine.records;
    Below(2) == 0 ? group.Crash(id) : group.Kill(id);
    ASSERT_EQ(group.TryStart(id, applied, std::move(records)), absl::OkStatus());
  }
  bool HasEverything() { return group.Node(kNew).machine.records.size() >= stored.size(); }
  void ExpectFilled() {
    ASSERT_TRUE(group.scheduler.RunUntil([this] { return HasEverything(); }, absl::Seconds(60)));
    Records applied;
    for (const auto& record : group.Node(kNew).machine.records) applied[record.position.value] = record.body;
    ExpectWhole(applied);
    ExpectWhole(RecordsIn(processes[kNew]->files, group.options.dir));
    EXPECT_THAT(group.Node(kNew).machine.faults, testing::IsEmpty());
  }
  // The log begins where that of its leader does, which is behind the first entry if the leader has joined late.
  bool HasStubs() {
    const std::string oldest = log::SegmentPath(group.options.dir, group.Node(kNew).Stats().begin);
    return processes[kNew]->files.HasMoved(oldest).value_or(false);
  }
};

TEST_F(StubCopiesTest, ANewReplicaCopiesNothingThatIsInTheStorageAndCanLead) {
  Join();
  ASSERT_TRUE(group.scheduler.RunUntil([this] { return HasEverything(); }, absl::Seconds(5)));

  EXPECT_EQ(processes[kNew]->way.reads, 2) << "only to find out whether it can";
  EXPECT_LT(group.Node(kNew).Stats().appended_bytes, 24u << 10);
  ExpectFilled();
  ASSERT_EQ(ChangeMembers(Change::Kind::kAddVoter), absl::OkStatus());
  log::LogNode& leader = *group.AwaitLeader();
  ASSERT_EQ(leader.OnShard([&] { return leader.log().TransferLeader(kNew); }), absl::OkStatus());
  group.scheduler.RunFor(absl::Seconds(3));
  Append(50);
  EXPECT_EQ(Leader(), kNew);
  EXPECT_EQ(Round(kNew), absl::OkStatus());
  EXPECT_EQ(ReadFirst(kNew).value_or(""), stored.begin()->second);
  ExpectWhole(Restored());
  group.Crash(kNew);
  Start(kNew);  // without an index, so that every segment must continue the one before
  ExpectFilled();
}

TEST_F(StubCopiesTest, AReplicaThatEndsAtAnyStepIsFilledAfterItsRestart) {
  const auto steps = [this] {
    using enum sim::FileOp;
    int64_t count = 0;
    for (const sim::FileOp op : {kWrite, kSync, kZeroFill, kRename, kRemove, kSyncDir})
      count += group.replicas[kNew]->files.Count(op);
    return count;
  };
  bool was_filled = false;
  for (int64_t step = 0; !was_filled && !HasFailure(); ++step) {
    SCOPED_TRACE(step);
    Join();
    sim::SimFiles& disk = group.replicas[kNew]->files;
    const int64_t last = steps() + step;
    bool has_ended = false;
    disk.SetLatencyHook([&](sim::FileOp, const std::string&, uint64_t) {
      if (steps() < last || std::exchange(has_ended, true)) return;
      for (const sim::FileOp op : {sim::FileOp::kWrite, sim::FileOp::kSync, sim::FileOp::kZeroFill,
                                   sim::FileOp::kRename, sim::FileOp::kRemove, sim::FileOp::kSyncDir})
        disk.FailNth(op);
    });
    group.scheduler.RunUntil([&] { return has_ended || HasEverything(); }, absl::Seconds(10));
    was_filled = HasEverything();
    disk.SetLatencyHook([](sim::FileOp, const std::string&, uint64_t) {});
    disk.ForgetFaults();

    Restart(kNew);

    ExpectFilled();
  }
}

TEST_F(StubCopiesTest, AFullDiskOnlyDelaysIt) {
  for (const sim::FileOp op :
       {sim::FileOp::kSync, sim::FileOp::kZeroFill, sim::FileOp::kRename, sim::FileOp::kSyncDir}) {
    for (int nth = 1; nth <= 8 && !HasFailure(); ++nth) {
      Join();
      group.replicas[kNew]->files.FailNth(op, nth, "segments", ENOSPC);

      ExpectFilled();
      EXPECT_TRUE(HasStubs());
    }
  }
}

TEST_F(StubCopiesTest, ItSurvivesNewLeadersABadNetworkAndAFailingStorage) {
  for (int life = 0; life < 10 && !HasFailure(); ++life) {
    Join();
    group.network.weather = {.lost_per_mille = 50, .doubled_per_mille = 50, .late_per_mille = 50};
    objects.fails = [this] { return Below(5) == 0; };
    for (int step = 0; step < 4; ++step) {
      group.scheduler.RunFor(absl::Milliseconds(Below(400)));
      Below(2) == 0 ? Restart(Leader()) : Append(Below(10));
      Round(1 + Below(3)).IgnoreError();
    }
    group.network.weather = {};
    objects.fails = [] { return false; };
    group.scheduler.RunFor(absl::Seconds(20));

    ExpectFilled();
    EXPECT_TRUE(HasStubs());
  }
}

TEST_F(StubCopiesTest, WithoutACopyOfTheIndexItAppliesTheLogFromTheStorageAndWaitsWhileThatFails) {
  group.copy_stores = false;
  Join();
  ASSERT_TRUE(group.scheduler.RunUntil([this] { return HasStubs(); }, absl::Seconds(5)));

  objects.fails = [] { return true; };
  group.scheduler.RunFor(absl::Seconds(30));
  EXPECT_FALSE(HasEverything());
  objects.fails = [] { return false; };

  ExpectFilled();
}

TEST_F(StubCopiesTest, AReplicaThatCannotReadTheObjectsTakesNoLog) {
  Join();
  processes[kNew]->way.may_read = false;

  group.scheduler.RunFor(absl::Seconds(30));

  const log::ReplicaGroup waiting = group.Node(kNew).OnShard([&] { return group.Node(kNew).log().Replicas(); });
  EXPECT_TRUE(!waiting.has_log && waiting.offered_log);
  EXPECT_THAT(processes[kNew]->copies.problem().ToString(), HasSubstr("cannot be filled until"));
  processes[kNew]->way.may_read = true;
  ExpectFilled();
  EXPECT_EQ(processes[kNew]->copies.problem(), absl::OkStatus());
}

TEST_F(StubCopiesTest, WithAnOlderProgramOnEitherSideTheEntriesAreCopied) {
  for (const std::set<uint64_t>& which : {std::set<uint64_t>{kNew}, std::set<uint64_t>{1, 2, 3}}) {
    older = which;
    for (uint64_t id = 1; id <= 3; ++id) Restart(id);

    Join();

    ExpectFilled();
    EXPECT_FALSE(HasStubs());
  }
}

TEST_F(StubCopiesTest, NoPieceIsRemovedThatTheNewReplicaRefersTo) {
  const std::string first = objects.all.begin()->first;
  const LogPosition below{stored.rbegin()->first / 2};
  ASSERT_EQ(Pieces(objects, folder).NoteBegin(kNew, below.value), absl::OkStatus());  // before it lost its disk
  Join();
  ExpectFilled();

  for (uint64_t id = 1; id <= 3; ++id) group.Node(id).RemoveSegmentsBelow(below);
  Settle();
  ExpectFilled();

  group.Node(kNew).RemoveSegmentsBelow(below);
  Settle();
  ASSERT_EQ(Round(kNew), absl::OkStatus());
  Settle();
  EXPECT_FALSE(objects.all.contains(first));
}

TEST_F(StubCopiesTest, AFollowerThatIsBehindTheStorageCatchesUpWithinItsUsualDisk) {
  Join();
  ExpectFilled();
  group.CutOff(kNew);
  Append(600);
  Settle();
  ASSERT_EQ(Round(kNew), absl::OkStatus());

  group.network.Heal();
  int64_t most = 0;
  for (int round = 0; round < 100 && !HasEverything(); ++round) {
    group.scheduler.RunFor(absl::Seconds(1));
    const log::LogStats stats = group.Node(kNew).Stats();
    most = std::max(most, stats.end.value - processes[kNew]->mover.bytes().moved);
    ASSERT_EQ(Round(kNew), absl::OkStatus());
  }

  ExpectFilled();
  EXPECT_LT(most, 3 * group.options.segment_bytes + group.options.max_message_bytes);
}

}  // namespace
}  // namespace fulmar::tier
