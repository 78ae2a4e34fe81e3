find_path(FULMAR_BEAST_INCLUDE boost/beast/http/parser.hpp REQUIRED)

fulmar_library(fulmar_http1 EXCEPTIONS
  SRCS admission.cc guards.cc http_message.cc http_server.cc logins.cc metrics_server.cc request_reader.cc
  DEPS fulmar_http2 fulmar_security fulmar::json)
target_include_directories(fulmar_http1 SYSTEM PRIVATE ${FULMAR_BEAST_INCLUDE})

fulmar_test(metrics_server_test EXCEPTIONS SRCS metrics_server_test.cc DEPS fulmar_http1 fulmar::httplib LABELS unit core)

fulmar_fuzzer(http1_request_fuzzer SRCS request_fuzzer.cc DEPS fulmar_http1 CORPUS corpus)
