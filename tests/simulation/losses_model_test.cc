// Goal: histories do not fork. Whatever log loses data, no change that a shard has copied is undone, no message that a
// shard still had disappears, and the service names exactly the logs whose loss no operator has caused.
// Method: an operator creates and changes topics and groups, and deletes topics, on two real shards and a real offset
// service. Meanwhile shards are stopped or cut off, and each log is restored from any earlier moment or starts empty.
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <iterator>
#include <map>
#include <memory>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/broker/api/audits.h"
#include "services/broker/state/message_record.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"
#include "services/log/backup/log_copy.h"
#include "tests/simulation/growing_cluster.h"
#include "tests/simulation/switched_link.h"
#include "tests/simulation/volume.h"

namespace fulmar::simulation {
namespace {

using index::GroupDefinition;
using index::TopicDefinition;

constexpr size_t kShards = 2;
constexpr const char* kNames[] = {"orders", "payments", "mails"};
constexpr int kSteps = 80;
constexpr uint64_t kHugeQuota = 1'000'000'000;  // The operator counts changes in two quotas, which limit nothing.

enum class Waiting { kAsBuilt, kTakenOut };

class LossesRun {
 public:
  LossesRun(uint64_t seed, Waiting waiting) : waiting_(waiting), cluster_(seed, Options()) {
    timers_ = std::make_unique<sim::SimExecutor>(cluster_.service().scheduler(), "links");
    for (size_t shard = 0; shard < kShards; ++shard) {
      links_[shard] = std::make_unique<SwitchedLink>(*timers_, GrowingCluster::NameOf(shard));
      links_[shard]->Connect(&cluster_.offsets());
      cluster_.AddShard(links_[shard].get(), links_[shard].get());
    }
    Settle();
  }
  LossesRun(const LossesRun&) = delete;
  LossesRun& operator=(const LossesRun&) = delete;
  ~LossesRun() {
    for (size_t shard = 0; shard < kShards; ++shard) cluster_.Kill(shard);
  }

  // The first problem with the steps before it, or nothing.
  std::string Run() {
    for (int step = 0; step < kSteps && problem_.empty(); ++step) {
      Step();
      cluster_.Pass(absl::Milliseconds(Below(4) == 0 ? 3000 : 200));
      LookAtCopies();
    }
    Settle();
    if (problem_.empty()) return "";
    return absl::StrCat(problem_, "\n  ", absl::StrJoin(story_, "\n  "));
  }

 private:
  // One topic or group from its creation to its deletion. The time of creation tells it from its namesakes.
  struct Life {
    bool is_copied = false, is_deleted = false;
    index::RateQuota copied;  // the highest values that a shard has had
  };
  using Key = std::pair<std::string, absl::Time>;
  using Messages = std::map<Key, int64_t>;
  struct ShardBackup {
    Volume volume;
    Messages messages;
  };

  static broker::ShardOptions Options() {
    broker::audits_are_on = true;
    broker::ShardOptions options;
    options.auto_create_topics = options.auto_create_groups = false;
    return options;
  }
  uint64_t Below(uint64_t bound) { return cluster_.random().Next() % bound; }
  template <class... Words>
  void Tell(const Words&... words) {
    story_.push_back(absl::StrCat(absl::FormatTime("%T ", cluster_.now(), absl::UTCTimeZone()), words...));
  }
  template <class... Words>
  void Fail(const Words&... words) {
    if (problem_.empty()) problem_ = absl::StrCat(words...);
  }

  void Step() {
    const uint64_t dice = Below(100);
    const size_t shard = Below(kShards);
    const std::string name = kNames[Below(std::size(kNames))];
    if (dice < 22) return ChangeTopic(name);
    if (dice < 34) return ChangeGroup(name);
    if (dice < 54) return Send(name, shard);
    if (dice < 62) return StopOrStart(shard);
    if (dice < 70) return CutOrHeal(shard);
    if (dice < 76) return BackUpService();
    if (dice < 85) return LoseService();
    if (dice < 89) return BackUpShard(shard);
    if (dice < 92) return LoseShard(shard);
    if (dice < 97) return DeleteTopic(name);
    Settle();
  }

  // ---- the operator

