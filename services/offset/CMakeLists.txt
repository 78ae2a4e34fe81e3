fulmar_library(fulmar_offset HOT
  SRCS definition_watches.cc ledger.cc ledger_records.cc log_compaction.cc offset_claims.cc offset_core.cc offset_definitions.cc offset_ledger.cc offset_moves.cc
    names.cc offset_deleted.cc offset_drains.cc offset_merging.cc offset_reminders.cc offset_state.cc offset_subscriptions.cc records.cc recovery.cc recovery_record.cc
  DEPS fulmar_log fulmar_index)

fulmar_test(offset_test HOT
  SRCS ledger_test.cc offset_claims_test.cc offset_core_test.cc offset_drains_test.cc offset_moves_test.cc offset_subscriptions_test.cc offset_torture_test.cc records_test.cc recovery_test.cc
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
