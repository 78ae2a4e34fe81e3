// Goal: histories do not fork. Whatever log loses data, no change that a shard has copied is undone, no message that a
// shard still had disappears or is skipped, and the service names exactly the logs whose loss no operator has caused.
// Method: an operator creates, changes, deletes, purges and brings back topics and groups, on two real shards and a
// real offset service, while clients send and consume. Meanwhile shards are stopped or cut off, and each log is
// restored from any earlier moment or starts empty. Logs also start on snapshots, on folders that a restore has
// replaced, and on those of another cluster. In the end, all that is kept comes back, and every group reads everything.
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <climits>
#include <cstdlib>
#include <iterator>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/broker/api/audits.h"
#include "services/broker/state/message_record.h"
#include "services/broker/testing/channel_messages.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"
#include "services/index/deleted.h"
#include "services/log/backup/log_copy.h"
#include "tests/simulation/growing_cluster.h"
#include "tests/simulation/switched_link.h"
#include "tests/simulation/volume.h"

namespace fulmar::simulation {
namespace {

using index::DeletedRef;
using index::GroupDefinition;
using index::TopicDefinition;

constexpr size_t kShards = 2;
constexpr const char* kNames[] = {"orders", "payments", "mails"};
constexpr int kSteps = 150;
constexpr uint64_t kHugeQuota = 1'000'000'000;  // The operator counts changes in two quotas, which limit nothing.

// All but the first are planted.
enum class Fault {
  kNone,
  kNoWaitAfterLoss,  // In these two, the operator gives up every shard that the service would wait for.
  kNoWaitForNames,
  kEndlessWait,    // A restored shard never hears all names, however often it asks.
  kNoNewHistory,   // A restored log keeps the history of its backup.
  kNoSightings,    // Calls do not show them.
  kNamelessCalls,  // The service judges a shard only by its claims.
};

class LossesRun {
 public:
  LossesRun(uint64_t seed, Fault fault)
      : fault_(fault), has_channels_(seed % 2 == 0), loses_watches_(seed % 3 == 0), cluster_(seed, Options()) {
    timers_ = std::make_unique<sim::SimExecutor>(cluster_.service().scheduler(), "links");
    for (size_t shard = 0; shard < kShards; ++shard) {
      links_[shard] = std::make_unique<SwitchedLink>(*timers_, GrowingCluster::NameOf(shard));
      links_[shard]->Connect(&cluster_.offsets());
      if (fault == Fault::kNamelessCalls) links_[shard]->IgnoreIntroductions();
      if (fault == Fault::kNoSightings) links_[shard]->HideSightings();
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
    if (problem_.empty()) ReadEverything();
    if (problem_.empty()) return "";
    return absl::StrCat(problem_, "\n  ", absl::StrJoin(story_, "\n  "));
  }

 private:
  // One topic or group from its creation to its purge, under whatever names.
  struct Life {
    std::string name;          // as the service has last said; empty while it is deleted
    absl::Time named;          // when the operator has last given it a name
    bool was_deleted = false;  // by the operator, at any time
    bool may_be_gone = false;  // It was purged, or lost before a shard had it.
    uint64_t version = 0;      // This and the rest are the highest that a shard has had.
    uint64_t deletion = 0;
    index::RateQuota copied;
  };
  using Key = std::pair<DeletedRef::Kind, uint64_t>;           // with its id
  using Messages = std::map<uint64_t, std::set<std::string>>;  // bodies, by the id of their topic
  struct ShardBackup {
    Volume volume;
    Messages messages;
    int losses = 0, losses_of_service = 0;  // that it had heard of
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
    const uint64_t dice = Below(108);
    const size_t shard = Below(kShards);
    const std::string name = kNames[Below(std::size(kNames))];
    const DeletedRef::Kind kind = Below(2) == 0 ? DeletedRef::kTopic : DeletedRef::kGroup;
    if (dice < 14) return ChangeTopic(name);
    if (dice < 24) return ChangeGroup(name);
    if (dice < 42) return Send(name, shard);
    if (dice < 60) return void(Consume(name, kNames[Below(std::size(kNames))], shard));
    if (dice < 65) return StopOrStart(shard);
    if (dice < 69) return CutOrHeal(shard);
    if (dice < 72) return BackUpService();
    if (dice < 76) return LoseService();
    if (dice < 79) return BackUpShard(shard);
    if (dice < 81) return LoseShard(shard);
    if (dice < 89) return Delete(kind, name);
    if (dice < 95) return UndeleteOrPurge(name);
    if (dice < 97) return StartOnReplacedFolder(shard);
    if (dice < 99) return StartServiceOnReplacedFolder();
    if (dice < 100) return StartOnForeignFolder(shard);
    if (dice < 101) return StartOnSnapshot(shard);
    if (dice < 102) return StartServiceOnForeignFolder();
    if (dice < 103) return StartServiceEmptyByMistake();
    Settle();
  }

  // ---- the operator

  absl::StatusOr<GroupDefinition> GetGroup(const std::string& name) {
    return cluster_.Ask<absl::StatusOr<GroupDefinition>>([&](auto done) { cluster_.offsets().GetGroup(name, done); });
  }
  void SkipWaiting() {
    const offset::OffsetStatus status = cluster_.service().Status();
    std::vector<std::string> shards;
    if (fault_ == Fault::kNoWaitAfterLoss) shards = status.awaited_shards;
    if (fault_ == Fault::kNoWaitForNames && status.awaited_shards.empty() && !status.stuck_deletions.empty())
      shards = status.stuck_deletions.back().awaited;
    for (const std::string& shard : shards) FULMAR_CHECK(cluster_.service().AcceptLoss(shard).ok());
  }
  std::vector<index::DeletedRow> Deleted() {
    return cluster_
        .Ask<absl::StatusOr<std::vector<index::DeletedRow>>>([&](auto done) { cluster_.offsets().ListDeleted(done); })
        .value();
  }
  // The id of what has this name at the service, or 0.
  uint64_t Owner(DeletedRef::Kind kind, const std::string& name) {
    const auto id = [](const auto& found) { return found.ok() ? index::IdOf(*found) : 0; };
    return kind == DeletedRef::kTopic ? id(cluster_.service().GetTopic(name)) : id(GetGroup(name));
  }
  static const char* Word(DeletedRef::Kind kind) { return kind == DeletedRef::kTopic ? "topic " : "group "; }
  void NoteNamed(DeletedRef::Kind kind, const std::string& name) {
    const uint64_t id = Owner(kind, name);
    Tell("  its id is ", id);
    lives_[{kind, id}].named = cluster_.now();
    cluster_.Pass(absl::Milliseconds(100));
    for (size_t shard = 0; shard < kShards; ++shard) {
      const uint64_t there = cluster_.runs(shard) ? OwnerAt(shard, kind, name) : 0;
      if (there != 0 && there != id && !lives_[{kind, there}].may_be_gone)
        Fail("fork of a name: shard ", shard, " still serves another ", Word(kind), name);
    }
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
    if (has_channels_ && name == "mails") wanted.type = index::TopicType::kLite;
    if (Below(3) != 0) wanted.shards = {GrowingCluster::NameOf(Below(kShards))};
    topic = cluster_.service().Ensure(wanted);
    Tell("create topic ", name, " on ", topic.ok() ? absl::StrJoin(topic->shards, ", ") : topic.status().ToString());
    if (topic.ok()) NoteNamed(DeletedRef::kTopic, name);
  }

  void ChangeGroup(const std::string& name) {
    SkipWaiting();
    absl::StatusOr<GroupDefinition> group = GetGroup(name);
    if (group.ok()) {
      group->quota = {std::max(group->quota.messages, kHugeQuota), std::max(group->quota.bytes, kHugeQuota)};
      Raise(group->quota);
      return Tell("change group ", name, ": ", cluster_.service().UpdateGroup(*group).status().ToString());
    }
    // An empty service that has heard of no shard cannot be told from a new one.
    if (cluster_.service().Status().shards_in_use.empty()) return;
    group = cluster_.service().EnsureGroup(name);
    Tell("create group ", name, ": ", group.status().ToString());
    if (group.ok()) NoteNamed(DeletedRef::kGroup, name);
  }

  void Delete(DeletedRef::Kind kind, const std::string& name) {
    const uint64_t id = Owner(kind, name);
    if (id == 0) return;
    const absl::Status deleted =
        kind == DeletedRef::kTopic ? cluster_.service().DeleteTopic(name) : cluster_.service().DeleteGroup(name);
    Tell("delete ", Word(kind), name, " ", id, ": ", deleted.ToString());
    if (deleted.ok()) lives_[{kind, id}].was_deleted = true;
  }

  absl::Status Undelete(const index::Undeletion& request) {
    const DeletedRef& what = request.what;
    if (const uint64_t owner = Owner(what.kind, request.as); owner != 0 && request.replaces)
      lives_[{what.kind, owner}].was_deleted = true;
    auto back = cluster_.Ask<absl::Status>([&](auto done) { cluster_.offsets().Undelete(request, done); });
    Tell("undelete ", Word(what.kind), what.id, request.replaces ? " in place of " : " as ", request.as, ": ",
         back.ToString());
    if (back.ok() && Owner(what.kind, request.as) != what.id) Fail("it has not come back");
    if (back.ok()) NoteNamed(what.kind, request.as);
    return back;
  }

  void UndeleteOrPurge(const std::string& name) {
    const std::vector<index::DeletedRow> rows = Deleted();
    if (rows.empty()) return;
    const DeletedRef what = rows[Below(rows.size())].what;
    if (Below(4) != 0) return Undelete({what, Below(2) == 0 ? name : what.name, Below(2) == 0}).IgnoreError();
    const auto purged = cluster_.Ask<absl::Status>([&](auto done) { cluster_.offsets().Purge(what, done); });
    Tell("purge ", Word(what.kind), what.id, ": ", purged.ToString());
    if (purged.ok()) lives_[{what.kind, what.id}].may_be_gone = true;
  }

  // ---- the clients

  // It reads the index, because a call would make the shard ask the service.
  uint64_t OwnerAt(size_t shard, DeletedRef::Kind kind, const std::string& name) {
    const auto row = cluster_.kv(shard).Get(kind == DeletedRef::kTopic ? index::TopicKey(name) : index::GroupKey(name));
    if (!row) return 0;
    const std::string_view body = index::DecodeStored(*row).value().body;
    return kind == DeletedRef::kTopic ? index::IdOf(index::DecodeTopic(body).value())
                                      : index::IdOf(index::DecodeGroup(body).value());
  }

  bool IsLiteAt(size_t shard, const std::string& name) {
    const auto row = cluster_.kv(shard).Get(index::TopicKey(name));
    return row && index::DecodeTopic(index::DecodeStored(*row).value().body)->type == index::TopicType::kLite;
  }

  void Send(const std::string& name, size_t shard) {
    if (!cluster_.runs(shard)) return;
    const std::string body = absl::StrCat("m", story_.size());
    const broker::MessageView view{.type = 1, .message_id = "id", .body = body};
    broker::SendCommand command{.client = {.client_id = "producer"}, .topic = name};
    command.messages.push_back({EncodeMessageRecord(view), std::string("id"), view.tag_hash});
    if (IsLiteAt(shard, name)) {
      command.type = broker::kLiteMessage;
      command.messages.front() = broker::MessageOfChannel(Below(2) == 0 ? "a" : "b", body);
    }
    const uint64_t before = OwnerAt(shard, DeletedRef::kTopic, name);
    const auto sent = cluster_.Ask<absl::StatusOr<std::vector<broker::SendOutcome>>>(
        [&](auto done) { cluster_.shard(shard).Send(std::move(command), done); });
    if (!sent.ok() || !sent->front().status.ok()) return;
    const uint64_t topic = OwnerAt(shard, DeletedRef::kTopic, name);
    Tell("send ", body, " to ", name, " ", topic, " on shard ", shard);
    if (topic != 0 && (before == 0 || before == topic)) messages_[shard][topic].insert(body);
  }

  // Returns whether there was a message.
  bool Consume(const std::string& topic, const std::string& group, size_t shard) {
    if (!cluster_.runs(shard)) return false;
    const broker::ReceiveCommand command{.client = {.client_id = "consumer"},
                                         .topic = topic,
                                         .group = group,
                                         .max_messages = 2,
                                         .invisible_duration = absl::Seconds(10)};
    const broker::SubscribeChannelsCommand subscribe{
        .client = command.client, .topic = topic, .group = group, .channels = {"a", "b"}};
    if (IsLiteAt(shard, topic))
      cluster_.Ask<absl::Status>([&](auto done) { cluster_.shard(shard).SubscribeChannels(subscribe, done); })
          .IgnoreError();
    const auto got = cluster_.Ask<absl::StatusOr<std::vector<broker::Delivered>>>(
        [&](auto done) { cluster_.shard(shard).Receive(command, done); });
    if (!got.ok()) return false;
    const uint64_t reader = OwnerAt(shard, DeletedRef::kGroup, group);
    for (const broker::Delivered& message : *got) {
      const std::pair read(reader, std::string(broker::ParseMessageRecord(message.record.view()).value().body));
      Tell("group ", group, " ", reader, " gets ", read.second);
      delivered_.insert(read);
      if (stay_done_.contains(read)) Fail("repeated: group ", reader, " has acknowledged ", read.second, " before");
      broker::AckCommand ack{command.client, topic, group, {{message.receipt_handle, /*message_id=*/""}}};
      const auto acked = cluster_.Ask<absl::StatusOr<std::vector<absl::Status>>>(
          [&](auto done) { cluster_.shard(shard).Ack(std::move(ack), done); });
      if (acked.ok() && acked->front().ok() && !is_cut_[shard] && !service_was_lost_) stay_done_.insert(read);
    }
    return !got->empty();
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

  enum class As { kLeft, kRestored };

  // Returns the folder that it had.
  Volume RestartService(const Volume& volume, As as) {
    offset::OffsetNode& service = cluster_.service();
    for (const auto& link : links_) link->Connect(nullptr);
    service.Kill();
    service.files().KillProcess();
    service.ForgetIndex();
    Volume had = Replace(service.files(), service.options().log.dir, volume, as);
    FULMAR_CHECK(service.Start().ok());
    for (size_t shard = 0; shard < kShards; ++shard) links_[shard]->Connect(is_cut_[shard] ? nullptr : &service.core());
    return had;
  }

  void LoseService() {
    const size_t backup = Below(service_backups_.size() + 1);
    const bool starts_empty = backup == service_backups_.size();
    starts_empty ? Tell("start the service empty") : Tell("restore the service from ", backup);
    const Volume had = RestartService(starts_empty ? Volume() : service_backups_[backup], As::kRestored);
    replaced_service_ = starts_empty || service_was_lost_ ? Volume() : had;
    ++losses_of_service_;
    has_had_two_clusters_ |= starts_empty;
    service_was_emptied_ = starts_empty;
    service_was_lost_ = true;
    stay_done_.clear();
    for (auto& [key, life] : lives_) life.may_be_gone = life.may_be_gone || life.version == 0;
  }

  void BackUpShard(size_t shard) {
    Tell("back up shard ", shard, " as ", shard_backups_[shard].size());
    shard_backups_[shard].push_back({TakeSnapshot(cluster_.files(shard), cluster_.log_dir()), messages_[shard],
                                     losses_[shard], losses_of_service_ - (service_was_lost_ ? 1 : 0)});
  }

  // One log at a time, because nobody can know what two have lost together.
  void LoseShard(size_t shard) {
    Settle();
    RestoreShard(shard, Below(shard_backups_[shard].size() + 1));
  }

  bool HasTopics(size_t shard) {
    return std::ranges::any_of(kNames, [&](const char* name) {
      const absl::StatusOr<TopicDefinition> topic = cluster_.service().GetTopic(name);
      return topic.ok() && index::IsHeldBy(*topic, GrowingCluster::NameOf(shard));
    });
  }

  // Stops the shard, and returns the folder that it had.
  Volume SwapFolder(size_t shard, const Volume& volume, As as) {
    cluster_.Kill(shard);
    cluster_.ForgetIndex(shard);
    return Replace(cluster_.files(shard), cluster_.log_dir(), volume, as);
  }

  void RestoreShard(size_t shard, size_t backup) {
    const bool starts_empty = backup == shard_backups_[shard].size();
    starts_empty ? Tell("start shard ", shard, " empty") : Tell("restore shard ", shard, " from ", backup);
    const ShardBackup from = starts_empty ? ShardBackup() : shard_backups_[shard][backup];
    const bool had_topics = HasTopics(shard);
    const Volume had = SwapFolder(shard, from.volume, As::kRestored);
    replaced_shards_[shard] = starts_empty ? Volume() : had;
    replaced_service_.clear();
    ++losses_[shard];
    messages_[shard] = from.messages;
    if (starts_empty) shard_backups_[shard].clear();  // They are of another log.
    if (starts_empty && had_topics) emptied_shard_ = GrowingCluster::NameOf(shard);
    stay_done_.clear();
    // With its first watch, a restored shard asks for all names.
    if (!starts_empty) links_[shard]->IgnoreWatches(fault_ == Fault::kEndlessWait ? INT_MAX : loses_watches_ ? 1 : 0);
    if (Below(2) == 0) {
      CutOrHeal(shard);
      StopOrStart(shard);
      for (const char* const name : kNames) Send(name, shard);
      if (messages_[shard] != from.messages) Fail("a restored shard takes sends before it has heard of deletions");
    }
    Settle();
  }

  // Every second restore is at the same time of day, so that different histories get the same terms.
  Volume Replace(sim::SimFiles& files, const std::string& dir, const Volume& volume, As as) {
    Volume had = TakeSnapshot(files, dir);
    ReturnTo(volume, files, dir);
    cluster_.Pass(absl::Seconds(5));
    if (volume.empty() || as == As::kLeft) return had;
    const log::Roster before = log::ReadRaftState(files, dir).value().roster;
    const bool may_share_terms = Below(2) == 0 && HasHistories();
    const log::NewHistory history{may_share_terms ? absl::UnixEpoch() : cluster_.now(), cluster_.random().Next()};
    FULMAR_CHECK(log::GoOnAlone(files, dir, history).ok());
    if (fault_ == Fault::kNoNewHistory) {
      const auto file = log::RaftStateFile::Open(files, log::RaftStatePath(dir)).value();
      log::RaftState state = file->state();
      state.roster = before;
      FULMAR_CHECK(file->Write(state).ok());
    }
    return had;
  }
  bool HasHistories() const { return fault_ != Fault::kNoSightings; }

  // The operator notices the mistake after a while, and attaches the right folder again.
  void CheckIsRefused(size_t shard, const Volume& volume, const std::string& address, const char* otherwise) {
    const Volume own = SwapFolder(shard, volume, As::kLeft);
    links_[shard]->MoveTo(address);
    if (Below(2) == 0) RestartServiceAsItIs();
    cluster_.Launch(shard);
    cluster_.Pass(absl::Seconds(40));
    if (cluster_.Serves(shard)) Fail(otherwise);
    SwapFolder(shard, own, As::kLeft);
    links_[shard]->MoveTo(GrowingCluster::NameOf(shard));
    Settle();
  }

  void RestartServiceAsItIs() {
    Tell("restart the service");
    RestartService(TakeSnapshot(cluster_.service().files(), cluster_.service().options().log.dir), As::kLeft);
  }

  void StartOnReplacedFolder(size_t shard) {
    if (replaced_shards_[shard].empty() || !HasHistories()) return;
    Settle();
    Tell("start shard ", shard, " on the folder from before its restore");
    CheckIsRefused(shard, replaced_shards_[shard], GrowingCluster::NameOf(shard), "goes back: a shard serves");
  }

  void StartOnForeignFolder(size_t shard) {
    if (!HasHistories()) return;
    Settle();
    if (std::ranges::none_of(kNames, [this](const char* name) { return GetGroup(name).ok(); })) return;
    Tell("start shard ", shard, " of another cluster");
    GrowingCluster foreign(cluster_.random().Next(), Options());
    while (foreign.size() <= shard) foreign.AddShard();
    foreign.Pass(absl::Seconds(5));
    const std::string address = Below(2) == 0 ? "elsewhere" : GrowingCluster::NameOf(shard);
    CheckIsRefused(shard, TakeSnapshot(foreign.files(shard), foreign.log_dir()), address, "a stranger serves");
  }

  // The rows of all topics and groups, in the indexes of the shards.
  std::vector<std::string> Copies() {
    std::vector<std::string> rows;
    for (size_t shard = 0; shard < kShards; ++shard) {
      for (const auto& [from, to] : {std::pair("g", "h"), std::pair("t", "u")}) {
        for (const auto row = cluster_.kv(shard).Scan(from, to); row->Valid(); row->Next())
          rows.emplace_back(index::DecodeStored(row->value()).value().body);
      }
    }
    return rows;
  }

  // The shards keep running, or one restarts. Returns the status of the wrong service.
  offset::OffsetStatus CheckServiceIsRefused(const Volume& volume, const char* otherwise) {
    const std::vector<std::string> copies = Copies();
    const Volume own = RestartService(volume, As::kLeft);
    const offset::OffsetState::Sizes had = cluster_.service().Status().sizes;
    if (Below(2) == 0) cluster_.Kill(0);
    if (!cluster_.runs(0)) cluster_.Launch(0);
    cluster_.Pass(absl::Seconds(40));
    const offset::OffsetStatus status = cluster_.service().Status();
    if (status.claims > 0) Fail(otherwise, ": the service has taken a claim");
    if (Copies() != copies) Fail(otherwise, ": a shard has taken definitions");
    if (status.definition_changes > 0 && (status.sizes.topics > had.topics || status.sizes.groups > had.groups))
      Fail(otherwise, ": the service has taken definitions");
    RestartService(own, As::kLeft);
    Settle();
    return status;
  }

  void StartServiceOnReplacedFolder() {
    if (replaced_service_.empty() || !HasHistories()) return;
    Settle();
    Tell("start the service on the folder from before its restore");
    if (!CheckServiceIsRefused(replaced_service_, "goes back").losses.contains("offset"))
      Fail("goes back: the service does not name its loss");
  }

  // The operator goes on for a while, and then attaches the own folder again.
  void StartServiceEmptyByMistake() {
    if (!HasHistories()) return;
    Settle();
    Tell("start the service empty by mistake");
    const Volume own = RestartService(Volume(), As::kLeft);
    cluster_.Pass(absl::Seconds(5));
    if (Below(2) == 0) cluster_.offsets().NameCluster(cluster_.random().Next());
    cluster_.Pass(absl::Seconds(5));
    ChangeTopic(kNames[Below(std::size(kNames))]);
    cluster_.Pass(absl::Seconds(5));
    LookAtCopies();
    Tell("start the service on its own folder");
    RestartService(own, As::kLeft);
    replaced_service_.clear();
    ++losses_of_service_;
    has_had_two_clusters_ = true;
    Settle();
  }

  // It has no topics and groups, or they have our names, and it has deleted one of each.
  void StartServiceOnForeignFolder() {
    if (!HasHistories()) return;
    Settle();
    Tell("start the service of another cluster");
    GrowingCluster foreign(cluster_.random().Next(), Options());
    while (foreign.size() < kShards) foreign.AddShard();
    foreign.Pass(cluster_.now() - foreign.now());
    offset::OffsetNode& service = foreign.service();
    if (Below(4) != 0) {
      for (const char* const name : kNames)
        FULMAR_CHECK(service.Ensure({.name = name, .queues = 2}).ok() && service.EnsureGroup(name).ok());
      FULMAR_CHECK(service.DeleteTopic(kNames[0]).ok() && service.DeleteGroup(kNames[1]).ok());
    }
    foreign.Pass(absl::Seconds(5));
    if (!CheckServiceIsRefused(TakeSnapshot(service.files(), service.options().log.dir), "mixed up").losses.empty())
      Fail("mixed up: the service of another cluster names a loss");
  }

  // Only what the service has stored can reveal this loss. The operator then restores the same snapshot.
  void StartOnSnapshot(size_t shard) {
    if (shard_backups_[shard].empty()) return;
    Settle();
    const size_t backup = shard_backups_[shard].size() - 1;
    const ShardBackup& from = shard_backups_[shard][backup];
    if (from.losses != losses_[shard] || from.messages == messages_[shard] || !HasTopics(shard)) return;
    Tell("start shard ", shard, " on the snapshot ", backup);
    service_was_lost_ = from.losses_of_service != losses_of_service_;  // The snapshot is a witness of that.
    SwapFolder(shard, from.volume, As::kLeft);
    RestartServiceAsItIs();
    cluster_.Launch(shard);
    cluster_.Pass(absl::Seconds(40));
    if (!cluster_.service().Status().losses.contains(GrowingCluster::NameOf(shard))) Fail("unnoticed: the snapshot");
    RestoreShard(shard, backup);
  }

  // ---- checks

  template <class Definition>
  void NoteCopy(const Definition& copy) {
    Life& life = lives_[{offset::kKindOf<Definition>, index::IdOf(copy)}];
    life.version = std::max(life.version, copy.version);
    if (copy.deleted && !index::WaitsForOperator(*copy.deleted))
      life.deletion = std::max(life.deletion, copy.deleted->version);
    life.copied = {std::max(life.copied.messages, copy.quota.messages), std::max(life.copied.bytes, copy.quota.bytes)};
  }

  void LookAtCopies() {
    for (size_t shard = 0; shard < kShards; ++shard) {
      if (!cluster_.runs(shard)) continue;
      for (const auto row = cluster_.kv(shard).Scan("t", "u"); row->Valid(); row->Next())
        NoteCopy(index::DecodeTopic(index::DecodeStored(row->value()).value().body).value());
      for (const auto row = cluster_.kv(shard).Scan("g", "h"); row->Valid(); row->Next())
        NoteCopy(index::DecodeGroup(index::DecodeStored(row->value()).value().body).value());
    }
  }

  // The service was restored from before it started empty, and a shard has started empty since that backup too.
  void AcceptShardsOfLaterCluster() {
    for (size_t shard = 0; shard < kShards; ++shard) {
      const auto status =
          cluster_.Ask<absl::StatusOr<broker::ShardStatus>>([&](auto done) { cluster_.shard(shard).Status(done); });
      if (!absl::StrContains(status->health.message(), "another cluster")) continue;
      if (!service_was_lost_ || !has_had_two_clusters_ || losses_[shard] == 0)
        Fail("shard ", shard, " is taken for a stranger");
      FULMAR_CHECK(cluster_.service().AcceptLoss(GrowingCluster::NameOf(shard)).ok());
    }
  }

  // Everything runs and is connected, long enough for all to be said.
  void Settle() {
    Tell("settle");
    for (size_t shard = 0; shard < kShards; ++shard) {
      if (is_cut_[shard]) CutOrHeal(shard);
      if (!cluster_.runs(shard)) StopOrStart(shard);
    }
    for (int looks = 0; looks < 7; ++looks) {
      cluster_.Pass(absl::Seconds(5));
      AcceptShardsOfLaterCluster();
    }
    cluster_.offsets().NameCluster(cluster_.random().Next());  // as the directory of members does
    cluster_.Pass(absl::Seconds(5));
    for (size_t shard = 0; shard < kShards; ++shard) {
      if (!cluster_.Serves(shard)) return Fail("stands still: shard ", shard, " does not serve 40 s after all faults");
    }
    CheckLosses();
    LookAtCopies();
    CheckLives();
  }

  void CheckLives() {
    for (auto& [key, life] : lives_) life.name.clear();
    const auto topics = cluster_.Ask<absl::StatusOr<std::vector<TopicDefinition>>>(
        [&](auto done) { cluster_.offsets().ListTopics(done); });
    const auto groups = cluster_.Ask<absl::StatusOr<std::vector<GroupDefinition>>>(
        [&](auto done) { cluster_.offsets().ListGroups(done); });
    for (const TopicDefinition& topic : *topics) CheckInUse(topic);
    for (const GroupDefinition& group : *groups) CheckInUse(group);
    std::set<Key> kept;
    for (const index::DeletedRow& row : Deleted()) {
      const Life& life = lives_[*kept.emplace(row.what.kind, row.what.id).first];
      if (!row.awaited.empty()) Fail("the name ", row.what.name, " is reserved for ever");
      if (!life.was_deleted && !life.may_be_gone)
        Fail("fork: ", Word(row.what.kind), row.what.id, " has lost its name to another");
    }
    for (const auto& [key, life] : lives_) {
      if (life.name.empty() && !life.may_be_gone && !kept.contains(key))
        Fail("lost: ", Word(key.first), key.second, " is gone");
    }
  }

  template <class Definition>
  void CheckInUse(const Definition& now) {
    constexpr DeletedRef::Kind kKind = offset::kKindOf<Definition>;
    Life& life = lives_[{kKind, index::IdOf(now)}];
    life.name = now.name;
    for (size_t shard = 0; shard < kShards; ++shard) {
      bool is_there = true;
      if constexpr (kKind == DeletedRef::kTopic) is_there = index::IsHeldBy(now, GrowingCluster::NameOf(shard));
      // A shard that has purged it need not take it back from a service that has forgotten the purge.
      if (life.may_be_gone && OwnerAt(shard, kKind, now.name) == 0) continue;
      if (OwnerAt(shard, kKind, now.name) != (is_there ? index::IdOf(now) : 0))
        Fail("shard ", shard, " and the service disagree on ", Word(kKind), now.name);
    }
    if (life.may_be_gone) return;
    if (index::TimeOfVersion(life.deletion) > life.named)
      Fail("fork: the deletion of ", Word(kKind), now.name, " was undone");
    if (now.quota.messages < life.copied.messages || now.quota.bytes < life.copied.bytes)
      Fail("fork: a change of ", Word(kKind), now.name, " was undone");
  }

  void ReadEverything() {
    for (const index::DeletedRow& row : Deleted()) {
      if (!Undelete({row.what, absl::StrCat("back-", row.what.id)}).ok()) Fail("it does not come back");
    }
    Settle();
    for (const auto& [topic_key, topic] : lives_) {
      if (topic_key.first != DeletedRef::kTopic || topic.may_be_gone) continue;
      for (const auto& [group_key, group] : lives_) {
        if (group_key.first == DeletedRef::kGroup && !group.may_be_gone) CheckReads(topic_key, group_key);
      }
    }
  }

  void CheckReads(const Key& topic, const Key& group) {
    for (size_t shard = 0; shard < kShards; ++shard) {
      const std::set<std::string>& sent = messages_[shard][topic.second];
      for (bool has_more = !sent.empty(); has_more && problem_.empty();)
        has_more = Consume(lives_[topic].name, lives_[group].name, shard);
      for (const std::string& body : sent) {
        if (!delivered_.contains({group.second, body})) Fail("lost: group ", group.second, " never gets ", body);
      }
    }
  }

  // Only the service remembers a purge. If it has lost one, a restored shard brings that topic or group back.
  bool HasForgottenPurge() {
    return std::ranges::any_of(lives_, [this](const auto& one) {
      const auto& [kind, id] = one.first;
      bool is_back = false;
      for (const char* const name : kNames) is_back = is_back || Owner(kind, name) == id;
      for (const index::DeletedRow& row : Deleted()) is_back = is_back || row.what.id == id;
      return one.second.may_be_gone && is_back;
    });
  }

  void CheckLosses() {
    const offset::OffsetStatus status = cluster_.service().Status();
    if (!status.awaited_shards.empty()) Fail("the service waits for ", status.awaited_shards.front(), " for ever");
    if (!emptied_shard_.empty() && !status.losses.contains(emptied_shard_)) Fail("nobody names ", emptied_shard_);
    const bool has_copies = std::ranges::any_of(kNames, [this](const char* name) { return GetGroup(name).ok(); });
    if (service_was_emptied_ && has_copies && !status.losses.contains("offset")) Fail("nobody names the service");
    for (const auto& [log, loss] : status.losses) {
      // An older backup of the service has not heard that a loss was accepted.
      const bool is_true = log == emptied_shard_ || service_was_lost_ || (log == "offset" && HasForgottenPurge());
      if (!is_true) Fail("the service says that ", log, " has lost data");
      FULMAR_CHECK(cluster_.service().AcceptLoss(log).ok());
    }
    emptied_shard_.clear();
    service_was_emptied_ = service_was_lost_ = false;
  }

  const Fault fault_;
  const bool has_channels_;   // Then the topics that are created as "mails" are lite ones.
  const bool loses_watches_;  // Then a restored shard gets no answer when it first asks for all names.
  common::LogCapture log_;
  GrowingCluster cluster_;
  std::unique_ptr<sim::SimExecutor> timers_;
  std::array<std::unique_ptr<SwitchedLink>, kShards> links_;
  std::array<bool, kShards> is_cut_{};
  std::vector<Volume> service_backups_;
  std::array<std::vector<ShardBackup>, kShards> shard_backups_;
  // The folders that the last restores have replaced, as long as the other side must remember that.
  Volume replaced_service_;
  std::array<Volume, kShards> replaced_shards_;
  std::array<int, kShards> losses_{};
  int losses_of_service_ = 0;
  bool has_had_two_clusters_ = false;

  std::map<Key, Life> lives_;
  // Both have the id of a group and a body. Only a loss of data may bring those of the second again.
  std::set<std::pair<uint64_t, std::string>> delivered_, stay_done_;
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
    const std::string problem = LossesRun(seed, Fault::kNone).Run();
    EXPECT_TRUE(problem.empty()) << problem << "\nFULMAR_SEED=" << seed;
  }
}

bool IsFound(const char* kind, Fault fault) {
  for (uint64_t seed = sim::TestSeed(); seed < sim::TestSeed() + 400; ++seed) {
    if (LossesRun(seed, fault).Run().starts_with(kind)) return true;
  }
  return false;
}

TEST(LossesModelTest, AForkIsFoundIfTheServiceDoesNotWaitAfterALoss) {
  EXPECT_TRUE(IsFound("fork:", Fault::kNoWaitAfterLoss));
}

TEST(LossesModelTest, AForkIsFoundIfADeletedNameIsNotReserved) {
  EXPECT_TRUE(IsFound("fork of a name", Fault::kNoWaitForNames));
}

TEST(LossesModelTest, AReturnIsFoundIfARestoreBeginsNoHistory) {
  EXPECT_TRUE(IsFound("goes back", Fault::kNoNewHistory));
}

TEST(LossesModelTest, AnUnnoticedLossIsFoundIfNoSightingIsShown) {
  EXPECT_TRUE(IsFound("unnoticed", Fault::kNoSightings));
}

TEST(LossesModelTest, AMixUpIsFoundIfOnlyClaimsNameTheirShard) {
  EXPECT_TRUE(IsFound("mixed up", Fault::kNamelessCalls));
}

TEST(LossesModelTest, AnEndlessWaitIsFound) { EXPECT_TRUE(IsFound("stands still", Fault::kEndlessWait)); }

}  // namespace
}  // namespace fulmar::simulation
