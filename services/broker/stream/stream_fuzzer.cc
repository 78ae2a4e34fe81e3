// Whatever the bytes are, the readers of streams stay inside them and agree with the generated parser. The messages of
// a batch are left to wire_walk_fuzzer.
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "services/broker/state/batch_handle.h"
#include "services/broker/stream/consume_commands.h"
#include "services/broker/stream/stream_wire.h"
#include "services/common/base/status.h"
#include "services/common/grpc/quiet_protobuf.h"

namespace fulmar::broker {
namespace {

void FuzzPublish(std::string_view bytes) {
  std::string topic;
  const absl::StatusOr<PublishHead> head = ReadPublishHead(bytes, topic);
  std::string same_topic;
  wire::SendRequest messages;
  if (const auto same = ReadPublishRequest(bytes, same_topic, messages); same.ok())
    FULMAR_CHECK(head.ok() && same_topic == topic && same->sequence == head->sequence && same->fence == head->fence);
  stream::v1::PublishRequest parsed;
  if (!head.ok() || !parsed.ParseFromString(std::string(bytes))) return;
  FULMAR_CHECK(topic == parsed.topic() && head->shard == parsed.shard() && head->sequence == parsed.sequence());
}

void FuzzHandle(std::string_view bytes) {
  const absl::StatusOr<BatchHandle> handle = ParseBatchHandle(bytes);
  if (!handle.ok()) return;
  HandleSource source;
  source.shard = handle->common.shard;
  source.topic_id = handle->common.topic_id;
  source.term = handle->common.term;
  source.instance = handle->common.instance;
  source.key.id = handle->key_id;
  const std::string again = EncodeBatchHandle(source, handle->runs, handle->common.stored);
  FULMAR_CHECK(again.size() == bytes.size() && again.starts_with(bytes.substr(0, bytes.size() - sizeof(HandleTag))));
  FULMAR_CHECK(VerifyBatchHandle(bytes, source.key, "", "") == (again == bytes));
  for (const HandleRun& run : handle->runs) FULMAR_CHECK(handle->HandleOf(run, run.count - 1).offset >= run.offset);
}

void FuzzConsume(std::string_view bytes) {
  static auto& filters = *new FilterCache;
  stream::v1::ConsumeRequest request;
  if (ReadConsumeRequest(bytes, /*is_first=*/true, request).ok()) {
    v2edge::CallInfo call;
    call.client_id = "c";
    const absl::StatusOr<ReceiveCommand> receive = ToStreamReceive(request.subscribe(), call, filters);
    FULMAR_CHECK(!receive.ok() || (receive->max_messages > 0 && receive->max_messages <= int{kMaxBatchMessages}));
  } else if (ReadConsumeRequest(bytes, /*is_first=*/false, request).ok()) {
    const absl::StatusOr<SettleCommand> settle = ToSettleCommand(request.settle(), ReceiveCommand());
    if (!settle.ok()) return;
    FuzzHandle(settle->handle);
    stream::v1::ConsumeResponse response;
    FULMAR_CHECK(response.ParseFromString(EncodeSettled(request.settle().sequence(), settle->ranges)));
    FULMAR_CHECK(response.settled().refused_size() == request.settle().ranges_size());
  }
}

}  // namespace
}  // namespace fulmar::broker

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const fulmar::common::QuietProtobuf silencer;
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  fulmar::broker::FuzzPublish(bytes);
  fulmar::broker::FuzzConsume(bytes);
  fulmar::broker::FuzzHandle(bytes);
  return 0;
}
