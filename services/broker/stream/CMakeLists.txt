# fulmar.stream.v1 in front of a shard.
fulmar_library(fulmar_broker_stream
  SRCS consume_commands.cc consume_session.cc publish_session.cc stream_handler.cc stream_session.cc stream_wire.cc
  DEPS fulmar_broker_edge)

# The sessions in front of a whole shard, on simulated time.
fulmar_test(broker_stream_test
  SRCS ../state/batch_handle_test.cc consume_session_test.cc publish_session_test.cc stream_model_test.cc
  DEPS fulmar_broker_stream fulmar_shard_world)

fulmar_fuzzer(stream_fuzzer SRCS stream_fuzzer.cc DEPS fulmar_broker_stream fulmar_broker_bytes fulmar_broker_state CORPUS corpus)
