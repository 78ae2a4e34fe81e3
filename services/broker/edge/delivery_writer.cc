#include "services/broker/edge/delivery_writer.h"

#include <array>
#include <optional>
#include <utility>

#include "services/broker/api/delivered_handle.h"
#include "services/broker/edge/wire_replies.h"
#include "services/broker/state/message_parts.h"
#include "services/common/base/prefetch.h"
#include "services/common/base/warm_buffer.h"
#include "services/v2/call_info.h"

namespace fulmar::broker {
namespace {

// Bodies up to this size are copied after the head: one piece costs less in the transport than two.
constexpr size_t kMostCopiedBodyBytes = 4096;

// Of a field with a number below 16 that holds so many bytes.
size_t BytesAsField(size_t bytes) { return 1 + ::fulmar::wire::VarintBytes(bytes) + bytes; }

// Writes the messages of one answer: for each, Begin() and then one of the Write methods. Borrows the target.
class DeliveryWriter {
 public:
  using Builder = ::fulmar::wire::Builder;

  explicit DeliveryWriter(const DeliveryTarget& target) : target_(target), shared_(SharedBytesFor(target)) {}

  // Enough for the topic and the shared fields, unless the message is a dead letter.
  static size_t SharedBytesFor(const DeliveryTarget& target) {
    return target.name_space.size() + target.topic.size() + target.store_host.size() + 64;
  }

  // Returns how many bytes will be written. Borrows its arguments until then.
  size_t Begin(const Delivered& message, std::string_view handle, absl::Duration invisible) {
    message_ = &message;
    offset_ = message.offset_for_client();
    handle_ = handle;
    parts_ = PartsOfRecord(message.record.view());
    const Shared shared{parts_.store_time_ms, message.queue, message.attempt, invisible};
    if (shared != encoded_ || !parts_.origin_topic.empty()) {
      const size_t topic_bytes = Encode(shared);
      topic_ = shared_.view().substr(0, topic_bytes);
      shared_system_ = shared_.view().substr(topic_bytes);
    }
    system_bytes_ = parts_.system.size() + shared_system_.size() + 1 +
                    ::fulmar::wire::VarintBytes(static_cast<uint64_t>(offset_)) +
                    (handle.empty() ? 0 : BytesAsField(handle.size()));
    message_bytes_ =
        topic_.size() + parts_.user.size() + BytesAsField(system_bytes_) + BytesAsField(parts_.body.size());
    return BytesAsField(message_bytes_);
  }

  void WriteWhole(uint32_t field, Builder& out) const {
    WriteHead(field, out);
    out.Raw(parts_.body);
  }

  // Returns a large body instead of copying it.
  common::SharedBytes Write(uint32_t field, Builder& out) const {
    if (parts_.body.size() <= kMostCopiedBodyBytes) {
      WriteWhole(field, out);
      return {};
    }
    WriteHead(field, out);
    const common::SharedBytes& record = message_->record;
    return record.Sub(static_cast<size_t>(parts_.body.data() - record.view().data()), parts_.body.size());
  }

 private:
  // The fields of Message, and of its SystemProperties.
  static constexpr uint32_t kTopic = 1, kSystem = 3, kBody = 4;
  static constexpr uint32_t kStoreTime = 9, kStoreHost = 10, kHandle = 12, kQueue = 13, kOffset = 14, kInvisible = 15,
                            kAttempt = 16, kOrigin = 20;

  struct Shared {
    int64_t store_time_ms;
    int32_t queue, attempt;
    absl::Duration invisible;
    bool operator==(const Shared&) const = default;
  };

  // Returns how many of the bytes in `shared_` are the topic.
  [[gnu::noinline]] size_t Encode(const Shared& shared) {
    encoded_ = shared;
    shared_.Clear();
    if (!target_.topic.empty()) {
      shared_.Message(kTopic, [&] {
        shared_.BytesIfSet(1, target_.name_space);
        shared_.Bytes(2, target_.topic);
      });
    }
    const size_t topic_bytes = shared_.size();
    shared_.TimeMs(kStoreTime, shared.store_time_ms);
    shared_.BytesIfSet(kStoreHost, target_.store_host);
    shared_.NumberIfSet(kQueue, shared.queue);
    if (shared.invisible > absl::ZeroDuration())
      shared_.TimeMs(kInvisible, absl::ToInt64Milliseconds(shared.invisible));
    shared_.Number(kAttempt, shared.attempt);
    if (parts_.origin_topic.empty()) return topic_bytes;
    encoded_.reset();  // no other message has this origin
    shared_.Message(kOrigin, [&] {
      shared_.Bytes(1, v2edge::NameWithin(target_.name_space, parts_.origin_topic));
      shared_.Bytes(2, parts_.origin_id);
    });
    return topic_bytes;
  }

  void WriteHead(uint32_t field, Builder& out) const {
    using ::fulmar::wire::PutBytes, ::fulmar::wire::PutHead, ::fulmar::wire::PutNumber;
    char* at = PutHead(out.Room(BytesAsField(message_bytes_) - parts_.body.size()), field, message_bytes_);
    at = PutBytes(at, topic_);
    at = PutBytes(at, parts_.user);
    at = PutHead(at, kSystem, system_bytes_);
    at = PutBytes(at, parts_.system);
    at = PutBytes(at, shared_system_);
    if (!handle_.empty()) at = PutBytes(PutHead(at, kHandle, handle_.size()), handle_);
    at = PutNumber(at, kOffset, offset_);
    out.EndAt(PutHead(at, kBody, parts_.body.size()));
  }

