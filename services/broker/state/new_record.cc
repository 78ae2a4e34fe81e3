#include "services/broker/state/new_record.h"

#include <utility>

#include "services/common/base/prefetch.h"
#include "services/common/base/status.h"

namespace fulmar::broker {

NewRecord::NewRecord(std::string record)
    : memory_(std::make_shared<Memory>()), head_bytes_(static_cast<uint32_t>(record.size())) {
  memory_->heads = std::move(record);
}

absl::StatusOr<MessageView> NewRecord::Parse() const {
  absl::StatusOr<MessageView> message = ParseMessageRecord(head());
  if (message.ok() && !body_in_request_.empty()) message->body = body_in_request_;
  return message;
}

std::string_view NewRecord::body() const {
  if (!body_in_request_.empty()) return body_in_request_;
  return body_at_ == 0 ? Parse().value().body : head().substr(body_at_, body_bytes_);
}

[[gnu::flatten]] void NewRecord::CopyTo(char* out) const {
  FULMAR_CHECK(!lacks_md5(), "an edge has not digested a body");
  if (!body_in_request_.empty()) return CopyWithBody(head(), body_in_request_, out);
  head().copy(out, head_bytes_);
}

std::string NewRecord::Flat() const {
  std::string record(size(), '\0');
  CopyTo(record.data());
  return record;
}

void NewRecord::Extend(const MessageView& message) {
  NewRecord extended(EncodeMessageRecord(message));
  extended.md5_at_ = md5_at_;
  *this = std::move(extended);
}

NewRecords::NewRecords(Expected expected, const common::SharedBytes& request) {
  constexpr size_t kUsualHeadBytes = 320;  // about 210 without tag, keys and properties
  if (expected.body_bytes >= request.size() / 2) memory_->request = request;
  memory_->heads.reserve(expected.messages * kUsualHeadBytes + (memory_->request.empty() ? expected.body_bytes : 0));
}

NewRecord NewRecords::Add(MessageView message, size_t md5_at) {
  NewRecord record;
  record.memory_ = memory_;
  if (!memory_->request.empty()) record.body_in_request_ = std::exchange(message.body, {});
  record.head_at_ = memory_->heads.size();
  AppendMessageRecord(message, memory_->heads);
  record.head_bytes_ = static_cast<uint32_t>(memory_->heads.size() - record.head_at_);
  const size_t system_at = SystemOffsetOf(message);
  record.md5_at_ = static_cast<uint32_t>(system_at + md5_at);
  record.body_at_ = static_cast<uint32_t>(system_at + message.system.size() + message.user.size());
  record.body_bytes_ = static_cast<uint32_t>(message.body.size());
  common::PrefetchRoom(memory_->heads, record.head_bytes_);
  return record;
}

}  // namespace fulmar::broker
