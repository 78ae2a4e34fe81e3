#include "services/insight/transaction_watch.h"

#include <string_view>
#include <utility>

#include "services/broker/state/message_record.h"
#include "services/common/encoding/wire_reader.h"
#include "services/v2/refusals.h"
#include "services/v2/status_convert.h"

namespace fulmar::insight {
namespace {

// A producer that restarts is back within this time, and so are all producers after a change of leader.
constexpr absl::Duration kProducerIsGone = absl::Seconds(30);
constexpr size_t kLongestHost = 255;

// A message keeps only a hash of its sender's id.
std::string_view BornHostOf(const broker::MessageView& message) {
  for (wire::Reader in(message.system); in.Next();) {
    if (in.field() == v2edge::pb::SystemProperties::kBornHostFieldNumber && in.Is(wire::WireType::kBytes))
      return in.bytes();
  }
  return "?";
}

v1::OverdueTransaction OverdueProto(const broker::OpenTransaction& open) {
  const broker::MessageView message = broker::ParseMessageRecord(open.record.view()).value_or(broker::MessageView());
  v1::OverdueTransaction out;
  out.set_shard(open.place.shard);
  out.set_topic(open.topic);
  out.set_message_id(v2edge::ShownText(message.message_id, kLongestHost));
  out.set_client(v2edge::ShownText(BornHostOf(message), kLongestHost));
  const int64_t sent_ms = message.store_time_ms > 0 ? message.store_time_ms : open.place.due_ms;
  *out.mutable_sent() = v2edge::ToProto(absl::FromUnixMillis(sent_ms));
  return out;
}

common::MetricLabels LabelsOfOverdue(const v1::OverdueTransaction& overdue) {
  return {{"topic", overdue.topic()}, {"client", overdue.client()}};
}

}  // namespace

broker::ListTransactionsCommand TransactionWatch::Question() {
  broker::ListTransactionsCommand command;
  command.max = 1;
  command.after.emplace().undecided = true;
  return command;
}

void TransactionWatch::Take(const broker::TransactionList& answer, absl::Time now) {
  std::optional<v1::OverdueTransaction> before = std::exchange(overdue_, std::nullopt);
  for (const broker::OpenTransaction& open : answer.transactions) {
    if (now - absl::FromUnixMillis(open.place.due_ms) > kProducerIsGone) overdue_ = OverdueProto(open);
  }
  if (before && (!overdue_ || LabelsOfOverdue(*before) != LabelsOfOverdue(*overdue_)))
    metrics_.Remove("fulmar_broker_overdue_transaction_age_seconds", LabelsOfOverdue(*before));
  if (!overdue_) return;
  metrics_
      .AddGauge("fulmar_broker_overdue_transaction_age_seconds",
                "Age of the open transaction that has waited longest for a producer to ask, with its topic and the "
                "host of its client. There is no series while none waits",
                LabelsOfOverdue(*overdue_))
      .Set(absl::ToDoubleSeconds(now - v2edge::FromProto(overdue_->sent())));
}

}  // namespace fulmar::insight
