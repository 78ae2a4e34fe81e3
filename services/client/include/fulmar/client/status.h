#ifndef FULMAR_CLIENT_STATUS_H_
#define FULMAR_CLIENT_STATUS_H_

#include <cstdint>
#include <iosfwd>
#include <optional>
#include <stdexcept>
#include <string>
#include <utility>

namespace fulmar::client {

namespace internal {
struct StatusFields;
}  // namespace internal

// Later versions may add codes.
enum class Code {
  kOk,
  kInvalidArgument,   // an option, a name, a filter or the message is wrong
  kNotFound,          // no such topic, group or queue; or a recall came too late
  kPermissionDenied,  // the credentials are wrong, or the user lacks the right
  kStale,             // the delivery is over, or the transaction has ended otherwise
  kUnsupported,       // the server does not offer this
  kThrottled,         // a quota is used up, or the topic or the disk is full
  kUnavailable,       // the server cannot be reached, or the shard has no leader
  kTimeout,           // the time was over; the text names the last cause
  kInternal,          // the server has failed, or its answer makes no sense
  kBufferFull,        // the producer's buffer has no room; the message was not sent
  kGroupStopped,      // an earlier message of the message group has failed; this one is not stored
  kClosed,            // the client was closed
};

// Success, or what went wrong.
class [[nodiscard]] Status {
 public:
  Status() = default;
  Status(Code code, std::string message, int protocol_code = 0)
      : code_(code), protocol_code_(protocol_code), message_(std::move(message)) {}

  bool ok() const { return code_ == Code::kOk; }
  Code code() const { return code_; }
  // For people. Its wording may change.
  const std::string& message() const { return message_; }
  // The number in docs/status-codes.md, or 0 if no server has named one.
  int protocol_code() const { return protocol_code_; }

  // Throws Error unless ok().
  void ThrowIfError() const;

 private:
  friend struct internal::StatusFields;

  Code code_ = Code::kOk;
  int protocol_code_ = 0;
  int reason_ = 0;
  uint64_t number_ = 0;
  std::string message_;
};

std::ostream& operator<<(std::ostream& out, const Status& status);

// Only Status::ThrowIfError() and the accessors of Result throw it.
class Error : public std::runtime_error {
 public:
  explicit Error(Status status) : std::runtime_error(status.message()), status_(std::move(status)) {}
  const Status& status() const { return status_; }

 private:
  Status status_;
};

// A value, or why there is none.
template <class T>
class [[nodiscard]] Result {
 public:
  Result(T value) : value_(std::move(value)) {}
  Result(Status error) : status_(std::move(error)) {
    if (status_.ok()) status_ = Status(Code::kInternal, "a result has neither a value nor an error");
  }

  bool ok() const { return value_.has_value(); }
  const Status& status() const { return status_; }

  // These throw Error unless ok().
  T& value() & {
    status_.ThrowIfError();
    return *value_;
  }
  const T& value() const& {
    status_.ThrowIfError();
    return *value_;
  }
  T value() && { return std::move(value()); }
  T& operator*() & { return value(); }
  const T& operator*() const& { return value(); }
  T operator*() && { return std::move(value()); }
  T* operator->() { return &value(); }
  const T* operator->() const { return &value(); }

 private:
  Status status_;
  std::optional<T> value_;
};

}  // namespace fulmar::client

#endif  // FULMAR_CLIENT_STATUS_H_
