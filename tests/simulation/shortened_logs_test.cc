// A shard of three replicas loses the end of its log, while the offset service keeps the progress that was made there.
#include <gtest/gtest.h>

#include <cstdint>
#include <cstdlib>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"
#include "services/log/backup/log_copy.h"
#include "services/log/testing/plain_copy.h"
#include "tests/simulation/machine.h"
#include "tests/simulation/offset_link.h"
#include "tests/simulation/volume.h"

namespace fulmar::simulation {
namespace {

class ShortenedLogs {
 public:
  enum class Way : uint8_t { kRestore, kRecover, kSnapshot };

  ShortenedLogs(uint64_t seed, Mistakes mistakes)
      : world_(seed, absl::Seconds(1)),
        executor_(world_.scheduler, "operator"),
        link_(world_, 9999, executor_, [this] { return offsets_; }) {
    world_.mistakes = mistakes;
    if (seed % 2 == 0) world_.first_format_version = kOldestRunningFormat;
    for (const uint64_t id : offsets_) world_.machines[id] = std::make_unique<OffsetMachine>(world_, id, offsets_);
    for (const uint64_t id : brokers_) AddBroker(id, brokers_);
    Start(offsets_);
    Start(brokers_);
    AddTopic("plain");
    AddTopic("ordered");
    for (const char* const group : {"idle", "busy", "broadcast", "classic"}) AddGroup(group);
  }
  ~ShortenedLogs() {
    executor_.Stop();
    world_.machines.clear();
  }

  // Returns the first broken promise; empty if there is none.
  std::string Run(Way first) {
    for (const Way way : {first, static_cast<Way>(Below(3))}) {
      SendToAll(1 + Below(3));
      ConsumeAll();
      SendToAll(Below(3));
      const uint64_t survivor = KeepCopy(way);
      LoseTheRest();
      GoBack(way, survivor);
      GoOnAmidCrashes(way);
      ConsumeAll();
    }
    return world_.history.problems().empty() ? "" : world_.history.problems().front();
  }

 private:
  static constexpr int32_t kQueues = 2;
  uint64_t Below(uint64_t bound) { return world_.random.Next() % bound; }
  BrokerMachine& Broker(uint64_t id) { return static_cast<BrokerMachine&>(*world_.Find(id)); }
  broker::Shard& SomeShard() {
    while (!Broker(brokers_[turn_ % brokers_.size()]).running()) ++turn_;
    return Broker(brokers_[turn_ % brokers_.size()]).shard();
  }

  // Repeats the call, each time with the next replica, until it succeeds.
  template <class T, class Call>
  T Insist(const char* what, Call call) {
    absl::Status last;
    for (const absl::Duration end = world_.clock.Steady() + absl::Minutes(3); world_.clock.Steady() < end; ++turn_) {
      const auto answer = std::make_shared<std::optional<absl::StatusOr<T>>>();
      call([answer](absl::StatusOr<T> result) { *answer = std::move(result); });
      if (!world_.scheduler.RunUntil([&] { return answer->has_value(); }, absl::Seconds(10))) continue;
      if ((*answer)->ok()) return ***answer;
      last = (*answer)->status();
      world_.scheduler.RunFor(absl::Milliseconds(100));
    }
    world_.history.Problem(absl::StrCat(what, " fails: ", last.ToString()));
    return T();
  }
  static index::DoneStatus AsStatus(index::Done<bool> done) {
    return [done = std::move(done)](const absl::Status& status) mutable {
      std::move(done)(status.ok() ? absl::StatusOr<bool>(true) : absl::StatusOr<bool>(status));
    };
  }

  // ---- machines

  void AddBroker(uint64_t id, const std::vector<uint64_t>& voters) {
    world_.machines[id] =
        std::make_unique<BrokerMachine>(world_, id, kFirstShard, voters, BrokerMachine::Others{offsets_, {}});
    Broker(id).options.retention_time = absl::Hours(10);
    Broker(id).options.trace_bytes = 0;
  }
  void Start(const std::vector<uint64_t>& ids) {
    for (const uint64_t id : ids) {
      const absl::Status started = world_.Find(id)->running() ? absl::OkStatus() : world_.Find(id)->Start();
      FULMAR_CHECK(started.ok(), started.ToString());
    }
  }
  void Crash(const std::vector<uint64_t>& ids) {
    for (const uint64_t id : ids) Below(2) == 0 ? world_.Find(id)->Kill() : world_.Find(id)->LosePower();
  }
  // At once, in the middle of the next claim, or well after it.
  void PerhapsRestartBrokers() {
    if (Below(3) == 0) return;
    world_.scheduler.RunFor(absl::Milliseconds(Below(uint64_t{2} << Below(11))));
    Crash(brokers_);
    Start(brokers_);
  }
  void FillNewReplicas() {
    using Change = log::MemberChange;
    while (brokers_.size() < 3) {
      const uint64_t id = brokers_.emplace_back(next_broker_++);
      AddBroker(id, {});
      Start({id});
      for (const Change::Kind kind : {Change::Kind::kAddLearner, Change::Kind::kAddVoter})
        Insist<bool>("a change of members", [&](auto done) {
          SomeShard().ChangeMembers({{kind, id}}, AsStatus(done));
        });
    }
  }

