#ifndef FULMAR_TOOLS_BENCH_BLOCKING_CALL_H_
#define FULMAR_TOOLS_BENCH_BLOCKING_CALL_H_

#include <deque>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "absl/synchronization/mutex.h"
#include "absl/time/time.h"
#include "services/common/base/status.h"
#include "tools/bench/calls.h"
#include "tools/bench/messages.h"

namespace fulmar::bench {

// One of the clients of a load. Its number chooses its connection and its NumberedClient().
struct Caller {
  Engine& engine;
  int number = 0;
};

// A gRPC call of any kind, for a thread that waits for the answers. The destructor cancels a call that has not ended.
// Threads: one, which is not the engine's.
class BlockingCall final : private Call {
 public:
  // Opens a call with many requests.
  BlockingCall(Caller caller, const char* path);
  // Makes a call with one request.
  BlockingCall(Caller caller, const char* path, std::string request);
  virtual ~BlockingCall();

  void Write(std::string request);
  // Returns the next answer, or nothing if none has come in time.
  // Errors: the status of the call once all its answers are read, and OutOfRange if that status is OK.
  absl::StatusOr<std::optional<std::string>> Read(absl::Duration patience = absl::InfiniteDuration());

  // Waits for the next answer. Errors: those of Read(), and DataLoss if the answer is no `Response`.
  template <class Response>
  absl::StatusOr<Response> Next() {
    FULMAR_ASSIGN_OR_RETURN(const std::optional<std::string> bytes, Read());
    Response response;
    if (!Parse(*bytes, response)) return absl::DataLossError("an answer cannot be read");
    return response;
  }

 private:
  void OnMessage(std::string_view message) override;
  void OnStatus(const absl::Status& status) override;
  bool HasEnded();
  bool HasNews() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) { return !answers_.empty() || end_.has_value(); }

  Engine& loop_;
  absl::Mutex mutex_;
  std::deque<std::string> answers_ ABSL_GUARDED_BY(mutex_);
  std::optional<absl::Status> end_ ABSL_GUARDED_BY(mutex_);
};

// Turns the status in an answer into an error. TOO_MANY_REQUESTS becomes ResourceExhausted, as on a stream.
inline absl::Status StatusOf(const v2::Status& status) {
  if (status.code() == v2::OK || status.code() == v2::MESSAGE_NOT_FOUND) return absl::OkStatus();
  const bool is_refusal = status.code() == v2::TOO_MANY_REQUESTS;
  return {is_refusal ? absl::StatusCode::kResourceExhausted : absl::StatusCode::kUnknown,
          absl::StrCat(v2::Code_Name(status.code()), ": ", status.message())};
}

// Makes a unary call for each request, all at once. Returns their answers, or the first error.
template <class Response, class Request>
absl::StatusOr<std::vector<Response>> CallAll(Caller caller, const char* path, const std::vector<Request>& requests) {
  std::deque<BlockingCall> calls;
  for (const Request& request : requests) calls.emplace_back(caller, path, request.SerializeAsString());
  std::vector<Response> responses;
  for (BlockingCall& call : calls) {
    FULMAR_ASSIGN_OR_RETURN(Response response, call.Next<Response>());
    if constexpr (requires { response.status(); }) FULMAR_RETURN_IF_ERROR(StatusOf(response.status()));
    responses.push_back(std::move(response));
    call.Read().IgnoreError();  // Waiting for the end saves the server a cancellation.
  }
  return responses;
}

// Runs `work` for each of so many callers, on a thread of its own. Returns the first error.
absl::Status RunCallers(const std::string& endpoint, int callers, absl::FunctionRef<absl::Status(Caller)> work);

}  // namespace fulmar::bench

#endif  // FULMAR_TOOLS_BENCH_BLOCKING_CALL_H_
