#ifndef FULMAR_COMMON_GRPC_GRPC_STATUS_H_
#define FULMAR_COMMON_GRPC_GRPC_STATUS_H_

#include <grpcpp/client_context.h>
#include <grpcpp/support/status.h>

#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "services/common/base/error_fields.h"
#include "services/common/base/status_fields.h"

// An error on its way to another process, with its fields. The codes of Abseil and of gRPC have the same numbers.
namespace fulmar::common {

// For the end of a ServerCall, which sends the status's details as the trailer kReasonTrailer.
inline grpc::Status ToGrpc(const absl::Status& status) {
  return {static_cast<grpc::StatusCode>(status.code()), std::string(status.message()),
          EncodeErrorFields(FieldsOf(status))};
}

// `encoded` is the value of that trailer, or empty.
inline absl::Status FromGrpc(int code, std::string_view text, std::string_view encoded) {
  return WithFields({static_cast<absl::StatusCode>(code), text}, DecodeErrorFields(encoded));
}

// `call` has ended with `status`.
inline absl::Status FromGrpc(const grpc::Status& status, const grpc::ClientContext& call) {
  if (status.ok()) return absl::OkStatus();
  const auto& trailers = call.GetServerTrailingMetadata();
  const auto found = trailers.find(kReasonTrailer);
  const grpc::string_ref encoded = found == trailers.end() ? grpc::string_ref() : found->second;
  return FromGrpc(status.error_code(), status.error_message(), {encoded.data(), encoded.size()});
}

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_GRPC_GRPC_STATUS_H_
