# Whole shards on simulated clock and files. All in one thread, so not `core`: the thread sanitizer could find nothing there.
fulmar_library(fulmar_shard_world HOT SRCS shard_world.cc DEPS fulmar_broker fulmar_sim)

fulmar_test(shard_test HOT
  SRCS
    ../delivery/topic_moves_test.cc
    shard_broadcast_test.cc
    shard_crash_test.cc
    shard_dedup_test.cc
    shard_faults_test.cc
    shard_mistakes_test.cc
    shard_order_test.cc
    shard_priority_test.cc
    shard_queue_order_test.cc
    shard_races_test.cc
    shard_reset_test.cc
    shard_retention_test.cc
    shard_settings_test.cc
    shard_suspects_test.cc
    shard_takers_test.cc
    shard_test.cc
    shard_torture.cc
    sql_filter_shard_test.cc
  DEPS fulmar_shard_world fulmar_log_test_node)
fulmar_seed_test(shard_test *EveryRepeatIsAnswered* 667491568)

# Random operations against a model; a few seconds of what runs for millions of steps at length.
fulmar_test(shard_model_test SRCS models/shard_model.cc models/shard_model_attempts_test.cc models/shard_model_clients_test.cc models/shard_model_members_test.cc models/shard_model_test.cc DEPS fulmar_shard_world)
foreach(seed IN ITEMS 27 300 9509)
  fulmar_seed_test(shard_model_test ShardModelTest.EveryAnswer* ${seed} FULMAR_MODEL_STEPS=600)
endforeach()

# Retention and overflow of single topics.
fulmar_test(shard_limits_test HOT SRCS models/shard_capacity_model_test.cc models/shard_cleaning_model_test.cc shard_cleaning_test.cc shard_topic_limits_test.cc DEPS fulmar_shard_world)

# The server's retention spares what somebody waits for.
fulmar_test(shard_awaited_test SRCS ../retention/awaited_messages_test.cc ../retention/overdue_backlogs_test.cc DEPS fulmar_shard_world)

# Logs that were shortened; topics that keep messages for longer than the broker.
fulmar_test(shard_history_test SRCS ../progress/history_check_test.cc shard_long_retention_test.cc shard_lost_held_test.cc DEPS fulmar_shard_world)

# Changes of topics and groups that meet the retention, late answers and a full disk; names that have two ids.
fulmar_test(shard_definitions_test SRCS ../base/auto_create_test.cc ../base/name_changes_test.cc ../groups/progress_match_test.cc DEPS fulmar_shard_world)

# Broadcast consumers that get a new id at each start.
fulmar_test(shard_succession_test SRCS models/shard_succession_model_test.cc DEPS fulmar_shard_world)

# A leader that serves while it claims its progress, or that claims it a second time.
fulmar_test(shard_claim_test SRCS shard_claim_test.cc shard_first_delivery_test.cc shard_migration_test.cc DEPS fulmar_shard_world)

# Listeners that go on working through crashes and resets.
fulmar_test(shard_last_message_test SRCS shard_last_message_test.cc DEPS fulmar_shard_world)

# The channels of lite topics.
fulmar_test(shard_channels_test SRCS models/shard_channels_model_test.cc shard_channel_numbers_test.cc shard_channel_owners_test.cc shard_channels_test.cc DEPS fulmar_shard_world)

# Work that is done once for a batch; the wrap of serials.
fulmar_test(shard_batches_test SRCS shard_batches_test.cc DEPS fulmar_shard_world)
# No step grows with what is stored.
fulmar_test(shard_steps_test SRCS ../api/counts_by_group_test.cc shard_steps_test.cc DEPS fulmar_shard_world)
set_tests_properties(shard_steps_test PROPERTIES COST 60)  # long tests start first
fulmar_test(shard_background_writes_test SRCS shard_background_writes_test.cc DEPS fulmar_shard_world)
# Progress that is saved in parts and taken over in slices.
fulmar_test(shard_large_progress_test SRCS shard_large_progress_test.cc DEPS fulmar_shard_world)
# A program of its own, because it replaces operator new.
fulmar_test(allocations_test SRCS allocations_test.cc DEPS fulmar_broker_stream fulmar_shard_world)

fulmar_test(lookups_test SRCS ../lookups_test.cc DEPS fulmar_shard_world)

# Consumption by offset, as classic clients do it.
fulmar_test(shard_by_offset_test SRCS shard_group_calls_test.cc models/shard_model_pulls_test.cc shard_pulls_test.cc DEPS fulmar_shard_world)

# Failed messages of groups with both kinds of members.
fulmar_test(shard_retries_test SRCS ../settle/dead_letter_retries_test.cc ../settle/waiting_retries_test.cc shard_retries_test.cc DEPS fulmar_shard_world)
fulmar_test(shard_remedies_test SRCS shard_backlogs_test.cc shard_remedies_test.cc DEPS fulmar_shard_world)

# Delayed messages, recall, transactions; the same way.
fulmar_test(shard_held_test HOT
  SRCS
    ../held/producers_test.cc
    ../send/fair_keys_test.cc
    ../state/held_records_test.cc
    shard_lanes_test.cc
    shard_timers_test.cc
    shard_transaction_programs_test.cc
    models/shard_transactions_model_test.cc
    shard_transactions_test.cc
  DEPS fulmar_shard_world)

fulmar_bench(shard_bench SRCS shard_bench.cc DEPS fulmar_shard_world)

# Sends that a gateway repeats.
fulmar_test(repeated_sends_test SRCS ../send/repeated_sends_test.cc DEPS fulmar_shard_world)
