#ifndef FULMAR_BROKER_SHARD_OPTIONS_H_
#define FULMAR_BROKER_SHARD_OPTIONS_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "services/broker/api/client_times.h"
#include "services/index/definitions.h"
#include "services/index/drains.h"
#include "services/log/api/replicated_log.h"

namespace fulmar::broker {

// Everything that can be set about a shard. The rows of the broker's options fill it in.
struct ShardOptions {
  std::string name = "shard-0";  // the `broker.name` of routes; at most kMaxShardNameBytes
  log::LogOptions log;
  index::Drains earlier_drains;  // from the file `drained-shards`; a leader moves them into its log

  // Automatic creation.
  bool auto_create_topics = true;
  bool auto_create_groups = true;
  int32_t auto_create_queues = 4;

  bool has_users = false;  // Only then does it take a right to create, and do half messages belong to somebody.

  // Receiving.
  int32_t max_batch = 32;
  uint64_t max_batch_bytes = 256 << 10;                  // of one answer, unless its first message is larger: what a slow line carries in time
  absl::Duration min_invisible = absl::Seconds(10);      // of a receive
  absl::Duration max_invisible = absl::Hours(12);        // of a receive and a change
  absl::Duration min_retry_delay = absl::Seconds(1);     // a change below it counts as it
  absl::Duration max_wait = absl::Seconds(60);
  // Before a receive is told of an error: clients would poll again at once. The edge waits as long as the call's deadline allows, so
  // the shard need not; for those who call it directly.
  absl::Duration error_delay = absl::ZeroDuration();
  int64_t max_parked_receives = 20000;
  int64_t max_in_flight_per_group = 100000;              // out at clients, or being read for them; then only retries are delivered
                                                         // (of a broadcast group: for each of its clients)
  absl::Duration priority_age_step = absl::Minutes(1);   // waiting for so long is worth one level of a priority topic; 0: never
  int32_t scan_budget = 2000;                            // index entries looked at before other tasks get their turn
  uint32_t serials_from = 0;                             // where each term begins to count deliveries; tests begin just before the wrap

  // What a member of a group asks for counts for so long after it last asked. Longer than it takes to start again, so that the other members do not
  // pass over its messages meanwhile.
  absl::Duration filter_memory = absl::Milliseconds(times::kFilterMemoryMs);

  // A group that receives from a topic for the first time takes memory for its place in each queue, for good. Beyond so many pairs of group and topic,
  // further ones are refused.
  size_t max_subscriptions = 1'000'000;

  // Memory for the messages that are out or wait for a retry, in all groups (groups/waiting_work.h).
  int64_t waiting_work_bytes = 1 << 30;
  // Memory for the tables that make dedup windows cheap (state/dedup/dedup_runs.h).
  size_t dedup_table_bytes = 128 << 20;

  // Quotas a second: the defaults of topics and groups, and of every client id for its sends and for its deliveries. 0: no bound.
  index::RateQuota topic_quota, group_quota, client_quota;

  // Liveness and automatic renewal.
  absl::Duration auto_renew_invisible = absl::Seconds(60);
  absl::Duration auto_renew_limit = absl::Hours(3);      // since the delivery; then it is delivered again
  absl::Duration client_silence = absl::Milliseconds(times::kSilenceMs);  // without a stream
  absl::Duration slow_client_silence = absl::Milliseconds(times::kSlowSilenceMs);  // clients that beat slowly, or with streams but without calls
  absl::Duration give_back_delay = absl::Seconds(1);     // what a gone client held is visible again after this
  size_t max_client_bytes = 64 << 20;                    // of memory for what is known of all clients
  int64_t max_broadcast_clients = 1000;                  // of one broadcast group, those included that are gone
  absl::Duration broadcast_retention = absl::Milliseconds(times::kKeptMs);  // how long others read without one before newcomers pass its place

  // Progress. 0: an acknowledgement is answered when it is durable.
  absl::Duration progress_flush_interval = absl::Milliseconds(100);
  absl::Duration progress_write_timeout = absl::Seconds(2);  // then the offset service counts as away
  absl::Duration progress_copy_interval;                     // into the own log, for restoring from it alone; 0: never
  int64_t progress_part_size = 8192;  // messages or lines in one stored copy (queue/copy_chain.h); other values are for tests
  absl::Duration progress_max_backoff = absl::Seconds(2);

  // The delay levels of classic clients, which their retries use. Empty: the default delays of a group.
  std::vector<absl::Duration> delay_levels;

  // Half messages whose end does not come: their producers are asked, at most so often, then the message is parked.
  absl::Duration transaction_first_check = absl::Seconds(6);  // after the send, unless the message says another time
  absl::Duration transaction_check_interval = absl::Seconds(30);
  int32_t transaction_max_checks = 15;

  // Retention of whole segments.
  absl::Duration retention_time = absl::Hours(72);
  uint64_t retention_bytes = 0;                          // 0: no bound but time
  absl::Duration retention_keep_unconsumed;              // awaited messages outlast those two up to this age; 0: any age
  absl::Duration retention_check_interval = absl::Seconds(30);
  size_t compaction_keys = 400'000;                      // that one pass learns: 13 MiB

  // The index is made durable after so many bytes of log, or so much time while something is not.
  uint64_t index_flush_bytes = 128 << 20;
  absl::Duration index_flush_interval = absl::Seconds(30);
  int64_t index_block_offsets = 4096;  // index::GroupIndex::kBlockOffsets. It is part of the format; other values are for tests

  // What became of each message (trace.h): the newest records, so many bytes of them. 0: none.
  uint64_t trace_bytes = 0;

  // How long clients may go on with a route after it has changed: so long a topic that moves takes messages on its old shard.
  absl::Duration route_lifetime = absl::Seconds(35);

  // How long commands wait for a shard that is starting or without a leader.
  absl::Duration start_grace = absl::Seconds(5);

  // A message whose bytes cannot be read is tried again after this.
  absl::Duration unreadable_retry = absl::Minutes(1);
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_SHARD_OPTIONS_H_
