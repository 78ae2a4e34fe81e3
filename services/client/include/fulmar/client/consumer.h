#ifndef FULMAR_CLIENT_CONSUMER_H_
#define FULMAR_CLIENT_CONSUMER_H_

#include <chrono>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "fulmar/client/connection.h"
#include "fulmar/client/message.h"
#include "fulmar/client/status.h"

// Three kinds of consumers. See fulmar/client.h for threads and ownership.
namespace fulmar::client {

// Which messages of a topic the server delivers; by default all.
struct Filter {
  enum class Kind { kTags, kSql };
  // For example "new || paid".
  static Filter Tags(std::string expression) { return {Kind::kTags, std::move(expression)}; }
  // For example "amount > 100"; see docs/sql-filters.md.
  static Filter Sql(std::string expression) { return {Kind::kSql, std::move(expression)}; }

  Kind kind = Kind::kTags;
  std::string expression = "*";
};

struct Subscription {
  std::string topic{};
  Filter filter{};
};

// Where the whole group goes on in a channel. By default, that is where it stands, or else at the oldest message.
struct ChannelStart {
  enum class Kind { kPosition, kFirst, kEnd, kOffset, kLast, kTime };
  static ChannelStart First() { return {Kind::kFirst}; }
  static ChannelStart End() { return {Kind::kEnd}; }
  // At the first message whose ReceivedMessage::offset is at least this.
  static ChannelStart AtOffset(int64_t offset) { return {Kind::kOffset, offset}; }
  // Before the last so many messages, at most 10,000.
  static ChannelStart Last(int64_t messages) { return {Kind::kLast, messages}; }
  static ChannelStart Since(Time time) { return {Kind::kTime, time.time_since_epoch() / Duration(1)}; }

  Kind kind = Kind::kPosition;
  int64_t number = 0;
};

// Another member of an exclusive group has subscribed to the channel. Like the hooks of ConnectionOptions, this runs on
// the client's own thread, so it must be quick and must not call the client.
using OnLostChannel = std::function<void(const std::string& topic, const std::string& channel)>;

enum class Outcome {
  kAck,         // the message is done
  kRetry,       // it comes again as the group's policy says, and finally becomes a dead letter
  kDeadLetter,  // it becomes one now
};

// Runs on several threads at once. An exception counts as kRetry.
using Listener = std::function<Outcome(const ReceivedMessage&)>;

// One outcome for all messages, or one for each in their order. Missing ones count as kRetry.
using BatchOutcome = std::variant<Outcome, std::vector<Outcome>>;
// Gets messages of one topic and shard. In an ordered group, no two have the same message group.
// Runs on several threads at once. An exception counts as kRetry for all.
using BatchListener = std::function<BatchOutcome(std::span<const ReceivedMessage>)>;

// Bounds the messages that are received and not yet settled, for each shard of each topic.
struct PrefetchOptions {
  size_t max_messages = 256;
  size_t max_bytes = 16 << 20;  // of bodies; the answers under way, at most four, may exceed it
  // False: the consumer takes a message only for a free thread, and leaves all others to the rest of its group. That
  // costs round trips for each message. Without streams, one message of each shard may still wait for a thread.
  bool enabled = true;
};

// The listener is not called for a key for which one has returned kAck before. While somebody else works on the key, or
// the ledger is away, the message waits. docs/ledger.md says what this cannot promise.
// In a broadcast group, this holds for each client id by itself, and a key has at most 235 bytes.
struct LedgerOptions {
  // The business key, 1 to 256 bytes of UTF-8. By default the topic, "/" and the message id.
  std::function<std::string(const ReceivedMessage&)> key{};
  Duration lease = std::chrono::minutes(1);   // others wait so long for a consumer that has died; 1 s to 12 h
  Duration ttl = std::chrono::hours(7 * 24);  // a finished key is remembered so long; 1 s to 90 days
};

struct PushConsumerOptions {
  std::string group{};
  std::vector<Subscription> subscriptions{};
  size_t threads = 4;
  PrefetchOptions prefetch{};
  std::optional<LedgerOptions> ledger{};
  // For a BatchListener; 1 to 1,024. It gets what has arrived together, and never waits for more.
  // With a ledger, and in RocketMQ's ordered groups, each batch has one message.
  size_t max_batch_messages = 32;
  OnLostChannel on_lost_channel{};
};

// Calls a listener for each message, at least once, and only while it is sure that no other member of the group has it.
// If the connection fails while a listener runs, another member can get that message too; see CheckHeld().
// The group's settings on the server decide whether message groups keep their order, and whether it is a broadcast.
// After Create(), errors go to status(), on_error and the log, and the consumer keeps trying.
class PushConsumer {
 public:
  // Returns when a server has accepted group, topics and filters. The listener may be called before it returns.
  static Result<PushConsumer> Create(ConnectionOptions connection, PushConsumerOptions options, Listener listener);
  static Result<PushConsumer> CreateForBatches(ConnectionOptions connection, PushConsumerOptions options,
                                               BatchListener listener);

