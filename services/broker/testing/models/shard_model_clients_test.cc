// Random lives of push consumers, as official clients live them: answers are lost, connections break, telemetry streams
// end or are never opened again, listeners take long or fail, messages kill their process, the server stops or is
// killed, and the settings of the group change meanwhile. Whatever happens:
//
//   - what a listener works on comes to nobody else while its client lives,
//   - what never reached a client comes again within minutes,
//   - messages that fail or kill hold up no others: all come, message groups in order,
//   - a failed message comes again when the group's policy says, whatever delay its client asked for.
//
// Long run and replay as in shard_model_test.cc: FULMAR_MODEL_STEPS, FULMAR_SEED.
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <iostream>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/broker/testing/shard_world.h"
#include "services/common/monitoring/log.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::broker {
namespace {

// What a client does when something went wrong (docs/clients.md).
enum class Habit {
  kRepeats,  // Java, Node.js, Python: opens its stream again soon, and asks again for an answer that came too late
  kBlind,    // Go: has no stream for minutes, and names every attempt anew
  kLate,     // C#: never has a stream again; after an error it asks a second later
};
constexpr Habit kHabits[] = {Habit::kRepeats, Habit::kRepeats, Habit::kBlind, Habit::kLate};

enum class Sort { kGood, kFails, kKills };
constexpr const char* kTopics[] = {"ordered", "plain"};
constexpr size_t kHistory = 80;
constexpr int64_t kProvenInMs = 100;  // who asks for more within this time proves in time that it has the last answer

class ClientsRun {
 public:
  explicit ClientsRun(uint64_t seed) : random_(seed), world_(seed) {
    world_.definitions.topics["ordered"] = {
        .name = "ordered", .topic_id = 900, .version = 900, .type = index::TopicType::kFifo, .queues = 2};
    world_.definitions.topics["plain"] = {.name = "plain", .topic_id = 901, .version = 901, .queues = 2};
    world_.definitions.groups["g"] = {.name = "g", .retry = Policy()};
    world_.options.log.tick_interval = absl::Minutes(10);
    world_.options.max_in_flight_per_group = 6;
    world_.Start();
    for (const Habit habit : kHabits) consumers_.push_back({.habit = habit});
    Pass(1);
  }

  void Run(int steps) {
    for (int step = 0; step < steps && problem_.empty(); ++step) Step();
    Finish();
  }
  std::string problem() const {
    return problem_.empty() ? "" : absl::StrCat(problem_, "\n", absl::StrJoin(history_, "\n"));
  }

 private:
  struct Consumer {
    Habit habit;
    int life = 0;
    bool is_up = false, has_stream = false;
    int64_t up_at = 0, stream_at = 0, asks_at = 0;
    int64_t last_call = 0;
    int polls = 0;
    std::map<size_t, std::string> again = {};  // topic -> attempt id whose answer came too late
  };
  struct Message {
    size_t topic = 0;
    std::string group;
    Sort sort = Sort::kGood;
    bool done = false, may_repeat = false;
    int holder = -1, life = 0;  // which consumer has it, in which of its lives
    std::string handle;
    int64_t came = 0, proven = 0;  // when its client got it, and asked for more
    bool in_doubt = false;         // the server cannot know that its client has it
    bool is_overtaken = false;     // an earlier one of its message group has come or ended late, so it comes again
    int64_t not_before = 0;
    int kills = 0;
    int restarts = 0;  // of the server, since it came
  };

