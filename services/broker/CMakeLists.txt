# The core: no gRPC, no protobuf.
add_subdirectory(state)
add_subdirectory(queue)
add_subdirectory(filter)

fulmar_library(fulmar_broker HOT
  SRCS
    settle/acknowledgements.cc
    base/auto_create.cc
    progress/background_writes.cc
    groups/backlog.cc
    groups/busiest_keys.cc
    retention/capacity.cc
    progress/claim_keeper.cc
    base/client_table.cc
    groups/consumers.cc
    groups/ending_places.cc
    groups/read_ahead.cc
    groups/subscription.cc
    groups/waiting_line.cc
    settle/dead_letters.cc
    settle/waiting_messages.cc
    send/dedup.cc
    delivery/delivery.cc
    delivery/delivery_in_order.cc
    delivery/delivery_in_turns.cc
    delivery/delivery_to_takers.cc
    delivery/group_filters.cc
    delivery/hold_backs.cc
    groups/starts/chosen_starts.cc
    groups/first_lags.cc
    progress/history_check.cc
    progress/topic_readers.cc
    held/held_ends.cc
    held/held_handles.cc
    lookups.cc
    delivery/lost_answers.cc
    base/message_bodies.cc
    base/oldest_message.cc
    delivery/parked_receives.cc
    groups/orphaned_filters.cc
    groups/priority_order.cc
    held/producers.cc
    progress/progress_copies.cc
    progress/progress_flusher.cc
    groups/progress_writes.cc
    delivery/pulls.cc
    delivery/queue_changes.cc
    base/quotas.cc
    held/recalls.cc
    delivery/retry.cc
    send/placement.cc
    send/send_turns.cc
    send/sender.cc
    shard_impl.cc
    groups/suspects.cc
    groups/takers.cc
    held/timers.cc
    delivery/topic_moves.cc
    delivery/new_queues.cc
    api/trace.cc
    api/traffic.cc
    held/transaction_answers.cc
    held/transaction_checks.cc
    held/transaction_lists.cc
    held/transactions.cc
    # What goes, and when.
    retention/carrier.cc
    retention/compaction.cc
    retention/inherited_times.cc
    retention/oldest_first.cc
    retention/queue_walk.cc
    retention/removals.cc
    retention/retention.cc
    retention/retention_pause.cc
    retention/segment_survey.cc
    retention/topic_retention.cc
    groups/topic_changes.cc
    # Groups whose members share the queues among themselves.
    settle/failed_messages.cc
    settle/redriven_message.cc
    settle/remedies.cc
    settle/waiting_retries.cc
    members/group_members.cc
    groups/starts/group_start.cc
    groups/reset_mark.cc
    delivery/member_queues.cc
    members/loan_notes.cc
    members/queue_locks.cc
    shard_group_calls.cc
    # Retries of a group.
    base/attempts.cc
    base/retry_topics.cc
    delivery/delivery_of_retries.cc
    delivery/delivery_with_sieve.cc
    delivery/retry_finder.cc
    delivery/retry_owners.cc
    settle/dead_letter_redrives.cc
    settle/dead_letter_retries.cc
    # What a member may hold.
    delivery/delivery_at_pace.cc
    groups/pace/member_paces.cc
    groups/pace/pace.cc
    # Streams.
    settle/batch_settlements.cc
    shard_calls.cc
    # The parts of ShardImpl.
    parts/adoption.cc
    parts/claim.cc
    parts/departures.cc
    parts/handover.cc
    parts/index_upkeep.cc
    parts/inspection.cc
    parts/lag_facts.cc
    parts/log_changes.cc
    parts/migration.cc
    parts/reports.cc
    parts/rules.cc
    parts/shard_phase.cc
    parts/waiting_calls.cc
    # What progress needs of the log.
    groups/dismissals.cc
    groups/fallbacks.cc
    # Subscriptions.
    delivery/stored_subscriptions.cc
    members/member_differences.cc
    # Who waits for whom.
    groups/starts/broadcast_starts.cc
    groups/group_survey.cc
    base/outdated_deletion.cc
    # Deleted topics and groups.
    base/name_changes.cc
    groups/kept_places.cc
    groups/progress_match.cc
    settle/returning_retries.cc
    # The channels of lite topics.
    base/channel_writes.cc
    delivery/channel_subscriptions.cc
    delivery/delivery_of_channels.cc
    groups/starts/channel_start.cc
    groups/indexed_groups.cc
    retention/carried_channels.cc
    settle/channel_lists.cc
    # What somebody waits for.
    retention/awaited_messages.cc
    retention/overdue_backlogs.cc
    # Sends that a gateway repeats.
    send/repeated_sends.cc
    # Subscriptions that are brought back.
    groups/resumed_progress.cc
    # Filters that come after their messages were skipped.
    delivery/filter_catch_up.cc
    groups/skipped_messages.cc
  DEPS fulmar_broker_filter fulmar_broker_queue fulmar_broker_state fulmar_common fulmar_log fulmar_index)

# Each class by itself.
fulmar_test(broker_test HOT
  SRCS
    base/client_table_test.cc
    send/dedup_test.cc
    send/send_fences_test.cc
    filter/filter_cache_test.cc
    filter/filter_test.cc
    filter/sql_filter_random_test.cc
    filter/sql_filter_test.cc
    queue/broadcast_instances_test.cc
    queue/group_queue_test.cc
    queue/offset_map_test.cc
    queue/ordered_queue_test.cc
    queue/queue_model_test.cc
    base/quotas_test.cc
    groups/reset_mark_test.cc
    state/dedup/dedup_index_test.cc
    state/message_record_test.cc
    state/message_ttl_test.cc
    state/receipt_handle_test.cc
    state/records_test.cc
  DEPS fulmar_broker fulmar_sim
  LABELS unit core)

add_subdirectory(testing)
# Members with different filters, and members that go, on a whole shard.
fulmar_test(group_filters_test SRCS delivery/group_filters_test.cc DEPS fulmar_shard_world)
# Why a group gets no message; planted faults that the checks of invariants must find.
fulmar_test(fair_delivery_test SRCS delivery/delivery_in_turns_test.cc queue/fair_queue_test.cc DEPS fulmar_shard_world)
fulmar_test(hold_backs_test SRCS delivery/hold_backs_test.cc queue/group_queue_checks_test.cc DEPS fulmar_shard_world)
# Stored subscriptions and their balances, on whole shards.
fulmar_test(subscriptions_test SRCS delivery/lasting_filters_test.cc delivery/stored_subscriptions_test.cc groups/starts/chosen_starts_test.cc queue/balance_test.cc DEPS fulmar_shard_world)

# What a member may hold: the law with simulated listeners, and on whole shards.
fulmar_test(pace_test SRCS groups/pace/pace_test.cc groups/pace/shard_pace_test.cc DEPS fulmar_shard_world)

add_subdirectory(edge)
add_subdirectory(stream)
# Topics of every type leave a shard with every kind of held message.
fulmar_test(topic_moves_model_test SRCS delivery/topic_moves_model_test.cc DEPS fulmar_shard_world)
# A filter that comes gets what was skipped.
fulmar_test(filter_catch_up_test SRCS delivery/filter_catch_up_test.cc DEPS fulmar_shard_world)
