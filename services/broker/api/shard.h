#ifndef FULMAR_BROKER_SHARD_H_
#define FULMAR_BROKER_SHARD_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "services/broker/api/ack_entries.h"
#include "services/broker/api/channel_calls.h"
#include "services/broker/api/client_ref.h"
#include "services/broker/api/dead_letter_calls.h"
#include "services/broker/filter/filter.h"
#include "services/broker/api/found_message.h"
#include "services/broker/api/group_calls.h"
#include "services/broker/api/remedy_calls.h"
#include "services/broker/api/overdue_backlog.h"
#include "services/broker/api/shard_observer.h"
#include "services/broker/api/stream_calls.h"
#include "services/broker/state/message_record.h"
#include "services/broker/state/new_record.h"
#include "services/broker/api/trace.h"
#include "services/broker/api/transaction.h"
#include "services/common/base/bytes.h"
#include "services/common/threads/executor.h"
#include "services/common/base/short_text.h"
#include "services/index/definitions.h"
#include "services/index/store/kv_store.h"
#include "services/index/ports.h"
#include "services/log/api/replica_control.h"
#include "services/log/api/replicated_log.h"

namespace fulmar::broker {

// All names are whole ("namespace%name"). All callbacks run exactly once, on the shard executor, never inside the call.
template <class T>
using Done = index::Done<T>;
using DoneStatus = index::DoneStatus;

struct NewMessage {
  NewRecord record;  // not placed yet
  common::ShortText message_id;
  uint32_t tag_hash = 0;
  int64_t delivery_ms = 0;             // DELAY: wall clock, ms since 1970, rounded up; the past counts as now
  absl::Duration recovery;             // TRANSACTION: before the first check; 0: the default
  int32_t priority = 0;    // PRIORITY only
  std::string dedup_text;   // what a repeat has in common with it beside id and MD5; for dedup windows
  uint64_t group_hash = 0;  // MessageGroupHash() of its message group or channel; FIFO and LITE messages need one
  int32_t queue = 0;        // of a copy without a message group; the shard sets it for all others
};
// As fulmar.stream.v1.Fence.
struct SendFence {
  uint64_t producer = 0, generation = 0;
  std::optional<uint64_t> epoch = std::nullopt;
};
struct SendCommand {
  ClientRef client;
  std::string topic;
  uint8_t type = 1;  // v2 MessageType number
  int32_t queue = -1;  // that the producer chose, because it keeps an order there; -1: in turn
  std::vector<NewMessage> messages;
  absl::Duration remaining = absl::InfiniteDuration();  // until the caller's deadline: nothing is stored behind it
  absl::Duration arrived;                               // on the steady clock; set by Shard::Send()
  // Of messages that another cluster has made visible. Topics of any type but priority take them, and some may have a message group and others none.
  bool are_copies = false;
  // Topics of every type take what a classic producer sends, and some of its messages may have a message group and others none.
  bool is_classic = false;
  std::string producer_group;  // of a classic producer
  // Of a stream: the log takes all messages or none, and none unless it has taken the stream's earlier sends.
  std::shared_ptr<SendChain> chain = nullptr;
  uint64_t number_in_chain = 0;
  std::optional<SendFence> fence = std::nullopt;
  // Set if a gateway repeats the send, which has no chain then: an attempt that it passed on so long ago, or later, may be stored.
  std::optional<absl::Duration> first_passed_ago = std::nullopt;
};
struct SendOutcome {
  absl::Status status;
  common::ShortText message_id;
  int32_t queue = 0;
  int64_t offset = 0;          // in a topic that numbers its channels: that number
  LogPosition position;        // as Delivered::position; 0: the message was stored before, or is in no queue yet
  std::string recall_handle;   // DELAY; it has no queue and offset yet
  std::string transaction_id;  // TRANSACTION; the same
  // A send with a chain may get one outcome, without an id, for so many messages that follow each other in the send and in the queue.
  int32_t count = 1;
};

struct EndTransactionCommand {
  ClientRef client;
  std::string topic, transaction_id;
  Resolution resolution = Resolution::kUnknown;
  std::optional<HalfByNumber> by_number;  // instead of the topic; `transaction_id` then holds the id of the message
  bool may_be_answer = true;              // to a question of the shard. False: the application has decided
};

struct ReceiveCommand {
  ClientRef client;
  std::string topic, group;
  Filter filter;
  int32_t max_messages = 32;          // capped by receive.max_batch
  bool auto_renew = false;            // then invisible_duration is ignored
  absl::Duration invisible_duration;  // checked against the limits of the options
  absl::Duration wait;                // how long to park when nothing is there (the edge applied the rules of polling time)
  std::string attempt_id;             // "": none
  // The largest record that this client can receive; 0: no limit. Some clients fail the whole answer that holds a larger message, and ask
  // for it again forever. It limits each message, not the answer; the edge has already subtracted what it puts around a record.
  uint64_t max_bytes = 0;
  // Not 0: the stream that asks, by a number that is unique in this process. Its messages have no receipt handles, may be up to 1,024, and are renewed
  // only until EndStream(). Over a quota, it finds nothing instead of being refused.
  uint64_t stream = 0;
  bool stream_prefetches = false;  // It asks for more than its listeners can begin, so its pace limits what it gets.
  bool makes_handles = false;  // the caller does that, with ReceiptHandleOf(), and saves a string for each message
  // The client fetches ahead, and silently drops what has timed out (POP). So only the attempts count that it reports as failed.
  bool reports_failures = false;
  // From when a POP consumer wants the messages if its group is new to the topic. The infinite future is the client's default: only new ones.
  std::optional<absl::Time> starts_at = {};
  bool renews_channels = false;  // in a lite topic, it counts as `auto_renew`
};
struct Delivered {
  common::SharedBytes record;         // ParseMessageRecord()
  int32_t queue = 0;
  int64_t offset = 0;
  int32_t attempt = 1;
  bool is_for_subscriber = false;     // of its channel, who is told the message's number as its offset
  std::string receipt_handle;
  absl::Duration invisible_duration;
  LogPosition position;               // of a pulled one: a number that names it within the shard, on every replica
  // What streams and callers with `makes_handles` make handles from. Only the first message of an answer has the source.
  uint32_t serial = 0;
  std::shared_ptr<const HandleSource> source = nullptr;

