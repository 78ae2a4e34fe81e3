#ifndef FULMAR_CLIENT_CONSUMER_QUEUE_READER_H_
#define FULMAR_CLIENT_CONSUMER_QUEUE_READER_H_

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "services/client/session/session.h"

namespace fulmar::client::internal {

// A pull consumer's position in one queue, and the one answer that it has fetched ahead.
// Borrows: the references. Threads: the loop.
class QueueReader {
 public:
  // `on_change`: it has messages or an error, or can fetch again.
  QueueReader(Session& session, const PullConsumerOptions& options, Queue queue, Task on_change)
      : session_(session), options_(options), queue_(std::move(queue)), on_change_(std::move(on_change)) {}

  void FetchAhead();
  bool has_messages() const { return !ahead_.messages.empty(); }
  // Moves the position past them.
  std::vector<ReceivedMessage> Take();
  void Seek(int64_t offset);
  const Status& error() const { return error_; }

  // The position, if the group has another one.
  std::optional<int64_t> uncommitted() const { return position_ == committed_ ? std::nullopt : position_; }
  void Committed(int64_t offset) { committed_ = offset; }

 private:
  void OnPulled(Pulled pulled);
  void End(const Status& status);

  Session& session_;
  const PullConsumerOptions& options_;
  const Queue queue_;
  const Task on_change_;
  std::optional<int64_t> position_, committed_;
  std::optional<std::string> topic_key_;  // of the topic that the position belongs to; none before an answer
  Pulled ahead_;
  Place at_;
  CallId call_ = 0;  // also while it rests after an error
  int failures_ = 0;
  Status error_;
};

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_CONSUMER_QUEUE_READER_H_
