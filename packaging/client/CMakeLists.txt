# The C++ client alone (FULMAR_CLIENT_ONLY), with the gRPC and protobuf of whoever builds it. It changes no setting of a project that includes it.
include(GNUInstallDirs)
include(dependencies.cmake)
fulmar_client_dependencies(find_package REQUIRED)

set(client ${PROJECT_SOURCE_DIR}/services/client)
include(${client}/sources.cmake)
list(TRANSFORM FULMAR_CLIENT_PROTOCOL PREPEND ${client}/)
list(APPEND FULMAR_CLIENT_PROTOCOL ${PROJECT_SOURCE_DIR}/services/common/security/signing.cc)
list(TRANSFORM FULMAR_CLIENT_RULES PREPEND ${client}/)

set(generated "")
foreach(stem IN ITEMS apache/rocketmq/v2/definition apache/rocketmq/v2/service fulmar/ledger/v1/ledger fulmar/stream/v1/stream)
  set(out ${CMAKE_CURRENT_BINARY_DIR}/${stem})
  add_custom_command(OUTPUT ${out}.pb.cc ${out}.pb.h
    COMMAND protobuf::protoc -I${PROJECT_SOURCE_DIR}/protos "-I$<JOIN:$<TARGET_PROPERTY:protobuf::libprotobuf,INTERFACE_INCLUDE_DIRECTORIES>,;-I>"
      --cpp_out=${CMAKE_CURRENT_BINARY_DIR} ${stem}.proto
    DEPENDS ${PROJECT_SOURCE_DIR}/protos/${stem}.proto VERBATIM COMMAND_EXPAND_LISTS)
  list(APPEND generated ${out}.pb.cc)
endforeach()

add_library(fulmar_client STATIC ${FULMAR_CLIENT_PROTOCOL} ${FULMAR_CLIENT_RULES} ${generated})
add_library(Fulmar::client ALIAS fulmar_client)
set_source_files_properties(${FULMAR_CLIENT_PROTOCOL} PROPERTIES UNITY_GROUP protocol)
set_source_files_properties(${FULMAR_CLIENT_RULES} PROPERTIES UNITY_GROUP rules)
set_target_properties(fulmar_client PROPERTIES EXPORT_NAME client POSITION_INDEPENDENT_CODE ON UNITY_BUILD ON UNITY_BUILD_MODE GROUP)
target_compile_features(fulmar_client PUBLIC cxx_std_20)
target_compile_definitions(fulmar_client PRIVATE FULMAR_CLIENT_VERSION="${FULMAR_VERSION}")
# Without NDEBUG, the headers of newer Abseils call a function that only their debug builds have.
get_target_property(installed gRPC::grpc++ IMPORTED_CONFIGURATIONS)
if(installed AND NOT "DEBUG" IN_LIST installed)
  target_compile_definitions(fulmar_client PRIVATE NDEBUG)
endif()
# The warnings of an including project are not meant for this code.
target_compile_options(fulmar_client PRIVATE $<$<CXX_COMPILER_ID:GNU>:-fno-semantic-interposition> $<$<NOT:$<BOOL:${PROJECT_IS_TOP_LEVEL}>>:-w>)
target_include_directories(fulmar_client
  PUBLIC $<BUILD_INTERFACE:${client}/include> $<INSTALL_INTERFACE:${CMAKE_INSTALL_INCLUDEDIR}>
  PRIVATE ${PROJECT_SOURCE_DIR} ${CMAKE_CURRENT_BINARY_DIR})
target_link_libraries(fulmar_client PRIVATE gRPC::grpc++ protobuf::libprotobuf OpenSSL::Crypto ZLIB::ZLIB Threads::Threads)

if(PROJECT_IS_TOP_LEVEL)
  include(install.cmake)
endif()