  int64_t offset_for_client() const {
    const int64_t number = is_for_subscriber ? NumberOfRecord(record.view()) : kNoNumber;
    return number == kNoNumber ? offset : number;
  }
};
using ReceiveId = uint64_t;

struct AckCommand { ClientRef client; std::string topic, group; AckEntries entries; };

struct ChangeInvisibleCommand {
  ClientRef client;
  std::string topic, group, receipt_handle, message_id;
  // 0 .. 12 h; below receive.min_retry_delay (1 s) counts as that. Of a delivery with auto_renew it is ignored: a push consumer hands such a message
  // back because it failed, and the retry policy of the group says when it comes again.
  absl::Duration invisible_duration;
  bool has_failed = false;  // the client never asks for more time (POP), so the message waits for its retry
  bool is_unseen = false;   // the client has not begun to process it: it comes again at once, and this attempt does not count
  bool pauses = false;      // the client's time counts, also with auto_renew, and this attempt does not
};
struct DeadLetterCommand { ClientRef client; std::string topic, group, receipt_handle, message_id; int32_t delivery_attempt = 0; };

struct PullCommand {
  ClientRef client;
  std::string topic, group;  // group may be empty
  int32_t queue = 0;
  int64_t offset = 0;
  int32_t max_messages = 32;
  Filter filter;
  absl::Duration wait;
  uint64_t max_bytes = 0;        // of all records together, unless the first is larger; 0: only the shard's own bound
  bool has_queue = false;        // the member got the queue by TakeQueue(), and keeps it as long as it pulls
  bool refuse_outside = false;   // an offset above the end of the queue is answered at once (PullOutcome::outside); else the pull waits
  bool only_looks = false;       // for an administrator: it is no delivery, and may read any group's retries
  bool lacks_place = false;      // the member was not told where its group is, and has chosen the offset itself
  bool archives = false;         // the client gets expired messages, too, and PullOutcome::for_archive
  enum class FilterIs {
    kOfReader,  // of this pull only
    kOfMember,  // the other members have to leave its messages alone
    kUnknown,   // `filter` takes all, and the client drops what its own does not take
    kUnknownInBroadcast,  // the same, but the client may keep its own offsets and have an SQL filter, which it does not check
  };
  FilterIs filter_is = FilterIs::kOfReader;
};
struct PullOutcome {
  std::vector<Delivered> messages;
  int64_t next_offset = 0;                 // behind everything that was looked at
  int64_t min_offset = 0, end_offset = 0;  // of the queue: its first message, and the offset that its next one gets
  bool outside = false;                    // the client is in the wrong place: it has to drop what it has fetched, and go on at `next_offset`
  struct ForArchive {
    index::TopicDefinition topic;
    int64_t missing;  // offsets from the one asked for up to `next_offset` whose messages were removed
  };
  std::optional<ForArchive> for_archive = std::nullopt;
};

enum class OffsetPolicy { kBeginning, kEnd, kTime };

struct QueueState { int32_t queue = 0; int64_t min_offset = 0, next_offset = 0; };
// What the broker's own limits mean for a topic.
struct RetentionState {
  absl::Duration server_time;
  uint64_t server_bytes = 0;   // 0: no limit
  uint64_t removed_early = 0;  // messages that this limit removed before the topic's own time, since the process began
  bool has_old_keys = false;   // it is compacted, and has messages older than `server_time`
};
struct TopicState {
  index::TopicDefinition definition;
  std::vector<QueueState> queues;
  bool has_message_groups = false;  // in some of its messages here
  std::string behind_in_order;      // one group that reads its queues in order and has a backlog; empty: none does
  int64_t backlog_in_order = 0;     // of that group
  int64_t held = 0;                 // at most so many of its messages are delayed, or in open transactions
  uint64_t messages_in = 0, bytes_in = 0;
  std::string waits_for;  // of a topic that moves to other shards: why this one still holds it
  RetentionState retention;
};
struct GroupQueueState {
  std::string topic;
  int32_t queue = 0;
  int64_t min_offset = 0, next_offset = 0, cursor = 0;
  int64_t lag = 0;           // not yet acknowledged, in flight included
  int64_t in_flight = 0;     // out at a client
  int64_t waiting_retry = 0;
  std::optional<absl::Time> oldest_unconsumed;  // store time
  std::string client_id;     // of a broadcast group: whose progress it is
  index::Balance balance;
};
// One client of a broadcast group.
struct InstanceState { std::string client_id; bool here = false; absl::Time seen; };
struct GroupState {
  index::GroupDefinition definition;
  std::vector<GroupQueueState> queues;
  std::vector<std::string> clients;
  std::vector<InstanceState> instances;
  std::vector<std::string> topics_without_progress;  // of members that keep their offsets themselves; sorted
  std::vector<std::string> guests;                   // those of `clients` that are no members
  std::vector<std::pair<std::string, std::string>> readers;  // each topic that a member asks for, with that member's id
};
struct ResetOffset {
  OffsetPolicy policy = OffsetPolicy::kBeginning;
  absl::Time time;
  std::optional<int64_t> offset;
  std::optional<int32_t> queue = std::nullopt;  // only this one
  // May refuse the reset for the messages that it would repeat and skip. It is asked in the step in which the reset begins.
  std::function<absl::Status(int64_t again, int64_t skipped)> check = nullptr;
  // Hears how many messages the reset has skipped, for each queue and before the answer.
  std::function<void(int64_t messages)> on_skipped = nullptr;
};

struct ShardStatus {
  std::string name;
  bool serving = false;        // leader, progress claimed, log healthy
  absl::Status health;         // why not
  bool claiming = false;       // it leads and takes sends, but the claim of its progress takes longer than usual
  bool following = false;      // as ReplicaGroup's, with an index that is sound
  Term term;
  uint64_t log_identity = 0;   // ShardState::log_identity()
  log::LogStats log;
  log::ReplicaGroup replicas;
  index::KvStore::Stats index;
  uint32_t format_version = 0;  // of its log
  index::Drains drains;  // of all shards, as far as this replica knows
  int64_t topics = 0, groups = 0, queues = 0, parked_receives = 0, in_flight = 0, clients = 0;
  int64_t undecided_transactions = 0, parked_transactions = 0;
  std::vector<OverdueBacklog> overdue_backlogs;  // the largest ones
  bool retention_waits = false;  // it is paused since a restore, and would have removed something
  int64_t future_time = 0;       // of its log, in seconds since 1970, if that is far ahead of the clock
};

struct ShardOptions;  // shard_options.h
class Inspector;      // inspector.h

// One shard of a broker: the log's state machine and every rule of delivery.
// Owns:    the log, queues, groups, parked receives, timers. Borrows: Env (outlives it).
// Threads: any thread may call the commands; each posts to the shard executor and answers from there.
// Crash:   nothing acknowledged is lost; what progress.flush_interval covers may be delivered again.
class Shard : public log::ReplicaControl, public GroupCalls, public DeadLetterCalls, public StreamCalls, public RemedyCalls, public ChannelCalls {
 public:
  struct Env : log::LogEnv {
    index::KvStore& kv;
    index::ProgressStore& progress;
    index::DefinitionStore& definitions;
    ShardObserver* shard_observer = nullptr;
  };
  // Blocking recovery of the log; nothing runs until Start().
  static absl::StatusOr<std::unique_ptr<Shard>> Open(const ShardOptions& options, Env env);
  // Between Open() and Start(): what was found wrong with the index. This shard will only say so; one that is opened on an empty index serves.
  virtual absl::Status IndexDamage() const = 0;
  // Whether no other replica can lead now. On the shard executor, or when it runs nothing.
  virtual bool HoldsLease() const = 0;
  // Replays, leads, claims progress, then serves. Commands that come before that wait for it up to options.start_grace.
  virtual void Start() = 0;

