#include "services/broker/members/queue_locks.h"
#include "services/broker/api/client_times.h"

#include <algorithm>
#include <iterator>

namespace fulmar::broker {

bool QueueLocks::Lock(std::string_view group, index::QueueId queue, std::string_view client, int64_t now_ms) {
  OfGroup& locks = groups_.try_emplace(std::string(group)).first->second;
  Lease& lease = locks[queue];
  if (lease.client != client && lease.until_ms > now_ms) return false;
  lease.client = client;
  lease.until_ms = now_ms + times::kLockMs;
  return true;
}

void QueueLocks::Unlock(std::string_view group, index::QueueId queue, std::string_view client) {
  const auto locks = groups_.find(group);
  if (locks == groups_.end()) return;
  const auto lease = locks->second.find(queue);
  if (lease != locks->second.end() && lease->second.client == client) locks->second.erase(lease);
  if (locks->second.empty()) groups_.erase(locks);
}

void QueueLocks::UnlockAll(std::string_view group, std::string_view client) {
  const auto locks = groups_.find(group);
  if (locks == groups_.end()) return;
  for (auto lease = locks->second.begin(); lease != locks->second.end();) {
    lease = lease->second.client == client ? locks->second.erase(lease) : std::next(lease);
  }
  if (locks->second.empty()) groups_.erase(locks);
}

void QueueLocks::Expire(int64_t now_ms) {
  for (auto locks = groups_.begin(); locks != groups_.end();) {
    for (auto lease = locks->second.begin(); lease != locks->second.end();) {
      lease = lease->second.until_ms <= now_ms ? locks->second.erase(lease) : std::next(lease);
    }
    locks = locks->second.empty() ? groups_.erase(locks) : std::next(locks);
  }
}

int64_t QueueLocks::UntilMs(std::string_view group, index::QueueId queue) const {
  const auto locks = groups_.find(group);
  if (locks == groups_.end()) return 0;
  const auto lease = locks->second.find(queue);
  return lease == locks->second.end() ? 0 : lease->second.until_ms;
}

std::string_view QueueLocks::OwnerOf(std::string_view group, index::QueueId queue) const {
  const auto locks = groups_.find(group);
  if (locks == groups_.end()) return {};
  const auto lease = locks->second.find(queue);
  return lease == locks->second.end() ? std::string_view() : lease->second.client;
}

}  // namespace fulmar::broker
