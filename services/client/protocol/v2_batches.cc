#include <algorithm>
#include <utility>

#include "services/client/protocol/transport.h"
#include "services/client/protocol/v2_convert.h"

namespace fulmar::client::internal {
namespace {

constexpr Duration kRocketMqLeastWait = std::chrono::seconds(5);

Result<Receipts> ReceiptsOf(const pb::SendMessageResponse& response, int messages, const std::string& address) {
  if (response.entries_size() != messages) return WrongEntries(address);
  Receipts receipts;
  receipts.reserve(messages);
  for (int i = 0; i < messages; ++i) {
    const pb::SendResultEntry& entry = response.entries(i);
    const bool is_held = !entry.recall_handle().empty() || !entry.transaction_id().empty();
    const Status status = StatusOf(entry.status(), address);
    receipts.push_back(status.ok() && !is_held
                           ? Verdict{entry.offset()}
                           : Verdict::Of({status, entry.recall_handle(), entry.transaction_id()}, entry.offset()));
  }
  return receipts;
}

}  // namespace

void Batches::Send(const SendBatch& batch, Done<Receipts> done) {
  std::string request = SendRequestOf(NameFor(rpc_, batch.to.topic).SerializeAsString(), batch.messages);
  if (batch.fence) request += AsAddition(*batch.fence);
  if (batch.first_sent_ago > Duration(0)) request += AsMarkOfRepeat(batch.first_sent_ago);
  CallV2<pb::SendMessageResponse>(
      rpc_, {batch.to.address, batch.timeout, batch.to.shard}, "SendMessage", std::move(request),
      [count = static_cast<int>(batch.messages.size()), address = batch.to.address, done = std::move(done)](
          const auto& answer) { answer.ok() ? done(ReceiptsOf(*answer, count, address)) : done(answer.status()); });
}

CallId Batches::Receive(const Fetch& fetch, std::optional<Duration> invisible, const std::string& attempt_id,
                        Done<std::vector<ReceivedMessage>> done) {
  constexpr int kAnyQueue = -1;
  pb::ReceiveMessageRequest request;
  *request.mutable_group() = NameFor(rpc_, profile_.group);
  *request.mutable_message_queue() = QueueFor(rpc_, fetch.from, kAnyQueue);
  *request.mutable_filter_expression() = ToProto(fetch.filter);
  request.set_batch_size(static_cast<int32_t>(std::min(fetch.max_messages, kMaxBatch)));
  request.set_attempt_id(attempt_id);
  request.set_auto_renew(!invisible);
  if (invisible) *request.mutable_invisible_duration() = ToProto(*invisible);
  const auto answered = [=, this](Result<FetchedV2> answer) {
    if (answer.status().protocol_code() == pb::ILLEGAL_POLLING_TIME && fetch.wait < kRocketMqLeastWait) {
      // PushConsumer::Create() waits for this answer.
      if (!invisible && fetch.wait == Duration(0)) return done(std::vector<ReceivedMessage>());
      Receive({fetch.from, fetch.filter, fetch.max_messages, kRocketMqLeastWait, fetch.on_time}, invisible, attempt_id,
              done);
      return;
    }
    if (!answer.ok()) return done(answer.status());
    if (answer->sent && fetch.on_time) fetch.on_time(*answer->sent);
    std::vector<ReceivedMessage> messages = Take(answer->messages);
    const auto from = std::make_shared<const Place>(fetch.from);
    for (ReceivedMessage& message : messages) message.receipt.from = from;
    done(std::move(messages));
  };
  return ReceiveV2(rpc_, std::move(request), fetch.wait, answered);
}

void Batches::Ack(const Place& at, std::span<const ReceivedMessage* const> messages, DoneStatus done) {
  pb::AckMessageRequest request;
  *request.mutable_group() = NameFor(rpc_, profile_.group);
  *request.mutable_topic() = NameFor(rpc_, at.topic);
  for (const ReceivedMessage* message : messages) {
    pb::AckMessageEntry& entry = *request.add_entries();
    entry.set_message_id(message->id);
    entry.set_receipt_handle(message->receipt.handle);
  }
  AckV2(rpc_, at.address, request, std::move(done));
}

}  // namespace fulmar::client::internal
