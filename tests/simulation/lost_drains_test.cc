// Goal: no loss of the offset service's data undoes a drain, and no new topic is placed on a drained shard.
// Method: an operator drains real shards and cancels that, while they are stopped and started, and the service is
// restarted, restored from any earlier moment or started empty. The first shard stays in use, and hears of each
// command. Any other may be the first to call the service, with what it knew when it stopped.
#include <gtest/gtest.h>

#include <array>
#include <cstdlib>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/broker/state/message_record.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"
#include "services/log/backup/log_copy.h"
#include "tests/simulation/growing_cluster.h"
#include "tests/simulation/switched_link.h"
#include "tests/simulation/volume.h"

namespace fulmar::simulation {
namespace {

class LostDrainsTest : public ::testing::TestWithParam<uint32_t> {};
INSTANTIATE_TEST_SUITE_P(Formats, LostDrainsTest, ::testing::Values(kOldestRunningFormat, kNewestFormatVersion));

class DrainsRun {
 public:
  DrainsRun(uint64_t seed, uint32_t format_version) : cluster_(seed, Options()) {
    cluster_.service().options().first_format_version = format_version;
    RestartService();
    for (size_t shard = 0; shard < links_.size(); ++shard) {
      links_[shard] = std::make_unique<SwitchedLink>(timers_, GrowingCluster::NameOf(shard));
      links_[shard]->Connect(&cluster_.offsets());
      cluster_.AddShard(links_[shard].get(), links_[shard].get());
    }
    cluster_.Pass(kUntilHeard);
  }
  DrainsRun(const DrainsRun&) = delete;
  DrainsRun& operator=(const DrainsRun&) = delete;
  ~DrainsRun() {
    for (size_t shard = 0; shard < links_.size(); ++shard) cluster_.Kill(shard);
  }

  void Step() {
    const uint64_t dice = Below(100);
    if (dice < 20) Command(1 + Below(links_.size() - 1), Below(2) == 0);
    if (dice >= 20 && dice < 55) StopOrStart(Below(links_.size()));
    if (dice >= 55 && dice < 65) BackUpService();
    if (dice >= 65 && dice < 85) LoseService();
    if (dice >= 85 && dice < 92) RestartService();
    if (dice >= 92) Settle();
    for (const int pause_ms : {0, 5, 100, 2000}) {
      cluster_.Pass(absl::Milliseconds(pause_ms));
      CreateTopic().IgnoreError();
    }
  }

  void Command(size_t shard, bool drain) {
    if (!cluster_.runs(0)) StopOrStart(0);
    const std::string name = GrowingCluster::NameOf(shard);
    const absl::Status answer = cluster_.service().Drain(name, drain);
    Tell(drain ? "drain " : "cancel ", name, ": ", answer.ToString());
    // A service that recovers marks the shard, and refuses only to move its topics.
    if (answer.ok() || absl::IsResourceExhausted(answer))
      drain ? void(drained_.insert(name)) : void(drained_.erase(name));
    cluster_.Pass(kUntilHeard);
  }

