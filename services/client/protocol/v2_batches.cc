#include <algorithm>
#include <utility>

#include "services/client/protocol/transport.h"
#include "services/client/protocol/v2_convert.h"

namespace fulmar::client::internal {
namespace {

constexpr Duration kRocketMqLeastWait = std::chrono::seconds(5);

using Receipts = std::vector<Result<SendReceipt>>;

Result<Receipts> ReceiptsOf(const pb::SendMessageResponse& response, int messages, const std::string& address) {
  const bool one_for_all = response.entries_size() == 1;  // RocketMQ answers a batch so, with its first offset
  if (!one_for_all && response.entries_size() != messages) return WrongEntries(address);
  Receipts receipts;
  receipts.reserve(messages);
  for (int i = 0; i < messages; ++i) {
    const pb::SendResultEntry& entry = response.entries(one_for_all ? 0 : i);
    const bool is_held = !entry.recall_handle().empty() || !entry.transaction_id().empty();
    receipts.push_back(
        ResultOf(StatusOf(entry.status(), address), SendReceipt{.offset = entry.offset() + (one_for_all ? i : 0),
                                                                .dropped = entry.offset() < 0 && !is_held,
                                                                .recall_handle = entry.recall_handle(),
                                                                .transaction_id = entry.transaction_id()}));
  }
  return receipts;
}

class V2Batches final : public Batches {
 public:
  V2Batches(Rpc& rpc, const Profile& profile) : rpc_(rpc), profile_(profile) {}

  // RocketMQ ignores the message groups of a batch, and gives its messages no handles.
  bool MayShareBatch(const Outgoing& message) const override { return TypeOf(message) == pb::NORMAL; }

  void Send(const SendBatch& batch, Done<Receipts> done) override {
    const pb::Resource topic = NameFor(rpc_, batch.to.topic);
    pb::SendMessageRequest request;
    for (const Outgoing* outgoing : batch.messages) {
      pb::Message& message = *request.add_messages();
      Fill(*outgoing, message);
      *message.mutable_topic() = topic;
      message.mutable_system_properties()->set_born_host(host_);
    }
    CallV2<pb::SendMessageResponse>(
        rpc_, {batch.to.address, batch.timeout, batch.to.shard}, "SendMessage", request,
        [count = request.messages_size(), address = batch.to.address, done = std::move(done)](const auto& answer) {
          answer.ok() ? done(ReceiptsOf(*answer, count, address)) : done(answer.status());
        });
  }

  CallId Receive(const Fetch& fetch, std::optional<Duration> invisible, const std::string& attempt_id,
                 Done<std::vector<ReceivedMessage>> done) override {
    constexpr int kAnyQueue = -1;
    pb::ReceiveMessageRequest request;
    *request.mutable_group() = NameFor(rpc_, profile_.group);
    *request.mutable_message_queue() = QueueFor(rpc_, fetch.from, kAnyQueue);
    *request.mutable_filter_expression() = ToProto(fetch.filter);
    request.set_batch_size(static_cast<int32_t>(std::min(fetch.max_messages, kMaxBatch)));
    request.set_attempt_id(attempt_id);
    request.set_auto_renew(!invisible);
    if (invisible) *request.mutable_invisible_duration() = ToProto(*invisible);
    const auto answered = [=, this](Result<std::vector<pb::Message>> answer) {
      if (answer.status().protocol_code() == pb::ILLEGAL_POLLING_TIME && fetch.wait < kRocketMqLeastWait) {
        Receive({fetch.from, fetch.filter, fetch.max_messages, kRocketMqLeastWait}, invisible, attempt_id, done);
        return;
      }
      if (!answer.ok()) return done(answer.status());
      std::vector<ReceivedMessage> messages = Take(*answer);
      const auto from = std::make_shared<const Place>(fetch.from);
      for (ReceivedMessage& message : messages) message.receipt.from = from;
      done(std::move(messages));
    };
    return ReceiveV2(rpc_, std::move(request), fetch.wait, answered);
  }

  void Ack(const Place& at, std::span<const ReceivedMessage* const> messages, DoneStatus done) override {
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

 private:
  Rpc& rpc_;
  const Profile& profile_;
  const std::string host_ = HostName();
};

}  // namespace

std::unique_ptr<Batches> MakeV2Batches(Rpc& rpc, const Profile& profile) {
  return std::make_unique<V2Batches>(rpc, profile);
}

}  // namespace fulmar::client::internal
