// Reads any bytes as a ConsumeResponse. What generated code accepts must give the same messages on both ways.

#include <google/protobuf/io/zero_copy_stream_impl_lite.h>

#include <cstdint>
#include <cstdlib>

#include "fulmar/stream/v1/stream.pb.h"
#include "services/client/protocol/decoding.h"
#include "services/client/protocol/v2_convert.h"
#include "services/client/testing/same_message.h"

namespace fulmar::client::internal {
namespace {

bool Split(std::string_view bytes, EncodedBatch& batch) {
  const int size = static_cast<int>(bytes.size());
  stream::v1::ConsumeResponse rest;
  return SplitResponse(
      {std::make_shared<google::protobuf::io::ArrayInputStream>(bytes.data(), size, 1 + size % 256), size}, batch,
      rest);
}

bool ReadsAlike(std::string_view bytes) {
  ReceivedMessage ours;
  if (EncodedBatch raw; Split(bytes, raw))
    for (const std::string_view message : raw.messages) Decode(message, ours);

  // Written anew, it has no groups and no fields in several parts, which no server sends.
  stream::v1::ConsumeResponse response;
  if (!response.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) return true;
  response.DiscardUnknownFields();
  const std::string plain = response.SerializeAsString();
  EncodedBatch batch;
  if (!Split(plain, batch) || batch.handle != response.batch().handle() ||
      std::ssize(batch.messages) != response.batch().messages_size())
    return false;
  auto next = batch.messages.begin();
  for (pb::Message& message : *response.mutable_batch()->mutable_messages())
    if (!Decode(*next++, ours) || AllFields(ours) != AllFields(Take(message))) return false;
  return true;
}

}  // namespace
}  // namespace fulmar::client::internal

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const google::protobuf::LogSilencer silencer;
  if (!fulmar::client::internal::ReadsAlike({reinterpret_cast<const char*>(data), size})) std::abort();
  return 0;
}
