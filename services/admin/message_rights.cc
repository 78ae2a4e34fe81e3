#include "services/admin/message_rights.h"

#include <algorithm>
#include <optional>
#include <string_view>
#include <utility>

#include "services/admin/team.h"
#include "services/broker/api/denied_origins.h"
#include "services/common/base/status.h"
#include "services/index/definitions.h"

namespace fulmar::admin {
namespace {

bool SeesAllMessages(const security::Caller& caller) { return !Team::OfChanger(caller); }

const std::string& TopicOfRow(const v1::StoredMessage& row) { return row.message().topic().name(); }

// Empty: it is no retry or dead letter, or does not say.
std::string OriginOfCopy(const v1::StoredMessage& copy) {
  return HasCopies(TopicOfRow(copy)) ? copy.message().system_properties().dead_letter_queue().topic() : "";
}

bool MayHideCopies(const security::Caller& caller) {
  return !caller.rights()->deny.sub.empty() || !caller.rights()->deny.groups.empty();
}

// By the rule for consumers, which reads the properties as they are stored.
bool ComesFromDeniedTopic(const security::Caller& caller, const v1::StoredMessage& row) {
  if (!MayHideCopies(caller) || !HasCopies(TopicOfRow(row))) return false;
  apache::rocketmq::v2::Message properties;
  *properties.mutable_user_properties() = row.message().user_properties();
  const std::string user = properties.SerializeAsString(), origin = OriginOfCopy(row);
  const std::string system = row.message().system_properties().SerializeAsString();
  broker::MessageView stored;
  stored.system = system;
  stored.user = user;
  stored.origin_topic = origin;
  return std::ranges::any_of(broker::OriginsOf(stored, TopicOfRow(row)), [&caller](std::string_view topic) {
    return !topic.empty() && caller.rights()->DeniesSub(topic);
  });
}

// A group's retries have not failed for good, so they are only for those who could consume them.
bool SeesAsManager(const security::Caller& caller, std::string_view topic) {
  return HasCopies(topic) && Team(caller).HasTopic(topic) &&
         (topic.starts_with(index::kDeadLetterPrefix) || caller.rights()->MayUse(index::GroupOfTopic(topic)));
}

// Even the name of such a topic would tell of another team's group.
bool IsOfOtherTeam(const security::Caller& caller, std::string_view topic) {
  const std::optional<Team> team = Team::OfViewer(caller);
  return team && HasCopies(topic) && !team->HasTopic(topic);
}

bool SeesTopic(const security::Caller& caller, const std::string& topic) {
  return caller.rights()->MaySub(topic) || SeesAsManager(caller, topic);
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

absl::Status CheckSeesMessages(const security::Caller& caller, const std::string& topic) {
  if (topic.empty() || SeesAllMessages(caller) || SeesAsManager(caller, topic)) return absl::OkStatus();
  return IsOfOtherTeam(caller, topic) ? Team(caller).CheckTopic(topic) : caller.CheckSub(topic);
}

absl::Status CheckSeesMessages(const security::Caller& caller, const v1::FindMessagesRequest& request,
                               const std::string& body_contains) {
  const bool by_content = request.has_filter() || !body_contains.empty();
  FULMAR_RETURN_IF_ERROR(CheckSeesMessages(caller, request.topic().empty() && by_content ? "*" : request.topic()));
  return by_content && HasCopies(request.topic()) ? CheckSeesAllCopies(caller) : absl::OkStatus();
}

absl::Status CheckSeesAllCopies(const security::Caller& caller) {
  if (SeesAllMessages(caller) || !MayHideCopies(caller)) return absl::OkStatus();
  return Annotate(caller.CheckSub("*"),
                  "these messages may come from a denied topic, so they cannot be chosen by their contents, or sent to "
                  "another topic");
}

void HideForbidden(const security::Caller& caller, google::protobuf::RepeatedPtrField<v1::Transaction>* transactions) {
  if (SeesAllMessages(caller)) return;
  KeepOnly(transactions, [&caller](const v1::Transaction& row) { return caller.rights()->MaySub(row.topic()); });
}

void HideForbidden(const security::Caller& caller, google::protobuf::RepeatedPtrField<v1::MessageTrace>* traces) {
  if (SeesAllMessages(caller)) return;
  for (v1::MessageTrace& trace : std::exchange(*traces, {})) {
    const std::string& topic = TopicOfRow(trace.message());
    if (IsOfOtherTeam(caller, topic) || ComesFromDeniedTopic(caller, trace.message())) continue;
    if (!SeesTopic(caller, topic)) {
      const std::string origin = OriginOfCopy(trace.message());
      if (origin.empty() || !caller.rights()->MaySub(origin)) continue;
      KeepOnlyIdAndPlace(*trace.mutable_message()->mutable_message());
    }
    traces->Add(std::move(trace));
  }
}

void HideForbidden(const security::Caller& caller, const v1::FindMessagesRequest& request,
                   v1::FindMessagesResponse& found) {
  if (SeesAllMessages(caller)) return;
  KeepOnly(found.mutable_messages(), [&caller](const v1::StoredMessage& row) {
    const std::string& topic = TopicOfRow(row);
    return SeesTopic(caller, topic) && !IsOfOtherTeam(caller, topic) && !ComesFromDeniedTopic(caller, row);
  });
  // The next page would tell when and where a hidden message with that key was stored.
  const bool may_hide = request.topic().empty()
                            ? !caller.rights()->MaySub("*")
                            : !request.key().empty() && HasCopies(request.topic()) && MayHideCopies(caller);
  if (!may_hide) return;
  found.clear_next_page();
  found.clear_looked_at();
}

void BlankIfDenied(const security::Caller& caller, v1::StoredMessage& letter) {
  if (SeesAllMessages(caller) || !ComesFromDeniedTopic(caller, letter)) return;
  KeepOnlyIdAndPlace(*letter.mutable_message());
  letter.clear_body_bytes();
}

}  // namespace fulmar::admin
