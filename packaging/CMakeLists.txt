# What an installation consists of (`cmake --install`), and the Debian package that is made of it (`cpack`). tools/package does all of it.
#
# Completion, manual pages and the configuration file come from the programs themselves, so they say what these can do.

include(Debian.cmake)

set(FULMAR_PACKAGE_SERVER "$<TARGET_FILE:fulmar>" CACHE STRING "The server to install; tools/package takes that of tools/build-profiled")
set(out ${CMAKE_CURRENT_BINARY_DIR}/files)
add_custom_target(fulmar_package_files
  COMMAND ${CMAKE_COMMAND} -E env
    FULMAR=${FULMAR_PACKAGE_SERVER} FULMARCTL=$<TARGET_FILE:fulmarctl> FULMAR_BENCH=$<TARGET_FILE:fulmar-bench>
    VERSION=${FULMAR_VERSION}-${FULMAR_PACKAGE_RELEASE} "CONTACT=${FULMAR_PACKAGE_CONTACT}"
    ${CMAKE_CURRENT_SOURCE_DIR}/make-files ${out}
  DEPENDS ${FULMAR_PACKAGE_SERVER} fulmarctl fulmar-bench
  VERBATIM)

install(PROGRAMS ${out}/bin/fulmar ${out}/bin/fulmarctl ${out}/bin/fulmar-bench DESTINATION bin)
install(DIRECTORY ${out}/lib/ DESTINATION lib/fulmar)
install(DIRECTORY ${out}/man1/ DESTINATION share/man/man1)
install(FILES ${out}/completion/fulmarctl DESTINATION share/bash-completion/completions)
install(FILES ${out}/completion/_fulmarctl DESTINATION share/zsh/vendor-completions)
install(FILES ${out}/completion/fulmarctl.fish DESTINATION share/fish/vendor_completions.d)
install(FILES ${out}/fulmar.yaml DESTINATION share/fulmar)
install(FILES ${out}/changelog.gz ${out}/changelog.Debian.gz ${out}/copyright-of-libraries.gz debian/copyright debian/README.Debian DESTINATION share/doc/fulmar)
install(FILES debian/lintian-overrides DESTINATION share/lintian/overrides RENAME fulmar)
install(FILES fulmar.service fulmar@.service DESTINATION lib/systemd/system)

set(CPACK_PACKAGE_NAME fulmar)
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "message broker for RocketMQ 5 clients")
set(CPACK_PACKAGE_DESCRIPTION
"Fulmar stores messages and delivers them to the official RocketMQ 5 clients.
By default, it never loses a message that it has acknowledged. It runs as one
process, or as a cluster whose replicas take over from each other.
.
This package has the server, the command line fulmarctl and a load generator.")
set(CPACK_DEBIAN_PACKAGE_SECTION net)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
if(CMAKE_CROSSCOMPILING)  # Arm64.cmake
  set(CPACK_DEBIAN_PACKAGE_ARCHITECTURE arm64)
  set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS_PRIVATE_DIRS ${CMAKE_SYSROOT}/lib/aarch64-linux-gnu ${CMAKE_SYSROOT}/usr/lib/aarch64-linux-gnu ${CMAKE_SYSROOT}/lib)
endif()
set(CPACK_DEBIAN_PACKAGE_DEPENDS adduser)
set(CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA
  "${CMAKE_CURRENT_SOURCE_DIR}/debian/postinst;${CMAKE_CURRENT_SOURCE_DIR}/debian/prerm;${CMAKE_CURRENT_SOURCE_DIR}/debian/postrm")
include(CPack)
