#ifndef FULMAR_GATEWAY_CALL_TARGET_H_
#define FULMAR_GATEWAY_CALL_TARGET_H_

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

namespace fulmar::gateway {

// Where a request names the shard that must answer it.
enum class ShardIn : uint8_t {
  kNothing,        // any shard of the topic will do
  kQueue,          // the broker name of a queue
  kReceiptHandle,
  kHeldHandle,     // a recall handle or a transaction id
};

// Fields of a request from the outside in, 0 behind the last: {2, 4, 1} is field 1 of field 4 of field 2.
using FieldPath = std::array<uint8_t, 3>;

enum class Answer : uint8_t {
  kOne,      // one message of one shard
  kInParts,  // a stream of one shard
  kOfAny,    // all shards are told; one that takes it is enough
};

// When no leader answers: the call waits and is passed on again, or its client is told at once.
enum class Repeat : uint8_t { kYes, kNo };

// A method of the MessagingService that only shards can answer.
struct PassedMethod {
  const char* name;
  Answer answer = Answer::kOne;
  ShardIn shard_in = ShardIn::kNothing;
  FieldPath shard = {};
  FieldPath topic = {};  // a Resource
  Repeat repeat = Repeat::kYes;
};

// All but routes, which the registry knows, and telemetry streams.
//
// A leader may have done what a call asked for, and be gone before it said so. The next one then gets the call again, as it would from the client
// itself, which repeats what failed; so each has to bear that:
//   SendMessage               is marked and stays with its shard, whose leader looks for it in the end of the log (broker::RepeatedSends)
//   ReceiveMessage            what the lost answer held comes again when its invisible time is over, to ordered groups at once (attempt id)
//   AckMessage, ChangeInvisibleDuration
//                             if the first one is known to the new leader, the handle is used up: INVALID_RECEIPT_HANDLE, at which push consumers
//                             stop, too, since the work is done. A receipt of an earlier leader is good otherwise
//   ForwardMessageToDeadLetterQueue, EndTransaction, RecallMessage
//                             answer as they did the first time
//   PullMessage, GetOffset, QueryOffset, Heartbeat
//                             change nothing
//   UpdateOffset              sets the same again; a client that wants another offset does not wait for this call any more, which ends it here
//   SyncLiteSubscription      sets the same again; a starting place is applied again, before the client has its answer
//   NotifyClientTermination   is not repeated: a leader that comes later does not know the client
inline constexpr PassedMethod kPassedMethods[] = {
    {"SendMessage", Answer::kOne, ShardIn::kNothing, {}, {1, 1}},
    {"ReceiveMessage", Answer::kInParts, ShardIn::kQueue, {2, 4, 1}, {2, 1}},
    {"AckMessage", Answer::kOne, ShardIn::kReceiptHandle, {3, 2}, {2}},  // of the first entry: a shard refuses those of others
    {"ChangeInvisibleDuration", Answer::kOne, ShardIn::kReceiptHandle, {3}, {2}},
    {"ForwardMessageToDeadLetterQueue", Answer::kOne, ShardIn::kReceiptHandle, {3}, {2}},
    {"PullMessage", Answer::kInParts, ShardIn::kQueue, {2, 4, 1}, {2, 1}},
    {"UpdateOffset", Answer::kOne, ShardIn::kQueue, {2, 4, 1}, {2, 1}},
    {"GetOffset", Answer::kOne, ShardIn::kQueue, {2, 4, 1}, {2, 1}},
    {"QueryOffset", Answer::kOne, ShardIn::kQueue, {1, 4, 1}, {1, 1}},
    {"EndTransaction", Answer::kOne, ShardIn::kHeldHandle, {3}, {1}},
    {"RecallMessage", Answer::kOne, ShardIn::kHeldHandle, {2}, {1}},
    {"SyncLiteSubscription", Answer::kOne, ShardIn::kNothing, {}, {2}},
    {"Heartbeat", Answer::kOfAny},
    {.name = "NotifyClientTermination", .answer = Answer::kOfAny, .repeat = Repeat::kNo},
};

// The first text or message at the path; empty when there is none.
std::string_view FieldAt(std::string_view bytes, const FieldPath& path);

struct CallTarget {
  std::string shard;  // empty: the request names none, or none that can be read; any of the topic's says what is wrong with it
  std::string topic;  // whole name
  std::string message_group;  // of a message to send
  bool is_send = false;
  bool lacks_birth = false;  // The first message to send does not say when it was made.
};

// Reads no more of the bytes than that. `name_space`: of the call's metadata.
CallTarget TargetOf(const PassedMethod& method, std::string_view request, std::string_view name_space);

}  // namespace fulmar::gateway

#endif  // FULMAR_GATEWAY_CALL_TARGET_H_
