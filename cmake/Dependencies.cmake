# Every library from outside, as one target fulmar::<name> each. Why each of them is here: docs/dependencies.md.
# They are found through their CMake packages, or through pkg-config where they have none. tools/install-deps installs them.

find_package(Threads REQUIRED)
find_package(PkgConfig REQUIRED)

find_package(absl CONFIG REQUIRED)
if(FULMAR_SANITIZE MATCHES "address" AND absl_VERSION VERSION_GREATER_EQUAL 20230125)  # the header in that folder says why
  add_compile_options(-isystem${CMAKE_CURRENT_LIST_DIR}/absl_without_asan)
endif()
find_package(Protobuf CONFIG QUIET)  # newer versions need it, and Debian lacks it
if(NOT Protobuf_FOUND)
  find_package(Protobuf MODULE REQUIRED)
endif()
foreach(package IN ITEMS OpenSSL ZLIB CURL)
  find_package(${package} MODULE REQUIRED)
endforeach()
foreach(package IN ITEMS gRPC RocksDB zstd yaml-cpp hwy prometheus-cpp spdlog pugixml nlohmann_json simdjson CLI11 GTest benchmark)
  find_package(${package} CONFIG REQUIRED NO_SYSTEM_ENVIRONMENT_PATH)  # A Python in PATH may have a zstd of its own.
endforeach()
foreach(package IN ITEMS libnghttp2 liblz4 libisal libsodium libpq)
  pkg_check_modules(${package} REQUIRED QUIET IMPORTED_TARGET ${package})
endforeach()
find_program(FULMAR_PROTOC protoc REQUIRED)
find_program(FULMAR_GRPC_PLUGIN grpc_cpp_plugin REQUIRED)

# A program must not have one library twice, so archives are only used where gRPC has one. Debian's has, conda-forge's has not.
# They refer to each other in circles, which mold resolves in any order, and GNU ld does not.
get_target_property(grpc_library gRPC::grpc++ LOCATION)
cmake_path(GET grpc_library PARENT_PATH FULMAR_ARCHIVE_FOLDER)
if(NOT EXISTS ${FULMAR_ARCHIVE_FOLDER}/libgrpc++.a OR NOT FULMAR_MOLD)
  set(FULMAR_STATIC_DEPS OFF)
endif()

# fulmar::<name> from the TARGETS of a package. With FULMAR_STATIC_DEPS, the ARCHIVES and what they need (DEPS) are linked in their place:
# Debian ships archives, but its packages describe only the shared libraries.
function(fulmar_imported name)
  cmake_parse_arguments(A "" "" "TARGETS;ARCHIVES;DEPS" ${ARGN})
  set(own fulmar_dep_${name})
  add_library(${own} INTERFACE)
  add_library(fulmar::${name} ALIAS ${own})
  if(NOT A_ARCHIVES OR NOT FULMAR_STATIC_DEPS)
    target_link_libraries(${own} INTERFACE ${A_TARGETS} ${A_DEPS})
    return()
  endif()
  foreach(target IN LISTS A_TARGETS)
    target_include_directories(${own} SYSTEM INTERFACE $<TARGET_PROPERTY:${target},INTERFACE_INCLUDE_DIRECTORIES>)
    target_compile_definitions(${own} INTERFACE $<TARGET_PROPERTY:${target},INTERFACE_COMPILE_DEFINITIONS>)
  endforeach()
  foreach(archive IN LISTS A_ARCHIVES)
    find_library(FULMAR_ARCHIVE_${archive} NAMES lib${archive}.a HINTS ${FULMAR_ARCHIVE_FOLDER} REQUIRED)
    mark_as_advanced(FULMAR_ARCHIVE_${archive})
    list(APPEND found ${FULMAR_ARCHIVE_${archive}})
  endforeach()
  target_link_libraries(${own} INTERFACE ${found} ${A_DEPS})
endfunction()

# All archives of Abseil; the linker takes what is used. The flag libraries would register flags of their own.
file(GLOB absl_archives RELATIVE ${FULMAR_ARCHIVE_FOLDER} ${FULMAR_ARCHIVE_FOLDER}/libabsl_*.a)
list(FILTER absl_archives EXCLUDE REGEX "flags|test_util|mock")
list(TRANSFORM absl_archives REPLACE "^lib(.*)\\.a$" "\\1")
fulmar_imported(absl
  TARGETS absl::btree absl::cord absl::flat_hash_map absl::flat_hash_set absl::hash absl::inlined_vector absl::node_hash_set absl::random_random
    absl::statusor absl::str_format absl::strings absl::synchronization absl::time
  ARCHIVES ${absl_archives}
  DEPS Threads::Threads -Wl,--as-needed)
include(AbslStringView)

fulmar_imported(protobuf TARGETS protobuf::libprotobuf ARCHIVES protobuf z DEPS Threads::Threads)
fulmar_imported(openssl TARGETS OpenSSL::SSL OpenSSL::Crypto)
fulmar_imported(nghttp2 TARGETS PkgConfig::libnghttp2 ARCHIVES nghttp2)
fulmar_imported(grpc TARGETS gRPC::grpc++ ZLIB::ZLIB ARCHIVES grpc++ grpc gpr upb address_sorting re2 cares z
  DEPS fulmar::protobuf fulmar::openssl fulmar::absl dl rt)

# LZ4 either contains xxHash or needs its library, as on Debian 13.
fulmar_imported(rocksdb TARGETS RocksDB::rocksdb-shared ARCHIVES rocksdb snappy ${liblz4_STATIC_LIBRARIES} zstd bz2 z DEPS Threads::Threads dl)
fulmar_imported(lz4 TARGETS PkgConfig::liblz4 ARCHIVES ${liblz4_STATIC_LIBRARIES})
fulmar_imported(zstd TARGETS zstd::libzstd_shared ARCHIVES zstd)
if(TARGET yaml-cpp::yaml-cpp)  # since version 0.8
  fulmar_imported(yaml TARGETS yaml-cpp::yaml-cpp ARCHIVES yaml-cpp)
else()
  fulmar_imported(yaml TARGETS yaml-cpp ARCHIVES yaml-cpp)
endif()
fulmar_imported(isal TARGETS PkgConfig::libisal)
fulmar_imported(hwy TARGETS hwy::hwy)
fulmar_imported(sodium TARGETS PkgConfig::libsodium)
fulmar_imported(prometheus TARGETS prometheus-cpp::core)
fulmar_imported(spdlog TARGETS spdlog::spdlog)
fulmar_imported(curl TARGETS CURL::libcurl)
fulmar_imported(pugixml TARGETS pugixml::pugixml ARCHIVES pugixml)
fulmar_imported(pq TARGETS PkgConfig::libpq)
fulmar_imported(json TARGETS nlohmann_json::nlohmann_json)
fulmar_imported(simdjson TARGETS simdjson::simdjson)
fulmar_imported(cli11 TARGETS CLI11::CLI11)

pkg_check_modules(cpp-httplib QUIET IMPORTED_TARGET cpp-httplib)  # Debian builds it without CMake
if(cpp-httplib_FOUND)
  fulmar_imported(httplib TARGETS PkgConfig::cpp-httplib)
else()
  find_package(httplib CONFIG REQUIRED)
  fulmar_imported(httplib TARGETS httplib::httplib DEPS anl)  # its package forgets that glibc before 2.34 needs this
endif()
if(FULMAR_JEMALLOC)
  pkg_check_modules(jemalloc REQUIRED QUIET IMPORTED_TARGET jemalloc)
  fulmar_imported(jemalloc TARGETS PkgConfig::jemalloc)
endif()