  // Stored and answered as the topic's durability says; one outcome per message, in order. The StatusOr fails only when all failed alike.
  virtual void Send(SendCommand command, Done<std::vector<SendOutcome>> done) = 0;

  // Takes a delayed message back; answers its id, again when it was recalled before. MessageNotFound: it was delivered.
  virtual void Recall(std::string topic, std::string recall_handle, Done<std::string> done) = 0;

  // Commits or rolls back a half message. The first end that is answered OK is final: it may be repeated, and the other one is refused.
  // Errors: TopicNotFound; InvalidTransactionId (not one of ours, ended the other way, forgotten); those of a send.
  virtual void EndTransaction(EndTransactionCommand command, DoneStatus done) = 0;
  // How producers are asked for the end of half messages; before Start(), and `ask` works until Stop() is done.
  virtual void AskProducersBy(AskProducer ask) = 0;
  // The client says that it sends to these topics: it may be asked about their half messages.
  virtual void ClientProduces(const ClientRef& client, std::vector<std::string> topics) = 0;
  // For operators. TooManyRequests: too many lists at once.
  virtual void ListTransactions(ListTransactionsCommand command, Done<TransactionList> done) = 0;
  // `id`: "shard:number", or a transaction id. NotFound: not of this shard, or nothing is known of it. FailedPrecondition: ended the other way.
  virtual void ResolveTransaction(std::string id, Resolution resolution, DoneStatus done) = 0;