  absl::StatusOr<GroupDefinition> GetGroup(const std::string& name) {
    return cluster_.Ask<absl::StatusOr<GroupDefinition>>([&](auto done) { cluster_.offsets().GetGroup(name, done); });
  }
  void SkipWaiting() {
    if (waiting_ == Waiting::kAsBuilt) return;
    for (const std::string& shard : cluster_.service().Status().awaited_shards)
      FULMAR_CHECK(cluster_.service().AcceptLoss(shard).ok());
  }
  void Raise(index::RateQuota& quota) { ++(Below(2) == 0 ? quota.messages : quota.bytes); }

  // As `fulmarctl` does it: it reads the definition, and writes it back with one setting changed.
  void ChangeTopic(const std::string& name) {
    SkipWaiting();
    absl::StatusOr<TopicDefinition> topic = cluster_.service().GetTopic(name);
    if (topic.ok()) {
      Raise(topic->quota);
      return Tell("change topic ", name, ": ", cluster_.service().UpdateTopic(*topic).status().ToString());
    }
    TopicDefinition wanted{.name = name, .queues = 1, .quota = {kHugeQuota, kHugeQuota}};
    if (Below(3) != 0) wanted.shards = {GrowingCluster::NameOf(Below(kShards))};
    topic = cluster_.service().Ensure(wanted);
    Tell("create topic ", name, " on ", topic.ok() ? absl::StrJoin(topic->shards, ", ") : topic.status().ToString());
    if (topic.ok()) topics_.try_emplace({name, topic->created});
  }

  void ChangeGroup(const std::string& name) {
    SkipWaiting();
    absl::StatusOr<GroupDefinition> group = GetGroup(name);
    if (group.ok()) {
      Raise(group->quota);
      return Tell("change group ", name, ": ", cluster_.service().UpdateGroup(*group).status().ToString());
    }
    // An empty service that has heard of no shard cannot be told from a new one.
    if (cluster_.service().Status().shards_in_use.empty()) return;
    group = cluster_.service().EnsureGroup(name);
    Tell("create group ", name, ": ", group.status().ToString());
    if (group.ok()) groups_.try_emplace({name, group->created});
  }

  // Only while all shards hear of it, as the manual asks. No group is deleted, because groups have no id: a service
  // that has lost the deletion unites the old group with the new one.
  void DeleteTopic(const std::string& name) {
    Settle();
    Tell("delete topic ", name);
    if (absl::IsNotFound(cluster_.service().DeleteTopic(name))) return;
    for (auto& [key, life] : topics_) life.is_deleted = life.is_deleted || key.first == name;
    cluster_.Pass(absl::Seconds(3));
    // A known limit: they would bring the topic back beside its successor, once the service has lost the deletion.
    for (std::vector<ShardBackup>& backups : shard_backups_) backups.clear();
  }

  void Send(const std::string& name, size_t shard) {
    if (!cluster_.runs(shard)) return;
    const broker::MessageView view{.type = 1, .message_id = "id", .body = "body"};
    broker::SendCommand command{.client = {.client_id = "producer"}, .topic = name};
    command.messages.push_back({EncodeMessageRecord(view), std::string("id"), view.tag_hash});
    const auto sent = cluster_.Ask<absl::StatusOr<std::vector<broker::SendOutcome>>>(
        [&](auto done) { cluster_.shard(shard).Send(std::move(command), done); });
    if (!sent.ok() || !sent->front().status.ok()) return;
    Tell("send to ", name, " on shard ", shard);
    if (const auto there = Describe(name, shard); there.ok()) ++messages_[shard][{name, there->definition.created}];
  }

  // ---- faults

  void StopOrStart(size_t shard) {
    Tell(cluster_.runs(shard) ? "stop shard " : "start shard ", shard);
    cluster_.runs(shard) ? cluster_.Kill(shard) : cluster_.Launch(shard);
  }

  void CutOrHeal(size_t shard) {
    is_cut_[shard] = !is_cut_[shard];
    Tell(is_cut_[shard] ? "cut off shard " : "connect shard ", shard);
    links_[shard]->Connect(is_cut_[shard] ? nullptr : &cluster_.offsets());
  }

  void BackUpService() {
    Tell("back up the service as ", service_backups_.size());
    service_backups_.push_back(TakeSnapshot(cluster_.service().files(), cluster_.service().options().log.dir));
  }

