// Reads bytes as each request of the HTTP port, and as a line of `fulmarctl send --from-json`.
#include <google/protobuf/util/message_differencer.h>

#include <cstddef>
#include <cstdint>
#include <string>

#include "services/common/base/status.h"
#include "services/messages/json_reader.h"
#include "services/messages/own_id.h"

namespace fulmar::messages {
namespace {

template <class Request>
void ReadAs(const std::string& json) {
  Request request, copy;
  if (!ReadJson(json, request).ok()) return;
  FULMAR_CHECK(copy.ParseFromString(request.SerializeAsString()), "a shard could not read this request");
}

void CompareReaders(const std::string& json) {
  absl::StatusOr<MessageLine> line = ReadMessageLine(json);
  v1::NewMessage message;
  if (!ReadJson(json, message).ok()) return;
  FULMAR_CHECK(line.ok(), "the port takes a message that fulmarctl refuses");
  if (line->text) line->message.set_body(*line->text);
  FULMAR_CHECK(google::protobuf::util::MessageDifferencer::Equals(message, line->message),
               "the port and fulmarctl read different messages");
  CheckOwnId(message).IgnoreError();
}

}  // namespace
}  // namespace fulmar::messages

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  namespace messages = fulmar::messages;
  const std::string json(reinterpret_cast<const char*>(data), size);
  messages::ReadAs<messages::v1::SendRequest>(json);
  messages::ReadAs<messages::v1::ReceiveRequest>(json);
  messages::ReadAs<messages::v1::AcknowledgeRequest>(json);
  messages::ReadAs<messages::v1::ChangeInvisibleTimeRequest>(json);
  messages::ReadAs<messages::v1::EndTransactionRequest>(json);
  messages::CompareReaders(json);
  return 0;
}
