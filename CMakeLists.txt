# Users build the C++ client with the tools of their own project, so it asks for less than the server does below.
cmake_minimum_required(VERSION 3.25...4.4)

file(STRINGS VERSION FULMAR_VERSION LIMIT_COUNT 1)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS VERSION)
project(fulmar VERSION ${FULMAR_VERSION} LANGUAGES C CXX)

# A project that includes this one gets only the client, too.
option(FULMAR_CLIENT_ONLY "Build only the C++ client library (docs/cpp-client.md)" OFF)
if(FULMAR_CLIENT_ONLY OR NOT PROJECT_IS_TOP_LEVEL)
  add_subdirectory(packaging/client)
  return()
endif()

cmake_minimum_required(VERSION 4.4)
list(APPEND CMAKE_MODULE_PATH ${CMAKE_CURRENT_SOURCE_DIR}/cmake)
include(Compiler)
include(Options)
include(Dependencies)
include(TsanAbsl)
include(Precompiled)
include(Fulmar)
include(Protos)
include(Rust)
include(Version)

enable_testing()

# The order is the direction of the includes (tools/check_layers holds the rule). A folder that has no CMakeLists.txt is skipped.
foreach(folder IN ITEMS
    services/common services/common/security services/common/http2 services/common/grpc services/log services/members services/replication services/index services/v2 services/registry services/broker services/classic services/admin
    services/insight services/http1 services/console services/messages services/offset services/gateway services/client services/archive services/tier services/backup services/mirror
    services/fulmar tools/fulmarctl tools/bench packaging tests)
  if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${folder}/CMakeLists.txt)
    add_subdirectory(${folder})
  endif()
endforeach()
