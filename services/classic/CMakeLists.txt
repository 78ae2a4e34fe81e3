# RocketMQ's remoting protocol, for its classic clients.
# Frames and what is in them: nothing of the broker.
fulmar_library(fulmar_classic_protocol
  SRCS
    batch.cc
    fields.cc
    frame.cc
    heartbeat.cc
    host.cc
    json_body.cc
    json_text.cc
    message_id.cc
    properties.cc
    route_json.cc
    signed_text.cc
    stored_message.cc
  DEPS fulmar_common fulmar_security fulmar::json fulmar::simdjson z)

fulmar_library(fulmar_classic
  SRCS
    admin_broker_calls.cc
    admin_call.cc
    admin_topic_calls.cc
    answer.cc
    calls.cc
    client_calls.cc
    clients.cc
    connection.cc
    consume_message.cc
    copy_calls.cc
    held_calls.cc
    lookup_calls.cc
    message_reads.cc
    name_server_calls.cc
    record_convert.cc
    reply_calls.cc
    request_metrics.cc
    route_calls.cc
    send_calls.cc
    send_header.cc
    server.cc
    session.cc
  DEPS fulmar_classic_protocol fulmar_broker fulmar_broker_bytes fulmar_registry fulmar_http2 fulmar_security)

fulmar_test(classic_test
  SRCS
    batch_test.cc
    calls_test.cc
    client_calls_test.cc
    frame_test.cc
    heartbeat_test.cc
    held_calls_test.cc
    message_id_test.cc
    properties_test.cc
    record_convert_test.cc
    route_calls_test.cc
    reply_calls_test.cc
    route_json_test.cc
    send_calls_test.cc
    server_test.cc
    session_test.cc
    signed_text_test.cc
    stored_message_test.cc
  DEPS fulmar_classic fulmar_sim
  LABELS unit core)

fulmar_fuzzer(classic_frame_fuzzer SRCS frame_fuzzer.cc DEPS fulmar_classic_protocol CORPUS corpus/frame)
fulmar_fuzzer(classic_message_fuzzer SRCS message_fuzzer.cc DEPS fulmar_classic_protocol CORPUS corpus/message)

# With what clients consume.
fulmar_library(fulmar_classic_consume
  SRCS
    admin_group_calls.cc
    admin_reset_calls.cc
    consume_failures.cc
    consume_locks.cc
    consume_members.cc
    consume_offsets.cc
    consume_pull.cc
  DEPS fulmar_classic z)

fulmar_test(classic_consume_test SRCS admin_calls_test.cc consume_test.cc DEPS fulmar_classic_consume fulmar_shard_world)
