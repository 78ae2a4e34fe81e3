# The load of the torture test and what loses power for it; `run` finds both in bin/.
fulmar_executable(fulmar-torture
  SRCS consumer.cc history.cc main.cc producer.cc space.cc stream_consumer.cc stream_producer.cc wire.cc
  DEPS fulmar_stubs fulmar::grpc fulmar::json)

add_library(fulmar_powerloss SHARED powerloss.cc)
fulmar_setup_target(fulmar_powerloss)
target_link_libraries(fulmar_powerloss PRIVATE Threads::Threads dl)
set_target_properties(fulmar_powerloss PROPERTIES LIBRARY_OUTPUT_DIRECTORY ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
