#ifndef FULMAR_CLIENT_PROTOCOL_ENCODING_H_
#define FULMAR_CLIENT_PROTOCOL_ENCODING_H_

#include <cstddef>
#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "fulmar/client/message.h"
#include "services/client/protocol/rpc.h"

namespace fulmar::client::internal {

// The library treats a channel as a message group. Empty: the message keeps no order.
inline const std::string& MessageGroupOf(const Message& message) {
  return message.channel.empty() ? message.message_group : message.channel;
}

inline constexpr char kTtlProperty[] = "FULMAR_TTL_MS";

// A message as it stands in a PublishRequest: an apache.rocketmq.v2.Message without a topic, after its tag and length.
struct Outgoing {
  std::shared_ptr<char> memory{};  // of the views
  std::string_view encoded{}, id{}, message_group{};
  bool is_half = false;
  bool is_normal = false;  // only these can share an official call
  bool has_ttl = false;
};

// What a producer adds to a message.
struct Stamp {
  std::string_view id{}, host{};
  Time born{};
  bool is_half = false;
  std::string_view packed_body{};  // from Deflate(); it replaces the message's own
};
inline std::string_view BodyOf(const Message& message, const Stamp& stamp) {
  return stamp.packed_body.empty() ? message.body : stamp.packed_body;
}

// In the format of zlib. Empty: that would not be smaller.
std::string Deflate(std::string_view body, int level);

// Encodes one message. Generated code would first copy each field into an object of its own. Borrows: both arguments.
class Encoder {
 public:
  Encoder(const Message& message, const Stamp& stamp);

  size_t bytes() const { return bytes_; }
  // `out.memory` must have room for bytes().
  void Write(Outgoing& out) const;

 private:
  template <class Sink>
  void PutSystemProperties(Sink& sink, Outgoing& out) const;
  template <class Sink>
  void PutUserProperties(Sink& sink) const;

  const Message& message_;
  const Stamp& stamp_;
  size_t system_bytes_ = 0, field_bytes_ = 0, bytes_ = 0;
};

// The message without the tag and length before it.
std::string_view FieldsOf(const Outgoing& message);
// A PublishRequest, whose other fields are `head`. Messages that lie together in memory are not copied.
Request PublishRequestOf(std::string head, std::span<const Outgoing* const> messages);
// A SendMessageRequest. `topic` is an encoded Resource.
std::string SendRequestOf(std::string_view topic, std::span<const Outgoing* const> messages);

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_PROTOCOL_ENCODING_H_
