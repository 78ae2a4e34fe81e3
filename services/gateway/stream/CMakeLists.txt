# fulmar.stream.v1 on its way through a registry.
fulmar_library(fulmar_gateway_stream
  SRCS gateway_session.cc leg.cc passed_consume.cc passed_publish.cc passed_streams.cc
  DEPS fulmar_broker_stream fulmar_gateway_edge)
