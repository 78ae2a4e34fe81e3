# Where calls go, without gRPC; the handlers over it.
fulmar_library(fulmar_gateway
  SRCS call_target.cc refusal.cc
  DEPS fulmar_broker fulmar_broker_bytes fulmar_registry fulmar_v2)

add_subdirectory(link)

fulmar_library(fulmar_gateway_edge
  SRCS classic_client.cc classic_lines_handler.cc classic_shards.cc gateway_handler.cc passed_call_handler.cc passed_receive_handler.cc passed_session_handler.cc passed_stream_handler.cc passed_unary_handler.cc
       shards_client.cc classic_leader_client.cc
  DEPS fulmar_classic fulmar_gateway fulmar_gateway_link fulmar_registry fulmar_v2_edge fulmar_grpc_server fulmar_protos)

add_subdirectory(stream)

fulmar_test(gateway_test
  SRCS call_target_convert_test.cc classic_client_test.cc gateway_handler_test.cc
  DEPS fulmar_gateway_edge fulmar_broker_edge fulmar_sim fulmar_stubs)
set_tests_properties(gateway_test PROPERTIES COST 20)  # long tests start first

fulmar_fuzzer(call_target_fuzzer SRCS call_target_fuzzer.cc DEPS fulmar_gateway CORPUS ../broker/edge/corpus/wire_walk)