  void LoseService() {
    offset::OffsetNode& service = cluster_.service();
    const size_t backup = Below(service_backups_.size() + 1);
    const bool starts_empty = backup == service_backups_.size();
    starts_empty ? Tell("start the service empty") : Tell("restore the service from ", backup);
    for (const auto& link : links_) link->Connect(nullptr);
    service.Kill();
    service.files().KillProcess();
    service.ForgetIndex();
    Replace(service.files(), service.options().log.dir, starts_empty ? Volume() : service_backups_[backup]);
    FULMAR_CHECK(service.Start().ok());
    for (size_t shard = 0; shard < kShards; ++shard) links_[shard]->Connect(is_cut_[shard] ? nullptr : &service.core());
    service_was_emptied_ = starts_empty;
    service_was_lost_ = true;
  }

  void BackUpShard(size_t shard) {
    Tell("back up shard ", shard, " as ", shard_backups_[shard].size());
    shard_backups_[shard].push_back({TakeSnapshot(cluster_.files(shard), cluster_.log_dir()), messages_[shard]});
  }

  // One log at a time, because nobody can know what two have lost together.
  void LoseShard(size_t shard) {
    Settle();
    const size_t backup = Below(shard_backups_[shard].size() + 1);
    const bool starts_empty = backup == shard_backups_[shard].size();
    starts_empty ? Tell("start shard ", shard, " empty") : Tell("restore shard ", shard, " from ", backup);
    const ShardBackup from = starts_empty ? ShardBackup() : shard_backups_[shard][backup];
    const bool had_topics = std::ranges::any_of(kNames, [&](const char* name) {
      const absl::StatusOr<TopicDefinition> topic = cluster_.service().GetTopic(name);
      return topic.ok() && index::IsHeldBy(*topic, GrowingCluster::NameOf(shard));
    });
    cluster_.Kill(shard);
    cluster_.ForgetIndex(shard);
    Replace(cluster_.files(shard), cluster_.log_dir(), from.volume);
    messages_[shard] = from.messages;
    if (starts_empty) shard_backups_[shard].clear();  // They are of another log.
    if (starts_empty && had_topics) emptied_shard_ = GrowingCluster::NameOf(shard);
    Settle();
  }

  void Replace(sim::SimFiles& files, const std::string& dir, const Volume& volume) {
    ReturnTo(volume, files, dir);
    cluster_.Pass(absl::Seconds(5));
    if (!volume.empty()) FULMAR_CHECK(log::GoOnAlone(files, dir, cluster_.now()).ok());
  }

  // ---- checks

  absl::StatusOr<broker::TopicState> Describe(const std::string& name, size_t shard) {
    return cluster_.Ask<absl::StatusOr<broker::TopicState>>(
        [&](auto done) { cluster_.shard(shard).DescribeTopic(name, done); });
  }

  template <class Definition>
  static void NoteCopy(const Definition& copy, std::map<Key, Life>& lives) {
    Life& life = lives[{copy.name, copy.created}];
    // An old backup can bring back one that no shard had, although the name has been given again since.
    const auto later = std::next(lives.find({copy.name, copy.created}));
    const bool is_replaced = later != lives.end() && later->first.first == copy.name;
    if (!std::exchange(life.is_copied, true) && is_replaced) life.is_deleted = true;
    life.copied = {std::max(life.copied.messages, copy.quota.messages), std::max(life.copied.bytes, copy.quota.bytes)};
  }

  // It reads the indexes, because a call would make the shard ask the service.
  void LookAtCopies() {
    for (size_t shard = 0; shard < kShards; ++shard) {
      if (!cluster_.runs(shard)) continue;
      for (const std::string name : kNames) {
        if (const auto row = cluster_.kv(shard).Get(index::TopicKey(name)))
          NoteCopy(index::DecodeTopic(index::DecodeStored(*row).value().body).value(), topics_);
        if (const auto row = cluster_.kv(shard).Get(index::GroupKey(name)))
          NoteCopy(index::DecodeGroup(index::DecodeStored(*row).value().body).value(), groups_);
      }
    }
  }

