#include "services/messages/translation.h"

#include <algorithm>
#include <map>
#include <utility>

#include "absl/random/random.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "apache/rocketmq/v2/service.pb.h"
#include "fulmar/messages/v1/messages.pb.h"
#include "services/broker/state/receipt_handle.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/common/encoding/wire_reader.h"
#include "services/messages/own_id.h"
#include "services/v2/status_convert.h"

namespace fulmar::messages {
namespace {

using Answers = std::vector<Translation::Answer>;

// Envoy ends a request after 15 s, unless it is told otherwise.
constexpr absl::Duration kUsualWait = absl::Seconds(12), kLongestWait = absl::Seconds(60);
constexpr absl::Duration kUsualInvisibleTime = absl::Seconds(30);
constexpr int kMaxHandles = 1024;

// Parses the first of `responses`, and removes it.
bool TakeResponse(std::string_view& responses, pb::Message& response) {
  constexpr size_t kPrefixBytes = 5;
  if (responses.size() < kPrefixBytes) return false;
  size_t size = 0;
  for (const char byte : responses.substr(1, 4)) size = size << 8 | static_cast<uint8_t>(byte);
  const std::string_view bytes = responses.substr(kPrefixBytes, size);
  responses.remove_prefix(kPrefixBytes + bytes.size());
  return response.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()));
}

absl::Status UnreadableAnswer() { return errors::InternalServerError("the answer of the shard cannot be read"); }

// Its status also tells of a call that has failed as a whole.
template <class Response>
Response FirstResponse(const Translation::Answer& answer) {
  Response response;
  std::string_view responses = answer.ok() ? *answer : std::string_view();
  if (!TakeResponse(responses, response))
    v2edge::SetStatus(answer.ok() ? UnreadableAnswer() : answer.status(), response.mutable_status());
  return response;
}

Outcome Success(std::unique_ptr<pb::Message> response, v2::Code code = v2::OK) {
  Outcome outcome{.status = {}, .response = std::move(response)};
  outcome.status.set_code(code);
  return outcome;
}

// Collects the results of a call with several entries, in any order.
class Batch {
 public:
  explicit Batch(int size) {
    for (int i = 0; i < size; ++i) response_->add_results();
  }

  // Returns the result to fill in, or null if the entry has failed.
  v1::Result* Note(int index, const v2::Status& status) {
    v1::Result* const result = response_->mutable_results(index);
    if (status.code() == v2::OK) return result;
    result->mutable_error()->set_reason(v2::Code_Name(status.code()));
    result->mutable_error()->set_message(status.message());
    // A fault of the server comes first, because the caller should try again then.
    if (failures_++ == 0 || status.code() > worst_.code()) worst_ = status;
    return nullptr;
  }

  Outcome Conclude() && {
    if (failures_ == response_->results_size()) return {.status = std::move(worst_)};
    return Success(std::move(response_), failures_ == 0 ? v2::OK : v2::MULTIPLE_RESULTS);
  }

 private:
  std::unique_ptr<v1::BatchResponse> response_ = std::make_unique<v1::BatchResponse>();
  int failures_ = 0;
  v2::Status worst_;
};

// It looks like those of the official clients.
std::string NewMessageId() {
  thread_local absl::BitGen random;
  return absl::StrFormat("01%016X%016X", absl::Uniform<uint64_t>(random), absl::Uniform<uint64_t>(random));
}

absl::Status MoveMessage(v1::NewMessage& from, absl::Time now, v2::Message& to) {
  FULMAR_RETURN_IF_ERROR(CheckOwnId(from));
  to.set_body(std::move(from.has_body() ? *from.mutable_body() : *from.mutable_body_base64()));
  to.mutable_user_properties()->swap(*from.mutable_properties());
  v2::SystemProperties& system = *to.mutable_system_properties();
  system.set_message_id(from.message_id().empty() ? NewMessageId() : from.message_id());
  *system.mutable_born_timestamp() = v2edge::ToProto(now);  // It tells two sends with one id and body apart.
  system.set_tag(from.tag());
  system.mutable_keys()->Swap(from.mutable_keys());
  system.set_message_group(from.message_group());
  if (!from.channel().empty()) system.set_lite_topic(from.channel());
  if (from.has_deliver_at()) *system.mutable_delivery_timestamp() = from.deliver_at();
  if (from.has_delay()) *system.mutable_delivery_timestamp() = v2edge::ToProto(now + v2edge::FromProto(from.delay()));
  if (from.has_priority()) system.set_priority(from.priority());
  return absl::OkStatus();
}

