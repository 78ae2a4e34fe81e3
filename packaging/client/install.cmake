# What `cmake --install` installs of the client, and the Debian package libfulmar-dev that `cpack` makes of it.
include(CMakePackageConfigHelpers)
include(../Debian.cmake)

set(here ${CMAKE_CURRENT_BINARY_DIR})
write_basic_package_version_file(${here}/FulmarConfigVersion.cmake COMPATIBILITY AnyNewerVersion)
file(RELATIVE_PATH include_from_lib ${CMAKE_INSTALL_FULL_LIBDIR} ${CMAKE_INSTALL_FULL_INCLUDEDIR})
configure_file(fulmar-client.pc.in fulmar-client.pc @ONLY)

install(TARGETS fulmar_client EXPORT FulmarTargets)
install(DIRECTORY ${client}/include/ TYPE INCLUDE)
install(EXPORT FulmarTargets NAMESPACE Fulmar:: DESTINATION ${CMAKE_INSTALL_LIBDIR}/cmake/Fulmar)
install(FILES FulmarConfig.cmake dependencies.cmake ${here}/FulmarConfigVersion.cmake DESTINATION ${CMAKE_INSTALL_LIBDIR}/cmake/Fulmar)
install(FILES ${here}/fulmar-client.pc DESTINATION ${CMAKE_INSTALL_LIBDIR}/pkgconfig)

set(documents ${CMAKE_INSTALL_DATAROOTDIR}/doc/libfulmar-dev)
install(FILES ../debian/copyright ${PROJECT_SOURCE_DIR}/docs/cpp-client.md DESTINATION ${documents})
install(DIRECTORY ${PROJECT_SOURCE_DIR}/docs/snippets/cpp/ DESTINATION ${documents}/examples)
string(TIMESTAMP date "%a, %d %b %Y %H:%M:%S +0000" UTC)
file(WRITE ${here}/changelog.Debian
  "fulmar (${FULMAR_VERSION}-${FULMAR_PACKAGE_RELEASE}) stable; urgency=medium\n\n  * Fulmar ${FULMAR_VERSION}.\n\n -- ${FULMAR_PACKAGE_CONTACT}  ${date}\n")
execute_process(COMMAND gzip -9nf ${here}/changelog.Debian)
install(FILES ${here}/changelog.Debian.gz DESTINATION ${documents} OPTIONAL)

set(CPACK_PACKAGE_NAME libfulmar-dev)
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "C++ client of the message broker Fulmar")
set(CPACK_PACKAGE_DESCRIPTION
"Producers and consumers with automatic batches, retries and balancing.
.
This package has the static library, its headers and its manual.")
set(CPACK_DEBIAN_PACKAGE_SOURCE fulmar)
set(CPACK_DEBIAN_PACKAGE_SECTION libdevel)
# Debian's CMake files for gRPC fail without its compiler plugins, and its pkg-config files without the last three.
set(CPACK_DEBIAN_PACKAGE_DEPENDS
  "libgrpc++-dev, libprotobuf-dev, libssl-dev, zlib1g-dev, protobuf-compiler-grpc, libabsl-dev, libc-ares-dev, libre2-dev")
include(CPack)
