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

// The form of the official clients: "01", machine and process (here by chance), seconds since 2021, and a counter.
std::string NewMessageId() {
  constexpr std::time_t kStartOf2021 = 1'609'459'200;
  thread_local const uint64_t source = FreshSeed();
  thread_local uint32_t counter = 0;
  std::string id(34, '0');
  id[1] = '1';
  PutHex(source, 16, &id[2]);
  PutHex(static_cast<uint64_t>(std::time(nullptr) - kStartOf2021), 8, &id[18]);
  PutHex(counter++, 8, &id[26]);
  return id;
}

namespace internal {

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
