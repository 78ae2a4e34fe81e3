#ifndef FULMAR_CLIENT_BASE_CHANCE_H_
#define FULMAR_CLIENT_BASE_CHANCE_H_

#include <array>
#include <atomic>
#include <cstdint>
#include <string>
#include <string_view>

#include "fulmar/client/message.h"

// Random numbers, hashes and ids. Threads: any.
namespace fulmar::client::internal {

uint64_t Random();

// A key belongs to the shard with the highest score (rendezvous hashing). Producers of all versions must agree on it.
uint64_t Score(std::string_view key, std::string_view shard);

// The form of the official clients: "01", machine and process (here by chance), seconds since 2021, and a counter.
class MessageIds {
 public:
  using Id = std::array<char, 34>;

  MessageIds();
  Id Next(Time now);

 private:
  Id first_{'0', '1'};
  std::atomic<uint32_t> counter_ = 0;
};

std::string HostName();
// "host@process@suffix". By the host, a broadcast group finds the progress of a client's earlier life.
std::string ClientId(std::string_view suffix);
// With a random suffix.
std::string NewClientId();

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_BASE_CHANCE_H_
