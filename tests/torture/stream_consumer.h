#ifndef FULMAR_TESTS_TORTURE_STREAM_CONSUMER_H_
#define FULMAR_TESTS_TORTURE_STREAM_CONSUMER_H_

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <random>
#include <string>
#include <utility>

#include "tests/torture/consumer.h"

namespace fulmar::torture {

// Does what Consumer does, over fulmar.stream.v1. It repeats acknowledgements without an answer on its next stream. Its
// window is one batch, so that it knows when each receive began at the earliest.
// Threads: the caller of Run().
class StreamConsumer {
 public:
  StreamConsumer(Consumer::Options options, History& history)
      : options_(std::move(options)), history_(history), random_(options_.seed) {}

  void Run(const std::atomic<bool>& stop);

 private:
  struct Settlement {
    streams::Settle request;
    std::map<uint32_t, std::pair<int64_t, std::string>> messages;  // by index: the delivery, and the id
    int64_t sent_ns = 0, give_up_ns = 0;
  };
  void Consume(grpc::ClientContext& context);
  void OnBatch(const streams::Batch& batch);
  void Send(Settlement settlement);
  // Null: no answer has come.
  void Record(const Settlement& settlement, const streams::Settled* answer);

  const Consumer::Options options_;
  History& history_;
  std::mt19937_64 random_;
  Connection server_{options_.endpoint};
  std::unique_ptr<grpc::ClientReaderWriter<streams::ConsumeRequest, streams::ConsumeResponse>> stream_;
  std::map<uint64_t, Settlement> unanswered_;
  uint64_t sequence_ = 0;
  int64_t asked_ns_ = 0;  // when the window was opened
};

}  // namespace fulmar::torture

#endif  // FULMAR_TESTS_TORTURE_STREAM_CONSUMER_H_
