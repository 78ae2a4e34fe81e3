# The checks of tests/checks/run are also reachable through ctest; folders below add what they build. See README.md.
add_test(NAME checks COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/checks/run)
set_tests_properties(checks PROPERTIES LABELS checks TIMEOUT 60)

file(GLOB folders CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*/CMakeLists.txt)
foreach(folder IN LISTS folders)
  get_filename_component(folder ${folder} DIRECTORY)
  add_subdirectory(${folder})
endforeach()

# tests/explore finds the seeded cases of Google Test programs by itself. Other tests say so by this label.
add_test(NAME applications_model
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/integration/run --bin ${CMAKE_RUNTIME_OUTPUT_DIRECTORY} --only "applications and their operator")
add_test(NAME year_of_ordinary_life
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/interop/run --bin ${CMAKE_RUNTIME_OUTPUT_DIRECTORY} --mode year --long)
set_tests_properties(applications_model year_of_ordinary_life PROPERTIES LABELS seeded)
