# Without gRPC: the bytes of messages.
fulmar_library(fulmar_replication_bytes SRCS replica_wire.cc DEPS fulmar_common fulmar_log)

fulmar_library(fulmar_replication
  SRCS
    peer_link.cc
    replica_joiner.cc
    replica_metrics.cc
    replica_transport.cc
    replication_handler.cc
  DEPS fulmar_replication_bytes fulmar_grpc_server fulmar_http2 fulmar_log fulmar_protos)

fulmar_test(replication_test
  SRCS
    replica_joiner_test.cc
    replica_transport_test.cc
    replica_wire_convert_test.cc
    replicated_log_test.cc
  DEPS fulmar_replication fulmar_log_test_node fulmar_protos fulmar_sim
  LABELS unit core)

fulmar_bench(replication_bench SRCS replication_bench.cc DEPS fulmar_replication)

fulmar_fuzzer(replica_wire_fuzzer SRCS replica_wire_fuzzer.cc DEPS fulmar_replication_bytes)
