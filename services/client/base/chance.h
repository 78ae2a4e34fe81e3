#ifndef FULMAR_CLIENT_BASE_CHANCE_H_
#define FULMAR_CLIENT_BASE_CHANCE_H_

#include <cstdint>
#include <string>
#include <string_view>

// Random numbers, hashes and ids. Threads: any.
namespace fulmar::client::internal {

uint64_t Random();

// A key belongs to the shard with the highest score (rendezvous hashing). Producers of all versions must agree on it.
uint64_t Score(std::string_view key, std::string_view shard);

std::string HostName();
// "host@process@suffix". By the host, a broadcast group finds the progress of a client's earlier life.
std::string ClientId(std::string_view suffix);
// With a random suffix.
std::string NewClientId();

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_BASE_CHANCE_H_
