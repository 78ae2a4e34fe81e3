# RocketMQ's remoting protocol, for its classic clients.
# Frames and what is in them: nothing of the broker.
fulmar_library(fulmar_classic_protocol
  SRCS
    wire/batch.cc
    wire/fields.cc
    wire/frame.cc
    wire/group_settings.cc
    wire/heartbeat.cc
    wire/host.cc
    wire/json_body.cc
    wire/json_text.cc
    wire/message_id.cc
    wire/properties.cc
    wire/route_json.cc
    wire/signed_text.cc
    wire/stored_message.cc
  DEPS fulmar_common fulmar_security fulmar::json fulmar::simdjson ZLIB::ZLIB)

fulmar_library(fulmar_classic
  SRCS
    admin/admin_broker_calls.cc
    admin/admin_call.cc
    admin/admin_topic_calls.cc
    base/answer.cc
    base/calls.cc
    base/client_calls.cc
    base/clients.cc
    base/contact.cc
    connection.cc
    base/consume_message.cc
    base/counted_refusal.cc
    admin/copy_calls.cc
    send/held_calls.cc
    base/held_calls.cc
    base/kept_ends.cc
    admin/lookup_calls.cc
    base/message_reads.cc
    admin/name_server_calls.cc
    base/record_convert.cc
    send/reply_calls.cc
    request_metrics.cc
    routes/route_calls.cc
    send/send_calls.cc
    wire/send_header.cc
    server.cc
    base/session.cc
    base/timing.cc
  DEPS fulmar_classic_protocol fulmar_broker fulmar_broker_bytes fulmar_registry fulmar_http2 fulmar_security)

fulmar_test(classic_test
  SRCS
    wire/batch_test.cc
    base/calls_test.cc
    base/client_calls_test.cc
    wire/frame_test.cc
    wire/heartbeat_test.cc
    send/held_calls_test.cc
    wire/message_id_test.cc
    wire/properties_test.cc
    base/record_convert_test.cc
    routes/route_calls_test.cc
    send/reply_calls_test.cc
    wire/route_json_test.cc
    send/send_calls_test.cc
    server_test.cc
    base/session_test.cc
    wire/signed_text_test.cc
    wire/stored_message_test.cc
  DEPS fulmar_classic fulmar_sim
  LABELS unit core)

fulmar_fuzzer(classic_frame_fuzzer SRCS wire/frame_fuzzer.cc DEPS fulmar_classic_protocol CORPUS wire/corpus/frame)
fulmar_fuzzer(classic_message_fuzzer SRCS wire/message_fuzzer.cc DEPS fulmar_classic_protocol CORPUS wire/corpus/message)

# With what clients consume.
fulmar_library(fulmar_classic_consume
  SRCS
    admin/admin_group_calls.cc
    admin/admin_member_calls.cc
    admin/admin_reset_calls.cc
    consume/assignment_calls.cc
    consume/consume_failures.cc
    consume/consume_locks.cc
    consume/consume_members.cc
    consume/consume_offsets.cc
    consume/consume_pull.cc
    consume/pop_calls.cc
  DEPS fulmar_classic ZLIB::ZLIB)

fulmar_test(classic_consume_test SRCS admin/admin_calls_test.cc consume/consume_test.cc DEPS fulmar_classic_consume fulmar_shard_world)
