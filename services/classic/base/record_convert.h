#ifndef FULMAR_CLASSIC_RECORD_CONVERT_H_
#define FULMAR_CLASSIC_RECORD_CONVERT_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "services/broker/api/shard.h"
#include "services/broker/edge/digest/body_digest.h"
#include "services/classic/wire/delay_levels.h"
#include "services/classic/wire/host.h"
#include "services/classic/wire/properties.h"
#include "services/common/encoding/wire_builder.h"
#include "services/common/system/random.h"

// Messages as classic clients know them, and as the shard stores them.
//
// The record has the form in which gRPC clients get messages, so what both protocols know goes to its place there:
//
//   TAGS, KEYS, UNIQ_KEY, __SHARDINGKEY   tag, keys, message id, message group
//   __LITE_TOPIC                           channel
//   properties of the application          user properties
//   all others, the flag, the compression  field 1000 of the system properties, which gRPC clients skip and classic
//   ones get back
namespace fulmar::classic {

enum MessageType : uint8_t { kNormal = 1, kFifo = 2, kDelay = 3, kTransaction = 4, kLite = 5 };  // as in v2

inline constexpr size_t kMaxBodyBytes = 4 * 1024 * 1024;

struct SendLimits {
  size_t max_body_bytes = kMaxBodyBytes;
  absl::Duration max_delay = absl::Hours(24 * 3653);
  DelayLevels levels = DelayLevels::Default();
};

// Names a message that a registry has passed on. It stays the same when the registry repeats the request, so that the
// shard can tell that repeat from another send of the same message.
struct PassedAs {
  std::string_view shard;
  int32_t request = 0;  // its number on the client's line to that shard; 0: the message has come in another way
  int32_t in_batch = 0;
};

// A message to send, from whichever request. Views into the request.
struct SentMessage {
  std::string_view body, properties;
  int32_t flag = 0, sys_flag = 0;
  int64_t born_ms = 0;
  Host born_host;
  int32_t retries = 0;           // how often it has failed in another cluster
  bool may_have_channel = true;  // Otherwise __LITE_TOPIC is a property like any other, as it is with a bad name.
  PassedAs passed = {};
};

// What the shard stores, and the number of its type. A message without an id gets one here.
struct RecordToSend {
  broker::NewMessage message;
  MessageType type = kNormal;
  bool is_plain = true;  // It asks for no message group, delay, transaction or priority. A channel overrules those.
};
// Errors: the v2 ones for a message that nobody could take.
absl::StatusOr<RecordToSend> ToRecord(const SentMessage& sent, const SendLimits& limits, absl::Time now,
                                      broker::BodyDigester& digester, common::Random& random);

// Keeps its memory from message to message. `properties` are those of the last one.
struct RecordScratch {
  std::vector<Property> properties;
  wire::Builder fields;
};
// As ToRecord(), for one of the messages of `records`. Its record lacks the MD5, which broker::SendRounds adds.
absl::StatusOr<RecordToSend> ToUndigestedRecord(const SentMessage& sent, const SendLimits& limits, absl::Time now,
                                                common::Random& random, RecordScratch& scratch,
                                                broker::NewRecords& records);

// What only classic clients know of a message: this field of the record's system properties. The official protocol has
// no such number, and its clients skip it.
inline constexpr uint32_t kClassicField = 1000;
struct ClassicFields {
  int32_t flag = 0, sys_flag = 0;  // sys_flag: how the body is compressed
  int32_t born_port = 0;
  std::string_view properties;  // as text
};
ClassicFields ReadClassicFields(std::string_view bytes);

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_RECORD_CONVERT_H_
