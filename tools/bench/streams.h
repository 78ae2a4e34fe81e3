#ifndef FULMAR_TOOLS_BENCH_STREAMS_H_
#define FULMAR_TOOLS_BENCH_STREAMS_H_

#include <deque>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "tools/bench/calls.h"

// The calls of fulmar.stream.v1. Threads: the engine's.
namespace fulmar::bench {

// Opened by its first batch, and again after an error.
class PublishStream final : private Call {
 public:
  using Done = std::function<void(const absl::Status&)>;
  PublishStream(Engine& engine, int connection, const std::string& topic);

  // `messages` are the bytes of a SendMessageRequest.
  void Send(common::SharedBytes messages, Done done);
  // When all is answered.
  void Close(Done closed);

 private:
  void OnMessage(std::string_view message) override;
  void OnStatus(const absl::Status& status) override;

  Engine& engine_;
  const int connection_;
  std::string topic_field_;
  bool is_open_ = false;
  std::deque<Done> waiting_;
};

// Settles each batch as soon as it has come.
class ConsumeStream : private Call {
 public:
  using Call::Cancel;
  // The server answers all settlements and ends the stream, whereas Cancel() can drop them on their way. Batches that
  // still come are ignored.
  void Close();

 protected:
  struct Message {
    std::string_view id, body;
    int attempt = 0;
  };
  // With an invisible time, as the receives that it is compared with.
  void Subscribe(Engine& engine, int connection, const std::string& topic, const std::string& group, int batch,
                 absl::Duration invisible);
  virtual void OnBatch(const std::vector<Message>& messages) = 0;
  // `code` is the protocol's.
  virtual void OnSettled(int code, uint64_t messages) = 0;
  virtual void OnEnded(const absl::Status& status) = 0;

 private:
  void OnMessage(std::string_view message) final;
  void OnStatus(const absl::Status& status) final;
  void TakeBatch(std::string_view batch);

  bool can_write_ = false;
  std::vector<Message> messages_;
};

}  // namespace fulmar::bench

#endif  // FULMAR_TOOLS_BENCH_STREAMS_H_
