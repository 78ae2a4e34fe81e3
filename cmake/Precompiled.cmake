# fulmar_precompiled(target [TESTS] [HOT] [EXCEPTIONS]): the libraries' headers that nearly every file needs come from one precompiled header. TESTS: Google Test's, too.
# HOT, EXCEPTIONS: the target is compiled with FULMAR_HOT, or with exceptions, and its header must be.
#
# CMake's own precompiled headers differ from folder to folder, so clones could not share the compiler cache. With these, the cache hashes the text:
# gcc finds its header through the include path, where the cache does not look for it, and beside clang's lies a checksum of the text (.sum).
# The preset `tidy` and tests/checks go without, and so find includes that a file has forgotten.
set(FULMAR_HEADERS_libraries
  algorithm array atomic chrono compare deque functional map memory optional set string string_view tuple utility vector
  absl/container/btree_map.h absl/container/btree_set.h absl/container/flat_hash_map.h absl/container/flat_hash_set.h
  absl/functional/any_invocable.h absl/functional/function_ref.h absl/status/statusor.h absl/strings/str_cat.h absl/strings/str_format.h
  absl/strings/str_join.h absl/strings/str_split.h absl/synchronization/mutex.h absl/time/time.h
  google/protobuf/extension_set.h google/protobuf/map_entry.h google/protobuf/map_field_inl.h google/protobuf/message.h google/protobuf/wire_format.h
  grpcpp/generic/generic_stub.h grpcpp/grpcpp.h grpcpp/impl/codegen/proto_utils.h)
if(Protobuf_VERSION VERSION_GREATER_EQUAL 4.22)
  list(TRANSFORM FULMAR_HEADERS_libraries REPLACE "map_field_inl" "map_field")
endif()
set(FULMAR_HEADERS_tests ${FULMAR_HEADERS_libraries} gmock/gmock.h gtest/gtest.h)

# Sets `out` to the macros and options that a library gives its users. A header only serves files that are compiled with the same.
function(fulmar_options_of out library)
  get_property(macros TARGET ${library} PROPERTY INTERFACE_COMPILE_DEFINITIONS)
  get_property(options TARGET ${library} PROPERTY INTERFACE_COMPILE_OPTIONS)
  list(TRANSFORM macros PREPEND -D)
  set(${out} ${macros} ${options} PARENT_SCOPE)
endfunction()

fulmar_options_of(protobuf_options protobuf::libprotobuf)
add_compile_options(${protobuf_options})
if(THREADS_HAVE_PTHREAD_ARG)  # before glibc 2.34
  add_compile_options(-pthread)
endif()

# A header is made in the folder that first asks for it, which may have options of its own.
get_directory_property(FULMAR_ROOT_OPTIONS COMPILE_OPTIONS)

# The target `name` writes `compiled` from `header`, which includes the headers of `kind`. Further arguments go to the compiler.
function(fulmar_precompile name kind header compiled)
  list(TRANSFORM FULMAR_HEADERS_${kind} REPLACE "(.+)" "#include <\\1>\n" OUTPUT_VARIABLE lines)
  list(JOIN lines "" text)
  file(CONFIGURE OUTPUT ${header} CONTENT "${text}" @ONLY)

  string(TOUPPER ${CMAKE_BUILD_TYPE} type)
  separate_arguments(flags UNIX_COMMAND "${CMAKE_CXX_FLAGS} ${CMAKE_CXX_FLAGS_${type}}")
  if(CMAKE_SYSROOT)
    list(APPEND flags --sysroot=${CMAKE_SYSROOT})
  endif()
  set(compile ${CMAKE_CXX_COMPILER} ${flags} ${FULMAR_ROOT_OPTIONS} ${ARGN} ${CMAKE_CXX${CMAKE_CXX_STANDARD}_STANDARD_COMPILE_OPTION} -fPIC -isystem ${CMAKE_BINARY_DIR}/absl_overlay -x c++-header ${header})
  set(checksum "")
  if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
    list(APPEND compile -fpch-instantiate-templates -fmacro-prefix-map=${CMAKE_BINARY_DIR}=.)
    set(checksum COMMAND ${compile} -E -P -dD | sha256sum > ${compiled}.sum)
  endif()
  add_custom_command(OUTPUT ${compiled}
    COMMAND ${compile} -o ${compiled} -MD -MF ${compiled}.d
    ${checksum}
    DEPENDS ${header}
    DEPFILE ${compiled}.d
    COMMENT "Precompiling the headers of ${kind}" VERBATIM COMMAND_EXPAND_LISTS)
  add_custom_target(${name} DEPENDS ${compiled})
endfunction()

function(fulmar_precompiled target)
  if(NOT FULMAR_UNITY)
    return()
  endif()
  cmake_parse_arguments(P "TESTS;HOT;EXCEPTIONS" "" "" ${ARGN})
  set(kind libraries)
  set(options "")
  if(P_TESTS)
    set(kind tests)
    fulmar_options_of(options GTest::gtest)
  endif()
  set(name fulmar_precompiled_${kind})
  set(folder ${CMAKE_BINARY_DIR}/precompiled)
  if(P_HOT AND FULMAR_HOT)
    string(APPEND name _hot)
    string(APPEND folder /hot)
    list(APPEND options ${FULMAR_HOT})
  endif()
  if(P_EXCEPTIONS)
    string(APPEND name _exceptions)
    string(APPEND folder /exceptions)
  else()
    list(APPEND options -fno-exceptions)
  endif()
  set(header ${folder}/fulmar_${kind}.h)

  if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
    set(compiled ${header}.pch)
    set(use "-include-pch ${compiled}")
  else()
    # Where the target's options do not fit the .gch, gcc reads the text.
    set(compiled ${header}.gch)
    set(use "-include fulmar_${kind}.h")
    target_include_directories(${target} SYSTEM PRIVATE ${folder})
  endif()
  if(NOT TARGET ${name})
    fulmar_precompile(${name} ${kind} ${header} ${compiled} ${options})
  endif()
  add_dependencies(${target} ${name})
  target_compile_options(${target} PRIVATE "$<$<COMPILE_LANGUAGE:CXX>:SHELL:-fPIC ${use}>")
endfunction()
