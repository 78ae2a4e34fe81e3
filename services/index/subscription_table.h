#ifndef FULMAR_INDEX_SUBSCRIPTION_TABLE_H_
#define FULMAR_INDEX_SUBSCRIPTION_TABLE_H_

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "absl/status/status.h"
#include "services/common/base/ids.h"
#include "services/index/definitions.h"
#include "services/index/rows/keys.h"
#include "services/index/store/kv_store.h"
#include "services/index/subscription.h"

namespace fulmar::index {

// The subscriptions that one log has stored, removed ones included, in memory and in its index. Shards and the offset
// service keep them in the same way. Pointers are good until the next change.
class SubscriptionTable {
 public:
  struct Row {
    SubscriptionDefinition definition;
    LogPosition position;  // of the newest record that says it
  };
  static constexpr size_t kMostRemovedAtOnce = 64;
  using Rows = absl::btree_map<SubscriptionId, Row>;

  // Errors: DataLoss.
  absl::Status Load(const KvStore& kv);
  absl::Status LoadRow(const Stored& stored);

  // kOlder: retention has repeated it while a newer one was on its way, and nothing is stored.
  enum class Put : uint8_t { kOlder, kRepeated, kNew };
  Put Apply(const SubscriptionDefinition& subscription, LogPosition position, KvBatch& batch);
  void RemoveGroup(const std::string& group, KvBatch& batch);
  void RenameGroup(const std::string& from, const std::string& to, KvBatch& batch);
  void RemoveTopic(uint32_t topic_id, KvBatch& batch);
  // Whether a topic has too many subscriptions to remove them in one step.
  bool IsCrowded(uint32_t topic_id) const;
  // For such a topic: no look-up finds its rows from before that position any more. They stay in rows() and in the
  // index until ForgetSomeVoid() has returned them.
  void VoidTopic(uint32_t topic_id, LogPosition deleted);
  // For a table that was loaded from the index of `other`.
  void VoidLike(const SubscriptionTable& other) { void_ = other.void_; }
  bool IsVoid(const Row& row) const;
  bool has_void_rows() const { return !void_.empty(); }
  std::vector<SubscriptionId> ForgetSomeVoid();
  // Only from memory: the caller removes its row from the index.
  void Forget(const SubscriptionId& id);

  const SubscriptionDefinition* Find(const SubscriptionId& id) const;
  // Null also if it was removed, or belongs to an earlier group of that name.
  const SubscriptionDefinition* FindLive(const GroupDefinition& group, uint32_t topic_id) const;
  // Rises when the group is created again, or its subscription is deleted. Progress of an earlier one is void.
  uint64_t GenerationOf(const GroupDefinition& group, uint32_t topic_id) const;
  bool HasLive(const GroupDefinition& group) const;
  std::vector<SubscriptionId> OfGroup(const std::string& group) const;
  std::vector<SubscriptionId> OfTopic(uint32_t topic_id) const;
  std::vector<SubscriptionDefinition> Page(const SubscriptionPage& page) const;
  const Rows& rows() const { return rows_; }

 private:
  void Remove(const std::vector<SubscriptionId>& ids, KvBatch& batch);

  Rows rows_;
  absl::btree_set<std::pair<uint32_t, std::string>> by_topic_;
  struct Voided {
    LogPosition below;
    std::string next_group;  // to be forgotten
  };
  absl::btree_map<uint32_t, Voided> void_;  // by topic id
};

}  // namespace fulmar::index

#endif  // FULMAR_INDEX_SUBSCRIPTION_TABLE_H_