  int64_t Below(int64_t bound) { return static_cast<int64_t>(random_.Next() % static_cast<uint64_t>(bound)); }
  int64_t NowMs() const { return absl::ToInt64Milliseconds(world_.clock.Steady()); }
  index::RetryPolicy Policy() const {
    return {.max_attempts = 10000, .delays = {absl::Seconds(delay_s_), absl::Seconds(10)}};
  }
  void Problem(std::string what) {
    if (problem_.empty()) problem_ = std::move(what);
  }
  void Note(std::string_view what) {
    history_.push_back(absl::StrCat(NowMs(), " ", what));
    if (history_.size() > kHistory) history_.erase(history_.begin());
  }
  std::string NameOf(const Consumer& consumer) const {
    return absl::StrCat("c", &consumer - consumers_.data(), "@", consumer.life);
  }
  ClientRef RefOf(const Consumer& consumer) const {
    return {.client_id = NameOf(consumer),
            .may_lack_stream = consumer.habit != Habit::kRepeats,
            .pauses_after_errors = consumer.habit == Habit::kLate};
  }
  bool IsHeld(const Message& message) const {
    return message.holder >= 0 && consumers_[static_cast<size_t>(message.holder)].life == message.life;
  }
  template <class F>
  void ForEachHeldBy(const Consumer& consumer, F f) {
    for (Message& message : messages_) {
      if (IsHeld(message) && &consumers_[static_cast<size_t>(message.holder)] == &consumer) f(message);
    }
  }

