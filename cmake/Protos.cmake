# C++ code of everything under protos/. Includes: "apache/rocketmq/v2/service.pb.h".
#
#   fulmar_protos   the messages
#   fulmar_messages_proto  those of services/messages, which only fulmarctl needs too
#   fulmar_stubs    the gRPC library's clients and servers, for tools and tests: our servers speak gRPC without them
set(proto_root ${CMAKE_SOURCE_DIR}/protos)
set(proto_gen ${CMAKE_BINARY_DIR}/gen/protos)
file(MAKE_DIRECTORY ${proto_gen})
file(GLOB_RECURSE proto_files RELATIVE ${proto_root} CONFIGURE_DEPENDS ${proto_root}/*.proto)
list(FILTER proto_files EXCLUDE REGEX "^fulmar/messages/")

set(proto_sources "")
set(stub_sources "")
foreach(proto IN LISTS proto_files)
  string(REGEX REPLACE "\\.proto$" "" stem ${proto})
  set(outputs ${proto_gen}/${stem}.pb.cc ${proto_gen}/${stem}.pb.h)
  list(APPEND proto_sources ${outputs})
  set(grpc_arguments "")
  # Only files with a service get gRPC code: an empty one costs seconds to compile.
  file(STRINGS ${proto_root}/${proto} services REGEX "^service ")
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${proto_root}/${proto})
  if(services)
    set(stubs ${proto_gen}/${stem}.grpc.pb.cc ${proto_gen}/${stem}.grpc.pb.h)
    list(APPEND outputs ${stubs})
    list(APPEND stub_sources ${stubs})
    set(grpc_arguments --grpc_out=${proto_gen} --plugin=protoc-gen-grpc=${FULMAR_GRPC_PLUGIN})
  endif()
  add_custom_command(OUTPUT ${outputs}
    COMMAND ${FULMAR_PROTOC} -I ${proto_root} --cpp_out=${proto_gen} ${grpc_arguments} ${proto}
    WORKING_DIRECTORY ${proto_root}
    DEPENDS ${proto_root}/${proto} COMMENT "protoc ${proto}" VERBATIM)
endforeach()

# Generated code has no comments, so the OpenAPI description is made from a second copy of the descriptors.
set(messages fulmar/messages/v1/messages)
set(messages_sources ${proto_gen}/${messages}.pb.cc ${proto_gen}/${messages}.pb.h ${proto_gen}/${messages}.descriptors.inc)
add_custom_command(OUTPUT ${messages_sources}
  COMMAND ${FULMAR_PROTOC} -I ${proto_root} --cpp_out=${proto_gen} --include_source_info --descriptor_set_out=${proto_gen}/messages.descriptors ${messages}.proto
  COMMAND ${CMAKE_COMMAND} -DFROM=${proto_gen}/messages.descriptors -DTO=${proto_gen}/${messages}.descriptors.inc -P ${CMAKE_SOURCE_DIR}/cmake/AsLiteral.cmake
  WORKING_DIRECTORY ${proto_root}
  DEPENDS ${proto_root}/${messages}.proto COMMENT "protoc ${messages}.proto" VERBATIM)
add_library(fulmar_messages_proto STATIC ${messages_sources})
target_link_libraries(fulmar_messages_proto PUBLIC fulmar_protos)

# For tools that read our files without compiling them all.
add_custom_target(fulmar_generated DEPENDS ${proto_sources} ${stub_sources} ${messages_sources})

add_library(fulmar_protos STATIC ${proto_sources})
target_include_directories(fulmar_protos SYSTEM PUBLIC ${proto_gen})
target_link_libraries(fulmar_protos PUBLIC fulmar::grpc)

# In one go: their headers take longer than they do.
list(FILTER stub_sources INCLUDE REGEX "\\.cc$")
list(TRANSFORM stub_sources REPLACE "^${proto_gen}/(.*)$" "#include \"\\1\"\n" OUTPUT_VARIABLE stub_includes)
string(REPLACE ";" "" stub_includes "${stub_includes}")
file(CONFIGURE OUTPUT ${CMAKE_BINARY_DIR}/batches/stubs.cc CONTENT "${stub_includes}" @ONLY)
set_source_files_properties(${CMAKE_BINARY_DIR}/batches/stubs.cc PROPERTIES OBJECT_DEPENDS "${stub_sources}")
add_library(fulmar_stubs STATIC ${CMAKE_BINARY_DIR}/batches/stubs.cc)
target_link_libraries(fulmar_stubs PUBLIC fulmar_protos)

# The calls that count are read and written by hand (services/broker/edge/wire_walk.h), so generated code need not be fast.
foreach(generated IN ITEMS fulmar_protos fulmar_messages_proto fulmar_stubs)
  target_compile_options(${generated} PRIVATE -w -g0 -fno-exceptions $<IF:$<CONFIG:RelWithDebInfo>,-O1,-O0>)
  if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")  # clang refuses a header that was compiled with other options
    fulmar_precompiled(${generated})
  endif()
  set_target_properties(${generated} PROPERTIES CXX_CLANG_TIDY "")
  # Nobody looks for bugs in generated code. The thread sanitizer keeps it: it must see what orders our accesses.
  if(FULMAR_SANITIZE MATCHES "address")
    target_compile_options(${generated} PRIVATE -fno-sanitize=all)
  endif()
endforeach()
target_compile_options(fulmar_stubs PRIVATE $<$<CONFIG:RelWithDebInfo>:-Og>)
