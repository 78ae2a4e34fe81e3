#include "services/client/base/results.h"

#include <ostream>

namespace fulmar::client {

void Status::ThrowIfError() const {
  if (!ok()) throw Error(*this);
}

std::ostream& operator<<(std::ostream& out, const Status& status) {
  return status.ok() ? out << "OK" : out << status.message();
}

namespace internal {

bool IsTransient(const Status& status) {
  const Code code = status.code();
  return code == Code::kThrottled || code == Code::kUnavailable || code == Code::kTimeout || code == Code::kInternal;
}

bool IsUnanswered(const Status& status) {
  return status.protocol_code() == 0 && (status.code() == Code::kUnavailable || status.code() == Code::kTimeout);
}

Status Invalid(std::string text) { return {Code::kInvalidArgument, std::move(text)}; }
Status Closed() { return {Code::kClosed, "the client was closed"}; }

}  // namespace internal
}  // namespace fulmar::client
