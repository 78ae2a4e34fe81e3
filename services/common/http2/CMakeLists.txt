# HTTP/2 for servers and clients, without a word of gRPC: nghttp2 and OpenSSL on an EventLoop.
fulmar_library(fulmar_http2
  SRCS
    http2_body.cc
    http2_client.cc
    http2_client_connection.cc
    http2_connection.cc
    http2_server.cc
    out_queue.cc
    placed_read.cc
    socket.cc
    tls_context.cc
  DEPS fulmar_common fulmar::nghttp2 fulmar::openssl)

fulmar_test(http2_test
  SRCS
    http2_client_test.cc
    http2_server_test.cc
    out_queue_test.cc
    placed_read_test.cc
  DEPS fulmar_http2 fulmar_sim
  LABELS unit core)
