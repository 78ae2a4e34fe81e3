# find_package(Fulmar) defines the target Fulmar::client.
include(CMakeFindDependencyMacro)
include(${CMAKE_CURRENT_LIST_DIR}/dependencies.cmake)
fulmar_client_dependencies(find_dependency)
include(${CMAKE_CURRENT_LIST_DIR}/FulmarTargets.cmake)
