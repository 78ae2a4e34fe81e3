#ifndef FULMAR_COMMON_GRPC_QUIET_PROTOBUF_H_
#define FULMAR_COMMON_GRPC_QUIET_PROTOBUF_H_

#include <google/protobuf/stubs/common.h>

#if GOOGLE_PROTOBUF_VERSION >= 4022000
#include "absl/log/globals.h"
#else
#include <google/protobuf/stubs/logging.h>
#endif

namespace fulmar::common {

// While it lives, protobuf does not complain about damaged bytes. For tests and fuzzers.
#if GOOGLE_PROTOBUF_VERSION >= 4022000
class QuietProtobuf {
 public:
  QuietProtobuf() { absl::SetMinLogLevel(absl::LogSeverityAtLeast::kFatal); }
  ~QuietProtobuf() { absl::SetMinLogLevel(before_); }
  QuietProtobuf(const QuietProtobuf&) = delete;
  QuietProtobuf& operator=(const QuietProtobuf&) = delete;

 private:
  const absl::LogSeverityAtLeast before_ = absl::MinLogLevel();
};
#else
using QuietProtobuf = google::protobuf::LogSilencer;
#endif

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_GRPC_QUIET_PROTOBUF_H_
