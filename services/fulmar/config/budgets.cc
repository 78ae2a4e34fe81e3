#include "services/fulmar/config/budgets.h"

#include <algorithm>
#include <string_view>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/common/base/units.h"
#include "services/fulmar/config/client_memory.h"

namespace fulmar {
namespace {

// One setting that takes memory.
struct Share {
  std::string_view key;
  int64_t* bytes;
  int64_t least;  // It may be halved down to this size.
  int copies = 1;

  [[nodiscard]] int64_t need() const { return *bytes * copies; }
  [[nodiscard]] bool can_shrink() const { return *bytes > 0 && *bytes / 2 >= least; }
  [[nodiscard]] std::string Text() const {
    return absl::StrCat(key, copies == 1 ? "" : " (twice)", " ", *bytes >> 20, " MiB");
  }
};

std::vector<Share> SharesOf(KeptLogs logs, ProcessOptions& options) {
  constexpr int kMemtables = 2;  // One fills while the other is written.
  const ProcessOptions defaults;
  std::vector<Share> shares;
  const auto add = [&shares](std::string_view key, int64_t& bytes, int64_t by_default, int64_t least, int copies = 1) {
    shares.push_back({key, &bytes, bytes == by_default ? least : bytes, copies});
  };
  add("server.client_memory_bytes", options.server.client_memory_bytes, defaults.server.client_memory_bytes, 0);
  if (logs.shard) {
    BrokerOptions& own = options.broker;
    const BrokerOptions& usual = defaults.broker;
    add("broker.log.cache_bytes", own.log_cache_bytes, usual.log_cache_bytes, 4_MiB);
    // A request with a message of the largest size must still fit.
    add("broker.log.max_pending_bytes", own.log_max_pending_bytes, usual.log_max_pending_bytes, 8_MiB);
    add("broker.index.memtable_bytes", own.index_memtable_bytes, usual.index_memtable_bytes, 2_MiB, kMemtables);
    add("broker.index.block_cache_bytes", own.index_block_cache_bytes, usual.index_block_cache_bytes, 2_MiB);
    if (!own.tier_location.empty()) add("broker.tier.cache_bytes", own.tier_cache_bytes, usual.tier_cache_bytes, 4_MiB);
    shares.push_back({"waiting work", &options.shard_memory.waiting_work_bytes, 4_MiB});
    shares.push_back({"dedup tables", &options.shard_memory.dedup_table_bytes, 0});
  }
  if (logs.offset) {
    OffsetOptions& own = options.offset;
    const OffsetOptions& usual = defaults.offset;
    add("offset.index.memtable_bytes", own.index_memtable_bytes, usual.index_memtable_bytes, 1_MiB, kMemtables);
    add("offset.index.block_cache_bytes", own.index_block_cache_bytes, usual.index_block_cache_bytes, 1_MiB);
  }
  return shares;
}

std::string TextOf(const std::vector<Share>& shares) {
  return absl::StrJoin(shares, ", ", [](std::string* out, const Share& share) { out->append(share.Text()); });
}

}  // namespace

absl::StatusOr<std::string> FitIntoMemory(int64_t limit_bytes, KeptLogs logs, ProcessOptions& options) {
  constexpr int64_t kOwnBytes = 32_MiB;  // of a server without work
  options.server.client_memory_bytes = static_cast<int64_t>(ClientMemoryBytes(options.server, limit_bytes));
  options.shard_memory.waiting_work_bytes = limit_bytes / 8;
  // A start reads the keys of all dedup tables, which takes a second or two for the 22 million of the largest size.
  options.shard_memory.dedup_table_bytes = std::min<int64_t>(limit_bytes / 16, 128_MiB);
  const std::vector<Share> shares = SharesOf(logs, options);
  std::vector<Share> shrunk;
  for (;;) {
    int64_t need = kOwnBytes;
    const Share* largest = nullptr;
    for (const Share& share : shares) {
      need += share.need();
      if (share.can_shrink() && (largest == nullptr || share.need() > largest->need())) largest = &share;
    }
    if (need <= limit_bytes) return TextOf(shrunk);
    if (largest == nullptr) {
      return absl::FailedPreconditionError(absl::StrCat(
          "this server may use ", limit_bytes >> 20, " MiB of memory (container, ulimit -v, machine), but needs ",
          need >> 20, " MiB: ", kOwnBytes >> 20, " MiB for itself, ", TextOf(shares),
          ". Raise the limit, or lower the settings that you have changed"));
    }
    *largest->bytes /= 2;
    if (!std::ranges::contains(shrunk, largest->key, &Share::key)) shrunk.push_back(*largest);
  }
}

int OpenTablesOfIndex(int descriptor_limit) { return std::clamp(descriptor_limit / 16, 64, 512); }

absl::StatusOr<DescriptorBudget> DivideDescriptors(int descriptor_limit, KeptLogs logs) {
  // The metrics page has up to 100 connections. Each of six further ports has 10 descriptors: its own, a reserve, and
  // extra connections. The rest is for the loops, the standard streams, and files that are read now and then.
  constexpr int kOfProcess = 100 + 6 * 10 + 40;
  // Readers keep 64 segments open. The rest is for the writer, the scrubber, object storage, and tables being written.
  constexpr int kOfLog = 64 + 24;
  constexpr int kLeastForClients = 32;
  const int extra = std::clamp(descriptor_limit / 32, 32, 4096);
  const int to_other_servers = extra;
  const int of_logs = (int{logs.shard} + int{logs.offset}) * (kOfLog + OpenTablesOfIndex(descriptor_limit));
  const int kept = kOfProcess + of_logs + extra + to_other_servers;
  if (descriptor_limit >= kept + kLeastForClients) return DescriptorBudget{.extra_connections = extra, .kept = kept};
  return absl::FailedPreconditionError(
      absl::StrCat("this server may have ", descriptor_limit, " file descriptors, but needs at least ",
                   kept + kLeastForClients, ": raise the hard limit (ulimit -Hn, LimitNOFILE, --ulimit nofile)"));
}

}  // namespace fulmar
