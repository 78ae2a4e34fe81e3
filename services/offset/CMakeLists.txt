fulmar_library(fulmar_offset HOT
  SRCS
    state/ledger_records.cc state/offset_state.cc state/progress_moves.cc state/records.cc state/recovery_record.cc
    core/appender.cc core/cluster_format.cc core/context.cc core/leadership.cc core/log_compaction.cc
    shards/claimants.cc shards/drain_keeper.cc shards/placement.cc shards/recovery.cc
    definitions/definition_watches.cc definitions/deletions.cc definitions/groups.cc definitions/names.cc definitions/reminders.cc
    definitions/rounds.cc definitions/subscriptions.cc definitions/topics.cc
    ledger.cc offset_core.cc offset_parts.cc shard_reports.cc stored_progress.cc
  DEPS fulmar_log fulmar_index)

fulmar_test(offset_test HOT
  SRCS ledger_test.cc offset_claims_test.cc offset_core_test.cc offset_drains_test.cc offset_migration_test.cc offset_moves_test.cc offset_subscriptions_test.cc offset_torture_test.cc
    recovery_test.cc state/records_test.cc
  DEPS fulmar_offset fulmar_sim
  LABELS unit core)

# No step grows with what is stored.
fulmar_test(offset_steps_test SRCS offset_steps_test.cc DEPS fulmar_offset fulmar_sim)

fulmar_library(fulmar_offset_edge
  SRCS ledger_client.cc ledger_handler.cc offset_client.cc offset_convert.cc offset_handler.cc
  DEPS fulmar_offset fulmar_grpc_server fulmar_protos)

fulmar_test(offset_edge_test
  SRCS ledger_handler_test.cc offset_client_test.cc
  DEPS fulmar_offset_edge fulmar_sim fulmar_grpc_server fulmar_stubs)

fulmar_fuzzer(offset_fuzzer SRCS offset_fuzzer.cc DEPS fulmar_offset CORPUS corpus)
