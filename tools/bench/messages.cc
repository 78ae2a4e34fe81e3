#include "tools/bench/messages.h"

#include <algorithm>
#include <array>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/time/clock.h"

namespace fulmar::bench {
namespace {

// Ids look as those of the official clients: version 01, then hexadecimal digits.
constexpr size_t kIdBytes = 34;

void SetDuration(absl::Duration value, google::protobuf::Duration* out) {
  out->set_seconds(absl::ToInt64Seconds(value));
  out->set_nanos(static_cast<int32_t>(absl::ToInt64Nanoseconds(value % absl::Seconds(1))));
}

// Text that compresses badly, as bodies of real systems do.
std::string Filler(size_t size) {
  std::string text(size, '.');
  uint32_t state = 12345;
  for (char& c : text) {
    state = state * 1664525u + 1013904223u;
    c = static_cast<char>('a' + (state >> 24) % 26);
  }
  return text;
}

// Ids and stamps of the template: found again in its bytes, since nothing else has capitals.
std::string IdMark(int i) { return absl::StrFormat("ID%032d", i); }
std::string StampMark(int i) { return absl::StrFormat("STAMP%011d", i); }

// A number of 28 bits and more has five bytes in protobuf. A smaller one is padded to as many, which every parser takes.
constexpr size_t kNumberBytes = 5;
constexpr int64_t kFiveByteSeconds = 7'000'000'000;
constexpr int32_t kFiveByteNanos = 999'999'999;
void PutNumber(char* out, uint64_t value) {
  for (size_t i = 0; i < kNumberBytes; ++i, value >>= 7) out[i] = static_cast<char>((value & 0x7f) | (i + 1 < kNumberBytes ? 0x80 : 0));
}

// Sixteen digits. At the rates of streams, StrFormat() would take a good part of the machine.
void PutHex(char* out, uint64_t value) {
  for (int i = 15; i >= 0; --i, value >>= 4) out[i] = "0123456789ABCDEF"[value & 15];
}

}  // namespace

std::string GroupName(int64_t group) { return absl::StrFormat("G%08d", group); }

std::string NumberedClient(int64_t number) { return absl::StrCat("host-", number, "@fulmar-bench"); }

SendTemplate::SendTemplate(const std::string& topic, int messages, int body_bytes, MessageKind kind)
    : kind_(kind), id_prefix_(absl::StrFormat("01%016X", absl::ToUnixMicros(absl::Now()))) {
  v2::SendMessageRequest request;
  const std::string filler = Filler(static_cast<size_t>(std::max(body_bytes - kStampBytes, 0)));
  for (int i = 0; i < messages; ++i) {
    v2::Message* message = request.add_messages();
    if (!topic.empty()) message->mutable_topic()->set_name(topic);
    v2::SystemProperties* system = message->mutable_system_properties();
    system->set_message_id(IdMark(i));
    system->set_message_type(kind == MessageKind::kFifo ? v2::FIFO : kind == MessageKind::kDelayed ? v2::DELAY : v2::NORMAL);
    if (kind == MessageKind::kFifo) system->set_message_group(GroupName(i));
    if (kind == MessageKind::kLite) {
      system->set_message_type(v2::LITE);
      system->set_lite_topic(GroupName(i));
    }
    if (kind == MessageKind::kDelayed) {
      system->mutable_delivery_timestamp()->set_seconds(kFiveByteSeconds + i);
      system->mutable_delivery_timestamp()->set_nanos(kFiveByteNanos);
    }
    system->set_body_encoding(v2::IDENTITY);
    system->mutable_born_timestamp()->set_seconds(absl::ToUnixSeconds(absl::Now()));
    system->set_born_host("localhost");
    message->set_body(StampMark(i) + filler);
  }
  bytes_ = buffers_.emplace_back(std::make_shared<std::string>(request.SerializeAsString()));
  for (int i = 0; i < messages; ++i) {
    id_places_.push_back(bytes_->find(IdMark(i)));
    bytes_->replace(id_places_.back(), id_prefix_.size(), id_prefix_);
    stamp_places_.push_back(bytes_->find(StampMark(i)));
    if (kind == MessageKind::kFifo || kind == MessageKind::kLite) group_places_.push_back(bytes_->find(GroupName(i)));
    if (kind == MessageKind::kDelayed) time_places_.push_back(bytes_->find(request.messages(i).system_properties().delivery_timestamp().SerializeAsString()));
  }
}

void SendTemplate::SetGroup(int i, int64_t group) {
  char* const name = bytes_->data() + group_places_[static_cast<size_t>(i)];
  for (int digit = 8; digit > 0; --digit, group /= 10) name[digit] = static_cast<char>('0' + group % 10);
}

void SendTemplate::SetDelivery(int i, absl::Time at) {
  // tag, seconds, tag, nanoseconds
  char* const time = bytes_->data() + time_places_[static_cast<size_t>(i)];
  PutNumber(time + 1, static_cast<uint64_t>(absl::ToUnixSeconds(at)));
  PutNumber(time + 1 + kNumberBytes + 1, static_cast<uint64_t>(absl::ToUnixNanos(at) % 1'000'000'000));
  PutHex(bytes_->data() + stamp_places_[static_cast<size_t>(i)], static_cast<uint64_t>(absl::ToUnixNanos(at)));
}

void SendTemplate::Refresh(absl::Duration stamp) {
  std::array<char, kStampBytes> stamp_text;
  PutHex(stamp_text.data(), static_cast<uint64_t>(absl::ToInt64Nanoseconds(stamp)));
  char* const bytes = bytes_->data();
  for (size_t i = 0; i < id_places_.size(); ++i) {
    PutHex(bytes + id_places_[i] + id_prefix_.size(), next_id_++);
    if (kind_ != MessageKind::kDelayed) std::copy(stamp_text.begin(), stamp_text.end(), bytes + stamp_places_[i]);
  }
}

std::string SendTemplate::Next(absl::Duration stamp) {
  Refresh(stamp);
  return *bytes_;
}

common::SharedBytes SendTemplate::LendNext(absl::Duration stamp) {
  Refresh(stamp);
  common::SharedBytes lent(bytes_, *bytes_);
  const auto unused = std::find_if(buffers_.begin(), buffers_.end(), [](const auto& buffer) { return buffer.use_count() == 1; });
  bytes_ = unused != buffers_.end() ? *unused : buffers_.emplace_back(std::make_shared<std::string>(*bytes_));
  return lent;
}

std::optional<uint64_t> NumberOf(std::string_view id, std::string_view id_prefix) {
  if (id.size() != kIdBytes || !id.starts_with(id_prefix)) return std::nullopt;
  uint64_t number = 0;
  for (const char digit : id.substr(kIdBytes - 16)) number = number << 4 | static_cast<uint64_t>((digit & 15) + (digit > '9' ? 9 : 0));
  return number;
}

std::optional<absl::Duration> StampOf(std::string_view body) {
  int64_t nanoseconds = 0;
  if (body.size() < kStampBytes || !absl::SimpleHexAtoi(body.substr(0, kStampBytes), &nanoseconds)) return std::nullopt;
  return absl::Nanoseconds(nanoseconds);
}

v2::ReceiveMessageRequest ReceiveRequest(const std::string& topic, const std::string& group, int batch, absl::Duration wait,
                                         absl::Duration invisible) {
  v2::ReceiveMessageRequest request;
  request.mutable_group()->set_name(group);
  request.mutable_message_queue()->mutable_topic()->set_name(topic);
  request.mutable_message_queue()->set_id(0);
  request.mutable_filter_expression()->set_type(v2::TAG);
  request.mutable_filter_expression()->set_expression("*");
  request.set_batch_size(batch);
  SetDuration(invisible, request.mutable_invisible_duration());
  SetDuration(wait, request.mutable_long_polling_timeout());
  return request;
}

v2::SyncLiteSubscriptionRequest SubscribeRequest(const std::string& topic, const std::string& group, int64_t first, int64_t end) {
  v2::SyncLiteSubscriptionRequest request;
  request.set_action(v2::PARTIAL_ADD);
  request.mutable_topic()->set_name(topic);
  request.mutable_group()->set_name(group);
  for (int64_t channel = first; channel < end; ++channel) request.add_lite_topic_set(GroupName(channel));
  return request;
}

}  // namespace fulmar::bench
