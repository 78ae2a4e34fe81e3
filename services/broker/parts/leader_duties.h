#ifndef FULMAR_BROKER_PARTS_LEADER_DUTIES_H_
#define FULMAR_BROKER_PARTS_LEADER_DUTIES_H_

#include <utility>

#include "services/broker/delivery/retry_owners.h"
#include "services/broker/held/timers.h"
#include "services/broker/held/transaction_checks.h"
#include "services/broker/progress/claim_keeper.h"
#include "services/broker/progress/progress_copies.h"
#include "services/broker/progress/topic_readers.h"
#include "services/broker/retention/compaction.h"
#include "services/broker/retention/retention.h"
#include "services/broker/retention/topic_retention.h"
#include "services/broker/settle/returning_retries.h"

namespace fulmar::broker {

// What a leader does by itself, without a caller who waits for it. It is made when the leader has claimed the progress,
// and destroyed when it stops serving. Each rule binds its callbacks to a Lifetime, so nothing of it reaches the next
// term. Borrows: everything given. Threads: the shard's; never destroyed inside one of its own callbacks.
struct LeaderDuties {
  struct Borrowed {
    AutoCreate& definitions;
    Consumers& consumers;
    const GroupMembers& members;
    ProgressFlusher& progress;
    Removals& removals;
    RetentionPause& retention_pause;
    HeldEnds& held_ends;
    Producers& producers;
    const AskProducer& ask_producer;
    QueueChanges& queue_changes;
  };
  LeaderDuties(ShardContext& context, const Borrowed& rules, ClaimKeeper::Reactions reactions)
      : claim_keeper(context, std::move(reactions)),
        progress_copies(context, rules.consumers, rules.progress),
        readers(context, rules.definitions, rules.consumers, rules.progress),
        topic_retention(context, rules.consumers, rules.members, rules.progress, readers, rules.removals,
                        rules.retention_pause),
        retention(context, rules.definitions, rules.consumers, rules.removals, topic_retention, rules.held_ends,
                  rules.retention_pause),
        compaction(context, rules.consumers, rules.removals, topic_retention),
        retry_owners(context, rules.consumers, rules.queue_changes, rules.held_ends),
        returning_retries(context, rules.consumers, rules.queue_changes),
        timers(context, rules.held_ends),
        transaction_checks(context, rules.held_ends, rules.producers, rules.ask_producer) {}

  // All but `readers`, which begins before the shard serves.
  void Start() {
    claim_keeper.Start();
    progress_copies.Start();
    topic_retention.Start();
    retention.Start();
    compaction.Start();
    returning_retries.Start();
    timers.Start();
    transaction_checks.Start();
  }

  ClaimKeeper claim_keeper;
  ProgressCopies progress_copies;
  TopicReaders readers;
  TopicRetention topic_retention;
  Retention retention;
  Compaction compaction;
  RetryOwners retry_owners;
  ReturningRetries returning_retries;
  Timers timers;
  TransactionChecks transaction_checks;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_PARTS_LEADER_DUTIES_H_