Outcome ConcludeSend(int size, const Translation::Answer& answer) {
  const auto response = FirstResponse<v2::SendMessageResponse>(answer);
  if (response.entries_size() != size) return {.status = response.status()};
  Batch batch(size);
  for (int i = 0; i < size; ++i) {
    const v2::SendResultEntry& entry = response.entries(i);
    v1::Result* const result = batch.Note(i, entry.status());
    if (result == nullptr) continue;
    result->set_message_id(entry.message_id());
    if (!entry.transaction_id().empty()) result->set_transaction_id(entry.transaction_id());
    if (!entry.recall_handle().empty()) result->set_recall_handle(entry.recall_handle());
  }
  return std::move(batch).Conclude();
}

absl::StatusOr<Translation> TranslateSend(v1::SendRequest& request, const std::string& address, absl::Time now) {
  if (request.messages().empty()) return errors::BadRequest("messages must have at least one message");
  Translation translation{.method = "SendMessage", .requests = {}};
  v2::SendMessageRequest send;
  for (v1::NewMessage& from : *request.mutable_messages()) {
    translation.has_own_ids = translation.has_own_ids || !from.message_id().empty();
    v2::Message& to = *send.add_messages();
    to.mutable_topic()->set_name(request.topic());
    FULMAR_RETURN_IF_ERROR(MoveMessage(from, now, to));
    to.mutable_system_properties()->set_born_host(address);
    if (request.transactional()) to.mutable_system_properties()->set_message_type(v2::TRANSACTION);
  }
  translation.requests.push_back(send.SerializeAsString());
  translation.conclude = [size = send.messages_size()](const Answers& answers) {
    return ConcludeSend(size, answers.front());
  };
  return translation;
}

void MoveMessage(v2::Message& from, v1::ReceivedMessage& to) {
  v2::SystemProperties& system = *from.mutable_system_properties();
  std::string& body = wire::IsUtf8(from.body()) ? *to.mutable_body() : *to.mutable_body_base64();
  body = std::move(*from.mutable_body());
  to.set_message_id(system.message_id());
  if (system.has_tag()) to.set_tag(system.tag());
  to.mutable_keys()->Swap(system.mutable_keys());
  to.mutable_properties()->swap(*from.mutable_user_properties());
  if (system.has_message_group()) to.set_message_group(system.message_group());
  if (system.has_lite_topic()) to.set_channel(system.lite_topic());
  if (system.has_delivery_timestamp()) *to.mutable_deliver_at() = system.delivery_timestamp();
  if (system.has_priority()) to.set_priority(system.priority());
  *to.mutable_stored_at() = system.store_timestamp();
  to.set_attempt(system.delivery_attempt());
  to.set_receipt_handle(system.receipt_handle());
  if (system.has_dead_letter_queue()) to.set_origin_topic(system.dead_letter_queue().topic());
  if (system.body_encoding() == v2::GZIP) to.set_compressed(true);
}

Outcome ConcludeReceive(const Answers& answers) {
  if (!answers.front().ok()) return FailureOf(answers.front().status());
  auto response = std::make_unique<v1::ReceiveResponse>();
  v2::ReceiveMessageResponse part;
  for (std::string_view parts = *answers.front(); !parts.empty();) {
    if (!TakeResponse(parts, part)) return FailureOf(UnreadableAnswer());
    if (part.has_message()) MoveMessage(*part.mutable_message(), *response->add_messages());
    if (part.has_status() && part.status().code() != v2::OK && part.status().code() != v2::MESSAGE_NOT_FOUND)
      return {.status = part.status()};
  }
  return Success(std::move(response));
}

