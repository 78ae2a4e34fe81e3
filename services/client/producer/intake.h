#ifndef FULMAR_CLIENT_PRODUCER_INTAKE_H_
#define FULMAR_CLIENT_PRODUCER_INTAKE_H_

#include <condition_variable>
#include <cstddef>
#include <mutex>
#include <set>
#include <string>
#include <utility>

#include "services/client/producer/pending_send.h"

namespace fulmar::client::internal {

using GroupName = std::pair<std::string, std::string>;  // topic and message group
inline GroupName GroupOf(const PendingSend& send) { return {*send.topic, std::string(send.message_group)}; }
Status GroupStopped(const PendingSend& send);

// Where the application's threads leave sends for the loop. It bounds the buffer, and sends linger here, so that the
// loop wakes for batches and not for messages. Borrows: `options`. Threads: any.
class Intake {
 public:
  // When the loop has to Take().
  enum class Wake { kNoNeed, kAfterLinger, kNow };

  explicit Intake(const ProducerOptions& options) : options_(options) {}

  // Takes `send` unless it fails. Errors: kClosed, kGroupStopped, kBufferFull.
  Result<Wake> Add(SendPtr& send, WhenFull when_full);
  struct Taken {
    Sends sends;
    // After a full batch, more is likely to come. The loop then sets its timer at once, and is not woken for that.
    bool again_after_linger;
  };
  Taken Take();
  // Gives the room of asynchronous sends back.
  void Release(size_t messages, size_t bytes);

  // Refuses later sends of the group.
  void Stop(const GroupName& group);
  // Also returns those that are here.
  Sends StopAndTake(const GroupName& group);
  void Resume(const GroupName& group);
  void Close();

 private:
  bool HasBatchLocked() const;
  bool HasRoomLocked(size_t bytes) const;

  const ProducerOptions& options_;
  std::mutex mutex_;
  std::condition_variable room_;
  Sends fresh_;
  size_t fresh_bytes_ = 0;
  Wake asked_ = Wake::kNoNeed;  // since the last Take()
  Instant linger_end_;
  size_t messages_ = 0, bytes_ = 0;
  std::set<GroupName> stopped_;
  bool closed_ = false;
};

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_PRODUCER_INTAKE_H_
