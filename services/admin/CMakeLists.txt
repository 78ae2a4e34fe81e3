# The administration API, over a shard of the own process or over all shards.
fulmar_library(fulmar_admin_edge COLD
  SRCS admin_convert.cc admin_handler.cc admin_local_handler.cc admin_remote_client.cc cluster_survey.cc lookup_convert.cc message_rights.cc protocol_admin_handler.cc
       leader_transfer.cc remedy_convert.cc replica_admin_convert.cc subscription_handler.cc survey_merge.cc transaction_convert.cc
       dead_letter_client.cc dead_letter_convert.cc dead_letter_handler.cc dead_letter_run_convert.cc team.cc team_guard.cc
  DEPS fulmar_problems fulmar_registry fulmar_broker fulmar_v2_edge fulmar_grpc_server fulmar_protos)

# What is wrong with a cluster, and its definitions as a file; fulmarctl links it, too.
fulmar_library(fulmar_problems COLD SRCS cluster_problems.cc definitions_file.cc finalizing.cc problem_kinds.cc DEPS fulmar_common fulmar_protos)
fulmar_test(problems_test SRCS cluster_problems_test.cc finalizing_test.cc DEPS fulmar_problems)

# Files of one batch are not the main file to gcc, which then warns of their anonymous namespaces.
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  target_compile_options(fulmar_admin_edge PRIVATE -Wno-subobject-linkage)
endif()

fulmar_test(admin_test
  SRCS lookup_convert_test.cc protocol_admin_handler_test.cc survey_merge_test.cc transaction_convert_test.cc
  DEPS fulmar_admin_edge fulmar_grpc_server fulmar_sim fulmar_stubs)