  // For a listener that works long, on its own thread: OK if the consumer still holds this message of the call.
  // It asks the server if that has not said so in the last 3 s, and then waits for at most `request_timeout`.
  // Errors: kStale (another member may have it: stop, and return kRetry), kTimeout (nobody can tell now).
  static Status CheckHeld(const ReceivedMessage& message);
  // For a listener, on its own thread: whether kRetry would make this message a dead letter.
  static bool IsLastAttempt(const ReceivedMessage& message);

  // Adds a topic, or replaces its filter. Returns OK when each shard of the topic knows the filter. After kTimeout
  // the change holds, but a shard may still skip its messages: call this again. After other errors, nothing changes.
  Status Subscribe(Subscription subscription);
  // Errors: kNotFound (it has no subscription to this topic).
  Status Unsubscribe(const std::string& topic);

  // Adds channels of a lite topic to which the consumer subscribes: all of them, or none. With a `start`, at most 100.
  // After kTimeout or kUnavailable the server may have them for up to 20 s, and `start` may have taken effect.
  // Errors: kNotFound (as above), kThrottled (too many channels), kInvalidArgument.
  Status SubscribeChannels(const std::string& topic, const std::vector<std::string>& channels, ChannelStart start = {});
  // A message that is on its way may still come. After kTimeout or kUnavailable, the consumer tells the server later.
  Status UnsubscribeChannels(const std::string& topic, const std::vector<std::string>& channels);
  // For a listener, on its own thread: return the result for this message of the call. It then comes again after
  // `time` without using an attempt, and its channel waits. Anywhere else, the result is a plain kRetry.
  [[nodiscard]] static Outcome PauseChannel(const ReceivedMessage& message, Duration time);

  // Stops receiving and calling the listener, for all present topics or for one. It does not wait for running calls.
  // When those have ended, prefetched messages go back to the group; without streams, they wait for Resume().
  // Errors: kNotFound, as above.
  Status Pause();
  Status Pause(const std::string& topic);
  Status Resume();
  Status Resume(const std::string& topic);
  // Pause() for the consumer whose listener runs on this thread. It also works before Create() has returned.
  // Errors: kInvalidArgument (no listener runs on this thread).
  static Status PauseFromListener();

  // For readiness probes: OK while it can receive from every shard of every topic that is not paused, and otherwise
  // why not. It waits for no server.
  Status status() const;
  Statistics statistics() const;

  // Stops receiving, and works on what is prefetched for at most `grace`. The server delivers the rest again.
  // Returns when no listener runs any more.
  void Close(Duration grace = std::chrono::seconds(10));

 private:
  class Impl;
  struct Deleter {
    void operator()(Impl* impl) const;
  };
  explicit PushConsumer(Impl* impl) : impl_(impl) {}
  static Result<PushConsumer> Start(ConnectionOptions connection, PushConsumerOptions options, Listener single,
                                    BatchListener batch);

  std::unique_ptr<Impl, Deleter> impl_;
};

struct SimpleConsumerOptions {
  std::string group{};
  std::vector<Subscription> subscriptions{};
  OnLostChannel on_lost_channel{};
};

struct ReceiveOptions {
  size_t max_messages = 32;
  Duration wait = std::chrono::seconds(20);
  Duration invisible = std::chrono::seconds(30);  // then they come again unless acknowledged; 10 s to 12 h
};

// Receives only when you ask, and leaves the acknowledging to you.
class SimpleConsumer {
 public:
  // Returns when a server has accepted group, topics and filters.
  static Result<SimpleConsumer> Create(ConnectionOptions connection, SimpleConsumerOptions options);

