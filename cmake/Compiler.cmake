# Stops at a GCC that is too old. The presets with clang name their version themselves (Clang.cmake).
if(NOT DEFINED FULMAR_OLDEST_GCC)  # Arm64.cmake makes an exception.
  set(FULMAR_OLDEST_GCC 16)
endif()
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND CMAKE_CXX_COMPILER_VERSION VERSION_LESS FULMAR_OLDEST_GCC)
  message(FATAL_ERROR "Fulmar needs GCC ${FULMAR_OLDEST_GCC}, but ${CMAKE_CXX_COMPILER} is ${CMAKE_CXX_COMPILER_VERSION}. "
                      "Run `tools/install-deps build` and `source tools/environment`, and delete ${CMAKE_BINARY_DIR}, which remembers the compiler.")
endif()
