// Goal: no message passes a group by, whichever kinds of members it has.
// Method: random steps of classic members, receivers and an operator on a topic that removes messages. After each step,
// every stored message must be accounted for in every group: delivered, waiting, dead, filtered out, passed over by a
// reset, or counted as dropped. Replay with FULMAR_SEED=<seed>.
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/broker/testing/shard_world.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::broker {
namespace {

class PullsRun {
 public:
  // `forgetful`: members save offsets of messages that they have only fetched, which the model must notice.
  PullsRun(uint64_t seed, bool forgetful) : random_(seed), forgetful_(forgetful), world_(seed) {
    world_.options.retention_check_interval = absl::Seconds(3);
    world_.options.log.segment_bytes = 64 << 10;
    index::TopicDefinition topic{
        .name = "t", .type = OneIn(2) ? index::TopicType::kNormal : index::TopicType::kFifo, .queues = 1};
    if (topic.type == index::TopicType::kFifo) topic.queues = 2;
    if (OneIn(2)) topic.retention.messages = 12;
    if (OneIn(2)) topic.capacity = {.messages = 10, .overflow = index::Overflow::kDropOldest};
    world_.definitions.EnsureTopic(topic, [](const auto&) {});
    tags_.resize(static_cast<size_t>(topic.queues));
    world_.Start();
    AddGroup("classic");
    AddGroup("mixed");
  }

  // The first problem with the steps that led to it, or nothing.
  std::string Run(int steps) {
    for (int step = 0; step < steps && problem_.empty(); ++step) {
      if (step == steps / 3) AddGroup("late");
      Step();
      Account();
    }
    if (problem_.empty()) ConsumeTheRest();
    return problem_;
  }

 private:
  using Place = std::pair<int32_t, int64_t>;
  enum class Fate { kDelivered, kPassedOver, kDropped };  // a message without one waits, or is filtered out
  enum class Kind {
    kPush,
    kOldPush,  // takes a refusal for "no offset"
    kOrdered,  // locks its queue, and says nothing else while it works
    kLite,     // keeps the queue when it is sent elsewhere, and saves its old offset until a message comes
  };
  struct Member {
    Kind kind = Kind::kPush;
    uint64_t connection = 0;
    int32_t queue = 0;
    int64_t next = 0, commit = -1;
    std::deque<Delivered> fetched = {};
    bool has_lock = false, missed_reset = false, may_follow_again = false;
    ClientRef client() const { return {.client_id = absl::StrCat("member-", connection)}; }
  };
  struct ModelGroup {
    std::string name;
    bool was_reset = false;
    bool filters = false;
    std::map<int32_t, Member> members = {};  // by queue
    std::map<Place, Fate> fates = {};
    std::vector<Delivered> received = {};
    std::set<std::string> retries = {};  // bodies
    std::string retry_topic() const { return "%RETRY%" + name; }
    Filter filter() const { return Filter::Parse(FilterKind::kTag, filters ? "a" : "*").value(); }
  };

  int32_t Below(size_t bound) { return static_cast<int32_t>(random_.Next() % bound); }
  bool OneIn(size_t bound) { return Below(bound) == 0; }
  int32_t queues() const { return static_cast<int32_t>(tags_.size()); }
  int64_t End(int32_t queue) const { return std::ssize(tags_[static_cast<size_t>(queue)]); }
  bool Waits(const ModelGroup& group, Place place) const {
    const std::string& tag = tags_[static_cast<size_t>(place.first)][static_cast<size_t>(place.second)];
    return !group.fates.contains(place) && (!group.filters || tag == "a");
  }
  template <class... Words>
  void Note(const Words&... words) {
    history_.push_back(absl::StrCat(words...));
    if (history_.size() > 60) history_.pop_front();
  }
  template <class... Words>
  bool Expect(bool holds, const Words&... otherwise) {
    if (!holds && problem_.empty()) problem_ = absl::StrCat(otherwise..., "\n", absl::StrJoin(history_, "\n"));
    return holds;
  }

  // ---- calls

  template <class T, class Call>
  T Ask(Call call) {
    std::optional<T> answer;
    call([&answer](T result) { answer = std::move(result); });
    world_.scheduler.RunUntil([&answer] { return answer.has_value(); }, absl::Minutes(1));
    return answer.value();
  }
  absl::StatusOr<int64_t> Take(const ModelGroup& group, const ClientRef& client, const QueueName& queue) {
    return Ask<absl::StatusOr<int64_t>>([&](auto done) { world_.shard->TakeQueue({client, group.name, queue}, done); });
  }
  absl::StatusOr<PullOutcome> Pull(PullCommand command) {
    command.has_queue = command.refuse_outside = true;
    return Ask<absl::StatusOr<PullOutcome>>([&](auto done) { world_.shard->Pull(command, done); });
  }
  void Save(const ModelGroup& group, const ClientRef& client, const QueueName& queue, int64_t offset) {
    Ask<absl::Status>([&](auto done) {
      world_.shard->SaveOffset(client, group.name, queue, offset, done);
    }).IgnoreError();
  }
  void Save(const ModelGroup& group, const Member& member) {
    Save(group, member.client(), {"t", member.queue}, member.commit);
  }
  void Announce(const ModelGroup& group, Member& member) {
    world_.shard->Join({.client = member.client(),
                        .group = group.name,
                        .connection = member.connection,
                        .topics = {{"t", group.filter().ToString()}}});
    if (member.kind != Kind::kOrdered) return Save(group, member);
    const auto locked = Ask<absl::StatusOr<std::vector<QueueName>>>([&](auto done) {
      world_.shard->LockQueues(member.client(), group.name, {{"t", member.queue}}, done);
    });
    const bool had_lock = std::exchange(member.has_lock, locked.ok() && !locked->empty());
    Expect(member.has_lock || !had_lock, group.name, ": a member has lost its lock");
  }

  // ---- steps

  void Step() {
    ModelGroup& group = groups_[static_cast<size_t>(Below(groups_.size()))];
    const int32_t dice = Below(100), queue = Below(tags_.size());
    if (dice < 15) return Send(queue);
    if (dice < 25) return Receive(groups_[1]);
    if (dice < 31) return Acknowledge(groups_[1]);
    if (dice < 36) return PassTime(OneIn(12) ? 7 : 1);
    if (dice < 40) return Reset(group);
    if (dice < 41) return Restart();
    if (dice < 42) return AddQueue();
    if (dice < 44) return ConsumeRetries(groups_[0]);
    const auto member = group.members.find(queue);
    if (member == group.members.end()) return Join(group, queue, static_cast<Kind>(Below(4)));
    if (dice < 70) return Fetch(group, member->second);
    if (dice < 92) return Process(group, member->second);
    Leave(group, member->second, /*said_so=*/OneIn(2));
  }

  void AddGroup(const std::string& name) {
    Note("group ", name);
    index::GroupDefinition definition{.name = name};
    definition.retry.max_attempts = index::kMaxAttempts;
    definition.earliest_was_chosen = name == "late";
    world_.definitions.EnsureGroup(definition, [](const auto&) {});
    ModelGroup& group = groups_.emplace_back(ModelGroup{.name = name, .filters = OneIn(3)});
    for (int32_t queue = 0; queue < queues(); ++queue) {
      const int64_t start = Take(group, {.client_id = "first"}, {"t", queue}).value_or(End(queue));
      const int64_t oldest = Pull({.topic = "t", .queue = queue, .offset = End(queue)}).value().min_offset;
      Expect(start <= oldest, name, " starts at ", start, " in queue ", queue, ", which begins at ", oldest);
      for (int64_t offset = 0; offset < start; ++offset) group.fates[{queue, offset}] = Fate::kPassedOver;
    }
    if (name == "classic") ConsumeRetries(group);
    world_.scheduler.RunFor(world_.options.progress_flush_interval);
  }

  void Send(int32_t queue) {
    for (int32_t left = 1 + Below(6); left > 0; --left) {
      const bool is_fifo = world_.definitions.topics.at("t").type == index::TopicType::kFifo;
      const std::string body = absl::StrCat(Below(4), "-", ++sent_), tag = is_fifo || OneIn(3) ? "" : "a";
      SendCommand command = is_fifo ? ShardWorld::MakeFifo("t", {body}) : ShardWorld::MakeSend("t", {body}, tag);
      if (!is_fifo) command.queue = queue;
      const auto sent =
          Ask<absl::StatusOr<std::vector<SendOutcome>>>([&](auto done) { world_.shard->Send(command, done); });
      if (!Expect(sent.ok() && sent->front().offset == End(sent->front().queue), "a send: ", sent.status().message()))
        return;
      tags_[static_cast<size_t>(sent->front().queue)].push_back(tag);
      if (left == 1) Note("sent up to ", sent->front().queue, "/", sent->front().offset);
    }
  }

  void Join(ModelGroup& group, int32_t queue, Kind kind) {
    Member& member = group.members[queue] = {.kind = kind, .connection = ++connections_, .queue = queue};
    Announce(group, member);
    if (kind == Kind::kOrdered && !member.has_lock) return Leave(group, member, /*said_so=*/true);
    const absl::StatusOr<int64_t> start = Take(group, member.client(), {"t", queue});
    Note(group.name, ": kind ", static_cast<int>(kind), " takes queue ", queue, " at ", start.value_or(-1));
    member.next = start.value_or(End(queue));
    member.commit = start.value_or(-1);
    Expect(!absl::IsNotFound(start.status()), group.name, " has a place in the topic, but none in queue ", queue);
    if (!start.ok() && kind != Kind::kOldPush) Leave(group, member, /*said_so=*/true);
  }

  void Leave(ModelGroup& group, const Member& member, bool said_so) {
    const int32_t queue = member.queue;
    Note(group.name, ": the member of queue ", queue, said_so ? " leaves at " : " dies at ", member.commit);
    world_.shard->Leave(member.connection, group.name, said_so);
    if (said_so) Save(group, member);
    group.members.erase(queue);
  }

  void Fetch(ModelGroup& group, Member& member) {
    const auto pulled = Pull({.client = member.client(),
                              .topic = "t",
                              .group = group.name,
                              .queue = member.queue,
                              .offset = member.next,
                              .max_messages = 4,
                              .filter = group.filter(),
                              .lacks_place = member.commit < 0,
                              .filter_is = PullCommand::FilterIs::kOfMember});
    if (!pulled.ok()) return;
    Note(group.name, ": pull of ", member.queue, "/", member.next, pulled->outside ? " is sent to " : " ends at ",
         pulled->next_offset);
    member.next = pulled->next_offset;
    if (pulled->outside) return Follow(group, member);
    Expect(!member.missed_reset, group.name, ": a member pulls on as if there had been no reset");
    for (const Delivered& message : pulled->messages) {
      CheckDelivery(group, message);
      if (member.kind == Kind::kLite) group.fates.try_emplace({message.queue, message.offset}, Fate::kDelivered);
      member.fetched.push_back(message);
    }
    if (member.kind != Kind::kLite && (member.fetched.empty() || forgetful_)) member.commit = member.next;
    Save(group, member);
  }

  void Follow(ModelGroup& group, Member& member) {
    Expect(member.missed_reset || member.may_follow_again || member.commit < 0, group.name,
           ": a member must give up its queue without need");
    member.missed_reset = member.may_follow_again = false;
    member.fetched.clear();
    if (member.kind == Kind::kLite) return;
    member.commit = member.next;
    Leave(group, member, /*said_so=*/true);
  }

  void Process(ModelGroup& group, Member& member) {
    for (int32_t left = 1 + Below(4); left > 0 && !member.fetched.empty(); --left) {
      const Delivered message = member.fetched.front();
      member.fetched.pop_front();
      if (member.kind == Kind::kPush && OneIn(6)) HandBack(group, member, message);
      if (!member.missed_reset) group.fates.try_emplace({message.queue, message.offset}, Fate::kDelivered);
      member.commit = message.offset + 1;
    }
    Note(group.name, ": saves ", member.queue, "/", member.commit);
    Save(group, member);
  }

  void HandBack(ModelGroup& group, const Member& member, const Delivered& message) {
    const bool for_good = group.name != "classic" || OneIn(2);
    const uint64_t dead = world_.counts.dead_lettered;
    const FailedMessage failed{.client = member.client(),
                               .group = group.name,
                               .topic = "t",
                               .position = message.position,
                               .delay_level = for_good ? -1 : 1};
    // After a refusal the client tries the message again itself.
    if (!Ask<absl::Status>([&](auto done) { world_.shard->SendBack(failed, done); }).ok()) return;
    if (world_.counts.dead_lettered > dead ||
        message.offset < Pull({.topic = "t", .queue = message.queue}).value().min_offset)
      return;
    Expect(!for_good, group.name, ": a message that failed for good is no dead letter");
    group.retries.insert(ShardWorld::Body(message));
    world_.scheduler.RunFor(absl::Milliseconds(1100));  // until it is due
  }

  void ConsumeRetries(ModelGroup& group) {
    const ClientRef client{.client_id = "retrier"};
    const QueueName queue{group.retry_topic(), 0};
    const PullOutcome pulled =
        Pull(
            {.client = client, .topic = queue.topic, .group = group.name, .offset = Take(group, client, queue).value()})
            .value();
    for (const Delivered& message : pulled.messages) group.retries.erase(ShardWorld::Body(message));
    Save(group, client, queue, pulled.next_offset);
  }

  void Receive(ModelGroup& group) {
    const auto received = world_.Receive("t", group.name, {.filter = group.filter(), .max_messages = 3});
    if (!received.ok()) return;
    for (const Delivered& message : *received) {
      Note(group.name, ": received ", message.queue, "/", message.offset);
      CheckDelivery(group, message);
      const auto member = group.members.find(message.queue);
      Expect(member == group.members.end() || !member->second.has_lock, "a receiver got a message of a locked queue");
      group.received.push_back(message);
    }
  }

  void Acknowledge(ModelGroup& group) {
    for (const Delivered& message : std::exchange(group.received, {})) {
      if (OneIn(5) || !world_.Ack("t", group.name, message.receipt_handle).ok()) continue;
      Note(group.name, ": acknowledged ", message.queue, "/", message.offset);
      group.fates.try_emplace({message.queue, message.offset}, Fate::kDelivered);
    }
  }

  void PassTime(int32_t rounds) {
    Note(20 * rounds, " s pass");
    for (; rounds > 0; --rounds) {
      for (ModelGroup& group : groups_) {
        for (auto& [queue, member] : group.members) Announce(group, member);
      }
      world_.scheduler.RunFor(absl::Seconds(20));  // so often do clients renew their locks
    }
  }

  void Reset(ModelGroup& group) {
    const int64_t to = OneIn(3) ? 0 : Below(static_cast<size_t>(End(0)) + 5);
    Note(group.name, ": reset to ", to);
    const auto reset =
        Ask<absl::Status>([&](auto done) { world_.shard->ResetGroupOffset(group.name, "t", {.offset = to}, done); });
    Expect(reset.ok(), "a reset: ", reset.message());
    group.fates.clear();
    group.received.clear();
    // A queue that has never had a message may have no progress that a reset could move.
    for (auto& [queue, member] : group.members) (End(queue) > 0 ? member.missed_reset : member.may_follow_again) = true;
    group.was_reset = true;
    for (const auto& [queue, row] : Rows(group, "t")) {
      const int64_t place = std::clamp(to, row.min_offset, row.next_offset);
      for (int64_t offset = 0; offset < place; ++offset) group.fates[{queue, offset}] = Fate::kPassedOver;
    }
  }

  void Restart() {
    Note("restart");
    OneIn(3) ? world_.Stop() : OneIn(2) ? world_.Kill() : world_.LosePower();
    world_.Start();
    for (ModelGroup& group : groups_) {
      // A new leader does not know who has followed a recent reset.
      for (auto& [queue, member] : group.members) member.may_follow_again = group.was_reset;
    }
  }

  void AddQueue() {
    index::TopicDefinition topic = world_.definitions.topics.at("t");
    if (topic.type == index::TopicType::kFifo || topic.queues == 3) return;
    Note("queue ", topic.queues++, " is added");
    world_.definitions.UpdateTopic(topic, [](const auto&) {});
    tags_.emplace_back();
    world_.scheduler.RunFor(2 * world_.options.progress_flush_interval);
  }

  // ---- judging

  void CheckDelivery(const ModelGroup& group, const Delivered& message) {
    const auto fate = group.fates.find({message.queue, message.offset});
    Expect(fate == group.fates.end() || fate->second == Fate::kDelivered, group.name, " got ", message.queue, "/",
           message.offset, ", which was passed over");
  }

  std::map<int32_t, GroupQueueState> Rows(const ModelGroup& group, const std::string& topic) {
    std::map<int32_t, GroupQueueState> rows;
    const GroupState state = world_.Group(group.name).value();
    for (const GroupQueueState& row : state.queues) {
      if (row.topic == topic) rows[row.queue] = row;
    }
    return rows;
  }

  // Returns the lag of all groups.
  int64_t Account() {
    int64_t lag = 0;
    for (ModelGroup& group : groups_) {
      const std::map<int32_t, GroupQueueState> rows = Rows(group, "t");
      Expect(rows.size() == tags_.size(), "the lag of ", group.name, " leaves out a queue");
      for (const auto& [queue, row] : rows) {
        Account(group, row);
        lag += row.lag;
      }
      Expect(group.retries.empty() || Rows(group, group.retry_topic())[0].balance.waiting >= std::ssize(group.retries),
             group.name, " has lost a retry");
    }
    const uint64_t counted = world_.counts.lost + world_.counts.dropped_of_groups;
    Expect(counted >= dropped_, dropped_, " messages were removed before their group got them, but ", counted,
           " were counted");
    return lag;
  }

  void Account(ModelGroup& group, const GroupQueueState& row) {
    int64_t waiting = 0;
    for (int64_t offset = 0; offset < End(row.queue); ++offset) {
      if (!Waits(group, {row.queue, offset})) continue;
      if (offset < row.min_offset) {
        group.fates[{row.queue, offset}] = Fate::kDropped;
        ++dropped_;
        continue;
      }
      Expect(offset >= row.cursor, group.name, " has skipped ", row.queue, "/", offset, ": its cursor is ", row.cursor);
      ++waiting;
    }
    Expect(row.balance.waiting >= waiting, group.name, " has a lag of ", row.balance.waiting, " in queue ", row.queue,
           ", where ", waiting, " wait");
  }

  void ConsumeTheRest() {
    for (ModelGroup& group : groups_) {
      while (!group.members.empty()) Leave(group, group.members.begin()->second, /*said_so=*/true);
    }
    PassTime(4);
    for (ModelGroup& group : groups_) {
      for (int32_t queue = 0; queue < queues(); ++queue) {
        Join(group, queue, Kind::kPush);
        for (int64_t turns = End(queue); turns >= 0 && group.members.contains(queue); --turns) {
          Member& member = group.members.at(queue);
          Process(group, member);
          if (member.commit == End(queue)) break;
          Fetch(group, member);
        }
        Expect(Rows(group, "t")[queue].balance.waiting == 0, "messages wait that no member gets: ", group.name,
               ", queue ", queue);
      }
    }
    for (size_t turns = groups_[0].retries.size() + 1; turns > 0; --turns) ConsumeRetries(groups_[0]);
    Expect(Account() == 0 && groups_[0].retries.empty(), "retries wait that no member gets");
  }

  sim::SeededRandom random_;
  const bool forgetful_;
  common::LogCapture quiet_;
  ShardWorld world_;
  std::vector<std::vector<std::string>> tags_;  // of the stored messages, by queue and offset
  std::vector<ModelGroup> groups_;
  std::deque<std::string> history_;
  std::string problem_;
  uint64_t sent_ = 0, connections_ = 0, dropped_ = 0;
};

std::string FindProblemOfPulls(int64_t steps, bool forgetful) {
  constexpr int kStepsOfOneRun = 300;
  for (uint64_t seed = sim::TestSeed(); steps > 0; ++seed, steps -= kStepsOfOneRun) {
    const std::string problem = PullsRun(seed, forgetful).Run(kStepsOfOneRun);
    if (!problem.empty()) return absl::StrCat("FULMAR_SEED=", seed, ": ", problem);
  }
  return "";
}

TEST(ShardPullsModelTest, EveryMessageIsAccountedForInEveryGroup) {
  int64_t steps = 9'000;
  if (const char* wanted = std::getenv("FULMAR_MODEL_STEPS"); wanted != nullptr) {
    ASSERT_TRUE(absl::SimpleAtoi(wanted, &steps)) << wanted;
  }
  const std::string problem = FindProblemOfPulls(steps, /*forgetful=*/false);
  EXPECT_TRUE(problem.empty()) << problem;
}

TEST(ShardPullsModelTest, ASkippedMessageIsFound) {
  EXPECT_NE(FindProblemOfPulls(9'000, /*forgetful=*/true).find("has skipped"), std::string::npos);
}

}  // namespace
}  // namespace fulmar::broker