  // Everything runs and is connected, long enough for all to be said.
  void Settle() {
    Tell("settle");
    for (size_t shard = 0; shard < kShards; ++shard) {
      if (is_cut_[shard]) CutOrHeal(shard);
      if (!cluster_.runs(shard)) StopOrStart(shard);
    }
    cluster_.Pass(absl::Seconds(40));
    CheckLosses();
    for (const auto& [key, life] : groups_) CheckLife("group", key, life, GetGroup(key.first));
    for (const auto& [key, life] : topics_) {
      CheckLife("topic", key, life, cluster_.service().GetTopic(key.first));
      for (size_t shard = 0; shard < kShards && !life.is_deleted; ++shard) CheckMessages(key, shard);
    }
  }

  template <class Definition>
  void CheckLife(const char* kind, const Key& key, const Life& life, const absl::StatusOr<Definition>& now) {
    if (!life.is_copied || life.is_deleted) return;
    if (!now.ok()) return Fail("lost: ", kind, " ", key.first, " is gone");
    // Namesakes among groups are united, and keep the earlier time.
    if (std::is_same_v<Definition, TopicDefinition> && now->created != key.second)
      return Fail("fork: ", kind, " ", key.first, " was made a second time");
    if (now->quota.messages < life.copied.messages || now->quota.bytes < life.copied.bytes)
      Fail("fork: a change of ", kind, " ", key.first, " was undone");
  }

  void CheckMessages(const Key& key, size_t shard) {
    const int64_t sent = messages_[shard][key];
    if (sent == 0) return;
    const absl::StatusOr<broker::TopicState> there = Describe(key.first, shard);
    const int64_t kept = there.ok() ? there->queues.front().next_offset - there->queues.front().min_offset : 0;
    if (kept < sent) Fail("lost: shard ", shard, " has ", kept, " of ", sent, " messages of ", key.first);
  }

  void CheckLosses() {
    const offset::OffsetStatus status = cluster_.service().Status();
    if (!status.awaited_shards.empty()) Fail("the service waits for ", status.awaited_shards.front(), " for ever");
    if (!emptied_shard_.empty() && !status.losses.contains(emptied_shard_)) Fail("nobody names ", emptied_shard_);
    const bool has_copies = std::ranges::any_of(groups_, [](const auto& one) { return one.second.is_copied; });
    if (service_was_emptied_ && has_copies && !status.losses.contains("offset")) Fail("nobody names the service");
    for (const auto& [log, loss] : status.losses) {
      // An older backup of the service has not heard that a loss was accepted.
      if (log != emptied_shard_ && !service_was_lost_) Fail("the service says that ", log, " has lost data");
      FULMAR_CHECK(cluster_.service().AcceptLoss(log).ok());
    }
    emptied_shard_.clear();
    service_was_emptied_ = service_was_lost_ = false;
  }

  const Waiting waiting_;
  common::LogCapture log_;
  GrowingCluster cluster_;
  std::unique_ptr<sim::SimExecutor> timers_;
  std::array<std::unique_ptr<SwitchedLink>, kShards> links_;
  std::array<bool, kShards> is_cut_{};
  std::vector<Volume> service_backups_;
  std::array<std::vector<ShardBackup>, kShards> shard_backups_;

  std::map<Key, Life> topics_, groups_;
  std::array<Messages, kShards> messages_;
  // Since the cluster last settled.
  std::string emptied_shard_;
  bool service_was_emptied_ = false, service_was_lost_ = false;

  std::vector<std::string> story_;
  std::string problem_;
};

TEST(LossesModelTest, NoHistoryForks) {
  const char* const wanted = std::getenv("FULMAR_RUNS");
  const uint64_t runs = wanted == nullptr ? 20 : std::strtoull(wanted, nullptr, 10);

  for (uint64_t seed = sim::TestSeed(); seed < sim::TestSeed() + runs; ++seed) {
    const std::string problem = LossesRun(seed, Waiting::kAsBuilt).Run();
    EXPECT_TRUE(problem.empty()) << problem << "\nFULMAR_SEED=" << seed;
  }
}

TEST(LossesModelTest, AForkIsFoundIfTheServiceDoesNotWait) {
  std::string problem;

  for (uint64_t seed = sim::TestSeed(); seed < sim::TestSeed() + 200 && !problem.starts_with("fork"); ++seed)
    problem = LossesRun(seed, Waiting::kTakenOut).Run();

  EXPECT_TRUE(problem.starts_with("fork")) << problem;
}

}  // namespace
}  // namespace fulmar::simulation
