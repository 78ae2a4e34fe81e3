#include "services/admin/message_rights.h"

#include <utility>

#include "services/index/definitions.h"

namespace fulmar::admin {
namespace {

// Empty: it is no retry or dead letter, or does not say.
std::string OriginOfCopy(const v1::StoredMessage& copy) {
  const std::string& topic = TopicOfRow(copy);
  if (!topic.starts_with(index::kRetryPrefix) && !topic.starts_with(index::kDeadLetterPrefix)) return "";
  return copy.message().system_properties().dead_letter_queue().topic();
}

void KeepOnlyIdAndPlace(apache::rocketmq::v2::Message& message) {
  const apache::rocketmq::v2::Message whole = std::exchange(message, {});
  const auto& all = whole.system_properties();
  *message.mutable_topic() = whole.topic();
  auto& kept = *message.mutable_system_properties();
  kept.set_message_id(all.message_id());
  kept.set_queue_id(all.queue_id());
  kept.set_queue_offset(all.queue_offset());
  *kept.mutable_store_timestamp() = all.store_timestamp();
  *kept.mutable_dead_letter_queue() = all.dead_letter_queue();
}

}  // namespace

void HideForbidden(const security::Caller& caller, google::protobuf::RepeatedPtrField<v1::MessageTrace>* traces) {
  if (SeesAllMessages(caller)) return;
  for (v1::MessageTrace& trace : std::exchange(*traces, {})) {
    if (!caller.rights()->MaySub(TopicOfRow(trace.message()))) {
      const std::string origin = OriginOfCopy(trace.message());
      if (origin.empty() || !caller.rights()->MaySub(origin)) continue;
      KeepOnlyIdAndPlace(*trace.mutable_message()->mutable_message());
    }
    traces->Add(std::move(trace));
  }
}

}  // namespace fulmar::admin