  // Answers as soon as something is there, or with MessageNotFound after `wait`. The id is for CancelReceive.
  virtual ReceiveId Receive(ReceiveCommand command, Done<std::vector<Delivered>> done) = 0;
  // The stream is gone: a parked receive is answered with Cancelled and forgotten; unknown ids are ignored.
  virtual void CancelReceive(ReceiveId id) = 0;
  // These were never handed to the transport: visible again at once, the attempt does not count.
  virtual void ReturnUndelivered(std::string group, std::vector<std::string> receipt_handles) = 0;

  // One status per entry; InvalidReceiptHandle for everything stale, unknown or foreign, and while the message is being moved to the
  // dead letters: a message is acknowledged or a dead letter, never both.
  virtual void Ack(AckCommand command, Done<std::vector<absl::Status>> done) = 0;
  virtual void ChangeInvisible(ChangeInvisibleCommand command, Done<std::string /* new handle */> done) = 0;
  virtual void ForwardToDeadLetter(DeadLetterCommand command, DoneStatus done) = 0;

  // No messages when none came in time; next_offset says where to go on all the same.
  // The id is for CancelPull.
  virtual ReceiveId Pull(PullCommand command, Done<PullOutcome> done) = 0;
  // The call is gone: a parked pull is answered with Cancelled and forgotten; unknown ids are ignored.
  virtual void CancelPull(ReceiveId id) = 0;
  // The group's place, in a broadcast group that of the client.
  virtual void UpdateOffset(ClientRef client, std::string topic, std::string group, int32_t queue, int64_t offset, DoneStatus done) = 0;
  virtual void GetOffset(ClientRef client, std::string topic, std::string group, int32_t queue, Done<int64_t> done) = 0;
  virtual void QueryOffset(std::string topic, int32_t queue, OffsetPolicy policy, absl::Time time, Done<int64_t> done) = 0;

