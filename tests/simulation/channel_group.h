#ifndef FULMAR_TESTS_SIMULATION_CHANNEL_GROUP_H_
#define FULMAR_TESTS_SIMULATION_CHANNEL_GROUP_H_

#include <array>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "tests/simulation/clients.h"

namespace fulmar::simulation {

// A producer of a lite topic, and an exclusive group whose two readers take its channels from each other. Each channel
// must arrive whole and in order, and only at a reader that may own it. The readers never send complete lists, so each
// new leader must know their subscriptions by itself.
class ChannelGroup final : public Client {
 public:
  static constexpr char kTopic[] = "sessions", kGroup[] = "agents";

  using Client::Client;
  void Start();
  // Nothing more is sent.
  void Settle() { is_settled_ = true; }
  bool HasEverything() const;

 private:
  static constexpr size_t kChannels = 4;
  struct Channel {
    int64_t stored = 0, delivered = 0;
    std::map<int64_t, int64_t> by_offset;  // Which message was seen at each offset of the channel.
    // The calls to subscribe that a shard has begun, in that order, from the last one on that it has confirmed.
    std::set<std::pair<int64_t, int>> claims;  // with their reader
  };

  uint64_t AskFor(const RegistryMachine& registry) const override { return registry.LeaderOf(kFirstShard); }
  // Calls the leader, and `then` after a pause, with whether it has succeeded.
  void Try(std::function<void(broker::Shard&, index::Done<bool>)> run, absl::Duration pause,
           std::function<void(bool)> then);
  void Send(size_t channel);
  void Subscribe(size_t channel);
  void Receive(int reader);
  void OnDelivered(int reader, const broker::Delivered& message);

  std::array<Channel, kChannels> channels_;
  int64_t last_claim_ = 0;
  bool is_settled_ = false;
};

}  // namespace fulmar::simulation

#endif  // FULMAR_TESTS_SIMULATION_CHANNEL_GROUP_H_
