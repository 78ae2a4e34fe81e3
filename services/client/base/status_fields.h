#ifndef FULMAR_CLIENT_BASE_STATUS_FIELDS_H_
#define FULMAR_CLIENT_BASE_STATUS_FIELDS_H_

#include <string>
#include <utility>

#include "fulmar/client/status.h"
#include "services/common/base/error_fields.h"

namespace fulmar::client::internal {

// The part of a Status that is not for applications.
struct StatusFields {
  static ErrorFields Of(const Status& status) { return {static_cast<Reason>(status.reason_), status.number_}; }
  static Status With(Status status, const ErrorFields& fields) {
    status.reason_ = static_cast<int>(fields.reason);
    status.number_ = fields.number;
    return status;
  }
};

// The error `cause` in other words. Its protocol code and its fields stay.
inline Status Reworded(const Status& cause, Code code, std::string text) {
  return StatusFields::With({code, std::move(text), cause.protocol_code()}, StatusFields::Of(cause));
}

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_BASE_STATUS_FIELDS_H_
