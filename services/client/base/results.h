#ifndef FULMAR_CLIENT_BASE_RESULTS_H_
#define FULMAR_CLIENT_BASE_RESULTS_H_

#include <exception>
#include <functional>
#include <string>
#include <utility>

#include "fulmar/client/status.h"

namespace fulmar::client::internal {

// Both run exactly once, on the loop.
template <class T>
using Done = std::function<void(Result<T>)>;
using DoneStatus = std::function<void(const Status&)>;

// Stores the value in `out`, which must outlive the call, and passes the status on.
template <class T>
Done<T> Into(T& out, DoneStatus done) {
  return [&out, done = std::move(done)](Result<T> result) {
    if (result.ok()) out = std::move(*result);
    done(result.status());
  };
}

template <class T>
Result<T> ResultOf(const Status& status, T value) {
  if (!status.ok()) return status;
  return value;
}

// Whether the same call may succeed later.
bool IsTransient(const Status& status);
// Whether the way to the server has failed, as opposed to something behind it.
bool IsUnanswered(const Status& status);

Status Invalid(std::string text);
Status Closed();

// Runs code of the application, which `what` names. Errors: kInvalidArgument (it has thrown).
template <class F>
Status Guarded(const char* what, F&& code) {
  try {
    code();
    return {};
  } catch (const std::exception& error) {
    return Invalid(std::string(what) + " has thrown: " + error.what());
  } catch (...) {
    return Invalid(std::string(what) + " has thrown");
  }
}

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_BASE_RESULTS_H_
