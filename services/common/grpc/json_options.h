#ifndef FULMAR_COMMON_GRPC_JSON_OPTIONS_H_
#define FULMAR_COMMON_GRPC_JSON_OPTIONS_H_

#include <google/protobuf/stubs/common.h>
#include <google/protobuf/util/json_util.h>

namespace fulmar::common {

// Also prints fields that have their default value: a lag of 0 is an answer too.
inline google::protobuf::util::JsonPrintOptions JsonWithAllFields() {
  google::protobuf::util::JsonPrintOptions options;
#if GOOGLE_PROTOBUF_VERSION >= 5026000
  options.always_print_fields_with_no_presence = true;
#else
  options.always_print_primitive_fields = true;
#endif
  return options;
}

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_GRPC_JSON_OPTIONS_H_
