#ifndef FULMAR_COMMON_HTTP2_ECHO_TESTING_H_
#define FULMAR_COMMON_HTTP2_ECHO_TESTING_H_

#include <string>
#include <string_view>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "absl/synchronization/mutex.h"
#include "services/common/http2/http2_stream.h"
#include "services/common/threads/long_work.h"

// A server for tests of both ends.
namespace fulmar::common {

// How streams have ended.
class Ends {
 public:
  void Add(bool complete) {
    absl::MutexLock lock(&mutex_);
    ++(complete ? complete_ : broken_);
  }
  void Await(int complete, int broken) {
    absl::MutexLock lock(&mutex_);
    const auto reached = [&]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) { return complete_ == complete && broken_ == broken; };
    mutex_.Await(absl::Condition(&reached));
  }

 private:
  absl::Mutex mutex_;
  int complete_ ABSL_GUARDED_BY(mutex_) = 0, broken_ ABSL_GUARDED_BY(mutex_) = 0;
};

// Answers with what it was sent: at the end of that, or with the path "/early" at its beginning. With "/endless" it goes on for ever.
class EchoStream final : public Http2Stream {
 public:
  explicit EchoStream(Ends& ends) : ends_(ends) {}

 private:
  void OnHeader(std::string_view name, std::string_view value) override {
    if (name == ":path") path_ = value;
  }
  void OnRequest() override { SendHeaders({{":status", "200"}}); }
  void OnData(std::string_view bytes) override {
    text_ += bytes;
    Consumed(bytes.size());
    if (path_ == "/early") Echo();
  }
  void OnDataEnd() override {
    if (path_ == "/costly") CountVisits(kVisitsPerSlice);
    Echo();
  }
  void OnBodySent() override {
    if (path_ == "/endless") SendBody(">", {.head = std::string(20'000, 'x'), .body = {}});
  }
  void FillTrailers(Http2Fields& fields) override { fields.push_back({"path", path_}); }
  void OnClosed(bool complete) override {
    ends_.Add(complete);
    delete this;
  }
  void Echo() {
    SendBody(">", {.head = std::exchange(text_, {}), .body = {}});
    if (path_ != "/endless") SendEnd();
  }

  Ends& ends_;
  std::string path_, text_;
};

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_HTTP2_ECHO_TESTING_H_
