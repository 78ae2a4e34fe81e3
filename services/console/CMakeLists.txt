find_path(FULMAR_BEAST_INCLUDE boost/beast/http/parser.hpp REQUIRED)

# CMake never runs npm: it embeds what tools/build-console has made. Without that, the server says how to get the page, and its HTTP API works.
# The page is a library of its own, so that a change of it costs one small file and a link.
set(page ${CMAKE_SOURCE_DIR}/build/console/page)
file(GLOB page_files CONFIGURE_DEPENDS ${page}/*)
add_library(fulmar_console_page STATIC page_files.cc)
target_include_directories(fulmar_console_page PUBLIC ${CMAKE_SOURCE_DIR})
if(page_files)
  target_compile_definitions(fulmar_console_page PRIVATE FULMAR_PAGE_DIR="${page}")
  set_source_files_properties(page_files.cc PROPERTIES OBJECT_DEPENDS "${page_files}")
endif()
set_target_properties(fulmar_console_page PROPERTIES CXX_COMPILER_LAUNCHER "")  # a cache would not notice that the files have changed

# The port for messages (services/messages) uses this part, too.
fulmar_library(fulmar_console_http EXCEPTIONS
  SRCS admission.cc guards.cc http_message.cc http_server.cc logins.cc request_reader.cc
  DEPS fulmar_http2 fulmar_security fulmar::json)
target_include_directories(fulmar_console_http SYSTEM PRIVATE ${FULMAR_BEAST_INCLUDE})

fulmar_library(fulmar_console COLD
  SRCS bridge.cc console.cc page.cc token_relay.cc
  DEPS fulmar_console_http fulmar_console_page fulmar_grpc_server fulmar_https_get fulmar::json)

fulmar_fuzzer(console_request_fuzzer SRCS request_fuzzer.cc DEPS fulmar_console_http CORPUS corpus)
