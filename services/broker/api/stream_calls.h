#ifndef FULMAR_BROKER_API_STREAM_CALLS_H_
#define FULMAR_BROKER_API_STREAM_CALLS_H_

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "services/broker/api/client_ref.h"
#include "services/index/ports.h"

namespace fulmar::broker {

struct HandleSource;  // state/batch_handle.h

// Keeps the sends of one stream in order. They are numbered from 0, and are posted before the earlier ones are
// answered. Threads: the shard's.
class SendChain {
 public:
  // The shard asks right before it appends. False: an earlier send has failed or still waits, so this one is refused.
  bool Enter(uint64_t number) {
    if (number != next_ || number > first_failed_ || is_cut_) return false;
    ++next_;
    return true;
  }
  bool HasEntered(uint64_t number) const { return number < next_; }
  // The stream calls this inside the callback of each send. One that a full topic drops succeeds without Enter().
  void Answered(uint64_t number, bool succeeded) {
    if (!succeeded) first_failed_ = std::min(first_failed_, number);
    if (succeeded && number == next_) ++next_;
  }
  // The stream has ended. Its client will repeat the sends that still wait, so none of them enters. Any thread.
  void Cut() { is_cut_ = true; }

 private:
  std::atomic<bool> is_cut_ = false;
  uint64_t next_ = 0, first_failed_ = UINT64_MAX;
};

// A stream that consumes.
struct StreamRef {
  ClientRef client;
  std::string topic, group;
  uint64_t id = 0;  // as ReceiveCommand::stream
  bool auto_renew = false;
};

// Messages of a batch, by their indexes.
struct BatchRange {
  uint32_t first = 0, count = 0;
};

struct SettleCommand {
  enum class Action {
    kDone,        // as Shard::Ack()
    kRetry,       // as Shard::ChangeInvisible(), without a new handle
    kDeadLetter,  // as Shard::ForwardToDeadLetter()
    kKeep,        // the messages belong to this stream from now on, and their time begins anew
    kReturn,      // as Shard::ReturnUndelivered(), unless another stream has kept them
    kUnseen,      // as Shard::ChangeInvisible() with `is_unseen`, or with `pauses` if there is a duration
  };
  StreamRef stream;
  Action action = Action::kDone;
  std::string handle;                   // EncodeBatchHandle()
  std::vector<BatchRange> ranges = {};  // none: all
  // Of kRetry and kKeep. None: as for push consumers.
  std::optional<absl::Duration> duration = std::nullopt;
};

enum class StreamEnd {
  kClosed,           // by the client, which has finished
  kEnded,            // by the server; the client will open another one
  kBroken,           // the client may do the same, or may have died of a message
  kEndedByRegistry,  // which stops, or has lost another shard: the client is not to blame
};

// What a shard does for streams, beside Send() and Receive(). Threads and callbacks as Shard's.
class StreamCalls {
 public:
  virtual ~StreamCalls() = default;

  // Answers the messages for which the handle no longer counts; the command holds for the others.
  // Errors: InvalidReceiptHandle, BadRequest, IllegalInvisibleTime. After any other, repeat the command.
  virtual void Settle(SettleCommand command, index::Done<std::vector<BatchRange>> done) = 0;
  // What the stream holds is renewed no more, and comes again soon. A client that closes its last stream has left.
  virtual void EndStream(StreamRef stream, StreamEnd how) = 0;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_API_STREAM_CALLS_H_
