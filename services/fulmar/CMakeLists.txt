find_package(CLI11 REQUIRED)

# Of every program that reads the configuration.
fulmar_library(fulmar_config COLD SRCS config/config.cc config/exec_beside.cc config/replicas.cc DEPS fulmar_common)

add_subdirectory(secure)

# main() and every command that is not a server.
fulmar_library(fulmar_commands COLD EXCEPTIONS
  SRCS commands/backup_choice.cc commands/backup_command.cc commands/backup_place.cc commands/backup_reports.cc commands/check_bucket_command.cc commands/health_command.cc commands/index_command.cc
       commands/leader_question.cc commands/recover_command.cc commands/restore_command.cc commands/restore_space.cc commands/restore_topic_command.cc commands/self_test_command.cc
       commands/backup_kinship.cc commands/folder_owner.cc commands/present_members.cc process/last_words.cc process/place_marks.cc commands/topic_in_backup.cc config/exposure.cc config/peers.cc main.cc
  DEPS fulmar_backup fulmar_broker fulmar_classic fulmar_config fulmar_grpc_server fulmar_members fulmar_mirror fulmar_mirror_check fulmar_offset fulmar_secure fulmar_stubs fulmar_tier fulmar_version CLI11::CLI11)

# The wiring of the servers; no rule of the system is decided here.
fulmar_executable(fulmar
  SRCS config/budgets.cc config/client_memory.cc nodes/drains_file.cc nodes/node_care.cc nodes/node_index.cc nodes/nodes.cc nodes/old_data.cc nodes/shard_metrics.cc nodes/shard_tier.cc process/allocator.cc process/backup_notes.cc process/channels.cc process/library_log.cc
       process/process.cc process/replica_link.cc process/rpc_rights.cc process/watchdog.cc process/zone.cc roles/admin_services.cc roles/certificate_reader.cc roles/broker_parts.cc
       roles/broker_role.cc roles/classic_edge.cc roles/classic_facts.cc roles/classic_registry.cc roles/client_connections.cc roles/console_port.cc roles/fence.cc roles/insight_services.cc
       roles/log_care.cc roles/lost_redrives.cc roles/message_calls.cc roles/offset_role.cc roles/offset_watch.cc roles/registry_parts.cc roles/registry_role.cc roles/restored_replica.cc roles/roles.cc roles/services.cc
       roles/shard_watch.cc roles/announced_registries.cc roles/cluster_members.cc roles/replica_calls.cc roles/standalone_role.cc roles/symptom_watch.cc roles/throwaway.cc process/temporary_folder.cc
  DEPS fulmar_console fulmar_messages fulmar_insight fulmar_broker fulmar_broker_edge fulmar_broker_stream fulmar_classic_consume fulmar_offset fulmar_offset_edge fulmar_registry fulmar_registry_edge fulmar_admin_edge fulmar_gateway_edge fulmar_gateway_stream fulmar_members fulmar_replication
       fulmar_grpc_server fulmar_config fulmar_https_get fulmar_tier fulmar_backup fulmar_commands)

fulmar_executable(fulmar-archive COLD
  SRCS archive/main.cc
  DEPS fulmar_archive fulmar_config fulmar_http1 CLI11::CLI11)

fulmar_test(fulmar_main_test
  SRCS config/budgets.cc config/budgets_test.cc config/client_memory.cc nodes/drains_file.cc nodes/node_care.cc nodes/node_index.cc nodes/nodes.cc nodes/old_data.cc nodes/nodes_test.cc nodes/old_data_test.cc config/replicas.cc config/replicas_test.cc nodes/shard_metrics.cc nodes/shard_tier.cc process/watchdog.cc process/watchdog_test.cc
  DEPS fulmar_backup fulmar_log_test_node fulmar_tier fulmar_broker fulmar_members fulmar_offset fulmar_registry fulmar_replication fulmar_grpc_server)