  // ---- the disaster

  // Returns the replica that has the copy.
  uint64_t KeepCopy(Way way) {
    world_.scheduler.RunFor(absl::Seconds(3));  // all replicas have everything
    BrokerMachine& survivor = Broker(brokers_[Below(brokers_.size())]);
    if (way == Way::kRestore) FULMAR_CHECK(log::CopyLog(survivor.files, survivor.log_dir(), "/backup").ok());
    if (way == Way::kRecover) survivor.Kill();
    for (const uint64_t id : brokers_) snapshots_[id] = TakeSnapshot(Broker(id).files, Broker(id).log_dir());
    return survivor.id;
  }

  void LoseTheRest() {
    auto kept = promised_;
    const std::string late = absl::StrCat("late-", sent_);
    AddTopic(late);
    AddGroup(late);
    SendToAll(2 + Below(3));
    ConsumeAll();
    world_.scheduler.RunFor(absl::Milliseconds(Below(500)));
    Crash(brokers_);
    world_.scheduler.RunFor(absl::Seconds(3));  // what was under way on the network is gone
    world_.history.OffsetsAreSetBack();         // progress may go back now
    promised_ = std::move(kept);
    promised_[late];
  }

  void GoBack(Way way, uint64_t survivor) {
    if (way != Way::kSnapshot) brokers_ = {survivor};
    for (const uint64_t id : brokers_) {
      BrokerMachine& machine = Broker(id);
      if (way == Way::kRecover) {
        FULMAR_CHECK(log::GoOnAlone(machine.files, machine.log_dir()).ok());
        continue;
      }
      ReturnTo(way == Way::kSnapshot ? snapshots_[id] : Volume(), machine.files, machine.log_dir());
      machine.kv = std::make_unique<SimIndex>(world_.mistakes);
      if (way == Way::kRestore) FULMAR_CHECK(log::RestoreLog(machine.files, "/backup", machine.log_dir(), id).ok());
    }
  }

  void GoOnAmidCrashes(Way way) {
    if (Below(2) == 0) Crash(offsets_);
    // A shard that knows that it went back takes no send before it has heard what became of its names.
    if (way != Way::kSnapshot) Start(offsets_);
    Start(brokers_);
    for (const char* const topic : {"plain", "ordered"}) {
      PerhapsRestartBrokers();
      Send(topic, Below(8));
    }
    Start(offsets_);
    PerhapsRestartBrokers();
    SendToAll(1 + Below(6));
    Consume("busy", "plain");
    FillNewReplicas();
    PerhapsRestartBrokers();
  }

  // ---- clients

  void AddTopic(const std::string& name) {
    const index::TopicType type = name == "ordered" ? index::TopicType::kFifo : index::TopicType::kNormal;
    Insist<index::TopicDefinition>(
        "a new topic", [&](auto done) { link_.EnsureTopic({.name = name, .type = type, .queues = kQueues}, done); });
    promised_[name];
    if (!got_.empty()) SubscribeBroadcast(name);
  }
  void AddGroup(const std::string& name) {
    const index::ConsumeMode mode =
        name == "broadcast" ? index::ConsumeMode::kBroadcast : index::ConsumeMode::kClustering;
    Insist<index::GroupDefinition>("a new group",
                                   [&](auto done) { link_.EnsureGroup({.name = name, .mode = mode}, done); });
    got_[name];
    if (mode != index::ConsumeMode::kBroadcast) return;
    for (const auto& [topic, bodies] : promised_) SubscribeBroadcast(topic);
  }
  void SubscribeBroadcast(const std::string& topic) {
    Insist<index::TopicDefinition>("a look-up", [&](auto done) { SomeShard().ResolveTopic(topic, {}, done); });
    Insist<bool>("a subscription", [&](auto done) {
      SomeShard().Subscribe({.client_id = "broadcast"}, "broadcast", {topic}, AsStatus(done));
    });
  }

  void SendToAll(uint64_t count) {
    for (const auto& [topic, bodies] : promised_) Send(topic, count);
  }
  void Send(const std::string& topic, uint64_t count) {
    for (uint64_t i = 0; i < count; ++i) {
      const std::string body = absl::StrCat(topic, "/", ++sent_);
      broker::MessageView view;
      view.type = topic == "ordered" ? 2 : 1;
      view.message_id = view.body = body;
      view.group_hash = topic == "ordered" ? 1 + Below(3) : 0;
      broker::SendCommand command{.client = {.client_id = "producer"}, .topic = topic, .type = view.type};
      command.messages.push_back(
          {.record = broker::EncodeMessageRecord(view), .message_id = body, .group_hash = view.group_hash});
      Insist<std::vector<broker::SendOutcome>>("a send", [&](auto done) { SomeShard().Send(command, done); });
      promised_[topic].insert(body);
    }
  }

