find_package(CLI11 REQUIRED)

fulmar_library(fulmar_bench_parts EXCEPTIONS SRCS drawn_messages.cc histogram.cc DEPS fulmar_client)

fulmar_executable(fulmar-bench
  SRCS blocking_call.cc calls.cc consume_command.cc end_to_end_command.cc library_load.cc load_options.cc main.cc messages.cc own_server.cc own_server_commands.cc parked_command.cc
    process.cc receiver.cc report.cc send_command.cc sender.cc streams.cc produce_command.cc fill_command.cc
  DEPS fulmar_bench_parts fulmar_client fulmar_grpc_server fulmar_http2 fulmar_protos fulmar::json CLI11::CLI11)

fulmar_test(fulmar_bench_test EXCEPTIONS SRCS drawn_messages_test.cc histogram_test.cc ledger_test.cc DEPS fulmar_bench_parts LABELS core)
