#ifndef FULMAR_CLIENT_PROTOCOL_DECODING_H_
#define FULMAR_CLIENT_PROTOCOL_DECODING_H_

#include <forward_list>
#include <string>
#include <string_view>
#include <vector>

#include "fulmar/client/message.h"
#include "services/client/protocol/encoding.h"
#include "services/client/protocol/rpc.h"

namespace fulmar::stream::v1 {
class ConsumeResponse;
}

namespace fulmar::client::internal {

// The messages of a Consume stream's batch, as they came.
struct EncodedBatch {
  EncodedBatch() = default;
  EncodedBatch(EncodedBatch&&) = default;  // the views of a copy would point into the original

  std::string topic, handle;
  std::vector<std::string_view> messages;  // into the next two
  Input input;
  std::forward_list<std::string> joined;  // those that lay in several of its buffers
};

// Finds the handle and the messages of a ConsumeResponse, and reads its other kinds into `rest`. False: it is damaged.
bool SplitResponse(Input input, EncodedBatch& batch, stream::v1::ConsumeResponse& rest);

// Reads an apache.rocketmq.v2.Message of a stream. It replaces all of `out` except topic and receipt, and reuses the
// memory of its strings. False: the message is damaged.
bool Decode(std::string_view fields, ReceivedMessage& out);
// The same for a message that this client has encoded.
void Restore(const Outgoing& message, ReceivedMessage& out);

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_PROTOCOL_DECODING_H_
