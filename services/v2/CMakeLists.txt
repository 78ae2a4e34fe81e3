# What every server of the v2 protocol shares. Without gRPC: who calls, names, metrics.
fulmar_library(fulmar_v2
  SRCS
    call_info.cc
    client_traits.cc
    refusals.cc
    rpc_metrics.cc
  DEPS fulmar_common fulmar_security)

# With gRPC and protobuf: metadata, statuses, settings, telemetry streams.
fulmar_library(fulmar_v2_edge
  SRCS
    call_info_convert.cc
    messaging_service_handler.cc
    settings_convert.cc
    status_convert.cc
    telemetry_handler.cc
  DEPS fulmar_v2 fulmar_index fulmar_grpc_server fulmar_protos)

fulmar_test(v2_test SRCS refusals_test.cc DEPS fulmar_v2 fulmar_sim)
