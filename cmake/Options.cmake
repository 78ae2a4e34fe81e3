# What a build can choose. The presets in CMakePresets.json set these; nothing else should need to.

option(FULMAR_WERROR "Treat warnings as errors" OFF)
option(FULMAR_STATIC_DEPS "Link gRPC, protobuf, Abseil and RocksDB statically" ON)
option(FULMAR_JEMALLOC "Link executables against jemalloc" OFF)
option(FULMAR_OPTIMISE_ALL "Optimise the COLD libraries, too (cmake/Fulmar.cmake)" OFF)
option(FULMAR_FUZZ "Build the libFuzzer targets (needs clang)" OFF)
set(FULMAR_PROFILE "" CACHE STRING "`generate` a profile, or `use` it with link-time optimisation (tools/build-profiled)")
set(FULMAR_SANITIZE "" CACHE STRING "Sanitizers for -fsanitize=, for example address,undefined")

# Most of a compiler's time goes into headers and the templates in them: files of one target are compiled together, some at a time.
option(FULMAR_UNITY "Compile the files of a target in batches (fulmar_batches)" ON)

set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)  # there are none, and the scan would read every file twice
set(CMAKE_POSITION_INDEPENDENT_CODE ON)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin)

if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE RelWithDebInfo CACHE STRING "Build type" FORCE)
endif()

# -g1: line tables for stack traces; full debug information triples the size of what the compiler writes.
set(CMAKE_CXX_FLAGS_RELWITHDEBINFO "-O2 -g1 -DNDEBUG" CACHE STRING "" FORCE)
# With sanitizers -O0: what they add costs a compiler twice as much at -O1. What tests spend their time in is worth it (FULMAR_HOT).
set(debug_level -O1)
set(FULMAR_HOT)
if(FULMAR_SANITIZE)
  set(debug_level -O0)
  set(FULMAR_HOT -O1 -finline-functions)
endif()
set(CMAKE_CXX_FLAGS_DEBUG "${debug_level} -g1" CACHE STRING "" FORCE)
set(CMAKE_C_FLAGS_RELWITHDEBINFO "-O2 -g1" CACHE STRING "" FORCE)
set(CMAKE_C_FLAGS_DEBUG "${debug_level} -g1" CACHE STRING "" FORCE)

find_program(FULMAR_MOLD mold)
if(FULMAR_MOLD AND CMAKE_CROSSCOMPILING)  # a cross compiler does not find it by its name
  add_link_options(-B/usr/libexec/mold)
elseif(FULMAR_MOLD)
  add_link_options(-fuse-ld=mold)
  # By default, gcc links these two libraries through scripts that the mold of Debian 13 cannot read.
  if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
    add_link_options(-fno-link-libatomic -shared-libgcc)
  endif()
endif()

# base_dir and hash_dir let build directories (and clones) share cache entries.
find_program(FULMAR_CCACHE ccache)
if(FULMAR_CCACHE AND NOT CMAKE_CXX_COMPILER_LAUNCHER)
  set(launcher env CCACHE_BASEDIR=${CMAKE_SOURCE_DIR} CCACHE_NOHASHDIR=true)
  if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang")  # see Precompiled.cmake
    list(APPEND launcher CCACHE_PCH_EXTSUM=true CCACHE_SLOPPINESS=pch_defines,time_macros)
  endif()
  list(APPEND launcher ${FULMAR_CCACHE})
  set(CMAKE_C_COMPILER_LAUNCHER ${launcher})
  set(CMAKE_CXX_COMPILER_LAUNCHER ${launcher})
endif()

# gcc spends a seventh of its time on collecting garbage and on page faults. This costs up to 1 GB more for each job.
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  add_compile_options(--param=ggc-min-heapsize=1000000)
endif()
list(PREPEND CMAKE_CXX_COMPILER_LAUNCHER env GLIBC_TUNABLES=glibc.malloc.hugetlb=1)

# From version 18 on, clang names some templates otherwise than gcc, which has built the system's libraries. Abseil's Cord(std::string&&) is one.
if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
  add_compile_options(-fclang-abi-compat=17)
endif()

# Debian's Abseil includes <ciso646>, which makes newer standard libraries print a #warning.
add_compile_options(-Wno-cpp)

# On arm64, `char` would be unsigned. All tests run with a signed one, as on x86-64.
if(NOT CMAKE_SYSTEM_PROCESSOR STREQUAL "x86_64")
  add_compile_options(-fsigned-char)
endif()

# With -fPIC alone, gcc inlines no function that a shared library could replace, which is every one that is not inline or local.
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND NOT FULMAR_SANITIZE)
  add_compile_options(-fno-semantic-interposition)
  # Otherwise it clears every struct above 80 bytes with `rep stos`, which is slow to start.
  if(CMAKE_SYSTEM_PROCESSOR STREQUAL "x86_64")
    add_compile_options(-mstringop-strategy=libcall)
  endif()
endif()

# Only the libraries that carry messages are profiled, so only they are compiled twice.
# Threads share the counters without locks, so the counts need a correction. Code that the training did not reach stays fast, not small.
set(FULMAR_PROFILED_LIBRARIES "^fulmar_(broker.*|common|gateway.*|grpc_server|http2|index|log|offset|replication.*|v2.*)$")
set(FULMAR_PROFILE_OPTIONS "")
if(FULMAR_PROFILE STREQUAL "generate")
  set(FULMAR_PROFILE_OPTIONS -fprofile-generate -g0)
elseif(FULMAR_PROFILE STREQUAL "use")
  set(FULMAR_PROFILE_OPTIONS -fprofile-use -fprofile-correction -fprofile-partial-training -Wno-missing-profile -flto=auto)
endif()
add_link_options(${FULMAR_PROFILE_OPTIONS})

if(FULMAR_SANITIZE)
  add_compile_options(-fsanitize=${FULMAR_SANITIZE} -fno-sanitize-recover=all -fno-omit-frame-pointer)
  add_link_options(-fsanitize=${FULMAR_SANITIZE})
endif()

# Warnings of our own code; attached by the functions of Fulmar.cmake, so generated code goes without. g++ is the judge of warnings;
# clang, whose opinions differ, is the judge of thread safety only.
set(FULMAR_WARNINGS -Wall -Wextra -Wno-missing-field-initializers -Wno-unused-parameter)
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  # gcc reports overlapping copies inside std::string that cannot happen (gcc bug 105651).
  list(APPEND FULMAR_WARNINGS -Wno-restrict)
  if(FULMAR_WERROR)
    list(APPEND FULMAR_WARNINGS -Werror)
  endif()
  # Newer systems deprecate functions whose successors Debian 12 lacks, such as Abseil's HexStringToBytes.
  list(APPEND FULMAR_WARNINGS -Wno-deprecated-declarations)
else()
  list(APPEND FULMAR_WARNINGS -Wthread-safety -Werror=thread-safety)
endif()
