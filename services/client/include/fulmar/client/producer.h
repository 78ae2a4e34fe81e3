#ifndef FULMAR_CLIENT_PRODUCER_H_
#define FULMAR_CLIENT_PRODUCER_H_

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <future>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "fulmar/client/balancer.h"
#include "fulmar/client/connection.h"
#include "fulmar/client/message.h"
#include "fulmar/client/status.h"

namespace fulmar::client {

struct BatchOptions {
  size_t max_messages = 256;      // at most 1,024
  size_t max_bytes = 512 << 10;   // at most 4 MiB; a larger message goes alone
  Duration linger = Duration(5);  // how long an asynchronous send may wait for others
};

enum class WhenFull {
  kBlock,   // SendAsync() waits for room, at most for the timeout of the send
  kRefuse,  // the send fails at once
};

// Bounds the asynchronous sends whose callbacks are not yet due. An empty buffer takes a message of any size.
struct BufferOptions {
  size_t max_messages = 100'000;
  size_t max_bytes = 32 << 20;
  WhenFull when_full = WhenFull::kBlock;
};

// For sends that fail with kThrottled, kUnavailable, kTimeout or kInternal. All attempts have the same message id.
struct RetryOptions {
  int max_attempts = 0;  // 0: as many as fit into the timeout
  // The pause when no other shard is left to try. It doubles with each attempt, and chance shortens it by up to half.
  Duration first_backoff = Duration(50);
  Duration max_backoff = std::chrono::seconds(1);
  // A shard that has failed is left out for so long. Then it gets one message at a time until it has stored one.
  Duration avoid_for = std::chrono::seconds(5);
  // After a refusal, a message goes to another shard at once. After a lost answer it may be stored, and only that
  // shard would know. So it stays with the shard until its timeout. If you prefer a second copy to a failed send, set
  // a time: the message then goes to another shard after that, or after half of the time that it has left.
  Duration failover_after = Duration::max();
};

// Bodies are compressed with zlib, as RocketMQ's own producers do it, and consumers get them unpacked.
// That happens on the thread that sends. A body that would not shrink stays as it is.
struct CompressionOptions {
  size_t min_bytes = 4096;  // of a body
  int level = 5;            // from 1, the fastest, to 9, the smallest
};

enum class Resolution { kUnknown, kCommit, kRollback };
// Says how the transaction of a prepared message has ended, also one of another producer. Runs on a thread of its own.
// After kUnknown or an exception, the server asks again later.
using TransactionChecker = std::function<Resolution(const ReceivedMessage&)>;

struct ProducerOptions {
  // Create() fails unless it finds these, and the checker is asked about their transactions. You can send to others.
  std::vector<std::string> topics{};
  Duration timeout = std::chrono::seconds(15);  // of a send, with all its waiting and attempts
  BatchOptions batch{};
  BufferOptions buffer{};
  RetryOptions retry{};
  Balancer balancer = RoundRobin();  // empty: a gateway chooses, and with direct routes the shards take turns
  TransactionChecker checker{};
  // Many messages of one message group can be under way. A lost answer then repeats all of them in their order, unless
  // the topic has a dedup window. False: one at a time, so that a copy directly follows its original.
  bool pipeline_message_groups = true;
  std::optional<CompressionOptions> compression{};
};

struct SendOptions {
  std::optional<Duration> timeout{};  // instead of the producer's
};

struct SendReceipt {
  std::string message_id{};
  std::string topic{};
  std::string shard{};           // that the producer has chosen; empty if a gateway has chosen among several
  int64_t offset = 0;            // in its queue; delayed and prepared messages have none yet
  bool dropped = false;          // not stored: the topic is full, and its policy is drop-newest
  std::string recall_handle{};   // of a delayed message
  std::string transaction_id{};  // of a prepared one
};

using SendCallback = std::function<void(Result<SendReceipt>)>;

// Sends messages to any number of topics. A program usually needs one. See fulmar/client.h for threads and ownership.
//
// A send that has failed may still be stored, if the answer to one of its attempts was lost.
class Producer {
 public:
  // Without `options.topics`, it does not connect before the first send.
  static Result<Producer> Create(ConnectionOptions connection, ProducerOptions options = {});

  // Returns when the message is stored. Neither lingers nor needs room in the buffer.
  Result<SendReceipt> Send(Message message, const SendOptions& options = {});

  // `done` runs exactly once: inside this call if the send is refused at once, and otherwise on the producer's one
  // thread for callbacks. It may send, but there a full buffer refuses instead of blocking.
  //
  // If a message with a message group fails, later ones of that group fail with kGroupStopped until you call Resume().
  // Those that were under way with it and may be stored after it fail with kUnavailable.
  void SendAsync(Message message, SendCallback done, const SendOptions& options = {});
  // The same with a future. Do not wait for it in a callback.
  [[nodiscard]] std::future<Result<SendReceipt>> SendAsync(Message message, const SendOptions& options = {});
  void Resume(const std::string& topic, const std::string& message_group);

  // Ends the lingering, and waits until the callbacks of all earlier sends have returned, which their timeouts bound.
  // In a callback, it does not wait.
  void Flush();

  // Stores a message that consumers get only after Commit(). It can have no message group, delivery time or priority.
  Result<SendReceipt> Prepare(Message message, const SendOptions& options = {});
  // Both can be repeated. Errors: kStale (it has ended the other way).
  Status Commit(const SendReceipt& prepared);
  Status Rollback(const SendReceipt& prepared);

  // Takes a delayed message back, and returns its id. Errors: kNotFound (it is delivered already).
  Result<std::string> Recall(const std::string& topic, const std::string& recall_handle);

  Statistics statistics() const;

  // Refuses new sends. Those that have no answer after `grace` fail with kClosed. Returns when every callback has run.
  void Close(Duration grace = Duration::max());

 private:
  class Impl;
  struct Deleter {
    void operator()(Impl* impl) const;
  };
  explicit Producer(Impl* impl) : impl_(impl) {}

  std::unique_ptr<Impl, Deleter> impl_;
};

}  // namespace fulmar::client

#endif  // FULMAR_CLIENT_PRODUCER_H_
