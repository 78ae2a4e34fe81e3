# The core: no gRPC, no protobuf.
add_subdirectory(state)
add_subdirectory(queue)
add_subdirectory(filter)

fulmar_library(fulmar_broker HOT
  SRCS
    acknowledgements.cc
    auto_create.cc
    backlog.cc
    capacity.cc
    claim_keeper.cc
    client_table.cc
    consumers.cc
    dead_letters.cc
    dedup.cc
    delivery.cc
    delivery_in_order.cc
    delivery_to_takers.cc
    first_lags.cc
    held_ends.cc
    held_handles.cc
    lookups.cc
    lost_answers.cc
    message_bodies.cc
    parked_receives.cc
    priority_order.cc
    producers.cc
    progress_copies.cc
    progress_flusher.cc
    pulls.cc
    queue_changes.cc
    quotas.cc
    recalls.cc
    retry.cc
    sender.cc
    shard_impl.cc
    suspects.cc
    takers.cc
    timers.cc
    topic_moves.cc
    trace.cc
    transaction_answers.cc
    transaction_checks.cc
    transaction_lists.cc
    transactions.cc
    # What goes, and when.
    carrier.cc
    compaction.cc
    oldest_first.cc
    queue_walk.cc
    removals.cc
    retention.cc
    segment_survey.cc
    topic_retention.cc
    # Groups whose members share the queues among themselves.
    failed_messages.cc
    group_members.cc
    queue_locks.cc
    shard_group_calls.cc
  DEPS fulmar_broker_filter fulmar_broker_queue fulmar_broker_state fulmar_common fulmar_log fulmar_index)

# Each class by itself.
fulmar_test(broker_test HOT
  SRCS
    client_table_test.cc
    dedup_test.cc
    filter/filter_cache_test.cc
    filter/filter_test.cc
    filter/sql_filter_random_test.cc
    filter/sql_filter_test.cc
    queue/broadcast_instances_test.cc
    queue/group_queue_test.cc
    queue/ordered_queue_test.cc
    queue/queue_model_test.cc
    quotas_test.cc
    state/dedup_index_test.cc
    state/message_record_test.cc
    state/message_ttl_test.cc
    state/receipt_handle_test.cc
    state/records_test.cc
  DEPS fulmar_broker fulmar_sim
  LABELS unit core)

add_subdirectory(testing)
add_subdirectory(edge)
