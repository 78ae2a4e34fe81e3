include(RaftEngine)

fulmar_library(fulmar_log HOT
  SRCS
    storage/append_queue.cc
    format/begin_note.cc
    storage/cold_reader.cc
    storage/entry_cache.cc
    format/frame.cc
    format/frame_scanner.cc
    backup/log_copy.cc
    log_impl.cc
    log_impl_apply.cc
    log_impl_replicas.cc
    replicas/contradictions.cc
    replicas/log_replacer.cc
    raft/raft_core.cc
    format/raft_state.cc
    storage/recovery.cc
    replicas/fitness.cc
    replicas/own_vitals.cc
    replicas/replica_disks.cc
    replicated_log.cc
    format/roster.cc
    replicas/repairer.cc
    replicas/roster_keeper.cc
    storage/scrubber.cc
    replicas/segment_intake.cc
    format/segment_names.cc
    storage/segment_repair.cc
    storage/segment_table.cc
    storage/segment_writer.cc
    storage/set_aside.cc
    storage/space_keeper.cc
    storage/spare_files.cc
    replicas/store_giver.cc
    replicas/store_intake.cc
    replicas/store_taker.cc
  DEPS fulmar_common fulmar_raft_engine)

# Other modules test against a simulated log as well.
fulmar_library(fulmar_log_test_node HOT SRCS testing/log_test_group.cc testing/log_test_node.cc DEPS fulmar_log fulmar_sim)

fulmar_test(log_test HOT
  SRCS
    storage/append_queue_test.cc
    storage/cold_reader_test.cc
    format/frame_test.cc
    raft/lease_test.cc
    backup/log_copy_test.cc
    log_fault_test.cc
    log_group_costs_test.cc
    log_group_rare_test.cc
    log_group_test.cc
    log_posix_test.cc
    log_recovery_test.cc
    log_torture_test.cc
    replicated_log_test.cc
    storage/reserved_space_test.cc
    storage/space_keeper_test.cc
  DEPS fulmar_log_test_node
  LABELS unit core)

# Simulated replicas, all in one thread: not `core`.
fulmar_test(log_group_torture_test HOT OPTIMISED
  SRCS log_group_torture_test.cc
  DEPS fulmar_log_test_node)

fulmar_test(log_contradictions_test SRCS replicas/contradictions_test.cc log_roster_test.cc DEPS fulmar_log_test_node)

fulmar_test(log_fitness_test SRCS log_group_sick_test.cc replicas/fitness_test.cc DEPS fulmar_log_test_node)

fulmar_test(raft_state_test SRCS format/raft_state_test.cc DEPS fulmar_log fulmar_sim)

fulmar_test(log_repair_test SRCS log_repair_test.cc DEPS fulmar_log_test_node)

fulmar_test(log_full_folder_test SRCS storage/full_folder_test.cc DEPS fulmar_log_test_node)

fulmar_test(log_shortage_test SRCS storage/shortage_test.cc DEPS fulmar_log_test_node)

fulmar_bench(log_bench SRCS log_bench.cc DEPS fulmar_log)

fulmar_test(raft_core_test
  SRCS
    raft/raft_core_group_test.cc
    raft/raft_core_late_test.cc
    raft/raft_core_test.cc
    raft/raft_core_test_group.cc
  DEPS fulmar_log fulmar_sim
  LABELS unit core)

fulmar_bench(raft_core_bench SRCS raft/raft_core_bench.cc DEPS fulmar_log)

fulmar_fuzzer(frame_fuzzer SRCS format/frame_fuzz.cc DEPS fulmar_log)
fulmar_seed_test(log_group_torture_test LogGroupTortureTest.NoStorm* 648734985)
