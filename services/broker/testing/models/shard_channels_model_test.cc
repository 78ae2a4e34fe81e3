// Push and simple consumers subscribe, unsubscribe, rewind, fail and pause, in shared and exclusive groups. Their
// listeners go on working through crashes, resets, stalled disks, lost indexes and the cleaning of the log, and they
// keep running through restores.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <deque>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_join.h"
#include "services/broker/testing/channel_world.h"
#include "services/common/sim/test_seed.h"

namespace fulmar::broker {
namespace {

// The last two are planted faults.
enum class Fault { kNone, kSkipsAChannel, kKeepsASubscriber };

class ChannelsRun {
 public:
  ChannelsRun(uint64_t seed, Fault fault) : fault_(fault), world_(seed) {
    if (Below(2) == 0) world_.group().channels = index::ChannelMode::kExclusive;
    // So the log is cleaned again and again, while all messages stay.
    world_.options.retention_time = absl::Seconds(20);
    world_.options.retention_check_interval = absl::Seconds(5);
    world_.topic().retention.time = absl::Hours(100);
    world_.Begin();
    Expect(world_.Add("x", {}));
  }

  // The first problem with the steps before it, or nothing.
  std::string Run() {
    for (int step = 0; step < 400 && problem_.empty(); ++step) Step();
    if (problem_.empty()) ReadEverything();
    return problem_.empty() ? "" : absl::StrCat(absl::StrJoin(story_, "\n"), "\n", problem_);
  }

 private:
  struct Channel {
    int sent = 0;
    int finished = 0;  // No message above the one after it may come.
    int settled = 0;   // None up to it may come again.
    int last = 0;      // What a listener has finished last.
    std::set<std::string> subscribers;
  };
  // A listener works through the messages of one channel in one answer.
  struct Listener {
    std::string client, channel;
    std::deque<Delivered> messages;
    int era = 0;
  };

  uint64_t Below(uint64_t bound) { return world_.random.Next() % bound; }
  std::string AnyChannel() { return {static_cast<char>('a' + Below(5))}; }
  template <class... Words>
  void Tell(const Words&... words) {
    story_.push_back(absl::StrCat(words...));
  }
  template <class... Words>
  void Fail(const Words&... words) {
    if (problem_.empty()) problem_ = absl::StrCat(words...);
  }
  void Expect(const absl::Status& status) {
    if (!status.ok()) Fail("refused: ", status.ToString());
  }
  static int NumberOf(const Delivered& message) { return std::stoi(ShardWorld::Body(message).substr(2)); }

  void Step() {
    const std::string client = world_.alive[Below(3)], name = AnyChannel();
    const uint64_t dice = Below(100);
    if (dice < 15) return Send(name);
    if (dice < 23) return Subscribe(client, name, Below(5) == 0);
    if (dice < 31) return Unsubscribe(client, name);
    if (dice < 55) return void(Receive(client));
    if (dice < 84) return Work(Below(6) == 0);
    if (dice < 92) return world_.Pass(absl::Milliseconds(Below(3) == 0 ? 1500 : 60));
    if (dice < 94) return Restart();
    if (dice < 95) return Below(2) == 0 ? Restart() : Restore();
    if (dice < 96) return Reset();
    if (dice < 97) return world_.StallDisk(absl::Milliseconds(300));
    if (dice < 98) return world_.FillLog();
    Compare();
  }

  void Send(const std::string& name) {
    ChannelWorld::Names bodies;
    for (uint64_t left = 1 + Below(3); left > 0; --left)
      bodies.push_back(absl::StrCat(name, "-", ++channels_[name].sent));
    Tell("send ", absl::StrJoin(bodies, " "));
    const auto sent = world_.Post(bodies);
    Expect(sent.status());
    if (sent.ok() && sent->back().offset != channels_[name].sent - 1) Fail("misnumbered: the send of ", bodies.back());
  }

