#ifndef FULMAR_BROKER_TESTING_SHARD_WORLD_H_
#define FULMAR_BROKER_TESTING_SHARD_WORLD_H_

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "services/broker/api/shard.h"
#include "services/broker/api/shard_observer.h"
#include "services/broker/api/shard_options.h"
#include "services/common/sim/seeded_random.h"
#include "services/common/sim/sim_async_writes.h"
#include "services/common/sim/sim_clock.h"
#include "services/common/sim/sim_executor.h"
#include "services/common/sim/sim_files.h"
#include "services/common/threads/long_work.h"
#include "services/index/subscription_table.h"
#include "services/index/rows/group_index_testing.h"
#include "services/index/rows/keys.h"
#include "services/index/store/mem_kv.h"
#include "services/index/ports.h"
#include "services/index/notes/progress_notes.h"

namespace fulmar::broker {

// Rows of the index that every start writes anew: the applied point, and the list of the log's leaders.
inline bool ChangesAtEachStart(const std::pair<const std::string, std::string>& row) {
  return row.first == "a" || row.first == index::ProgressKey(index::kLineageGroup, {0, 0});
}

// An offset service in memory, for tests: fences by term, and is away on demand. Answers through the executor.
class FakeProgressStore final : public index::ProgressStore {
 public:
  explicit FakeProgressStore(common::Executor& executor) : executor_(executor) {}
  void Claim(index::ShardLog shard, Term term, index::Done<std::vector<index::QueueProgress>> done) override;
  void ReadGroup(index::ShardLog shard, Term term, std::string group, index::Done<std::vector<index::QueueProgress>> done) override;
  void Write(index::ShardLog shard, Term term, std::vector<index::QueueProgress> entries, index::DoneStatus done) override;
  void Renew(index::ShardLog shard, Term term, index::StoreMark seen, index::Done<index::StoreMark> done) override;
  void HasCaughtUp(std::string shard, uint32_t topic_id, std::string group, std::string instance, index::Done<bool> done) override;

  using Key = std::tuple<std::string, uint32_t, int32_t, std::string, uint64_t /*0, or the sequence of changes*/>;
  std::map<Key, index::QueueProgress> kept;
  std::optional<index::QueueProgress> lineage;
  Term claimed;
  std::set<std::string> behind;  // groups that are not done with what lies on shards before this one
  bool away = false;    // answers Unavailable
  bool silent = false;  // never answers
  bool set_back = false;  // is there again from the next Renew() on, which says that this is an older copy
  absl::Duration write_takes;
  absl::Duration claim_takes;  // from when it is stored until its answer
  uint64_t leadership = 0;  // not 0: Renew() names it
  int64_t writes = 0;
  size_t largest_write = 0;  // entries
  uint64_t bytes = 0;        // of all entries

 private:
  common::Executor& executor_;
};

// The authority of definitions in memory.
class FakeDefinitionStore final : public index::DefinitionStore {
 public:
  FakeDefinitionStore(common::Executor& executor, const common::Clock& clock) : executor_(executor), clock_(clock) {}
  void EnsureTopic(index::TopicDefinition topic, index::Done<index::TopicDefinition> done) override;
  void AutoCreateTopic(index::TopicDefinition topic, index::Done<index::TopicDefinition> done) override;
  void UpdateTopic(index::TopicDefinition topic, index::Done<index::TopicDefinition> done) override;
  // Only what is said of shards that are closed.
  void ReportHolder(index::HolderReport report, index::Done<index::TopicDefinition> done) override;
  void DrainShard(std::string, bool, index::DoneStatus) override {}
  void DeleteTopic(std::string name, index::DoneStatus done) override;
  void GetTopic(std::string name, index::Done<index::TopicDefinition> done) override;
  void ListTopics(index::Done<std::vector<index::TopicDefinition>> done) override;
  void EnsureGroup(index::GroupDefinition group, index::Done<index::GroupDefinition> done) override;
  void UpdateGroup(index::GroupDefinition group, index::Done<index::GroupDefinition> done) override;
  void DeleteGroup(std::string name, index::DoneStatus done) override;
  void GetGroup(std::string name, index::Done<index::GroupDefinition> done) override;
  void ListGroups(index::Done<std::vector<index::GroupDefinition>> done) override;
  void Remind(index::Definitions known, index::DoneStatus done) override {
    if (misses_reminders) return std::move(done)(absl::UnavailableError("no answer"));
    reminders.push_back(std::move(known));
    std::move(done)(absl::OkStatus());
  }
  void PutSubscription(index::SubscriptionDefinition wanted, index::Done<index::SubscriptionDefinition> done) override;
  void ListSubscriptions(index::SubscriptionPage page, index::Done<std::vector<index::SubscriptionDefinition>> done) override;
  void RaiseFormat(uint32_t version, index::DoneStatus done) override;
  std::unique_ptr<Watch> WatchDefinitions(uint64_t since_version, absl::AnyInvocable<void(index::DefinitionEvent)> on_event) override;

