# What needs raw gRPC: it starts the servers it judges by itself. tests/integration/run runs it together with the parts in Python.
fulmar_test(integration_test LABELS integration
  SRCS client.cc crowds_test.cc limits_test.cc long_poll_test.cc malformed_test.cc quotas_test.cc receipts_test.cc receive_rules_test.cc
       round_trip_test.cc security_test.cc send_rules_test.cc server_process.cc settings_test.cc transactions_test.cc transport_test.cc unserved_test.cc ../../services/fulmar/process/rpc_rights.cc
  DEPS fulmar_stubs fulmar_security fulmar::grpc fulmar::json)

# Servers preload these, to get failing or slow syncs, a crash or a full disk at a chosen write, or a wrong clock.
foreach(name failing_sync failing_writes shifted_clock)
  add_library(fulmar_${name} SHARED ${name}.cc)
  fulmar_setup_target(fulmar_${name})
  target_link_libraries(fulmar_${name} PRIVATE dl)
  set_target_properties(fulmar_${name} PROPERTIES LIBRARY_OUTPUT_DIRECTORY ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
  add_dependencies(fulmar_integration_tests fulmar_${name})
endforeach()

# What the processes of the last release say to each other, against what is said today.
set(released ${CMAKE_CURRENT_SOURCE_DIR}/released/98815aa)
set(released_descriptors ${CMAKE_CURRENT_BINARY_DIR}/98815aa.descriptors)
file(GLOB_RECURSE released_protos RELATIVE ${released} ${released}/*.proto)
list(TRANSFORM released_protos PREPEND ${released}/ OUTPUT_VARIABLE released_files)
add_custom_command(OUTPUT ${released_descriptors}
  COMMAND ${FULMAR_PROTOC} -I ${released} -I ${CMAKE_SOURCE_DIR}/protos --include_imports --descriptor_set_out=${released_descriptors} ${released_protos}
  DEPENDS ${released_files} VERBATIM)
add_custom_target(released_descriptors DEPENDS ${released_descriptors})
fulmar_test(released_wire_test SRCS released_wire_test.cc DEPS fulmar_protos fulmar_sim)
target_compile_definitions(released_wire_test PRIVATE RELEASED_DESCRIPTORS="${released_descriptors}")
add_dependencies(released_wire_test released_descriptors)
