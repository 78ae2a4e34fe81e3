#ifndef FULMAR_CLIENT_PROTOCOL_TRANSPORT_H_
#define FULMAR_CLIENT_PROTOCOL_TRANSPORT_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "fulmar/client/consumer.h"
#include "fulmar/client/producer.h"
#include "services/client/base/results.h"
#include "services/client/protocol/encoding.h"
#include "services/client/protocol/rpc.h"

// What producers and consumers ask of servers, without a protocol's types. Each method is one attempt, and has read
// its arguments when it returns. Threads: the loop.
namespace fulmar::client::internal {

enum class Role { kProducer, kPush, kSimple, kPull };

// What a client tells servers of itself.
struct Profile {
  Role role = Role::kProducer;
  std::string group{};
  std::vector<Subscription> subscriptions{};  // of a producer: its topics
  bool is_present = true;                     // it has telemetry streams and heartbeats
};

// What they answer.
struct Settings {
  size_t receive_batch = 32;
  bool client_keeps_order = false;  // RocketMQ leaves the order within an answer to the client
  bool is_broadcast = false;        // RocketMQ does not say it
  bool takes_unseen = false;        // ReturnUnseen() costs no attempt
  int max_attempts = 17;
  std::vector<Duration> retry_delays{};  // the last one repeats
};

struct Shard {
  std::string name{};
  std::string address{};
  std::string detour{};  // of a registry, if `address` is the leader's own
  bool writable = false, readable = false;
  bool is_away = false;  // it has the topic, but no leader. Only members of a group learn of such shards
  std::vector<int> queues{};
  Duration message_ttl{};  // of the topic; only push consumers learn it. 0: none

  // For everything but sends: a registry waits for the next leader.
  const std::string& steady_address() const { return detour.empty() ? address : detour; }
  friend bool operator==(const Shard&, const Shard&) = default;
};
using Route = std::vector<Shard>;  // sorted by name; never empty

struct Place {
  std::string topic{}, shard{}, address{};
};

// As fulmar.stream.v1.Fence.
struct Fence {
  uint64_t producer = 0, generation = 0, epoch = 0;
};

struct SendBatch {
  Place to{};  // without a shard, a gateway chooses
  Duration timeout{};
  std::vector<const Outgoing*> messages{};
  bool can_move = false;  // after the timeout, its messages have time left for another shard
  Duration useful_for{};  // a later refusal would not reach its senders
  std::optional<Fence> fence{};
  Duration first_sent_ago{};  // of the oldest message that an earlier attempt may have stored; 0: there is none
};

struct Fetch {
  Place from{};
  Filter filter{};
  size_t max_messages = 0;
  Duration wait{};
  std::function<void(Time)> on_time{};  // of the shard, before the answer to a receive
};

struct Pulled {
  std::vector<ReceivedMessage> messages{};
  int64_t next_offset = 0;
  std::string topic_key{};  // tells the topic from earlier ones of its name; only Fulmar says it
};

// What has become of one message. It is small, because it passes from thread to thread.
struct Verdict {
  struct Details {
    Status status{};
    std::string recall_handle{}, transaction_id{};
  };
  static Verdict Of(Details details, int64_t offset = 0) {
    return {offset, std::make_shared<Details>(std::move(details))};
  }
  bool ok() const { return details == nullptr || details->status.ok(); }

  int64_t offset = 0;
  std::shared_ptr<const Details> details{};  // null: it is in a queue, or was dropped if the offset is negative
};
using Receipts = std::vector<Verdict>;  // one for each message of a batch

// The three calls of the official protocol that carry the load. Borrows: `rpc` and `profile`.
class Batches {
 public:
  Batches(Rpc& rpc, const Profile& profile) : rpc_(rpc), profile_(profile) {}

