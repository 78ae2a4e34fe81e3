# The toolchain of the preset `arm64`, which compiles on an x86-64 machine. `tools/install-deps arm64` installs what it names.
cmake_path(SET arm64_tools NORMALIZE ${CMAKE_CURRENT_LIST_DIR}/../build/tools/arm64)
if(NOT EXISTS ${arm64_tools}/installed)
  message(FATAL_ERROR "The libraries for arm64 were not found. Run tools/install-deps arm64.")
endif()

set(CMAKE_SYSTEM_NAME Linux)
set(CMAKE_SYSTEM_PROCESSOR aarch64)
set(CMAKE_C_COMPILER ${arm64_tools}/gcc/bin/aarch64-conda-linux-gnu-cc)
set(CMAKE_CXX_COMPILER ${arm64_tools}/gcc/bin/aarch64-conda-linux-gnu-c++)
set(FULMAR_OLDEST_GCC 15)  # tools/install-arm64 says why.
set(CMAKE_SYSROOT ${arm64_tools}/root)
set(CMAKE_CROSSCOMPILING_EMULATOR qemu-aarch64 -L ${CMAKE_SYSROOT})

# This compiler does not know that Debian has a folder for each kind of machine.
set(CMAKE_LIBRARY_ARCHITECTURE aarch64-linux-gnu)
set(CMAKE_C_FLAGS_INIT "-B${CMAKE_SYSROOT}/usr/lib/aarch64-linux-gnu -idirafter ${CMAKE_SYSROOT}/usr/include/aarch64-linux-gnu")
set(CMAKE_CXX_FLAGS_INIT ${CMAKE_C_FLAGS_INIT})

# Programs come from this machine, and everything else from the root.
set(CMAKE_FIND_ROOT_PATH_MODE_PROGRAM NEVER)
set(CMAKE_FIND_ROOT_PATH_MODE_LIBRARY ONLY)
set(CMAKE_FIND_ROOT_PATH_MODE_INCLUDE ONLY)
set(CMAKE_FIND_ROOT_PATH_MODE_PACKAGE ONLY)
set(ENV{PKG_CONFIG_SYSROOT_DIR} ${CMAKE_SYSROOT})
set(ENV{PKG_CONFIG_LIBDIR} ${CMAKE_SYSROOT}/usr/lib/aarch64-linux-gnu/pkgconfig:${CMAKE_SYSROOT}/usr/lib/pkgconfig:${CMAKE_SYSROOT}/usr/share/pkgconfig)

set(FULMAR_CARGO ${arm64_tools}/rust/bin/cargo CACHE FILEPATH "")
set(FULMAR_RUSTC ${arm64_tools}/rust/bin/rustc CACHE FILEPATH "")
set(FULMAR_CARGO_TARGET_DIR ${CMAKE_BINARY_DIR}/cargo CACHE PATH "")
set(FULMAR_RUST_TARGET aarch64-unknown-linux-gnu)
