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

fulmar_library(fulmar_console COLD
  SRCS bridge.cc console.cc page.cc token_relay.cc
  DEPS fulmar_http1 fulmar_console_page fulmar_grpc_server fulmar_https_get fulmar::json)
