include(RaftEngine)

fulmar_library(fulmar_log HOT
  SRCS
    append_queue.cc
    begin_note.cc
    cold_reader.cc
    entry_cache.cc
    frame.cc
    frame_scanner.cc
    log_copy.cc
    log_impl.cc
    log_impl_apply.cc
    log_impl_replicas.cc
    log_replacer.cc
    raft_core.cc
    raft_state.cc
    recovery.cc
    replica_disks.cc
    replicated_log.cc
    scrubber.cc
    segment_names.cc
    segment_table.cc
    segment_writer.cc
    set_aside.cc
    space_keeper.cc
    spare_files.cc
    store_giver.cc
    store_intake.cc
    store_taker.cc
  DEPS fulmar_common fulmar_raft_engine)

# Other modules test against a simulated log as well.
fulmar_library(fulmar_log_test_node HOT SRCS log_test_group.cc log_test_node.cc DEPS fulmar_log fulmar_sim)

fulmar_test(log_test HOT
  SRCS
    append_queue_test.cc
    cold_reader_test.cc
    frame_test.cc
    lease_test.cc
    log_copy_test.cc
    log_fault_test.cc
    log_group_rare_test.cc
    log_group_test.cc
    log_posix_test.cc
    log_recovery_test.cc
    log_torture_test.cc
    replicated_log_test.cc
    reserved_space_test.cc
    scrubber_test.cc
    space_keeper_test.cc
  DEPS fulmar_log_test_node
  LABELS unit core
  TIMEOUT 900)

# Simulated replicas, all in one thread: not `core`.
fulmar_test(log_group_torture_test HOT OPTIMISED
  SRCS log_group_torture_test.cc
  DEPS fulmar_log_test_node
  TIMEOUT 900)

fulmar_bench(log_bench SRCS log_bench.cc DEPS fulmar_log)

fulmar_test(raft_core_test
  SRCS
    raft_core_group_test.cc
    raft_core_late_test.cc
    raft_core_test.cc
    raft_core_test_group.cc
  DEPS fulmar_log
  LABELS unit core)

fulmar_bench(raft_core_bench SRCS raft_core_bench.cc DEPS fulmar_log)

fulmar_fuzzer(frame_fuzzer SRCS frame_fuzz.cc DEPS fulmar_log)
fulmar_seed_test(log_group_torture_test LogGroupTortureTest.NoStorm* 648734985)
