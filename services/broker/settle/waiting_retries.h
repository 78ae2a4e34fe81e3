#ifndef FULMAR_BROKER_SETTLE_WAITING_RETRIES_H_
#define FULMAR_BROKER_SETTLE_WAITING_RETRIES_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <tuple>
#include <vector>

#include "absl/container/btree_map.h"
#include "services/index/ports.h"

namespace fulmar::broker {

// Keeps a message from getting a second retry while its first one is not due. Two members that read one queue both hand
// it back, so its copies would double with each attempt. Forgetting a retry costs at most a further copy.
class WaitingRetries {
 public:
  // The position of the message in the log, the id of the group's retry topic, and the generation of the subscription.
  using Key = std::tuple<int64_t, uint32_t, uint64_t>;

  // Returns whom to tell once the retry is stored. Null: another one comes by `due_ms`, and `done` gets its outcome.
  index::DoneStatus Add(const Key& key, int64_t now_ms, int64_t due_ms, index::DoneStatus done);

 private:
  static constexpr size_t kMostRetries = 10'000;
  struct Retry {
    int64_t due_ms = 0;                      // 0 if it could not be stored
    std::vector<index::DoneStatus> waiting;  // until it is stored
  };

  absl::btree_map<Key, std::shared_ptr<Retry>> retries_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_SETTLE_WAITING_RETRIES_H_
