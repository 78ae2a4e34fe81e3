# fulmar_precompiled(target): gcc gets the libraries' headers that nearly every file needs from one precompiled header.
#
# CMake's own precompiled headers differ from folder to folder, so clones could not share the compiler cache. This one is found through the
# include path, where the cache does not look for it: the cache hashes the text, and only the compiler takes the .gch. The build with clang goes
# without, and so finds includes that a file has forgotten.
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND FULMAR_UNITY)
  set(FULMAR_PRECOMPILED ${CMAKE_BINARY_DIR}/precompiled)
  set(headers
    algorithm array atomic chrono compare deque functional map memory optional set string string_view tuple utility vector
    absl/container/btree_map.h absl/container/btree_set.h absl/container/flat_hash_map.h absl/container/flat_hash_set.h
    absl/functional/any_invocable.h absl/functional/function_ref.h absl/status/statusor.h absl/strings/str_cat.h absl/strings/str_format.h
    absl/strings/str_join.h absl/strings/str_split.h absl/synchronization/mutex.h absl/time/time.h
    google/protobuf/extension_set.h google/protobuf/map_entry.h google/protobuf/map_field_inl.h google/protobuf/message.h google/protobuf/wire_format.h
    grpcpp/generic/generic_stub.h grpcpp/grpcpp.h grpcpp/impl/codegen/proto_utils.h)
  list(TRANSFORM headers REPLACE "(.+)" "#include <\\1>\n")
  list(JOIN headers "" text)
  file(CONFIGURE OUTPUT ${FULMAR_PRECOMPILED}/fulmar_libraries.h CONTENT "${text}" @ONLY)

  string(TOUPPER ${CMAKE_BUILD_TYPE} type)
  separate_arguments(flags UNIX_COMMAND "${CMAKE_CXX_FLAGS} ${CMAKE_CXX_FLAGS_${type}}")
  get_directory_property(options COMPILE_OPTIONS)
  add_custom_command(OUTPUT ${FULMAR_PRECOMPILED}/fulmar_libraries.h.gch
    COMMAND ${CMAKE_CXX_COMPILER} ${flags} ${options} -std=c++20 -fPIC -isystem ${CMAKE_BINARY_DIR}/absl_overlay -x c++-header
      ${FULMAR_PRECOMPILED}/fulmar_libraries.h -o ${FULMAR_PRECOMPILED}/fulmar_libraries.h.gch -MD -MF ${FULMAR_PRECOMPILED}/depends
    DEPENDS ${FULMAR_PRECOMPILED}/fulmar_libraries.h
    DEPFILE ${FULMAR_PRECOMPILED}/depends
    COMMENT "Precompiling the libraries' headers" VERBATIM)
  add_custom_target(fulmar_precompiled DEPENDS ${FULMAR_PRECOMPILED}/fulmar_libraries.h.gch)
endif()

# Where the target's options do not fit the .gch, gcc reads the text.
function(fulmar_precompiled target)
  if(TARGET fulmar_precompiled)
    add_dependencies(${target} fulmar_precompiled)
    target_include_directories(${target} SYSTEM PRIVATE ${FULMAR_PRECOMPILED})
    target_compile_options(${target} PRIVATE "$<$<COMPILE_LANGUAGE:CXX>:SHELL:-fPIC -include fulmar_libraries.h>")
  endif()
endfunction()