  void Subscribe(const std::string& client, const std::string& name, bool rewinds) {
    Tell(client, rewinds ? " rewinds " : " subscribes to ", name);
    Channel& channel = channels_[name];
    ChannelStart start{fault_ == Fault::kSkipsAChannel ? ChannelStart::At::kEnd : ChannelStart::At::kFirst};
    if (fault_ != Fault::kSkipsAChannel && Below(2) == 0)
      start = {ChannelStart::At::kOffset, static_cast<int64_t>(Below(std::max(channel.finished, 1)))};
    Expect(world_.Add(client, {name}, rewinds ? start : ChannelStart()));
    if (world_.group().channels == index::ChannelMode::kExclusive) channel.subscribers.clear();
    channel.subscribers.insert(client);
    if (rewinds) Rewound(name);
  }
  void Rewound(const std::string& name) {
    channels_[name].settled = 0;
    for (Listener& listener : listeners_) listener.era -= listener.channel == name ? 1 : 0;
  }

  void Unsubscribe(const std::string& client, const std::string& name) {
    Tell(client, " unsubscribes from ", name);
    if (fault_ != Fault::kKeepsASubscriber) Expect(world_.Sync(client, ChannelWorld::Action::kRemove, {name}));
    channels_[name].subscribers.erase(client);
  }

  bool Receive(const std::string& client) {
    const ReceiveCommand simple{.max_messages = static_cast<int32_t>(1 + Below(8)),
                                .invisible_duration = absl::Minutes(1)};
    std::map<std::string, std::deque<Delivered>> by_channel;
    for (const Delivered& message : client == "x" ? world_.Get(client, simple) : world_.Push(client)) {
      const std::string body = ShardWorld::Body(message), name = body.substr(0, 1);
      Tell(client, " gets ", body);
      const Channel& channel = channels_[name];
      std::deque<Delivered>& line = by_channel[name];
      const int number = NumberOf(message);
      if (!channel.subscribers.contains(client)) Fail("misdirected: ", body);
      if (line.empty() ? number > channel.finished + 1 : number != NumberOf(line.back()) + 1)
        Fail("lost: the one before ", body);
      if (number <= channel.settled) Fail("repeated: ", body);
      if (message.offset_for_client() != number - 1) Fail("misnumbered: ", body);
      line.push_back(message);
    }
    for (auto& [name, messages] : by_channel) listeners_.push_back({client, name, std::move(messages), era_});
    return !by_channel.empty();
  }

  void Work(bool fails) {
    if (listeners_.empty()) return;
    const auto listener = listeners_.begin() + static_cast<std::ptrdiff_t>(Below(listeners_.size()));
    const Delivered message = listener->messages.front();
    Channel& channel = channels_[listener->channel];
    // A late listener opens the later messages again, unless it has left the channel and fails.
    if (listener->era != era_ && (!fails || channel.subscribers.contains(listener->client))) Rewound(listener->channel);
    if (fails) {
      Tell(listener->client, " fails ", ShardWorld::Body(message));
      if (listener->client != "x" && Below(2) == 0) {
        world_.ReportFailure(listener->client, message).IgnoreError();
      } else {
        world_.Postpone(listener->client, message, absl::Seconds(1), /*pauses=*/Below(2) == 0).IgnoreError();
      }
      listener->messages.clear();
    } else {
      const absl::Status answer = world_.Finish(message, listener->client);
      Tell(listener->client, " finishes ", ShardWorld::Body(message), ": ", answer.ToString());
      channel.last = NumberOf(message);
      channel.finished = std::max(channel.finished, channel.last);
      if (answer.ok() && listener->era == era_) channel.settled = channel.last;
      listener->messages.pop_front();
    }
    if (listener->messages.empty()) listeners_.erase(listener);
  }

  void Restart() {
    const bool is_clean = Below(3) == 0, loses_index = Below(4) == 0;
    Tell(is_clean ? "restart" : "crash", loses_index ? " without the index" : "");
    is_clean ? world_.Stop() : Below(2) == 0 ? world_.Kill() : world_.LosePower();
    if (loses_index) world_.kv = std::make_unique<index::MemKv>();
    world_.Begin();
    ++era_;
    for (auto& [name, channel] : channels_) channel.settled = is_clean ? channel.settled : 0;
  }

