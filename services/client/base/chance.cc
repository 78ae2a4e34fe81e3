#include "services/client/base/chance.h"

#include <unistd.h>

#include <ctime>
#include <random>

#include "fulmar/client/message.h"

namespace fulmar::client {
namespace {

void PutHex(uint64_t value, int digits, char* out) {
  for (; digits-- > 0; value >>= 4) out[digits] = "0123456789ABCDEF"[value & 15];
}

uint64_t FreshSeed() {
  std::random_device device;
  return uint64_t{device()} << 32 | device();
}

// FNV-1a.
uint64_t HashOf(std::string_view text) {
  uint64_t hash = 0xcbf29ce484222325;
  for (const unsigned char c : text) hash = (hash ^ c) * 0x100000001b3;
  return hash;
}

// The last step of SplitMix64: each bit of the input changes half of the output.
uint64_t Mix(uint64_t value) {
  value = (value ^ (value >> 30)) * 0xbf58476d1ce4e5b9;
  value = (value ^ (value >> 27)) * 0x94d049bb133111eb;
  return value ^ (value >> 31);
}

}  // namespace

std::string NewMessageId() {
  thread_local internal::MessageIds ids;
  const internal::MessageIds::Id id = ids.Next(std::chrono::system_clock::now());
  return {id.data(), id.size()};
}

namespace internal {

MessageIds::MessageIds() { PutHex(FreshSeed(), 16, &first_[2]); }

MessageIds::Id MessageIds::Next(Time now) {
  constexpr std::time_t kStartOf2021 = 1'609'459'200;
  Id id = first_;
  PutHex(static_cast<uint64_t>(std::chrono::system_clock::to_time_t(now) - kStartOf2021), 8, &id[18]);
  PutHex(counter_++, 8, &id[26]);
  return id;
}

uint64_t Random() {
  thread_local std::mt19937_64 generator(FreshSeed());
  return generator();
}

uint64_t Score(std::string_view key, std::string_view shard) { return Mix(HashOf(key) + Mix(HashOf(shard))); }

std::string HostName() {
  char host[256] = "localhost";
  gethostname(host, sizeof host - 1);
  return host;
}

std::string ClientId(std::string_view suffix) {
  return HostName() + "@" + std::to_string(getpid()) + "@" + std::string(suffix);
}

std::string NewClientId() {
  std::string suffix(12, '0');
  PutHex(FreshSeed(), 12, suffix.data());
  return ClientId(suffix);
}

}  // namespace internal
}  // namespace fulmar::client