absl::StatusOr<Translation> TranslateReceive(const v1::ReceiveRequest& request) {
  const absl::Duration wait = request.has_wait() ? v2edge::FromProto(request.wait()) : kUsualWait;
  if (wait < absl::ZeroDuration() || wait > kLongestWait)
    return errors::IllegalPollingTime(absl::StrCat("wait is ", absl::FormatDuration(wait), ", expected 0s to 60s"));
  if (request.has_max_messages() && request.max_messages() < 1)
    return errors::BadRequest(absl::StrCat("maxMessages is ", request.max_messages(), ", expected at least 1"));
  v2::ReceiveMessageRequest receive;
  receive.mutable_group()->set_name(request.group());
  receive.mutable_message_queue()->mutable_topic()->set_name(request.topic());
  receive.mutable_filter_expression()->set_type(request.has_sql() ? v2::SQL : v2::TAG);
  receive.mutable_filter_expression()->set_expression(request.has_sql() ? request.sql() : request.tag());
  receive.set_batch_size(request.max_messages());
  *receive.mutable_long_polling_timeout() = v2edge::ToProto(wait);
  *receive.mutable_invisible_duration() =
      request.has_invisible_time() ? request.invisible_time() : v2edge::ToProto(kUsualInvisibleTime);
  return Translation{.method = "ReceiveMessage",
                     .requests = {receive.SerializeAsString()},
                     .timeout = wait + kTimeToAnswer,
                     .conclude = ConcludeReceive};
}

template <class Request>
absl::Status CheckHandles(const Request& request) {
  const int size = request.receipt_handles_size();
  if (size == 0) return errors::BadRequest("receiptHandles must have at least one receipt handle");
  if (size > kMaxHandles)
    return errors::PayloadTooLarge(
        absl::StrCat(size, " receipt handles in one request, at most ", kMaxHandles, " are allowed"));
  return absl::OkStatus();
}

// A shard refuses the handles of others, so each gets a request of its own.
absl::StatusOr<Translation> TranslateAcknowledge(const v1::AcknowledgeRequest& request) {
  FULMAR_RETURN_IF_ERROR(CheckHandles(request));
  const int size = request.receipt_handles_size();
  std::map<std::string, std::vector<int>> by_shard;
  for (int i = 0; i < size; ++i) by_shard[broker::ShardOfHandle(request.receipt_handles(i)).value_or("")].push_back(i);

  Translation translation{.method = "AckMessage", .requests = {}};
  for (const auto& [shard, indexes] : by_shard) {
    v2::AckMessageRequest ack;
    ack.mutable_group()->set_name(request.group());
    ack.mutable_topic()->set_name(request.topic());
    for (const int index : indexes) ack.add_entries()->set_receipt_handle(request.receipt_handles(index));
    translation.requests.push_back(ack.SerializeAsString());
  }
  translation.conclude = [size, by_shard = std::move(by_shard)](const Answers& answers) {
    Batch batch(size);
    auto answer = answers.begin();
    for (const auto& [shard, indexes] : by_shard) {
      const auto response = FirstResponse<v2::AckMessageResponse>(*answer++);
      for (int at = 0; const int index : indexes)
        batch.Note(index, at < response.entries_size() ? response.entries(at++).status() : response.status());
    }
    return std::move(batch).Conclude();
  };
  return translation;
}

Outcome ConcludeChanges(const Answers& answers) {
  Batch batch(static_cast<int>(answers.size()));
  for (int index = 0; const Translation::Answer& answer : answers) {
    const auto response = FirstResponse<v2::ChangeInvisibleDurationResponse>(answer);
    v1::Result* const result = batch.Note(index++, response.status());
    if (result != nullptr) result->set_receipt_handle(response.receipt_handle());
  }
  return std::move(batch).Conclude();
}