  // More than one message only to Fulmar: RocketMQ stores them all with the id, tag and properties of the first.
  void Send(const SendBatch& batch, Done<Receipts> done);
  // Without `invisible`, the server renews the deliveries while the client lives. A receive with the `attempt_id` of
  // one whose answer was lost gets those messages.
  CallId Receive(const Fetch& fetch, std::optional<Duration> invisible, const std::string& attempt_id,
                 Done<std::vector<ReceivedMessage>> done);
  // At most kMaxBatch messages of one shard. Of several errors, a transient one is reported.
  void Ack(const Place& at, std::span<const ReceivedMessage* const> messages, DoneStatus done);

 private:
  Rpc& rpc_;
  const Profile& profile_;
};
inline constexpr size_t kMaxBatch = 1024;

struct TelemetryHooks {
  std::function<void(Settings)> on_settings{};
  std::function<void(ReceivedMessage half, std::string transaction_id)> on_check{};
  OnLostChannel on_lost_channel{};
};

struct ChannelChange {
  enum class Action { kAdd = 0, kRemove = 1, kReplace = 2, kRemoveAll = 3 };  // numbers of the official protocol
  Action action = Action::kAdd;
  std::vector<std::string> names{};
  ChannelStart start{};
};

enum class Decider { kApplication, kChecker };

struct OffsetQuery {
  enum class Of { kFirst, kEnd, kTime };
  Of of = Of::kFirst;
  Time time{};
};

struct LedgerClaim {
  std::string key{}, holder{};
  Duration lease{}, ttl{};
};

struct LedgerEntry {
  enum class State { kStarted, kHeld, kCompleted };
  State state = State::kHeld;
  uint64_t token = 0;
};

// All other calls. Borrows: `rpc` and `profile`.
class Control {
 public:
  Control(Rpc& rpc, const Profile& profile) : rpc_(rpc), profile_(profile) {}

  void AskIsFulmar(const std::string& address, Duration timeout, Done<bool> done);
  void FindRoute(const Place& at, Done<Route> done);
  // `done` always gets an error, which says why the stream has ended.
  CallId OpenTelemetry(const std::string& address, TelemetryHooks hooks, DoneStatus done);
  // Tells an open telemetry stream the profile again.
  void SendSettings(CallId telemetry, const std::string& address);
  void Heartbeat(const std::string& address, DoneStatus done);
  void SayGoodbye(const std::string& address, DoneStatus done);
  void ChangeChannels(const Place& at, const ChannelChange& change, DoneStatus done);

  // Answers with the new handle.
  void ChangeInvisible(const Place& at, const ReceivedMessage& message, Duration invisible, Done<std::string> done);
  // For a message that the application has not got. RocketMQ counts an attempt, and waits for `invisible`.
  void ReturnUnseen(const Place& at, const ReceivedMessage& message, Duration invisible, DoneStatus done);
  void PauseChannel(const Place& at, const ReceivedMessage& message, Duration time, DoneStatus done);
  void DeadLetter(const Place& at, const ReceivedMessage& message, DoneStatus done);
  void EndTransaction(const Place& at, const SendReceipt& half, Resolution resolution, Decider decider,
                      DoneStatus done);
  // Answers with the message's id.
  void Recall(const Place& at, const std::string& handle, Done<std::string> done);

  CallId Pull(const Fetch& fetch, int queue, int64_t offset, Done<Pulled> done);
  void FindOffset(const Place& at, int queue, OffsetQuery query, Done<int64_t> done);
  // 0 if the group has stored none.
  CallId LoadOffset(const Place& at, int queue, Done<int64_t> done);
  void SaveOffset(const Place& at, int queue, int64_t offset, DoneStatus done);

  void BeginKey(const Place& at, const LedgerClaim& claim, Done<LedgerEntry> done);
  void CompleteKey(const Place& at, const LedgerClaim& claim, uint64_t token, DoneStatus done);
  void AbandonKey(const Place& at, const LedgerClaim& claim, uint64_t token, DoneStatus done);

 private:
  Rpc& rpc_;
  const Profile& profile_;
};

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_PROTOCOL_TRANSPORT_H_
