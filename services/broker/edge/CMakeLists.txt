# From the bytes of the protocol to the shard and back.

# Always optimised: otherwise each vector instruction is a call, and tests would spend their time here. Highway includes digest/md5_blocks.cc
# several times, so it is compiled by itself.
add_library(fulmar_md5_lanes STATIC digest/md5_blocks.cc digest/md5_lanes.cc)
target_include_directories(fulmar_md5_lanes PRIVATE ${CMAKE_SOURCE_DIR})
target_compile_options(fulmar_md5_lanes PRIVATE ${FULMAR_WARNINGS} -O2)
target_link_libraries(fulmar_md5_lanes PUBLIC fulmar::hwy)

# Without gRPC.
fulmar_library(fulmar_broker_bytes
  SRCS
    digest/body_digest.cc
    client_of.cc
    data_plane.cc
    delivery_writer.cc
    message_convert.cc
    message_rules.cc
    packed_bodies.cc
    send_rounds.cc
    shard_routes.cc
    wire_replies.cc
    wire_walk.cc
  DEPS fulmar_broker fulmar_registry fulmar_index fulmar_md5_lanes fulmar_v2 fulmar::lz4 fulmar::openssl fulmar::zstd ZLIB::ZLIB)

fulmar_library(fulmar_broker_edge
  SRCS
    channel_convert.cc
    hot_calls_handler.cc
    messaging_handler.cc
    namesakes_handler.cc
    pull_reply_handler.cc
    question_turns.cc
    registry_routes_client.cc
    route_convert.cc
    route_handler.cc
  DEPS fulmar_broker_bytes fulmar_v2_edge fulmar_grpc_server fulmar_protos)

fulmar_test(broker_edge_test
  SRCS
    channel_convert_test.cc
    every_call_handler_test.cc
    message_convert_test.cc
    messaging_handler_test.cc
    namesakes_handler_test.cc
    route_convert_test.cc
    wire_walk_convert_test.cc
  DEPS fulmar_broker_edge fulmar_sim fulmar_stubs)

# The data plane alone, up to the wire: `core`, so that it runs under the thread sanitizer too.
fulmar_test(broker_data_plane_test
  SRCS
    data_plane_convert_test.cc
    delivery_writer_test.cc
    hot_calls_handler_test.cc
  DEPS fulmar_broker_edge fulmar_sim fulmar_stubs
  LABELS unit core)

# The edge in front of a whole shard, on simulated time.
fulmar_test(broker_edge_shard_test
  SRCS
    client_of_test.cc
    handed_back_test.cc
    digest/md5_lanes_test.cc
    question_turns_test.cc
    send_rounds_test.cc
  DEPS fulmar_broker_edge fulmar_shard_world)

fulmar_fuzzer(wire_walk_fuzzer SRCS wire_walk_fuzzer.cc DEPS fulmar_broker_bytes fulmar_common CORPUS corpus/wire_walk)
