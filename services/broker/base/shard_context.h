#ifndef FULMAR_BROKER_SHARD_CONTEXT_H_
#define FULMAR_BROKER_SHARD_CONTEXT_H_

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "services/broker/base/copies_under_way.h"
#include "services/broker/base/disk_claims.h"
#include "services/broker/base/idle_counters.h"
#include "services/broker/base/lifetime.h"
#include "services/broker/base/quotas.h"
#include "services/broker/base/serials.h"
#include "services/broker/api/shard.h"
#include "services/broker/api/shard_observer.h"
#include "services/broker/api/shard_options.h"
#include "services/broker/state/shard_state.h"
#include "services/broker/api/trace.h"
#include "services/common/threads/executor.h"
#include "services/common/monitoring/log.h"

namespace fulmar::broker {

// What the rule classes of one shard share. Everything here lives as long as the shard and is used on its executor only.
// Its callbacks last as long as the shard, and may be made on any thread. What ends with a term has a Lifetime of its own.
struct ShardContext : private Lifetime {
  using Lifetime::After;
  using Lifetime::OnShard;
  using Lifetime::OnShardRepeatedly;
  using Lifetime::Post;
  using Lifetime::watch;

  ShardContext(const ShardOptions& shard_options, Shard::Env shard_env)
      : Lifetime(shard_env.shard),
        options(shard_options),
        env(shard_env),
        state(shard_env.kv, shard_options.index_block_offsets, shard_options.dedup_table_bytes),
        trace(shard_options.log.dir + "/trace", shard_options.trace_bytes, {shard_env.files, shard_env.clock, shard_env.shard, shard_env.reader}) {
    if (env.shard_observer == nullptr) env.shard_observer = &no_observer;
  }
  ShardContext(const ShardContext&) = delete;
  ShardContext& operator=(const ShardContext&) = delete;

  const ShardOptions options;
  Shard::Env env;
  ShardState state;
  Trace trace;
  log::ReplicatedLog* log = nullptr;  // set right after it is opened
  Term term;                          // that this replica leads
  absl::Time leads_since;
  LogPosition leads_from;             // the end of what earlier leaders wrote
  std::optional<LogPosition> unchecked_from;  // until this leader's HistoryCheck is done: its mark, or else `leads_from`
  Serials serials;                    // of deliveries in this term
  uint64_t claim_mark = 0;            // serials.mark() when the progress was claimed: what is out since then is known in full
  Quotas quotas{options};
  int64_t last_store_ms = 0;          // store times never go back, also when the clock does
  DiskClaims disk_claims;  // leader only
  absl::Status imbalance;  // the first balance that did not add up under this leader
  // Topics that have just come to this shard or begun to leave it, by id. Until then, members of their groups may be on their way here.
  std::map<uint32_t, int64_t> members_come_until_ms;
  IdleCounters idle_counters;  // of channels, as far as this replica has carried them

  // As the offset service is to know this shard.
  index::ShardLog Self() const {
    index::ShardLog self(options.name, state.log_identity());
    self.format_version = state.format_version();
    self.is_empty = state.topics().empty() && state.groups().empty();
    self.leadership = static_cast<uint64_t>(absl::ToUnixNanos(leads_since));
    self.position = unchecked_from.value_or(state.end_of_changes());
    self.history = log->history();
    self.of_store = state.sighting();
    self.drains = state.drains();
    return self;
  }
  Epoch epoch() const { return {log->history(), term}; }

  // Whether a handle was made since the progress was claimed.
  bool IsOwn(const ReceiptHandle& handle) const { return handle.term == term && !serials.IsBefore(handle.serial, claim_mark); }

  // Rules take a row that cannot be read for one that is gone. So from the first damage until the shard steps down, which
  // takes up to a second, nothing may be delivered, removed or stored as progress.
  bool IsIndexDamaged() const { return !state.damage().ok(); }

  // Asked right before state is told: another replica may lead by now, when this process was frozen or cut off.
  bool MayServe() const { return log->HoldsLease(); }
  // Asked right before messages are handed out. The next leader would not know of those that go out during the pause.
  bool MayDeliver() const { return !pauses_for_handover && MayServe(); }
  bool pauses_for_handover = false;  // from the last write of the progress until the handover has ended
  // Asked right before a message is copied into the dead letters or out of them.
  bool MayCopy() const { return !pauses_for_handover && !is_about_to_stop; }
  bool is_about_to_stop = false;
  CopiesUnderWay copies{env.shard};
  // For a log that begins anew. Nobody holds on to anything in it: this replica does not lead.
  void ForgetState() {
    std::destroy_at(&state);
    std::construct_at(&state, env.kv, options.index_block_offsets, options.dedup_table_bytes);
  }

  // Milliseconds of the steady clock: all times that stay inside this process.
  int64_t NowMs() const { return absl::ToInt64Milliseconds(env.clock.Steady()); }
  absl::Duration WallMinusSteady() const { return env.clock.Now() - absl::UnixEpoch() - env.clock.Steady(); }
  uint32_t NextSerial() { return serials.Next(); }
  ShardObserver& observer() { return *env.shard_observer; }

 private:
  ShardObserver no_observer;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_SHARD_CONTEXT_H_