  // A consumer has named its filter in a topic, and is about to receive. What that takes is not skipped meanwhile.
  virtual void ClientWillAsk(const ClientRef& client, std::string group, std::string topic, Filter filter) = 0;
  // A client of a broadcast group says what it will consume: whatever is stored after `done` is for it, too. For other groups not needed.
  virtual void Subscribe(ClientRef client, std::string group, std::vector<std::string> topics, DoneStatus done) = 0;

  // A client asks where a topic is. One of a broadcast group does that when it subscribes to another topic, long before its settings say so: what is sent from
  // now on is for it, too.
  virtual void ClientLooksFor(const ClientRef& client, const std::string& topic) = 0;

  // Client life. Touch: any call with this id. A client with open streams is alive; without, for 25 s (90 s) after its last call.
  virtual void TouchClient(const ClientRef& client, const std::string& group) = 0;
  virtual void ClientStream(const ClientRef& client, int delta /* +1 opened, -1 ended */) = 0;
  // It leaves this group, or stops producing if the group is empty. Other users of the same client id go on.
  virtual void ClientTerminated(const ClientRef& client, const std::string& group) = 0;

  // The topic or group as this shard holds it, made first where the switch for automatic creation and `may_create` allow.
  // Errors: TopicNotFound / ConsumerGroupNotFound / Illegal... (checked before), Unavailable.
  virtual void ResolveTopic(std::string topic, index::MayCreate may_create, Done<index::TopicDefinition> done) = 0;
  virtual void ResolveGroup(std::string group, index::MayCreate may_create, Done<index::GroupDefinition> done) = 0;

  virtual void DescribeTopic(std::string topic, Done<TopicState> done) = 0;
  virtual void DescribeGroup(std::string group, Done<GroupState> done) = 0;
  virtual void ResetGroupOffset(std::string group, std::string topic, ResetOffset reset, DoneStatus done) = 0;
  virtual void Status(Done<ShardStatus> done) = 0;
  // Of all messages in queues; now, if there is none. Reads one entry of each queue, on another thread.
  virtual void OldestStoreTime(Done<absl::Time> done) = 0;
  // Lag per group and topic, for metrics; sorted by group, then topic.
  virtual void CollectLag(Done<std::vector<GroupLag>> done) = 0;
  // The same with the age of each lag, and what waits outside of lags. All is empty unless this replica serves.
  virtual void CollectBacklogs(Done<Backlogs> done) = 0;

  // Lends `look` an inspector until it returns. Errors: those of a shard that does not serve.
  virtual void Inspect(Done<Inspector*> look) = 0;

  // Look-ups for people; they never hold up messages. Errors: TopicNotFound, BadRequest (neither topic, id nor key), TooManyRequests (too many at
  // once), InternalServerError.
  virtual void FindMessages(FindCommand command, Done<FindOutcome> done) = 0;
  // What became of a message that FindMessages() gave, from records of bounded life; PreconditionFailed when none are kept (trace_bytes).
  virtual void TraceMessage(FoundMessage message, Done<std::vector<TraceEvent>> done) = 0;
  // Where such a message stands for each group that reads its topic; for at most 1000.
  virtual void StatesOf(FoundMessage message, Done<std::vector<StateInGroup>> done) = 0;

  // The other replicas of this shard. A message of one of them:
  virtual void Step(log::ReplicaMessage message) = 0;
  void Replicas(Done<log::ReplicaGroup> done) override { std::move(done)(log::ReplicaGroup()); }
  void ChangeMembers(std::vector<log::MemberChange> /*changes*/, DoneStatus done) override { std::move(done)(absl::UnimplementedError("this shard has one replica")); }
  // Stops delivering first: nothing that is out at a client is delivered again.
  void TransferLeader(uint64_t /*id*/, DoneStatus done) override { std::move(done)(absl::UnimplementedError("this shard has one replica")); }
  void SetSymptom(log::Symptom /*symptom*/, bool /*is_present*/) override {}

  // Refuses new work, answers the parked, flushes progress, drains and syncs; `done` on the shard executor.
  virtual void Stop(absl::AnyInvocable<void() &&> done) = 0;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_SHARD_H_
