#include "tools/bench/blocking_call.h"

#include <algorithm>
#include <thread>
#include <utility>

namespace fulmar::bench {

BlockingCall::BlockingCall(Caller caller, const char* path) : loop_(caller.engine) {
  ActAs(NumberedClient(caller.number));
  loop_.Post([this, caller, path] { Open(loop_, caller.number, path, absl::InfiniteDuration()); });
}

BlockingCall::BlockingCall(Caller caller, const char* path, std::string request) : loop_(caller.engine) {
  ActAs(NumberedClient(caller.number));
  Begin(loop_, caller.number, path, std::move(request), absl::Minutes(2));
}

BlockingCall::~BlockingCall() {
  // This task runs after all that were posted for the call.
  loop_.Run([this] {
    if (!HasEnded()) Cancel();
  });
  while (Read().ok()) {
  }
}

void BlockingCall::Write(std::string request) {
  loop_.Post([this, request = std::move(request)]() mutable {
    if (!HasEnded()) Call::Write({.head = std::move(request), .body = {}});
  });
}

absl::StatusOr<std::optional<std::string>> BlockingCall::Read(absl::Duration patience) {
  const absl::MutexLock lock(&mutex_);
  if (!mutex_.AwaitWithTimeout(absl::Condition(this, &BlockingCall::HasNews), patience)) return std::nullopt;
  if (answers_.empty()) return end_->ok() ? absl::OutOfRangeError("the call has ended") : *end_;
  std::optional<std::string> answer = std::move(answers_.front());
  answers_.pop_front();
  return answer;
}

void BlockingCall::OnMessage(std::string_view message) {
  const absl::MutexLock lock(&mutex_);
  answers_.emplace_back(message);
}

void BlockingCall::OnStatus(const absl::Status& status) {
  const absl::MutexLock lock(&mutex_);
  end_ = status;
}

bool BlockingCall::HasEnded() {
  const absl::MutexLock lock(&mutex_);
  return end_.has_value();
}

absl::Status RunCallers(const std::string& endpoint, int callers, absl::FunctionRef<absl::Status(Caller)> work) {
  constexpr int kMostConnections = 16;
  Engine engine(endpoint, std::min(callers, kMostConnections));
  std::vector<absl::Status> results(callers);
  {
    std::vector<std::jthread> threads;
    for (int number = 0; number < callers; ++number)
      threads.emplace_back([&, number] { results[number] = work({engine, number}); });
  }
  absl::Status first;
  for (const absl::Status& result : results) first.Update(result);
  return first;
}

}  // namespace fulmar::bench
