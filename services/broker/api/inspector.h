#ifndef FULMAR_BROKER_API_INSPECTOR_H_
#define FULMAR_BROKER_API_INSPECTOR_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "services/broker/api/hold_back.h"
#include "services/broker/api/key_backlog.h"
#include "services/broker/api/redrive_group.h"
#include "services/broker/api/shard.h"

namespace fulmar::broker {

// A look at a shard that changes nothing. The fields are explained in protos/fulmar/admin/v1/insight.proto.
// Threads: only inside the callback of Shard::Inspect(). The shard does nothing else meanwhile, so each list
// ends after a slice of work.
class Inspector {
 public:
  struct TopicRow {
    std::string name;
    uint32_t topic_id = 0;
    index::TopicType type{};
    int32_t queues = 0;
    int64_t messages = 0;
    uint64_t full_at_messages = 0, full_at_bytes = 0;
    int64_t end = 0;  // the sum of the queues' next offsets: it grows by one with each message
  };
  struct Obstacle {
    int32_t queue = 0;
    int64_t offset = 0;
    absl::Time stored;
    int32_t attempt = 0;
    std::optional<absl::Time> out_since;
    std::string client_id;
  };
  struct Front {
    enum class Kind : uint8_t { kHeld = 1, kFetched = 2, kUnread = 3 };
    Kind kind = Kind::kHeld;
    Obstacle message;  // `stored` only with Detail::kAll
    int64_t messages = 0;
    std::optional<absl::Time> expires = std::nullopt;  // then it is taken from its consumer, finished or not
    // When its classic member has joined; for an unread queue, the first of those that could read it. What was seen
    // before that was the work of other processes, even if they had the same id.
    absl::Time joined = absl::InfinitePast();
    // Of an unread queue:
    bool stands_for_shard = false;
    std::string last_reader = {};
    uint64_t first_receiver = 0;  // the number of the one that has been connected longest; 0: there is none
    // Of any kind: the group is older than this leader, which may not have heard from all its consumers yet.
    bool has_new_leader = false;
  };
  struct FailingMember {
    std::string client_id;
    int64_t messages = 0;
    absl::Time since;
  };
  struct Worker {
    std::string client_id;
    int64_t holds = 0;
    bool owns_queues = false;
    int32_t busy_queues = 0;
  };
  // What the reading of a broadcast group has from all its clients. The rest is from the one that is furthest behind.
  struct OfAllClients {
    std::vector<std::pair<uint64_t, int64_t>> done = {};  // of a broadcast group: Reading::done by Reading::client
    // With Detail::kAll:
    std::vector<HoldBack> held_back = {};
    std::vector<FailingMember> failing = {};
  };
  // One group in one topic.
  struct Reading {
    std::string topic;
    int64_t lag = 0, in_flight = 0, waiting_retry = 0, waiting_in_order = 0;
    int64_t done = 0;     // grows by one with each message that the group finishes
    uint64_t client = 0;  // tells the clients of a broadcast group apart
    OfAllClients of_all = {};
    std::vector<Front> fronts = {};  // none while the group is suspended
    // With Detail::kAll:
    std::optional<absl::Time> oldest;
    std::optional<Obstacle> obstacle;
    std::vector<std::string> filters;
    std::vector<Worker> workers = {};  // with a lag; sorted by id
    int32_t queues = 0, busy_queues = 0;
    bool is_broadcast = false;
    int64_t suspects = 0;
    std::optional<absl::Duration> suspects_need = std::nullopt;
    bool has_expired = false;
    bool has_no_member = false;
    bool filters_differ = false;
    // What waits for this topic in the group's retry topic, whose reading counts it.
    struct {
      int64_t lag = 0, in_flight = 0, waiting_retry = 0;
      std::optional<absl::Time> oldest;
    } retries = {};
    bool selects_channels = false;
    // With Detail::kAll: what a filter takes, but was skipped too long before it came, and when the first of it was
    // stored.
    int64_t missed = 0;
    absl::Time missed_since = absl::InfiniteFuture();
    int64_t missed_and_removed = 0;  // at most so many others, which the retention has removed
  };
  struct GroupRow {
    std::string name;
    bool suspended = false;
    uint64_t quota_messages = 0;
    std::vector<Reading> readings;  // sorted by topic
    // With Detail::kAll:
    int32_t consumers = 0;
    std::vector<std::string> differences;  // between its members, in words
    std::vector<std::string> untracked_topics;
    std::vector<std::string> duplicate_ids;  // that two of its processes use
    int64_t dead_letters = 0, waiting_dead_letters = 0;
  };
  struct QueueMove {
    std::string topic, client_id;
    int32_t queue = 0;
    int64_t from = 0, to = 0, again = 0, skipped = 0;
    int64_t skipped_unread = 0;  // those of them in channels without a subscriber
    bool approximate = false;
    absl::Time way_back;
  };
  // kAll reads one entry of the index for each queue that has a lag.
  enum class Detail : uint8_t { kCounters, kAll };

  virtual ~Inspector() = default;

  // At most `max` rows, sorted by name, beginning with the first name that is not before `from`. None: there are no
  // more.
  virtual std::vector<TopicRow> Topics(const std::string& from, size_t max) = 0;
  virtual std::vector<GroupRow> Groups(const std::string& from, size_t max, Detail detail) = 0;
  // The groups that read the topic, each with what concerns that topic alone. It looks at a slice of the groups,
  // and moves `from` to the name at which the next one begins; empty after the last.
  virtual std::vector<GroupRow> ReadersOf(const std::string& topic, std::string& from) = 0;
  // Messages that wait for their time.
  virtual int64_t Delayed() = 0;
  // The few largest keys in each topic of a fair group. Their names are read from the log, so `done` may run later.
  virtual void BusiestKeys(const std::string& group, Done<std::vector<KeyBacklog>> done) = 0;
  // What Shard::ResetGroupOffset() would do. Errors: ConsumerGroupNotFound, TopicNotFound.
  virtual absl::StatusOr<std::vector<QueueMove>> PreviewReset(const std::string& group, const std::string& topic,
                                                              const ResetOffset& reset) = 0;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_API_INSPECTOR_H_
