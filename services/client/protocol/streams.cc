#include "services/client/protocol/streams.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "fulmar/stream/v1/stream.pb.h"
#include "services/client/base/status_fields.h"
#include "services/client/protocol/v2_convert.h"

namespace fulmar::client::internal {
namespace {

namespace api = ::fulmar::stream::v1;

// Far above any message, so that none is kept from this client.
constexpr uint32_t kMaxResponseBytes = 256 << 20;
// Of a batch. The least, because its refusal ends the stream for more patient ones too.
constexpr Duration kLeastTimeout(500), kMostTimeout = std::chrono::hours(24);

std::string StreamMethod(const char* name) { return std::string("/fulmar.stream.v1.StreamService/") + name; }

// Makes the end of a stream read like the error of an official call.
DoneStatus Explaining(const std::string& address, DoneStatus done) {
  return [address, done = std::move(done)](const Status& end) {
    if (!end.ok() && end.protocol_code() == 0) return done(end);
    pb::Status said;
    said.set_code(end.ok() ? pb::OK : static_cast<pb::Code>(end.protocol_code()));
    said.set_message(end.message());
    const Status error = StatusFields::With(StatusOf(said, address), StatusFields::Of(end));
    done(error.ok() ? Status(Code::kUnavailable, address + " has ended the stream") : error);
  };
}

Request RequestFor(const SendBatch& batch) {
  api::PublishRequest head;
  head.set_topic(batch.to.topic);
  head.set_shard(batch.to.shard);
  head.set_timeout_ms(static_cast<uint32_t>(std::clamp(batch.useful_for, kLeastTimeout, kMostTimeout).count()));
  head.set_first_sent_ms_ago(static_cast<uint32_t>(std::min<int64_t>(batch.first_sent_ago.count(), UINT32_MAX)));
  if (batch.fence) *head.mutable_fence() = ToProto(*batch.fence);
  return PublishRequestOf(head.SerializeAsString(), batch.messages);
}

// None if the response claims more than a batch can have.
Receipts ReceiptsOf(const api::PublishResponse& response) {
  size_t count = 0;
  for (const api::OffsetRun& run : response.runs()) count += run.count();
  if (count > kMaxBatch) return {};
  Receipts receipts;
  receipts.reserve(count);
  for (const api::OffsetRun& run : response.runs()) {
    const bool dropped = run.first_offset() < 0;
    for (uint32_t i = 0; i < run.count(); ++i) receipts.push_back({dropped ? -1 : run.first_offset() + i});
  }
  for (const std::string& handle : response.recall_handles())
    receipts.push_back(Verdict::Of({.recall_handle = handle}));
  return receipts;
}

api::Settle::Action ActionOf(std::optional<Outcome> outcome) {
  if (!outcome) return api::Settle::KEEP;
  if (outcome == Outcome::kAck) return api::Settle::DONE;
  return outcome == Outcome::kDeadLetter ? api::Settle::DEAD_LETTER : api::Settle::RETRY;
}

bool Hear(const Place& from, const ConsumeHooks& hooks, Input input) {
  EncodedBatch batch;
  api::ConsumeResponse response;
  if (!SplitResponse(std::move(input), batch, response)) return false;
  hooks.on_time(response.has_time() ? std::optional(TimeOf(response.time())) : std::nullopt);
  if (response.has_subscribed()) hooks.on_subscribed();
  if (response.has_settled()) {
    Ranges refused;
    for (const api::Range& range : response.settled().refused()) refused.push_back({range.first(), range.count()});
    hooks.on_settled(response.settled().sequence(), StatusOf(response.settled().status(), from.address), refused);
  }
  batch.topic = from.topic;
  if (!batch.messages.empty()) hooks.on_batch(std::move(batch));
  return true;
}

}  // namespace

// RocketMQ answers UNIMPLEMENTED, but a proxy with a list of allowed methods may say "not found" or "denied".
bool LacksStreams(const Status& end) {
  return end.protocol_code() == 0 && !IsTransient(end) && end.code() != Code::kClosed;
}

CallId Streams::OpenPublish(const SendBatch& first, size_t connection, std::function<void(Receipts)> on_stored,
                            DoneStatus done) {
  const auto hear = [on_stored = std::move(on_stored)](const Input& input) {
    api::PublishResponse response;
    if (!response.ParseFromZeroCopyStream(input.stream.get())) return false;
    on_stored(ReceiptsOf(response));
    return true;
  };
  return rpc_.Open(
      {.address = first.to.address, .timeout = kForever, .shard = first.to.shard, .connection = connection},
      StreamMethod("Publish"), RequestFor(first), hear, Explaining(first.to.address, std::move(done)));
}

void Streams::Publish(CallId stream, const SendBatch& batch) { rpc_.Write(stream, RequestFor(batch)); }

CallId Streams::OpenConsume(const Place& from, const Filter& filter, Window window, ConsumeHooks hooks,
                            DoneStatus done) {
  api::ConsumeRequest request;
  api::Subscribe& subscribe = *request.mutable_subscribe();
  subscribe.set_topic(from.topic);
  subscribe.set_group(profile_.group);
  *subscribe.mutable_filter() = ToProto(filter);
  subscribe.set_window(static_cast<uint32_t>(window.batches));
  subscribe.set_max_messages(static_cast<uint32_t>(window.batch_messages));
  subscribe.set_prefetches(window.batch_messages > 1);  // With single messages, each free thread opens the window.
  subscribe.set_max_bytes(kMaxResponseBytes);
  subscribe.set_shard(from.shard);
  const auto hear = std::bind_front(&Hear, from, std::move(hooks));
  return rpc_.Open({from.address, kForever}, StreamMethod("Consume"), {request.SerializeAsString()}, hear,
                   Explaining(from.address, std::move(done)));
}

void Streams::Settle(CallId stream, uint64_t sequence, const Settlement& settlement) {
  api::ConsumeRequest request;
  api::Settle& settle = *request.mutable_settle();
  settle.set_handle(settlement.handle);
  settle.set_action(ActionOf(settlement.outcome));
  settle.set_sequence(sequence);
  settle.set_unseen(settlement.pause == Duration(0));
  if (settlement.pause > Duration(0)) *settle.mutable_pause() = ToProto(*settlement.pause);
  for (const IndexRange& range : settlement.ranges) {
    api::Range& added = *settle.add_ranges();
    added.set_first(range.first);
    added.set_count(range.count);
  }
  rpc_.Write(stream, {request.SerializeAsString()});
}

}  // namespace fulmar::client::internal