  // Only changes of subscriptions are lost. Each client then lists what it has, and some ask for messages first.
  void Restore() {
    while (!listeners_.empty()) Work(/*fails=*/false);
    Tell("backup");
    world_.Pass(absl::Seconds(1));
    Expect(world_.BackUp());
    for (int change = 0; change < 4; ++change) {
      const std::string client = world_.alive[Below(3)], name = AnyChannel();
      Below(2) == 0 ? Subscribe(client, name, /*rewinds=*/false) : Unsubscribe(client, name);
    }
    Tell("restore");
    Expect(world_.Restore());
    for (auto& [name, channel] : channels_) channel.settled = 0;
    const uint64_t first = Below(3);
    for (uint64_t turn = first; turn < first + 3; ++turn) {
      Receive(world_.alive[Below(3)]);
      ChannelWorld::Names own;
      for (const auto& [name, channel] : channels_) {
        if (channel.subscribers.contains(world_.alive[turn % 3])) own.push_back(name);
      }
      Expect(world_.Sync(world_.alive[turn % 3], ChannelWorld::Action::kReplace, own));
    }
  }

  void Reset() {
    Tell("reset");
    Expect(world_.Reset(OffsetPolicy::kBeginning));
    for (const auto& [name, channel] : channels_) Rewound(name);
  }

  // Listeners finish first, because one that outlasts its invisible time is promised nothing.
  void Compare() {
    while (!listeners_.empty()) Work(/*fails=*/false);
    Tell("compare");
    world_.Pass(absl::Seconds(70));
    int64_t lag = 0;
    for (const ChannelState& state : world_.List({.group = "g"}).channels) {
      const Channel& channel = channels_[state.name];
      if (std::set<std::string>(state.subscribers.begin(), state.subscribers.end()) != channel.subscribers)
        Fail("misdirected: the subscribers of ", state.name);
      if (state.messages != channel.sent || state.lag < channel.sent - channel.finished)
        Fail("lost: messages of ", state.name);
      if (!channel.subscribers.empty()) lag += state.lag;
    }
    const index::Balance balance = world_.Balance();
    if (balance.waiting != lag || balance.offered != lag + balance.ended.Sum())
      Fail("the lag is ", balance.waiting, ", not ", lag);
  }

  void ReadEverything() {
    Compare();
    for (const auto& [name, channel] : channels_) Subscribe("x", name, /*rewinds=*/false);
    Compare();
    while (Receive("x") && problem_.empty()) {
      while (!listeners_.empty()) Work(/*fails=*/false);
    }
    for (const auto& [name, channel] : channels_) {
      if (channel.last != channel.sent) Fail("lost: channel ", name, " ends on ", channel.last, " of ", channel.sent);
    }
  }

  const Fault fault_;
  ChannelWorld world_;
  std::map<std::string, Channel> channels_;
  std::vector<Listener> listeners_;
  int era_ = 0;
  std::vector<std::string> story_;
  std::string problem_;
};

TEST(ChannelsModelTest, EachChannelReachesOnlyItsSubscribersInOrderAndEndsOnItsLastMessage) {
  const char* const runs = std::getenv("FULMAR_RUNS");
  for (int run = 0; run < (runs == nullptr ? 40 : std::stoi(runs)); ++run) {
    const uint64_t seed = sim::TestSeed() + static_cast<uint64_t>(run);
    const std::string problem = ChannelsRun(seed, Fault::kNone).Run();
    ASSERT_TRUE(problem.empty()) << problem << "\nFULMAR_RUNS=1 FULMAR_SEED=" << seed;
  }
}

TEST(ChannelsModelTest, PlantedFaultsAreFound) {
  for (const auto& [fault, word] :
       {std::pair(Fault::kSkipsAChannel, "lost: "), {Fault::kKeepsASubscriber, "misdirected: "}}) {
    std::string problem;
    for (uint64_t run = 0; run < 20 && problem.empty(); ++run)
      problem = ChannelsRun(sim::TestSeed() + run, fault).Run();
    EXPECT_THAT(problem, testing::HasSubstr(word));
  }
}

}  // namespace
}  // namespace fulmar::broker
