#include "services/broker/stream/stream_wire.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "fulmar/stream/v1/stream.pb.h"
#include "services/broker/edge/delivery_writer.h"
#include "services/broker/edge/wire_replies.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/common/encoding/wire_reader.h"
#include "services/common/encoding/wire_writer.h"
#include "services/v2/call_info.h"

namespace fulmar::broker {
namespace {

using ::fulmar::wire::Writer;
using stream::v1::ConsumeResponse;

// Twice the largest body.
constexpr size_t kMaxPublishRequestBytes = 8 << 20;
// The longest handle has 23 KB, and a range for each of its messages 7 KB.
constexpr size_t kMaxConsumeRequestBytes = 64 << 10;

bool ContinuesRun(const SendOutcome& before, const SendOutcome& next) {
  return before.offset < 0 ? next.offset < 0
                           : next.queue == before.queue && next.offset == before.offset + before.count;
}

[[gnu::flatten]] void WriteOffsetRuns(const std::vector<SendOutcome>& outcomes, wire::Builder& write) {
  for (size_t first = 0, end = 1; first < outcomes.size(); first = end++) {
    int64_t count = outcomes[first].count;
    while (end < outcomes.size() && ContinuesRun(outcomes[end - 1], outcomes[end])) count += outcomes[end++].count;
    write.Message(stream::v1::PublishResponse::kRunsFieldNumber, [&] {
      write.NumberIfSet(1, outcomes[first].queue);
      write.NumberIfSet(2, outcomes[first].offset);
      write.Number(3, count);
    });
  }
}

void ReadFieldOfHead(const wire::Reader& in, PublishHead& head) {
  using wire::WireType;
  using Request = stream::v1::PublishRequest;
  if (in.field() == Request::kTopicFieldNumber && in.Is(WireType::kBytes)) head.topic = in.bytes();
  if (in.field() == Request::kShardFieldNumber && in.Is(WireType::kBytes)) head.shard = in.bytes();
  if (in.field() == Request::kSequenceFieldNumber && in.Is(WireType::kVarint)) head.sequence = in.varint();
  if (in.field() == Request::kFenceFieldNumber && in.Is(WireType::kBytes)) head.fence = in.bytes();
  if (in.field() == Request::kTimeoutMsFieldNumber && in.Is(WireType::kVarint))
    head.timeout_ms = static_cast<uint32_t>(in.varint());
  if (in.field() == Request::kFirstSentMsAgoFieldNumber && in.Is(WireType::kVarint))
    head.first_sent_ms_ago = static_cast<uint32_t>(in.varint());
}

absl::Status NoPublishRequest() { return errors::BadRequest("the bytes are no PublishRequest"); }

absl::StatusOr<PublishHead> CheckHead(const PublishHead& head, std::string_view request, std::string& stream_topic) {
  if (!wire::IsUtf8(head.topic) || !wire::IsUtf8(head.shard)) return NoPublishRequest();
  if (request.size() > kMaxPublishRequestBytes) {
    return ErrorOfBatch(head.sequence,
                        errors::PayloadTooLarge(absl::StrCat("it has ", request.size(), " bytes, at most ",
                                                             kMaxPublishRequestBytes, " are allowed; split it")));
  }
  if (stream_topic.empty()) stream_topic = head.topic;
  if (stream_topic.empty()) return errors::BadRequest("the first request of a stream must name the topic");
  if (head.topic.empty() || head.topic == stream_topic) return head;
  return ErrorOfBatch(head.sequence, errors::BadRequest(absl::StrCat("this stream is for topic '", stream_topic,
                                                                     "'; open another one for '", head.topic, "'")));
}

}  // namespace

absl::StatusOr<PublishHead> ReadPublishHead(std::string_view request, std::string& stream_topic) {
  PublishHead head;
  wire::Reader in(request);
  while (in.Next()) ReadFieldOfHead(in, head);
  if (!in.ok()) return NoPublishRequest();
  return CheckHead(head, request, stream_topic);
}

absl::StatusOr<PublishHead> ReadPublishRequest(std::string_view request, std::string& stream_topic,
                                               wire::SendRequest& messages) {
  PublishHead head;
  messages.Clear();
  const bool parsed = wire::ParseMessagesOf(request, messages, [&head](wire::Reader in) { ReadFieldOfHead(in, head); });
  if (parsed && !messages.is_cut()) return CheckHead(head, request, stream_topic);
  // The parser has stopped early, and the error must name the batch.
  FULMAR_ASSIGN_OR_RETURN(head, ReadPublishHead(request, stream_topic));
  if (!parsed) return ErrorOfBatch(head.sequence, NoPublishRequest());
  return head;
}

absl::Status ErrorOfBatch(uint64_t sequence, const absl::Status& error) {
  return sequence == 0 ? error : Annotate(error, absl::StrCat("batch ", sequence));
}

std::string EncodePublished(uint64_t sequence, std::string_view shard, const std::vector<SendOutcome>& outcomes) {
  using Response = stream::v1::PublishResponse;
  constexpr size_t kUsualHeadBytes = 64, kUsualRunBytes = 12;
  wire::Builder write(kUsualHeadBytes + outcomes.size() * kUsualRunBytes);
  write.NumberIfSet(Response::kSequenceFieldNumber, static_cast<int64_t>(sequence));
  write.Bytes(Response::kShardFieldNumber, shard);
  if (outcomes.front().recall_handle.empty() && outcomes.front().transaction_id.empty()) {
    WriteOffsetRuns(outcomes, write);
    return std::move(write).Take();
  }
  for (const SendOutcome& outcome : outcomes) {
    write.BytesIfSet(Response::kRecallHandlesFieldNumber, outcome.recall_handle);
    write.BytesIfSet(Response::kTransactionIdsFieldNumber, outcome.transaction_id);
  }
  return std::move(write).Take();
}

absl::Status ReadConsumeRequest(std::string_view bytes, bool is_first, stream::v1::ConsumeRequest& request) {
  if (bytes.size() > kMaxConsumeRequestBytes) {
    return errors::PayloadTooLarge(
        absl::StrCat("the request has ", bytes.size(), " bytes, at most ", kMaxConsumeRequestBytes, " are allowed"));
  }
  if (!request.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())))
    return errors::BadRequest("the bytes are no ConsumeRequest");
  if (is_first ? request.has_subscribe() : request.has_settle()) return absl::OkStatus();
  return errors::BadRequest("the first request of a stream must be `subscribe`, and every other one `settle`");
}

