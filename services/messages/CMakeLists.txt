fulmar_library(fulmar_messages
  SRCS call.cc grpc_service.cc http_port.cc json.cc translation.cc
  DEPS fulmar_messages_description fulmar_messages_proto fulmar_broker_state fulmar_console_http fulmar_v2_edge fulmar::simdjson)

fulmar_library(fulmar_messages_description COLD SRCS openapi.cc DEPS fulmar_messages_proto fulmar_common fulmar::json)
