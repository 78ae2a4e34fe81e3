#ifndef FULMAR_TESTS_SIMULATION_CLUSTER_H_
#define FULMAR_TESTS_SIMULATION_CLUSTER_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "tests/simulation/channel_group.h"
#include "tests/simulation/clients.h"
#include "tests/simulation/machine.h"
#include "tests/simulation/mixed_group.h"
#include "tests/simulation/volume.h"

namespace fulmar::simulation {

// A broker shard of three replicas, a second one of one, an offset service of three, two registries, and their clients, in one thread and from one
// seed. First a storm, then calm weather in which everything must come right, then the last checks.
class Cluster {
 public:
  // Without a `format_version`, every second cluster is in an upgrade from the last release.
  explicit Cluster(uint64_t seed, int64_t pace = 1, std::optional<uint32_t> format_version = {});
  ~Cluster();

  // A planted bug changes the machines before they start.
  std::vector<BrokerMachine*> Brokers();
  std::vector<Machine*> Offsets();
  Mistakes& mistakes() { return world_.mistakes; }

  void Start();
  // Instead of Start(): the cluster has run in this old format version, and all its processes have ended.
  void BeginWithOldData(uint32_t format_version);
  // Then the processes start without the operator's consent to migrate. None may serve.
  void StartWithoutConsent();
  // Or they start with it, while processes end and disks fill.
  void MigrateAmidFaults();
  // Something breaks every second or so; all of it is mended in the end.
  void Storm(absl::Duration length);
  // Instead of a storm: the offset service returns as it was at the snapshot, or with empty disks, while topics are made and used.
  void Run(absl::Duration time);
  void SnapshotOffsets();
  void SetOffsetsBack(bool to_nothing);
  void UseNewTopic(const std::string& name);
  void CheckUsedTopics();
  // Instead of a storm, too.
  void RestartOnFullDisks();
  // Likewise. The leader of the first shard, or of the offset service, gets a slow disk or a bad network.
  void OutlastSickLeader(bool of_offsets, log::Ailment ailment);
  // Likewise. All replicas of the first shard get flipped bits in their logs at once, and then three leaders in their indexes.
  void OutlastFlippedBits();
  // Answers whether all went well; problems() says what did not.
  bool CalmDown();

  const std::vector<std::string>& problems() const { return world_.history.problems(); }
  std::string Summary() const;

 private:
  struct Folder {
    Volume volume;
    std::unique_ptr<SimIndex> index = nullptr;  // null: it is made from the log
    std::string members = {};                   // as Machine::durable_members
  };

  void Strike();
  void Later(absl::Duration most, std::function<void()> task);
  void Restart(Machine& machine);
  void RestartFaulted();
  void HandOver();
  void ReplaceMember();
  void GiveLists(Machine& machine);
  void CorrectUselessLists();
  void KillForAWhile(Machine& machine);
  void MoveMachine();
  OffsetMachine* OffsetLeader();
  std::optional<log::ReplicaGroup> ReplicasAt(Machine& machine);
  void RemoveOffset(uint64_t id);
  void BeginToReplaceOffset(uint64_t id = 0);  // 0: any
  void GoOnReplacingOffset();
  void AwaitMachines();
  void FlipBit();
  void FlipBitInRecord();
  void DamageIndexOf(Machine& machine);
  void DamageAnIndex();
  void AwaitDamagedReplaced();
  void ReplaceIfBeyondRepair(uint64_t id);
  void AwaitRepairs();
  void RunWatched(absl::Duration time);
  void FreezeInElection();
  void FillDisks();
  void RunShort();
  void CheckIsNoShortage(uint64_t id, const absl::Status& fault);
  void Sicken(Machine& machine, log::Ailment ailment);
  void SickenForAWhile();
  void Cure(Machine& machine);
  void UseUpReserves();
  void StartStranger();
  void RemoveStranger();
  void CalmForAMoment();
  void SetBackInStorm();
  void StopOffsets();
  void RestoreOffsets();
  Folder SwapFolder(Machine& machine, Folder folder);
  bool KnowsItsMembers(const std::vector<uint64_t>& log);
  Volume ForeignFolderOf(uint64_t id);
  void AttachForeignFolder();
  void AttachOwnFolder();
  void BringBackOldFolder();
  void MendAll();
  void MoveOrdered();
  void UpgradeNext();
  void Finalize();
  void AwaitSubscriptions();
  bool FirstShardIsDrained();
  void EndChannels();
  bool ChangeMembers(std::vector<log::MemberChange> changes);
  std::optional<log::ReplicaGroup> Members();
  void RemoveStrangers();
  BrokerMachine* Leader();
  void CompareReplicas();
  std::string DifferenceIn(const std::vector<uint64_t>& group);
  void CompareLogs(const std::vector<uint64_t>& group);
  void AwaitCalm(const std::string& what, absl::Duration limit, const std::function<bool()>& done);
  uint64_t Below(uint64_t bound) { return world_.random.Next() % bound; }

  World world_;
  sim::SimExecutor clients_executor_;
  std::vector<uint64_t> offsets_ = {1001, 1002, 1003};
  uint64_t next_offset_ = 1004;
  uint64_t old_offset_ = 0, new_offset_ = 0;  // while one replaces the other
  std::vector<std::string> left_addresses_;   // no machine has them now
  const std::vector<uint64_t> registries_ = {2001, 2002}, second_shard_ = {501};
  std::vector<uint64_t> brokers_ = {1, 2, 3};  // of the first shard
  uint64_t next_broker_ = 4;
  std::vector<std::unique_ptr<Producer>> producers_;
  std::vector<std::unique_ptr<Consumer>> consumers_, consumers_elsewhere_;
  std::unique_ptr<MixedGroup> mixed_;
  std::unique_ptr<ChannelGroup> channels_;  // null without `has_channels_`
  bool has_channels_ = true;
  std::unique_ptr<OffsetLink> operator_;  // makes and moves topics
  std::map<uint64_t, Volume> snapshots_;  // of the offset service, by machine
  bool offsets_stay_down_ = false;  // also against restarts that an earlier strike has planned
  std::vector<std::string> used_topics_;
  uint64_t stranger_ = 0;                 // of another cluster, in this one by mistake; 0: none
  uint64_t wrong_disk_at_ = 0;            // the machine that has a folder of another cluster; 0: none
  Folder right_disk_;
  bool moving_ = false, moved_ = false;   // the topic of the message groups
  bool upgrading_ = false, finalizing_ = false;
  uint64_t damaged_ = 0;                  // the broker with a flipped bit on its disk
  uint64_t strikes_ = 0, replaced_ = 0, moves_ = 0, flipped_ = 0, strangers_ = 0, set_back_ = 0, other_folders_ = 0;
};

}  // namespace fulmar::simulation

#endif  // FULMAR_TESTS_SIMULATION_CLUSTER_H_