  void ConsumeAll() {
    for (const auto& [group, got] : got_) {
      for (const auto& [topic, bodies] : promised_) Consume(group, topic);
    }
  }
  void Consume(const std::string& group, const std::string& topic) {
    const absl::Duration end = world_.clock.Steady() + absl::Seconds(90);
    for (const std::string& body : promised_[topic]) {
      while (!got_[group].contains(body) && world_.history.problems().empty()) {
        if (world_.clock.Steady() > end) return world_.history.Problem(absl::StrCat(group, " never gets ", body));
        group == "classic" ? PullByOffset(group, topic) : Receive(group, topic);
      }
    }
  }
  void Note(const std::string& group, const broker::Delivered& message) {
    got_[group].emplace(broker::ParseMessageRecord(message.record.view())->body);
  }
  // Leaves some messages out, so that the lost progress has flights, too.
  void Receive(const std::string& group, const std::string& topic) {
    using Messages = std::vector<broker::Delivered>;
    broker::ReceiveCommand command{.client = {.client_id = group}, .topic = topic, .group = group};
    command.invisible_duration = command.wait = absl::Seconds(2);
    const Messages messages = Insist<Messages>("a receive", [&](auto done) {
      SomeShard().Receive(command, [done](const absl::StatusOr<Messages>& got) {
        absl::IsNotFound(got.status()) ? done(Messages()) : done(got);
      });
    });
    broker::AckCommand acknowledge{.client = command.client, .topic = topic, .group = group};
    for (const broker::Delivered& message : messages) {
      Note(group, message);
      if (Below(8) > 0) acknowledge.entries.push_back({message.receipt_handle, ""});
    }
    if (!acknowledge.entries.empty()) SomeShard().Ack(std::move(acknowledge), [](const auto&) {});
  }
  void PullByOffset(const std::string& group, const std::string& topic) {
    const broker::ClientRef client{.client_id = group};
    for (int32_t queue = 0; queue < kQueues; ++queue) {
      broker::PullCommand pull{.client = client, .topic = topic, .group = group, .queue = queue};
      pull.wait = absl::Milliseconds(200);
      pull.offset = Insist<int64_t>("a query of an offset", [&](auto done) {
        SomeShard().GetOffset(client, topic, group, queue, [done](const absl::StatusOr<int64_t>& at) {
          absl::IsNotFound(at.status()) ? done(0) : done(at);
        });
      });
      const auto pulled = Insist<broker::PullOutcome>("a pull", [&](auto done) { SomeShard().Pull(pull, done); });
      for (const broker::Delivered& message : pulled.messages) Note(group, message);
      Insist<bool>("an update of an offset", [&](auto done) {
        SomeShard().UpdateOffset(client, topic, group, queue, pulled.next_offset, AsStatus(done));
      });
    }
  }

  const std::vector<uint64_t> offsets_ = {1001, 1002, 1003};
  std::vector<uint64_t> brokers_ = {1, 2, 3};
  World world_;
  sim::SimExecutor executor_;
  OffsetLink link_;
  std::map<uint64_t, Volume> snapshots_;
  std::map<std::string, std::set<std::string>> promised_;  // bodies by topic, without those of the lost part of the log
  std::map<std::string, std::set<std::string>> got_;       // bodies by group
  uint64_t next_broker_ = 4, turn_ = 0, sent_ = 0;
};

// Goal: every group gets what the copy has and all that is sent later, however long it stays idle.
TEST(ShortenedLogsTest, NoGroupSkipsAMessage) {
  common::SetLogLevel(common::LogLevel::kError);
  const char* const runs = std::getenv("FULMAR_STORMS");
  const uint64_t first = sim::TestSeed();
  for (uint64_t seed = first; seed < first + (runs != nullptr ? std::stoul(runs) : 6); ++seed)
    EXPECT_EQ(ShortenedLogs(seed, {}).Run(static_cast<ShortenedLogs::Way>(seed % 3)), "") << "FULMAR_SEED=" << seed;
}

TEST(ShortenedLogsTest, ProgressThatIsCutOnlyInMemoryIsFound) {
  common::SetLogLevel(common::LogLevel::kError);
  for (const auto way : {ShortenedLogs::Way::kRestore, ShortenedLogs::Way::kRecover}) {
    std::string found;
    for (uint64_t i = 0; i < 20 && found.empty(); ++i)
      found = ShortenedLogs(sim::TestSeed() + i, {.progress_is_cut_only_in_memory = true}).Run(way);
    EXPECT_NE(found.find("never gets"), std::string::npos) << found;
  }
}

}  // namespace
}  // namespace fulmar::simulation
