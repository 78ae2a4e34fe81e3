#include "tests/torture/stream_consumer.h"

#include <algorithm>
#include <thread>

#include "absl/strings/str_cat.h"
#include "absl/synchronization/notification.h"

namespace fulmar::torture {

void StreamConsumer::Run(const std::atomic<bool>& stop) {
  for (; !stop; server_.Recover()) {
    grpc::ClientContext context;
    Prepare(context, absl::StrCat("localhost@torture@consumer@", options_.number), absl::Hours(1));
    absl::Notification ended;
    std::thread stopper([&] {
      while (!ended.WaitForNotificationWithTimeout(absl::Milliseconds(100))) {
        if (stop) context.TryCancel();
      }
    });
    Consume(context);
    ended.Notify();
    stopper.join();
  }
}

void StreamConsumer::Consume(grpc::ClientContext& context) {
  streams::ConsumeRequest request;
  streams::Subscribe& subscribe = *request.mutable_subscribe();
  subscribe.set_topic(options_.topic);
  subscribe.set_group(options_.group);
  subscribe.set_window(1);
  subscribe.set_max_messages(16 + random_() % 100);
  SetDuration(options_.invisible, subscribe.mutable_invisible_duration());
  asked_ns_ = NowNs();
  stream_ = server_.stream_stub().Consume(&context);
  stream_->Write(request);
  for (auto& [sequence, settlement] : std::exchange(unanswered_, {})) {
    if (settlement.request.action() == streams::Settle::DONE && NowNs() < settlement.give_up_ns)
      Send(std::move(settlement));
  }
  for (streams::ConsumeResponse response; stream_->Read(&response);) {
    if (response.has_batch()) OnBatch(response.batch());
    if (!response.has_settled()) continue;
    Record(unanswered_.at(response.settled().sequence()), &response.settled());
    unanswered_.erase(response.settled().sequence());
  }
  std::exchange(stream_, nullptr)->Finish();
  for (const auto& [sequence, settlement] : unanswered_) Record(settlement, nullptr);
}

void StreamConsumer::OnBatch(const streams::Batch& batch) {
  std::map<streams::Settle::Action, Settlement> by_action;
  for (int i = 0; i < batch.messages_size(); ++i) {
    const v2::SystemProperties& system = batch.messages(i).system_properties();
    const int64_t delivery = history_.Delivered(
        {.start_ns = asked_ns_,
         .group = options_.group,
         .topic = options_.topic,
         .id = system.message_id(),
         .line = system.message_group(),
         .queue = system.queue_id(),
         .offset = system.queue_offset(),
         .attempt = system.delivery_attempt(),
         .sum = SumOf(batch.messages(i)),
         .stored_ms = system.store_timestamp().seconds() * 1000 + system.store_timestamp().nanos() / 1'000'000,
         .invisible_ms = absl::ToInt64Milliseconds(options_.invisible)});
    // Of the first attempts, two in a hundred fail, and one is kept and then forgotten.
    const uint64_t lot = system.delivery_attempt() <= 3 ? random_() % 100 : 99;
    Settlement& settlement = by_action[lot < 2   ? streams::Settle::RETRY
                                       : lot < 3 ? streams::Settle::KEEP
                                                 : streams::Settle::DONE];
    if (!settlement.messages.contains(i - 1)) settlement.request.add_ranges()->set_first(i);
    streams::Range& range = *settlement.request.mutable_ranges()->rbegin();
    range.set_count(range.count() + 1);
    settlement.messages[i] = {delivery, system.message_id()};
  }
  asked_ns_ = NowNs();
  for (auto& [action, settlement] : by_action) {
    settlement.request.set_handle(batch.handle());
    settlement.request.set_action(action);
    SetDuration(action == streams::Settle::RETRY ? absl::Seconds(1) : options_.invisible,
                settlement.request.mutable_duration());
    settlement.give_up_ns = asked_ns_ + absl::ToInt64Nanoseconds(options_.invisible / 2);
    Send(std::move(settlement));
  }
}

void StreamConsumer::Send(Settlement settlement) {
  settlement.request.set_sequence(++sequence_);
  settlement.sent_ns = NowNs();
  streams::ConsumeRequest request;
  *request.mutable_settle() = settlement.request;
  unanswered_[sequence_] = std::move(settlement);
  stream_->Write(request);
}

void StreamConsumer::Record(const Settlement& settlement, const streams::Settled* answer) {
  for (const auto& [index, message] : settlement.messages) {
    const auto has_it = [at = index](const streams::Range& range) { return at - range.first() < range.count(); };
    int code = answer == nullptr ? kNoAnswer : int{answer->status().code()};
    if (answer != nullptr && answer->refused_size() > 0 &&
        std::none_of(answer->refused().begin(), answer->refused().end(), has_it))
      code = v2::OK;
    if (settlement.request.action() != streams::Settle::DONE) {
      history_.Changed(settlement.sent_ns, message.first, settlement.request.duration().seconds() * 1000, code);
      continue;
    }
    history_.Acknowledged(settlement.sent_ns, message.first, code);
    if (code != v2::INVALID_RECEIPT_HANDLE) history_.Consumed(options_.group, message.second);
  }
}

}  // namespace fulmar::torture
