find_package(CLI11 REQUIRED)

# Of every program that reads the configuration.
fulmar_library(fulmar_config SRCS config.cc exec_beside.cc replicas.cc DEPS fulmar_common)

# main() and wiring; no rule of the system is decided here.
fulmar_executable(fulmar
  SRCS admin_services.cc allocator.cc backup_command.cc broker_parts.cc broker_role.cc channels.cc classic_edge.cc classic_facts.cc classic_registry.cc client_memory.cc health_command.cc index_command.cc library_log.cc log_care.cc main.cc
       nodes.cc offset_role.cc offset_watch.cc process.cc recover_command.cc registry_parts.cc registry_readiness.cc registry_role.cc replica_joiner.cc replica_link.cc replica_metrics.cc
       roles.cc rpc_rights.cc self_test_command.cc shard_metrics.cc shard_tier.cc shard_watch.cc standalone_role.cc crowded_leader.cc watchdog.cc
       console_port.cc insight_services.cc restored_replica.cc
  DEPS fulmar_console fulmar_insight fulmar_broker fulmar_broker_edge fulmar_broker_stream fulmar_classic_consume fulmar_offset fulmar_offset_edge fulmar_registry fulmar_registry_edge fulmar_admin_edge fulmar_gateway_edge fulmar_gateway_stream fulmar_replication
       fulmar_grpc_server fulmar_stubs fulmar_config fulmar_tier fulmar_mirror CLI11::CLI11)

fulmar_executable(fulmar-archive
  SRCS archive/main.cc
  DEPS fulmar_archive fulmar_config CLI11::CLI11)

fulmar_test(fulmar_main_test
  SRCS client_memory.cc crowded_leader.cc crowded_leader_test.cc nodes.cc nodes_test.cc registry_readiness.cc registry_readiness_test.cc replica_metrics.cc replicas.cc replicas_test.cc shard_metrics.cc shard_tier.cc watchdog.cc watchdog_test.cc
  DEPS fulmar_tier fulmar_broker fulmar_offset fulmar_registry fulmar_grpc_server)
