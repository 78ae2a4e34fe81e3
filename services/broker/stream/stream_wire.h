#ifndef FULMAR_BROKER_STREAM_STREAM_WIRE_H_
#define FULMAR_BROKER_STREAM_STREAM_WIRE_H_

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "services/broker/api/shard.h"
#include "services/broker/edge/wire_walk.h"
#include "services/common/base/out_bytes.h"

// The bytes of fulmar.stream.v1. What grows with the number of messages is read and written here without generated
// code.
namespace fulmar::stream::v1 {
class ConsumeRequest;
}

namespace fulmar::broker {

// A PublishRequest without its messages, as views into it. wire::ParseSendRequest() reads the messages, which are in
// the same field as in a SendMessageRequest.
struct PublishHead {
  std::string_view topic, shard, fence;
  uint64_t sequence = 0;
  uint32_t timeout_ms = 0, first_sent_ms_ago = 0;
};
// `stream_topic` is the topic that earlier requests have named; the first request sets it.
// Errors: BadRequest, PayloadTooLarge.
absl::StatusOr<PublishHead> ReadPublishHead(std::string_view request, std::string& stream_topic);
// The same, and the messages in the same walk.
absl::StatusOr<PublishHead> ReadPublishRequest(std::string_view request, std::string& stream_topic,
                                               wire::SendRequest& messages);
// The same error, with the number of the batch in its text.
absl::Status ErrorOfBatch(uint64_t sequence, const absl::Status& error);
// All outcomes are OK.
std::string EncodePublished(uint64_t sequence, std::string_view shard, const std::vector<SendOutcome>& outcomes);

// Errors: BadRequest, also unless the first request is a Subscribe and each other a Settle; PayloadTooLarge.
absl::Status ReadConsumeRequest(std::string_view bytes, bool is_first, stream::v1::ConsumeRequest& request);

// The last request of a registry that ends a client's Consume stream: only the field 1000, with the value 1.
inline constexpr std::string_view kRegistryEndsStream = "\xc0\x3e\x01";

// The three kinds of ConsumeResponse.
std::string EncodeSubscribed();
std::string EncodeSettled(uint64_t sequence, const absl::StatusOr<std::vector<BatchRange>>& refused);
// To be appended to a Settled.
std::string EncodeTime(absl::Time now);
struct BatchHead {
  std::string_view handle, shard, name_space;
  absl::Time now;
};
// Copies each message once, into one buffer. No message takes more bytes there than its record has.
common::OutBytes EncodeBatch(const BatchHead& head, std::span<const Delivered> messages);

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_STREAM_STREAM_WIRE_H_