  const DeliveryTarget& target_;
  std::optional<Shared> encoded_;
  Builder shared_;  // the topic, then the system properties of `encoded_`
  std::string_view topic_, shared_system_;

  const Delivered* message_ = nullptr;
  int64_t offset_ = 0;
  std::string_view handle_;
  MessageParts parts_;
  size_t system_bytes_ = 0, message_bytes_ = 0;
};

// About what these messages take, up to the first body that is not copied.
size_t BytesOfPiece(std::span<const Delivered> messages, const DeliveryTarget& target) {
  constexpr size_t kStatusAndTime = 64, kHandleBeyondRecordHeader = 48;
  size_t bytes = kStatusAndTime;
  for (const Delivered& message : messages) {
    bytes += message.record.size() + DeliveryWriter::SharedBytesFor(target) + kHandleBeyondRecordHeader;
    if (message.record.size() <= kMostCopiedBodyBytes) continue;
    const size_t body_bytes = PartsOfRecord(message.record.view()).body.size();
    if (body_bytes > kMostCopiedBodyBytes) return bytes - body_bytes;
  }
  return bytes;
}

void BeginAnswerPart(size_t bytes, ReceiveAnswer& answer, DeliveryWriter::Builder& out) {
  const std::array<char, 5> head = {0, static_cast<char>(bytes >> 24), static_cast<char>(bytes >> 16),
                                    static_cast<char>(bytes >> 8), static_cast<char>(bytes)};
  out.Raw({head.data(), head.size()});
  ++answer.parts;
}

void AddAnswerPart(std::string_view part, ReceiveAnswer& answer, DeliveryWriter::Builder& out) {
  BeginAnswerPart(part.size(), answer, out);
  out.Raw(part);
}

// When memory is short, the transport refuses larger writes. That is meant for large bodies, not for many small ones.
void AddAnswerPieces(const common::SharedBytes& buffer, ReceiveAnswer& answer) {
  constexpr size_t kSmallWriteBytes = 64 << 10;
  for (size_t at = 0; at < buffer.size(); at += kSmallWriteBytes)
    answer.pieces.push_back(buffer.Sub(at, kSmallWriteBytes));
}

// To be called before `messages[i]` is copied.
[[gnu::always_inline]] inline void PrefetchAfter(size_t i, std::span<const Delivered> messages,
                                                 const DeliveryWriter::Builder& out) {
  constexpr size_t kAhead = 2, kMostBytes = common::kPrefetchBytes;
  if (i + kAhead >= messages.size()) return;
  const std::string_view record = messages[i + kAhead].record.view().substr(0, kMostBytes);
  common::Prefetch(record);
  if (out.unused().size() > kMostBytes) common::Prefetch(out.unused().substr(kMostBytes, record.size()));
}

}  // namespace

::fulmar::wire::Builder BuilderForAnswer(size_t expected_bytes) {
  return {common::WarmBuffer(expected_bytes), expected_bytes};
}

common::OutBytes EncodeDelivery(uint32_t content_field, const Delivered& delivered, const DeliveryTarget& target) {
  DeliveryWriter writer(target);
  DeliveryWriter::Builder out(BytesOfPiece({&delivered, 1}, target));
  writer.Begin(delivered, delivered.receipt_handle, delivered.invisible_duration);
  common::SharedBytes body = writer.Write(content_field, out);
  return {.head = std::move(out).Take(), .body = std::move(body)};
}

ReceiveAnswer EncodeReceiveAnswer(const absl::Status& status, std::span<const Delivered> messages,
                                  const DeliveryTarget& target, absl::Time now) {
  constexpr uint32_t kMessageOfResponse = 2;
  ReceiveAnswer answer;
  DeliveryWriter writer(target);
  DeliveryWriter::Builder out = BuilderForAnswer(BytesOfPiece(messages, target));
  AddAnswerPart(wire::EncodeStatus(status), answer, out);
  HandleText room;
  for (size_t i = 0; i < messages.size(); ++i) {
    PrefetchAfter(i, messages, out);
    const std::string_view handle = ReceiptHandleOf(messages[i], messages.front().source.get(), room);
    BeginAnswerPart(writer.Begin(messages[i], handle, messages[i].invisible_duration), answer, out);
    common::SharedBytes body = writer.Write(kMessageOfResponse, out);
    if (body.empty()) continue;
    AddAnswerPieces(std::move(out).Share(), answer);
    answer.pieces.push_back(std::move(body));
    out = BuilderForAnswer(BytesOfPiece(messages.subspan(i + 1), target));
  }
  AddAnswerPart(wire::EncodeDeliveryTime(now), answer, out);
  AddAnswerPieces(std::move(out).Share(), answer);
  return answer;
}

[[gnu::flatten]] void WriteBatchMessages(uint32_t field, std::span<const Delivered> messages,
                                         std::string_view name_space, ::fulmar::wire::Builder& out) {
  const DeliveryTarget target{.name_space = std::string(name_space), .topic = {}, .store_host = {}};
  DeliveryWriter writer(target);
  for (size_t i = 0; i < messages.size(); ++i) {
    PrefetchAfter(i, messages, out);
    writer.Begin(messages[i], /*handle=*/{}, absl::ZeroDuration());
    writer.WriteWhole(field, out);
  }
}

}  // namespace fulmar::broker