  std::map<std::string, index::TopicDefinition> topics;
  std::map<std::string, index::GroupDefinition> groups;
  index::SubscriptionTable subscriptions;
  uint32_t format_version = kNewestFormatVersion;
  bool away = false;
  bool misses_reminders = false;
  std::vector<index::Definitions> reminders;  // The store takes nothing of them.
  bool hold = false;  // answers wait for Release()
  absl::Duration news_take;  // to reach those who watch
  bool full = false;  // makes no more topics by itself
  bool draining = false;  // all shards
  void Release();
  // The next change gets a version above this one.
  void SetVersion(uint64_t version) { version_ = version; }
  int64_t lookups = 0;

 private:
  struct Watcher;
  template <class T>
  void Answer(index::Done<T> done, absl::StatusOr<T> result);
  void Tell(index::DefinitionEvent event);

  common::Executor& executor_;
  const common::Clock& clock_;
  uint64_t version_ = 0;
  uint32_t last_topic_id_ = 0;
  std::vector<index::DefinitionEvent> deletions_;
  std::vector<absl::AnyInvocable<void() &&>> held_;
  std::set<Watcher*> watchers_;
};

struct Counts : ShardObserver {
  void OnStored(std::string_view, uint64_t messages, uint64_t) override { stored += messages; }
  void OnDelivered(std::string_view, std::string_view, uint64_t messages, uint64_t, uint64_t again) override {
    delivered += messages;
    redelivered += again;
  }
  void OnAcknowledged(std::string_view, std::string_view, uint64_t messages) override { acknowledged += messages; }
  void OnDeadLettered(std::string_view, std::string_view) override { ++dead_lettered; }
  void OnGivenUp(std::string_view, std::string_view) override { ++given_up; }
  void OnLost(std::string_view, std::string_view, uint64_t messages) override { lost += messages; }
  void OnDropped(std::string_view, uint64_t messages) override { dropped += messages; }
  void OnDroppedOf(std::string_view, std::string_view, uint64_t messages) override { dropped_of_groups += messages; }
  void OnExpired(std::string_view, std::string_view, uint64_t messages) override { expired += messages; }
  void OnFiltered(std::string_view, std::string_view, uint64_t messages) override { filtered += messages; }
  void OnUnexplained(std::string_view topic, std::string_view group, int64_t messages) override;  // fails every test in which a balance does not add up
  void OnDeduplicated(std::string_view, uint64_t messages) override { deduplicated += messages; }
  void OnThrottled(Throttled) override { ++throttled; }
  void OnCompacted(std::string_view, uint64_t messages) override { compacted += messages; }
  void OnCarried(uint64_t bytes) override { carried_bytes += bytes; }
  void OnUnreadable() override { ++unreadable; }
  void OnSendRefused(uint64_t messages) override { refused += messages; }
  void OnTransactionCheck(TransactionCheck check) override { ++(check == TransactionCheck::kAsked ? asked : not_taken); }
  void OnTransactionEnd(TransactionEnd end) override { ++(end == TransactionEnd::kCommitted ? committed : rolled_back); }
  bool ForgetSome() override {
    if (slices_to_forget > 0) common::CountVisits(common::kVisitsPerSlice);
    return slices_to_forget == 0 || --slices_to_forget == 0;
  }
  int slices_to_forget = 0;
  bool has_planted_fault = false;  // which something else than the balance is to find
  uint64_t asked = 0, not_taken = 0, committed = 0, rolled_back = 0, compacted = 0, carried_bytes = 0;
  uint64_t stored = 0, delivered = 0, redelivered = 0, acknowledged = 0, dead_lettered = 0, given_up = 0, lost = 0, dropped = 0, dropped_of_groups = 0, expired = 0, filtered = 0, throttled = 0, deduplicated = 0, unreadable = 0, refused = 0;
};

// One shard on simulated time, disk and stores, which outlive its process. Everything comes from one seed.
class ShardWorld {
 public:
  explicit ShardWorld(uint64_t seed);
  ~ShardWorld();