  // The first shard removes the part of its log in which it has heard of the drains, and builds its index anew.
  void OutliveLog() {
    const std::string topic = CreateTopic().value().name, body(100'000, 'x');
    for (const LogPosition end = StatusOfFirst().log.end; StatusOfFirst().log.begin < end;) {
      broker::SendCommand send{.client = {.client_id = "producer"}, .topic = topic};
      send.messages.push_back({broker::EncodeMessageRecord({.type = 1, .message_id = "id", .body = body}), "id", 0});
      ASSERT_TRUE(cluster_
                      .Ask<absl::StatusOr<std::vector<broker::SendOutcome>>>(
                          [&](auto done) { cluster_.shard(0).Send(std::move(send), done); })
                      .ok());
      cluster_.Pass(absl::Seconds(10));
    }
    links_[0]->Connect(nullptr);
    cluster_.Kill(0);
    cluster_.ForgetIndex(0);
    cluster_.Launch(0);
    cluster_.Pass(kUntilHeard);
  }

  broker::ShardStatus StatusOfFirst() {
    return cluster_.Ask<absl::StatusOr<broker::ShardStatus>>([&](auto done) { cluster_.shard(0).Status(done); })
        .value();
  }

 private:
  static constexpr absl::Duration kUntilHeard = absl::Seconds(20);

  static broker::ShardOptions Options() {
    broker::ShardOptions options;
    options.retention_time = absl::Minutes(1);
    return options;
  }
  uint64_t Below(uint64_t bound) { return cluster_.random().Next() % bound; }
  template <class... Words>
  void Tell(const Words&... words) {
    absl::StrAppend(&story_, "\n  ", absl::FormatTime("%T ", cluster_.now(), absl::UTCTimeZone()), words...);
  }

  absl::StatusOr<index::TopicDefinition> CreateTopic() {
    auto topic = cluster_.service().EnsureTopic(absl::StrCat("t", ++topics_), /*queues=*/1);
    if (!topic.ok()) return topic;
    for (const std::string& shard : topic->shards) EXPECT_FALSE(drained_.contains(shard)) << shard << story_;
    return topic;
  }

  void StopOrStart(size_t shard) {
    Tell(cluster_.runs(shard) ? "stop shard " : "start shard ", shard);
    cluster_.runs(shard) ? cluster_.Kill(shard) : cluster_.Launch(shard);
  }

  void BackUpService() {
    Tell("back up the service as ", backups_.size());
    backups_.push_back(TakeSnapshot(cluster_.service().files(), cluster_.service().options().log.dir));
  }

  void RestartService(const Volume* from = nullptr) {
    offset::OffsetNode& service = cluster_.service();
    Tell("restart the service");
    Connect(nullptr);
    service.Kill();
    service.files().KillProcess();
    service.ForgetIndex();
    if (from != nullptr) ReturnTo(*from, service.files(), service.options().log.dir);
    cluster_.Pass(absl::Seconds(5));
    if (from != nullptr && !from->empty())
      FULMAR_CHECK(
          log::GoOnAlone(service.files(), service.options().log.dir, {cluster_.now(), cluster_.random().Next()}).ok());
    FULMAR_CHECK(service.Start().ok());
    Connect(&service.core());
  }
  void Connect(offset::OffsetCore* core) {
    for (const auto& link : links_) {
      if (link != nullptr) link->Connect(core);
    }
  }

  void LoseService() {
    const size_t backup = Below(backups_.size() + 1);
    const Volume empty;
    backup == backups_.size() ? Tell("empty the service") : Tell("restore the service from ", backup);
    RestartService(backup == backups_.size() ? &empty : &backups_[backup]);
  }

  // Drained shards may be gone, and no cancellation is undone.
  void Settle() {
    std::vector<std::string> in_use;
    for (size_t shard = 0; shard < links_.size(); ++shard) {
      const bool is_drained = drained_.contains(GrowingCluster::NameOf(shard));
      if (!is_drained) in_use.push_back(GrowingCluster::NameOf(shard));
      if (!cluster_.runs(shard) && !is_drained) StopOrStart(shard);
    }
    Tell("settle");
    cluster_.Pass(absl::Seconds(40));
    const absl::StatusOr<index::TopicDefinition> topic = CreateTopic();
    ASSERT_TRUE(topic.ok()) << topic.status() << story_;
    ASSERT_TRUE(topic->shards == in_use) << absl::StrJoin(topic->shards, ", ") << story_;
  }

  common::LogCapture log_;
  GrowingCluster cluster_;
  sim::SimExecutor timers_{cluster_.service().scheduler(), "links"};
  std::array<std::unique_ptr<SwitchedLink>, 3> links_;
  std::vector<Volume> backups_;
  std::set<std::string> drained_;
  int topics_ = 0;
  std::string story_;
};

TEST_P(LostDrainsTest, NoLossOfTheServiceUndoesOne) {
  const char* const wanted = std::getenv("FULMAR_RUNS");
  const uint64_t runs = wanted == nullptr ? 10 : std::strtoull(wanted, nullptr, 10);

  for (uint64_t seed = sim::TestSeed(); seed < sim::TestSeed() + runs && !HasFailure(); ++seed) {
    SCOPED_TRACE(absl::StrCat("FULMAR_SEED=", seed));
    DrainsRun run(seed, GetParam());
    for (int step = 0; step < 50 && !HasFailure(); ++step) run.Step();
  }
}

TEST_P(LostDrainsTest, AShardKeepsThemLongerThanItsSegments) {
  DrainsRun run(sim::TestSeed(), GetParam());
  run.Command(/*shard=*/1, /*drain=*/true);

  run.OutliveLog();

  EXPECT_TRUE(run.StatusOfFirst().drains["shard-1"].drained);
}

}  // namespace
}  // namespace fulmar::simulation