absl::StatusOr<Translation> TranslateChanges(const v1::ChangeInvisibleTimeRequest& request) {
  FULMAR_RETURN_IF_ERROR(CheckHandles(request));
  if (!request.has_invisible_time()) return errors::IllegalInvisibleTime("invisibleTime is missing");
  Translation translation{.method = "ChangeInvisibleDuration", .requests = {}, .conclude = ConcludeChanges};
  v2::ChangeInvisibleDurationRequest change;
  change.mutable_group()->set_name(request.group());
  change.mutable_topic()->set_name(request.topic());
  *change.mutable_invisible_duration() = request.invisible_time();
  for (const std::string& handle : request.receipt_handles()) {
    change.set_receipt_handle(handle);
    translation.requests.push_back(change.SerializeAsString());
  }
  return translation;
}

Outcome ConcludeTransaction(const Answers& answers) {
  const auto response = FirstResponse<v2::EndTransactionResponse>(answers.front());
  if (response.status().code() != v2::OK) return {.status = response.status()};
  return Success(std::make_unique<v1::EndTransactionResponse>());
}

absl::StatusOr<Translation> TranslateEnd(const v1::EndTransactionRequest& request) {
  if (!request.has_commit()) return errors::BadRequest("commit is missing, expected true, or false to roll back");
  v2::EndTransactionRequest end;
  end.mutable_topic()->set_name(request.topic());
  end.set_transaction_id(request.transaction_id());
  end.set_resolution(request.commit() ? v2::COMMIT : v2::ROLLBACK);
  end.set_source(v2::SOURCE_CLIENT);
  return Translation{
      .method = "EndTransaction", .requests = {end.SerializeAsString()}, .conclude = ConcludeTransaction};
}

// Names are repeated for each entry of a request, so a long one would take a thousand times its size.
absl::Status CheckNameSizes(const pb::Message& request) {
  constexpr size_t kLongerThanAnyName = 1024;
  for (const char* name : {"topic", "group"}) {
    const pb::FieldDescriptor* const field = request.GetDescriptor()->FindFieldByName(name);
    if (field != nullptr && request.GetReflection()->GetString(request, field).size() > kLongerThanAnyName)
      return errors::BadRequest(absl::StrCat("the name of the ", name, " is far too long"));
  }
  return absl::OkStatus();
}

template <class Request>
Request* As(pb::Message& request) {
  return request.GetDescriptor() == Request::descriptor() ? static_cast<Request*>(&request) : nullptr;
}

}  // namespace

Outcome FailureOf(const absl::Status& error) {
  Outcome outcome;
  v2edge::SetStatus(error, &outcome.status);
  return outcome;
}

absl::StatusOr<Translation> Translate(pb::Message& request, const std::string& address, absl::Time now) {
  FULMAR_RETURN_IF_ERROR(CheckNameSizes(request));
  if (auto* const send = As<v1::SendRequest>(request)) return TranslateSend(*send, address, now);
  if (auto* const receive = As<v1::ReceiveRequest>(request)) return TranslateReceive(*receive);
  if (auto* const acknowledge = As<v1::AcknowledgeRequest>(request)) return TranslateAcknowledge(*acknowledge);
  if (auto* const change = As<v1::ChangeInvisibleTimeRequest>(request)) return TranslateChanges(*change);
  auto* const end = As<v1::EndTransactionRequest>(request);
  FULMAR_CHECK(end != nullptr, "a method of MessageService has no translation");
  return TranslateEnd(*end);
}

// The protocol's codes begin with an HTTP status, but some of those mean something else in HTTP.
int HttpStatusOf(v2::Code code) {
  switch (code) {
    case v2::MULTIPLE_RESULTS:
      return 207;
    case v2::PRECONDITION_FAILED:
      return 409;
    case v2::MESSAGE_BODY_EMPTY:
      return 400;
    case v2::MESSAGE_PROPERTIES_TOO_LARGE:
      return 413;
    case v2::HA_NOT_AVAILABLE:
      return 503;
    case v2::UNSUPPORTED:
      return 501;
    default:
      return code >= v2::OK && code < v2::UNSUPPORTED ? code / 100 : 500;
  }
}

}  // namespace fulmar::messages