  // A process begins (and serves, unless the caller says not to wait).
  void Start(bool wait = true);
  absl::Status TryStart();
  // The process ends: with all that Stop() does; by kill -9; by power loss.
  void Stop();
  void Kill();
  void LosePower();
  // The log writes nothing for this long. Returns at once.
  void StallDisk(absl::Duration time);

  // Commands that run the world until they are answered (at most `limit`).
  absl::StatusOr<std::vector<SendOutcome>> Send(const std::string& topic, const std::vector<std::string>& bodies, const std::string& tag = "");
  absl::StatusOr<std::vector<Delivered>> Receive(const std::string& topic, const std::string& group, ReceiveCommand command = {});
  absl::Status Ack(const std::string& topic, const std::string& group, const std::string& handle);
  absl::StatusOr<std::string> Change(const std::string& topic, const std::string& group, const std::string& handle, absl::Duration time);
  absl::Status Forward(const std::string& topic, const std::string& group, const std::string& handle);
  absl::StatusOr<GroupState> Group(const std::string& group);
  ShardStatus Status();
  // Everything that `group` can get now, acknowledged: bodies in the order of their coming.
  std::vector<std::string> Drain(const std::string& topic, const std::string& group);
  // Runs until `future` has a value.
  template <class T>
  absl::StatusOr<T> Await(const std::optional<absl::StatusOr<T>>& answer, absl::Duration limit = absl::Minutes(2)) {
    if (!scheduler.RunUntil([&] { return answer.has_value(); }, limit)) return absl::DeadlineExceededError("no answer");
    return *answer;
  }
  // Gives `call` a callback, and runs until that has its answer.
  template <class T, class Call>
  absl::StatusOr<T> Ask(Call call) {
    std::optional<absl::StatusOr<T>> answer;
    call([&answer](absl::StatusOr<T> result) { answer = std::move(result); });
    return Await(answer);
  }
  // The same for a callback that takes only a status.
  template <class Call>
  absl::Status Do(Call call) {
    std::optional<absl::StatusOr<bool>> answer;
    call([&answer](const absl::Status& status) { answer = status.ok() ? absl::StatusOr<bool>(true) : status; });
    return Await(answer).status();
  }
  static std::string Body(const Delivered& delivered);
  // An entry of MessageView::user; both below 100 bytes.
  static std::string UserProperty(std::string_view key, std::string_view value);
  static SendCommand MakeSend(const std::string& topic, const std::vector<std::string>& bodies, const std::string& tag);
  // The message group of each is what stands before the first '-' of its body.
  static SendCommand MakeFifo(const std::string& topic, const std::vector<std::string>& bodies);
  ReceiveCommand MakeReceive(const std::string& topic, const std::string& group, ReceiveCommand command = {});

  sim::SimClock clock;
  absl::Duration clock_ahead;  // by how much the shard's wall clock is wrong
  sim::SeededRandom random;
  sim::SimScheduler scheduler;
  sim::SimFiles files;
  common::Files* shard_files = &files;  // what the shard sees of them
  sim::SimExecutor stores_executor;
  std::unique_ptr<index::MemKv> kv;
  FakeProgressStore progress;
  FakeDefinitionStore definitions;
  Counts counts;
  ShardOptions options;
  AskProducer ask_producer;  // of the shards that are started from now on
  std::unique_ptr<Shard> shard;

 private:
  class ShardClock final : public common::Clock {
   public:
    explicit ShardClock(const ShardWorld& world) : world_(world) {}
    absl::Time Now() const override { return world_.clock.Now() + world_.clock_ahead; }
    absl::Duration Steady() const override { return world_.clock.Steady(); }

   private:
    const ShardWorld& world_;
  };
  struct Threads {
    Threads(sim::SimScheduler& scheduler, common::Files& files)
        : shard(scheduler, "shard"), writer(scheduler, "log-writer"), reader(scheduler, "cold-read"), disk(scheduler, "disk"), async(files, disk) {}
    sim::SimExecutor shard, writer, reader, disk;
    sim::SimAsyncWrites async;
  };
  void End();
  ShardClock shard_clock_{*this};
  std::unique_ptr<Threads> threads_;
  std::unique_ptr<Threads> ended_threads_;  // answers of the stores that were under way are still posted to them
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_TESTING_SHARD_WORLD_H_
