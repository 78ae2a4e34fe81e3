# The library as the rest of this repository uses it. packaging/client builds it for applications.
include(sources.cmake)

fulmar_library(fulmar_client_protocol EXCEPTIONS SRCS ${FULMAR_CLIENT_PROTOCOL} DEPS fulmar_protos fulmar_signing)
target_include_directories(fulmar_client_protocol PUBLIC include)
target_compile_definitions(fulmar_client_protocol PRIVATE FULMAR_CLIENT_VERSION="${FULMAR_VERSION}")

fulmar_library(fulmar_client EXCEPTIONS SRCS ${FULMAR_CLIENT_RULES} DEPS fulmar_client_protocol)
add_library(Fulmar::client ALIAS fulmar_client)

fulmar_test(client_test EXCEPTIONS
  SRCS consumer/consumer_test.cc consumer/expiry_test.cc producer/balancers_test.cc producer/producer_test.cc protocol/coding_test.cc protocol/errors_test.cc testing/fake_server.cc
  DEPS fulmar_client fulmar_sim
  LABELS core)
set_tests_properties(client_test PROPERTIES COST 40)  # long tests start first
fulmar_fuzzer(client_decoding_fuzzer EXCEPTIONS SRCS protocol/decoding_fuzzer.cc DEPS fulmar_client_protocol CORPUS protocol/corpus)
