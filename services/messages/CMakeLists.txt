fulmar_library(fulmar_messages
  SRCS call.cc grpc_service.cc http_port.cc json_writer.cc translation.cc
  DEPS fulmar_messages_description fulmar_messages_input fulmar_broker_state fulmar_http1 fulmar_v2_edge)

# fulmarctl uses this part, too.
fulmar_library(fulmar_messages_input SRCS json_reader.cc own_id.cc DEPS fulmar_messages_proto fulmar_common fulmar::simdjson)
fulmar_fuzzer(messages_json_fuzzer SRCS json_fuzzer.cc DEPS fulmar_messages_input CORPUS corpus)

fulmar_library(fulmar_messages_description COLD SRCS openapi.cc DEPS fulmar_messages_proto fulmar_common fulmar::json)