std::string EncodeSubscribed() {
  std::string out;
  Writer(out).Head(ConsumeResponse::kSubscribedFieldNumber, 0);
  return out;
}

std::string EncodeSettled(uint64_t sequence, const absl::StatusOr<std::vector<BatchRange>>& refused) {
  using stream::v1::Settled;
  const absl::Status status =
      !refused.ok() || refused->empty()
          ? refused.status()
          : errors::InvalidReceiptHandle(
                "INVALID_RECEIPT_HANDLE: these messages were settled before, or delivered again since");
  std::string out;
  Writer write(out);
  write.Message(ConsumeResponse::kSettledFieldNumber, [&] {
    write.NumberIfSet(Settled::kSequenceFieldNumber, static_cast<int64_t>(sequence));
    out.append(wire::EncodeStatus(status, Settled::kStatusFieldNumber));
    if (!refused.ok()) return;
    for (const BatchRange& range : *refused) {
      write.Message(Settled::kRefusedFieldNumber, [&] {
        write.NumberIfSet(1, range.first);
        write.Number(2, range.count);
      });
    }
  });
  return out;
}

namespace {

void WriteShardTime(auto&& write, absl::Time now) {
  write.TimeMs(ConsumeResponse::kTimeFieldNumber, absl::ToUnixMillis(now));
}

}  // namespace

std::string EncodeTime(absl::Time now) {
  std::string out;
  WriteShardTime(Writer(out), now);
  return out;
}

common::OutBytes EncodeBatch(const BatchHead& head, std::span<const Delivered> messages) {
  constexpr std::string_view kRoomForHead = "......";  // a tag and a length
  size_t most = kRoomForHead.size() + head.handle.size() + head.shard.size() + 48;
  for (const Delivered& message : messages) most += message.record.size();
  ::fulmar::wire::Builder batch = BuilderForAnswer(most);
  batch.Raw(kRoomForHead);
  batch.Bytes(stream::v1::Batch::kHandleFieldNumber, head.handle);
  batch.Bytes(stream::v1::Batch::kShardFieldNumber, head.shard);
  WriteBatchMessages(stream::v1::Batch::kMessagesFieldNumber, messages, head.name_space, batch);
  std::string field;
  Writer(field).Head(ConsumeResponse::kBatchFieldNumber, batch.size() - kRoomForHead.size());
  const size_t begin = kRoomForHead.size() - field.size();
  batch.Overwrite(begin, field);
  WriteShardTime(batch, head.now);
  return {.head = {}, .body = std::move(batch).Share().Sub(begin, std::string_view::npos)};
}

}  // namespace fulmar::broker
