find_package(CLI11 REQUIRED)

fulmar_library(fulmarctl_output COLD SRCS output.cc DEPS fulmar_common fulmar_protos)

fulmar_executable(fulmarctl COLD
  SRCS acl_commands.cc apply_command.cc archive_command.cc backlogs.cc balance_output.cc channel_commands.cc check_command.cc client_commands.cc cluster_commands.cc cluster_report.cc completion_command.cc dead_letter_commands.cc delete_commands.cc delivery_commands.cc delivery_output.cc doctor_command.cc finalize_command.cc group_commands.cc
    insight_commands.cc ledger_commands.cc lookup_commands.cc main.cc handle_commands.cc classic_readers.cc merge_command.cc message_commands.cc message_input.cc message_output.cc messaging.cc production_checks.cc profile.cc program.cc program_guard.cc readers.cc receive_exec.cc send_lines.cc stop_signals.cc session.cc settings_options.cc node_replace_command.cc replica_steps.cc shard_commands.cc subscription_commands.cc suggestion.cc support_command.cc topic_commands.cc transaction_commands.cc
  DEPS fulmarctl_output fulmar_classic_caller fulmar_client fulmar_common fulmar_config fulmar_findings fulmar_grpc_server fulmar_messages_input fulmar_problems fulmar_stubs fulmar_https_get fulmar_security fulmar::grpc fulmar::yaml fulmar::json CLI11::CLI11)

fulmar_test(fulmarctl_test SRCS output_test.cc DEPS fulmarctl_output)
