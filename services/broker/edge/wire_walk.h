#ifndef FULMAR_BROKER_EDGE_WIRE_WALK_H_
#define FULMAR_BROKER_EDGE_WIRE_WALK_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/time/time.h"
#include "services/broker/api/ack_entries.h"
#include "services/common/encoding/wire_reader.h"

// The requests of the hot methods, read straight from their protobuf bytes into views: no copy, no allocation per field.
// All views point into the bytes given. The rules are protobuf's: unknown fields are skipped, of a repeated single field the last one
// counts, sub-messages merge, text must be UTF-8. What the server has no use for (the broker of a queue, store_* of a message to send, ...)
// is not looked into. Compared with the generated parser by wire_walk_test.
// A parser returns false on bytes that are no such message; the struct is then half filled. Structs can be used again after Clear().
// Of a list that may have N entries the parser takes N + 1 and leaves out the rest: enough to see that there are too many, and no more memory. An
// entry can be two bytes in a request and some hundred here.
namespace fulmar::broker::wire {

using namespace fulmar::wire;  // fields, from which messages are made here

inline constexpr size_t kMaxMessages = 1024;    // of a SendMessage
inline constexpr size_t kMaxProperties = 128;   // of a message
// Of a message, and of all messages of a request. The parser stops after the message that exceeds the latter.
inline constexpr size_t kMaxKeys = 16 * 1024, kMaxKeysOfAll = 128 * 1024;
inline constexpr size_t kMaxAckEntries = 1024;  // of an AckMessage

struct ResourceView { std::string_view name_space, name; };
struct TimeView { int64_t seconds = 0; int32_t nanos = 0; };  // Timestamp or Duration
inline absl::Duration ToDuration(const TimeView& time) { return absl::Seconds(time.seconds) + absl::Nanoseconds(time.nanos); }
struct DigestView { int32_t type = 0; std::string_view checksum; };
struct PropertyView { std::string_view key, value; };

struct MessageFields {
  MessageFields();  // without one, a vector would fill all 344 bytes with zeros first

  ResourceView topic;
  std::vector<PropertyView> properties;  // in order of arrival, repeated keys included
  std::optional<std::string_view> tag;
  std::vector<std::string_view> keys;
  std::string_view message_id;
  std::optional<DigestView> digest;
  int32_t encoding = 0, type = 0;
  std::optional<TimeView> born;
  std::string_view born_host;
  std::optional<TimeView> delivery_time;
  std::optional<std::string_view> message_group, trace_context, lite_topic;
  std::optional<TimeView> recovery;
  std::optional<int32_t> priority;
  std::string_view body;
};

struct SendRequest {
  std::vector<MessageFields> messages;
  size_t keys = 0;  // of all messages
  // The request is over a limit, so the parser has left out the rest.
  bool is_cut() const { return messages.size() > kMaxMessages || keys > kMaxKeysOfAll; }
  // Keeps the memory of short lists for the messages of the next request.
  void Clear();
  std::vector<std::vector<PropertyView>> spare_properties;
  std::vector<std::vector<std::string_view>> spare_keys;
};
// `other` gets the fields beside the messages, up to where the parser stops.
bool ParseMessagesOf(std::string_view bytes, SendRequest& request, absl::FunctionRef<void(Reader)> other);
inline bool ParseSendRequest(std::string_view bytes, SendRequest& request) { return ParseMessagesOf(bytes, request, [](Reader) {}); }

struct ReceiveRequest {
  ResourceView group, topic;
  int32_t queue = 0;
  int32_t filter_type = 0;
  std::string_view filter;
  int32_t batch_size = 0;
  std::optional<TimeView> invisible_duration;
  bool auto_renew = false;
  std::optional<TimeView> long_polling_timeout;
  std::optional<std::string_view> attempt_id;
};
bool ParseReceiveRequest(std::string_view bytes, ReceiveRequest& request);

using AckEntryView = AckEntry;
struct AckRequest {
  ResourceView group, topic;
  std::vector<AckEntryView> entries;
};
bool ParseAckRequest(std::string_view bytes, AckRequest& request);

}  // namespace fulmar::broker::wire

#endif  // FULMAR_BROKER_EDGE_WIRE_WALK_H_