  void Step() {
    Consumer& consumer = consumers_[static_cast<size_t>(Below(std::ssize(consumers_)))];
    const int64_t choice = Below(1000);
    if (choice < 250)
      Send();
    else if (choice < 500)
      Poll(consumer);
    else if (choice < 800)
      UseOne(/*slow=*/true);
    else if (choice < 930)
      Pass(1 + Below(choice < 900 ? 2000 : 40'000));
    else if (choice < 950)
      BreakConnection(consumer);
    else if (choice < 970)
      EndStream(consumer, /*still_connected=*/true);
    else if (choice < 980)
      Die(consumer, Below(60'000));
    else if (choice < 990)
      Restart();
    else
      ChangeSettings();
  }

  void Send() {
    if (std::count_if(messages_.begin(), messages_.end(), [](const Message& message) { return !message.done; }) > 60)
      return;
    Message message{.topic = static_cast<size_t>(Below(2))};
    const int64_t sort = Below(40);
    if (sort < 3) message.sort = Sort::kFails;
    if (sort == 3 && kills_++ < 2) message.sort = Sort::kKills;
    if (message.sort == Sort::kKills) message.topic = 1;
    message.group = message.sort == Sort::kGood ? absl::StrCat("k", Below(4)) : absl::StrCat("bad", messages_.size());
    const std::string body = absl::StrCat(message.group, "-", messages_.size());
    std::optional<absl::StatusOr<std::vector<SendOutcome>>> sent;
    world_.shard->Send(
        message.topic == 0 ? ShardWorld::MakeFifo("ordered", {body}) : ShardWorld::MakeSend("plain", {body}, ""),
        [&](auto result) { sent = std::move(result); });
    if (!world_.Await(sent).ok()) return Problem("a send was refused");
    Note(absl::StrCat("send ", messages_.size(), " of ", message.group, " to ", kTopics[message.topic]));
    messages_.push_back(std::move(message));
  }

  // A client asks for more as soon as it has an answer.
  void Poll(Consumer& consumer) {
    const size_t first = static_cast<size_t>(Below(2));
    for (const size_t topic : {first, 1 - first}) {
      while (problem_.empty() && consumer.is_up && consumer.asks_at <= NowMs() && Ask(consumer, topic)) {
      }
    }
  }

  // True: messages came.
  bool Ask(Consumer& consumer, size_t topic) {
    ReceiveCommand command;
    command.client = RefOf(consumer);
    command.auto_renew = true;
    command.max_messages = static_cast<int32_t>(1 + Below(6));
    const auto late = consumer.again.find(topic);
    command.attempt_id =
        late != consumer.again.end() ? late->second : absl::StrCat(NameOf(consumer), "/", ++consumer.polls);
    if (late == consumer.again.end())
      ForEachHeldBy(consumer, [&](Message& message) { Prove(consumer, message, topic); });
    consumer.again.erase(topic);
    const auto got = world_.Receive(kTopics[topic], "g", command);
    consumer.last_call = NowMs();
    if (!got.ok()) return false;
    const int64_t fate = Below(25);
    const bool is_late = fate == 0 && consumer.habit != Habit::kBlind;
    // Not in the second between two streams: nothing would tell the server.
    const bool is_lost = fate == 1 && (consumer.has_stream || consumer.habit != Habit::kRepeats);
    for (const Delivered& delivered : *got) Take(consumer, delivered, *got, /*arrives=*/!is_late && !is_lost);
    if (is_late) {
      consumer.again[topic] = command.attempt_id;
      consumer.asks_at = NowMs() + 1000;
    }
    if (is_lost) BreakConnection(consumer);
    return true;
  }

  void Prove(const Consumer& consumer, Message& message, size_t topic) const {
    if (message.topic != topic || message.proven != 0) return;
    message.proven = NowMs();
    if (message.proven - message.came > kProvenInMs && consumer.habit == Habit::kLate && !consumer.has_stream)
      message.in_doubt = true;
  }

  void Take(const Consumer& consumer, const Delivered& delivered, const std::vector<Delivered>& answer, bool arrives) {
    const std::string body = ShardWorld::Body(delivered);
    const size_t number = static_cast<size_t>(std::stoi(body.substr(body.find('-') + 1)));
    Message& message = messages_[number];
    Note(absl::StrCat(NameOf(consumer), arrives ? " gets " : " misses ", number, " of ", message.group));
    if (message.done && !message.may_repeat) return Problem(absl::StrCat(number, " came again though it was consumed"));
    if (IsHeld(message) && !message.in_doubt)
      return Problem(absl::StrCat(number, " came though ", message.holder, " works on it"));
    if (NowMs() < message.not_before) return Problem(absl::StrCat(number, " came before its delay was over"));
    if (message.topic == 0 && in_order_ && !message.may_repeat) CheckOrder(number, answer);
    message.done = false;  // also when it is repeated: its successors wait for it again
    message.holder = arrives ? static_cast<int>(&consumer - consumers_.data()) : -1;
    message.life = consumer.life;
    message.handle = delivered.receipt_handle;
    message.came = NowMs();
    message.proven = 0;
    message.restarts = 0;
    message.is_overtaken = false;
    OvertakeLaterThan(number);
    message.in_doubt = consumer.habit == Habit::kBlind && !consumer.has_stream;
    // The server's clock cannot tell what went out just before the stream ended from what went out after it.
    if (message.in_doubt) ForEachHeldBy(consumer, [&](Message& other) { other.in_doubt |= other.came == NowMs(); });
  }

  void OvertakeLaterThan(size_t number) {
    for (size_t i = number + 1; i < messages_.size() && messages_[number].topic == 0 && in_order_; ++i)
      messages_[i].is_overtaken |= messages_[i].topic == 0 && messages_[i].group == messages_[number].group;
  }

  // One of each message group at a time.
  void CheckOrder(size_t number, const std::vector<Delivered>& answer) {
    const std::string& group = messages_[number].group;
    for (size_t i = 0; i < number; ++i) {
      const Message& before = messages_[i];
      if (before.topic == 0 && before.group == group && !before.done)
        return Problem(absl::StrCat(number, " came before ", i, ", which is open"));
    }
    const int64_t together = std::count_if(answer.begin(), answer.end(), [&](const Delivered& other) {
      return absl::StartsWith(ShardWorld::Body(other), absl::StrCat(group, "-"));
    });
    if (together > 1) Problem(absl::StrCat(together, " messages of ", group, " came together"));
  }

  bool IsFirst(size_t number) const {
    return std::none_of(messages_.begin(), messages_.begin() + static_cast<std::ptrdiff_t>(number),
                        [&](const Message& before) {
                          return before.topic == 0 && before.group == messages_[number].group && !before.done;
                        });
  }

  // A listener ends with what it was given. `slow`: others take their time.
  void UseOne(bool slow) {
    for (size_t i = 0; i < messages_.size() && problem_.empty(); ++i) {
      Message& message = messages_[i];
      if (!IsHeld(message) || (slow && Below(3) > 0) || (message.topic == 0 && !IsFirst(i))) continue;
      Consumer& consumer = consumers_[static_cast<size_t>(message.holder)];
      if (message.sort == Sort::kKills) {
        Note(absl::StrCat(i, " kills ", NameOf(consumer)));
        if (++message.kills == 3) message.sort = Sort::kGood;  // a new version of the service can take it
        return Die(consumer, 1000 + Below(5000));
      }
      const char* const topic = kTopics[message.topic];
      const bool fails = message.sort == Sort::kFails;
      Note(absl::StrCat(NameOf(consumer), fails ? " hands back " : " acknowledges ", i));
      if (message.restarts > 0) OvertakeLaterThan(i);  // its listener is late
      const absl::Status ended = fails ? world_.Change(topic, "g", message.handle, absl::Minutes(Below(1200))).status()
                                       : world_.Ack(topic, "g", message.handle);
      if (!ended.ok()) Note(absl::StrCat(i, ": ", ended.message()));
      if (!ended.ok() && !message.in_doubt && !message.is_overtaken)
        return Problem(absl::StrCat(i, ": ", ended.ToString()));
      message.holder = -1;
      if (fails && ended.ok()) message.not_before = NowMs() + delay_s_ * 1000;
      if (!fails && ended.ok()) message.done = true;
      return;
    }
  }

  // Clients call every few seconds.
  void Pass(int64_t ms) {
    for (const int64_t end = NowMs() + ms; NowMs() < end && problem_.empty();) {
      for (Consumer& consumer : consumers_) {
        if (consumer.up_at > NowMs()) continue;
        consumer.is_up = true;
        if (!consumer.has_stream && consumer.stream_at <= NowMs()) {
          consumer.has_stream = true;
          world_.shard->ClientStream(RefOf(consumer), +1);
        }
        world_.shard->TouchClient(RefOf(consumer), "g");
        consumer.last_call = NowMs();
      }
      world_.scheduler.RunFor(absl::Milliseconds(std::min<int64_t>(5000, end - NowMs())));
    }
  }

  void EndStream(Consumer& consumer, bool still_connected) {
    if (!consumer.is_up) return;
    if (std::exchange(consumer.has_stream, false)) {
      Note(absl::StrCat(NameOf(consumer), still_connected ? " loses its idle stream" : " loses its stream"));
      ClientRef ref = RefOf(consumer);
      ref.still_connected = still_connected;
      world_.shard->ClientStream(ref, -1);
    }
    // The server had no time to note what this client has, and takes no call as a proof while it has no stream.
    ForEachHeldBy(consumer, [&](Message& message) {
      if (consumer.habit == Habit::kBlind && NowMs() - message.came < 1000) message.proven = INT64_MAX;
    });
    constexpr int64_t kStreamAgainMs[] = {1000, 300'000, INT64_MAX / 2};
    consumer.stream_at = NowMs() + kStreamAgainMs[static_cast<size_t>(consumer.habit)];
  }

  void BreakConnection(Consumer& consumer) {
    if (!consumer.is_up) return;
    Note(absl::StrCat(NameOf(consumer), " loses its connection"));
    // What came shortly before the last call may have been on its way, for all that the server knows.
    ForEachHeldBy(consumer, [&](Message& message) {
      message.in_doubt = message.in_doubt || message.came >= consumer.last_call - 2000;
    });
    EndStream(consumer, /*still_connected=*/false);
    consumer.asks_at = NowMs() + (consumer.habit == Habit::kBlind ? 50 : 1000);
  }

  void Die(Consumer& consumer, int64_t away_ms) {
    if (!consumer.is_up) return;
    Note(absl::StrCat(NameOf(consumer), " dies"));
    EndStream(consumer, /*still_connected=*/false);
    consumer = {.habit = consumer.habit, .life = consumer.life + 1, .up_at = NowMs() + away_ms};
  }

  void Restart() {
    const bool is_killed = Below(2) == 0;
    if (is_killed) world_.scheduler.RunFor(absl::Seconds(1));  // what is known is written by then
    Note(is_killed ? "the server is killed" : "the server stops");
    for (Message& message : messages_) {
      if (message.proven == 0 || message.proven - message.came > kProvenInMs) message.in_doubt = true;
      if (message.is_overtaken) message.in_doubt = true;  // the next leader knows only that it must come again
    }
    // Nobody knows what a leader in between has delivered, so a message that follows an open one may come again.
    for (size_t i = 0; i < messages_.size(); ++i) {
      if (++messages_[i].restarts > 1 && messages_[i].topic == 0 && !IsFirst(i)) messages_[i].in_doubt = true;
    }
    if (is_killed)
      world_.Kill();
    else
      world_.Stop();
    world_.Start();
    for (Consumer& consumer : consumers_) {
      if (std::exchange(consumer.has_stream, false)) EndStream(consumer, false);
    }
    Pass(1);  // they are there again within seconds
  }

  void ChangeSettings() {
    index::GroupDefinition group = world_.definitions.groups["g"];
    if (Below(2) == 0) {
      delay_s_ = 4 - delay_s_;
      group.retry = Policy();
    } else {
      in_order_ = !in_order_;
      group.order = in_order_ ? index::DeliveryOrder::kByTopic : index::DeliveryOrder::kConcurrent;
      // A group that is not ordered any more begins again at its lowest open message.
      for (Message& message : messages_) {
        if (in_order_ || message.topic != 0) continue;
        message.may_repeat = message.in_doubt = true;
        message.not_before = 0;
      }
    }
    Note(absl::StrCat("from now on retries after ", delay_s_, " s, ", in_order_ ? "in order" : "without order"));
    std::optional<absl::StatusOr<index::GroupDefinition>> changed;
    world_.definitions.UpdateGroup(group, [&](auto result) { changed = std::move(result); });
    if (!world_.Await(changed).ok()) return Problem("the settings were refused");
    world_.scheduler.RunFor(absl::Milliseconds(100));
  }

  // Calm weather: everything that can be consumed is.
  void Finish() {
    const auto is_over = [](const Message& message) { return message.done || message.sort != Sort::kGood; };
    for (int round = 0; round < 600 && problem_.empty(); ++round) {
      Pass(1000);
      for (Consumer& consumer : consumers_) Poll(consumer);
      for (int i = 0; i < 12; ++i) UseOne(/*slow=*/false);
      if (std::all_of(messages_.begin(), messages_.end(), is_over)) break;
    }
    for (size_t i = 0; i < messages_.size(); ++i) {
      if (!is_over(messages_[i])) Problem(absl::StrCat(i, " of ", kTopics[messages_[i].topic], " was never consumed"));
    }
  }

  sim::SeededRandom random_;
  common::LogCapture quiet_;
  int64_t delay_s_ = 1;
  bool in_order_ = true;
  int kills_ = 0;
  ShardWorld world_;
  std::vector<Consumer> consumers_;
  std::vector<Message> messages_;
  std::vector<std::string> history_;
  std::string problem_;
};

TEST(ShardClientsModelTest, NothingIsLostOrTakenFromAListenerWhateverClientsDo) {
  int64_t steps = 20'000;
  if (const char* wanted = std::getenv("FULMAR_MODEL_STEPS"); wanted != nullptr) {
    ASSERT_TRUE(absl::SimpleAtoi(wanted, &steps)) << wanted;
  }
  constexpr int kStepsOfOneRun = 500;
  for (uint64_t seed = sim::TestSeed(); steps > 0; ++seed, steps -= kStepsOfOneRun) {
    ClientsRun run(seed);
    run.Run(kStepsOfOneRun);
    ASSERT_EQ(run.problem(), "") << "FULMAR_SEED=" << seed;
  }
}

}  // namespace
}  // namespace fulmar::broker