  // Returns as soon as there are messages, or with none after the wait. Process those of a message group in sequence.
  // Errors that may pass are returned only if no shard has answered during the wait.
  Result<std::vector<ReceivedMessage>> Receive(const ReceiveOptions& options = {});

  // Errors: kStale (the message was acknowledged, perhaps by an attempt whose answer was lost, or has come again).
  Status Ack(const ReceivedMessage& message);
  // Tries all of them, and returns the first error.
  Status Ack(std::span<const ReceivedMessage> messages);
  // The message comes again after `invisible` from now. Earlier copies of `message` become stale.
  Status ChangeInvisible(ReceivedMessage& message, Duration invisible);
  Status DeadLetter(const ReceivedMessage& message);
  // The message comes again after `time` without using an attempt, and its channel waits.
  Status PauseChannel(const ReceivedMessage& message, Duration time);

  // As those of PushConsumer. A Receive() that waits already may still return what the old subscription takes.
  Status Subscribe(Subscription subscription);
  Status Unsubscribe(const std::string& topic);
  Status SubscribeChannels(const std::string& topic, const std::vector<std::string>& channels, ChannelStart start = {});
  Status UnsubscribeChannels(const std::string& topic, const std::vector<std::string>& channels);

  Statistics statistics() const;

  // Calls that wait in other threads return kClosed.
  void Close();

 private:
  class Impl;
  struct Deleter {
    void operator()(Impl* impl) const;
  };
  explicit SimpleConsumer(Impl* impl) : impl_(impl) {}

  std::unique_ptr<Impl, Deleter> impl_;
};

struct Queue {
  std::string shard{};
  int id = 0;
  friend auto operator<=>(const Queue&, const Queue&) = default;
};

struct PullConsumerOptions {
  std::string topic{};
  Filter filter{};
  std::string group{};       // whose positions it starts from and commits; empty: it starts at the beginning
  size_t max_messages = 32;  // that it fetches ahead for each queue, and that one Poll() returns
};

struct Polled {
  Queue queue{};
  std::vector<ReceivedMessage> messages{};  // in the order of their offsets; none: the wait is over
};

// Reads the queues of one topic by offset. Nothing is acknowledged or delivered again, and consumers do not share the
// queues unless you Assign() them. Methods that name a queue which the topic lacks return kNotFound.
// If the topic is deleted and created again, it reads the new one from the beginning.
class PullConsumer {
 public:
  static Result<PullConsumer> Create(ConnectionOptions connection, PullConsumerOptions options);

  Result<std::vector<Queue>> Queues();
  // Reads only these from now on. Until then it reads all, also those that the topic gets later.
  Status Assign(const std::vector<Queue>& queues);

  // Returns the next messages of one queue, and moves its position past them. The queues take turns, and so do threads.
  // Errors that may pass are returned only after the wait, and only if all queues have them.
  Result<Polled> Poll(Duration wait = std::chrono::seconds(20));

  Status Seek(const Queue& queue, int64_t offset);
  // The offset of the oldest message; of the next one to come; of the first one that was stored at `time` or later.
  Result<int64_t> FirstOffset(const Queue& queue);
  Result<int64_t> EndOffset(const Queue& queue);
  Result<int64_t> OffsetAt(const Queue& queue, Time time);

  // Stores the positions of the assigned queues for the group. Errors: kInvalidArgument (it has no group).
  Status Commit();

  Statistics statistics() const;

  // Commits nothing. Calls that wait in other threads return kClosed.
  void Close();

 private:
  class Impl;
  struct Deleter {
    void operator()(Impl* impl) const;
  };
  explicit PullConsumer(Impl* impl) : impl_(impl) {}

  std::unique_ptr<Impl, Deleter> impl_;
};

}  // namespace fulmar::client

#endif  // FULMAR_CLIENT_CONSUMER_H_
