# All in one thread: not `core`.
fulmar_test(simulation_test OPTIMISED
  SRCS changing_machines.cc channel_group.cc clients.cc cluster.cc finder.cc flipped_bits.cc full_disks.cc history.cc history_test.cc machine.cc migration.cc mixed_group.cc older_data.cc other_folders.cc volume.cc offset_link.cc shortages.cc shortened_logs_test.cc sick_machines.cc simulation_test.cc
  DEPS fulmar_broker fulmar_members fulmar_offset fulmar_registry fulmar_sim)
set_tests_properties(simulation_test PROPERTIES COST 100)  # the longest test starts first
fulmar_seed_test(simulation_test *OlderData* 1)

fulmar_test(accounts_model_test OPTIMISED
  SRCS accounts.cc accounts_model_test.cc group_member.cc
  DEPS fulmar_broker fulmar_offset fulmar_sim)

fulmar_test(losses_model_test OPTIMISED
  SRCS losses_model_test.cc lost_drains_test.cc restored_service_test.cc skipped_retries_test.cc volume.cc
  DEPS fulmar_broker fulmar_offset fulmar_sim)
# The service goes back to its own folder, with higher sequences; a restored service has the name of a group for another.
foreach(seed IN ITEMS 22551962 22552648)
  fulmar_seed_test(losses_model_test LossesModelTest.NoHistoryForks ${seed} FULMAR_RUNS=1)
endforeach()
