#include "services/fulmar/commands/topic_in_backup.h"

#include <algorithm>
#include <tuple>

#include "services/backup/log_restore.h"
#include "services/broker/state/cleaning_records.h"
#include "services/broker/state/held_records.h"
#include "services/broker/state/message_record.h"
#include "services/broker/state/records.h"
#include "services/common/base/status.h"
#include "services/index/deleted.h"

namespace fulmar {
namespace {

auto PlaceInShard(const TopicInBackup::Message& message) {
  return std::tuple(message.topic_id, message.queue, message.offset);
}

auto PlaceInTime(const TopicInBackup::Message& message) {
  return std::tuple(message.time_ms, message.shard, PlaceInShard(message));
}

}  // namespace

absl::Status TopicInBackup::Add(const LogBackup& shard, const log::CopyOptions& options) {
  Found found;
  // After retention, a log can have messages long before the record that names their topic.
  FULMAR_RETURN_IF_ERROR(ReadRecordsOf(
      shard, options, [&](const log::RecordView& record, LogPosition) { return TakeDefinition(record, found); }));
  if (found.ids.empty()) return absl::OkStatus();
  FULMAR_RETURN_IF_ERROR(ReadRecordsOf(shard, options, [&](const log::RecordView& record, LogPosition position) {
    return TakeRecord(record, position, found);
  }));
  Finish(std::move(found));
  return absl::OkStatus();
}

absl::StatusOr<std::string> TopicInBackup::RecordOf(const Message& message) const {
  std::string record(message.bytes, '\0');
  FULMAR_ASSIGN_OR_RETURN(const size_t got, file_->PRead(message.in_file, record.size(), record.data()));
  record.resize(got);
  return record;
}

absl::Status TopicInBackup::TakeDefinition(const log::RecordView& record, Found& found) {
  if (record.type == log::RecordType::kTopicDeleted) {
    FULMAR_ASSIGN_OR_RETURN(const broker::TopicDeleted deleted, broker::DecodeTopicDeleted(record.body));
    if (deleted.name != selection_.topic) return absl::OkStatus();
    found.ids.insert(deleted.topic_id);
    if (definition_) return absl::OkStatus();
    // Retention has removed its definition, and this type takes all messages.
    definition_.emplace().type = index::TopicType::kMixed;
  } else if (record.type == log::RecordType::kTopicCopy || record.type == log::RecordType::kTopicRenamed) {
    FULMAR_ASSIGN_OR_RETURN(index::TopicDefinition topic, broker::DecodeTopicCopy(record.body));
    if (topic.deleted) topic = index::Named(topic, topic.deleted->name);
    if (topic.name != selection_.topic) return absl::OkStatus();
    found.ids.insert(topic.topic_id);
    if (!definition_ || definition_->version <= topic.version) definition_ = std::move(topic);
  }
  return absl::OkStatus();
}

absl::Status TopicInBackup::TakeRecord(const log::RecordView& record, LogPosition position, Found& found) {
  if (record.type == log::RecordType::kMessage) return TakeQueued(record.body, found);
  if (record.type == log::RecordType::kHeldMessage) return TakeHeld(record.body, position, found);
  if (record.type == log::RecordType::kCarriedMessage) {
    FULMAR_ASSIGN_OR_RETURN(const broker::CarriedMessage carried, broker::DecodeCarriedMessage(record.body));
    return TakeQueued(carried.message, found);
  }
  if (record.type == log::RecordType::kHeldReleased) {
    FULMAR_ASSIGN_OR_RETURN(const broker::HeldReleased released, broker::DecodeHeldReleased(record.body));
    if (!found.ids.contains(released.topic_id)) return absl::OkStatus();
    found.held[released.id].place = Message{.time_ms = released.store_time_ms,
                                            .shard = shards_,
                                            .topic_id = released.topic_id,
                                            .queue = released.queue,
                                            .offset = released.offset};
  } else if (record.type == log::RecordType::kHeldDropped) {
    FULMAR_ASSIGN_OR_RETURN(const broker::HeldDropped dropped, broker::DecodeHeldDropped(record.body));
    if (found.ids.contains(dropped.topic_id) && dropped.reason != broker::DropReason::kTopicDeleted)
      found.held[dropped.id].has_ended = true;
  }
  return absl::OkStatus();
}

absl::Status TopicInBackup::TakeQueued(std::string_view record, Found& found) {
  FULMAR_ASSIGN_OR_RETURN(const std::optional<Message> message, Keep(record, found));
  if (message) found.queued.push_back(*message);
  return absl::OkStatus();
}

absl::Status TopicInBackup::TakeHeld(std::string_view body, LogPosition position, Found& found) {
  FULMAR_ASSIGN_OR_RETURN(const broker::HeldMessageRecord record, broker::DecodeHeldMessage(body));
  FULMAR_ASSIGN_OR_RETURN(std::optional<Message> message, Keep(record.message, found));
  if (!message) return absl::OkStatus();
  message->time_ms = record.due_ms;
  message->offset = broker::IdOfHeld(record, position);
  Held& held = found.held[message->offset];
  held.body = message;
  held.is_half = record.kind == broker::HeldKind::kHalf;
  held.has_ended = held.has_ended || record.released;
  return absl::OkStatus();
}

absl::StatusOr<std::optional<TopicInBackup::Message>> TopicInBackup::Keep(std::string_view record, const Found& found) {
  FULMAR_ASSIGN_OR_RETURN(const broker::MessageView view, broker::ParseMessageRecord(record));
  if (!found.ids.contains(view.topic_id)) return std::nullopt;
  FULMAR_RETURN_IF_ERROR(Annotate(file_->PWrite(file_bytes_, record), "the topic needs room in TMPDIR"));
  return Message{.time_ms = view.store_time_ms,
                 .shard = shards_,
                 .topic_id = view.topic_id,
                 .queue = view.queue,
                 .bytes = static_cast<uint32_t>(record.size()),
                 .offset = view.offset,
                 .in_file = std::exchange(file_bytes_, file_bytes_ + record.size())};
}

void TopicInBackup::Finish(Found found) {
  for (auto& [id, held] : found.held) {
    if (!held.body) continue;  // retention has removed it
    if (held.place) {
      held.place->bytes = held.body->bytes;
      held.place->in_file = held.body->in_file;
      found.queued.push_back(*held.place);
    } else if (!held.has_ended && held.is_half) {
      ++open_transactions_;
    } else if (!held.has_ended) {
      delayed_.push_back(*held.body);
    }
  }
  // A message that retention has written again may be there twice.
  std::ranges::sort(found.queued, {}, PlaceInShard);
  const auto is_same = [](const Message& a, const Message& b) { return PlaceInShard(a) == PlaceInShard(b); };
  found.queued.erase(std::unique(found.queued.begin(), found.queued.end(), is_same), found.queued.end());
  for (const Message& message : found.queued) {
    if (absl::FromUnixMillis(message.time_ms) >= selection_.since) queued_.push_back(message);
  }
  std::ranges::sort(queued_, {}, PlaceInTime);
  std::ranges::sort(delayed_, {}, PlaceInTime);
  all_ids_.merge(found.ids);
  ++shards_;
}

}  // namespace fulmar
