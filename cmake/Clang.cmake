# The toolchain of the presets that need clang. tests/checks finds the matching clang-tidy by the compiler's name.
find_program(CMAKE_C_COMPILER clang-22)
find_program(CMAKE_CXX_COMPILER clang++-22)
if(NOT CMAKE_CXX_COMPILER)
  message(FATAL_ERROR "clang 22 was not found. Run tools/install-deps fuzz.")
endif()
