# Programs that use the C++ client as an application would. The parts integration, interop and torture run them.
fulmar_executable(client_agent COLD SRCS agent.cc DEPS Fulmar::client fulmar::json)
fulmar_executable(client_hello COLD SRCS ../../docs/snippets/cpp/hello.cc DEPS Fulmar::client)
fulmar_executable(client_hello_tls COLD SRCS ../../docs/snippets/cpp/hello_tls.cc DEPS Fulmar::client)
fulmar_executable(client_tour COLD SRCS ../../docs/snippets/cpp/tour.cc DEPS Fulmar::client)
# Written against a released version, and never changed.
fulmar_executable(client_of_af129d0 COLD SRCS released/af129d0-client.cc DEPS Fulmar::client)
set_target_properties(client_agent client_hello client_hello_tls client_tour client_of_af129d0 PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin/test)

if(NOT TARGET fulmar_integration_tests)
  add_custom_target(fulmar_integration_tests)
endif()
add_dependencies(fulmar_integration_tests client_agent client_hello client_hello_tls client_tour client_of_af129d0)
