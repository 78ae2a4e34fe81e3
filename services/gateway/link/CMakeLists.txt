# gRPC calls to brokers on the thread that serves the clients.
fulmar_library(fulmar_gateway_link
  SRCS message_runs.cc own_call.cc remote_call.cc shard_call.cc shard_link.cc
  DEPS fulmar_grpc_server fulmar_http2 fulmar_v2_edge)

fulmar_test(gateway_link_test SRCS message_runs_test.cc own_call_test.cc shard_call_test.cc DEPS fulmar_gateway_link)

fulmar_fuzzer(message_runs_fuzzer SRCS message_runs_fuzzer.cc message_runs.cc DEPS fulmar_common)
