# One port for plaintext and TLS, health, reflection, and the thread that serves every call.
fulmar_library(fulmar_grpc_server
  SRCS
    call_context.cc
    client_queue.cc
    grpc_server.cc
    health_handler.cc
    identity_files.cc
    listener.cc
    message_reader.cc
    message_weight.cc
    reflection_handler.cc
    replicas_client.cc
    rpc_call.cc
    rpc_client.cc
    rpc_service.cc
    tls_certificate.cc
  DEPS fulmar_common fulmar_http2 fulmar_security fulmar_x509 fulmar_protos fulmar::grpc fulmar::openssl)

fulmar_test(grpc_server_test
  SRCS
    access_test.cc
    call_context_test.cc
    call_limits_test.cc
    grpc_server_test.cc
    identity_files_test.cc
    message_reader_test.cc
    raw_calls_test.cc
    replicas_client_test.cc
    rpc_client_test.cc
    rpc_service_test.cc
  DEPS fulmar_grpc_server fulmar_sim fulmar_stubs
  LABELS unit core)

fulmar_fuzzer(grpc_connection_fuzzer SRCS grpc_connection_fuzzer.cc DEPS fulmar_grpc_server fulmar_http2 fulmar_security CORPUS corpus/grpc_connection)
