#include "services/admin/admin_convert.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/common/base/status_fields.h"
#include "services/v2/status_convert.h"

namespace fulmar::admin {
namespace {

constexpr int32_t kMaxQueues = 1024;
constexpr int32_t kMaxAttempts = 1000;

void SetTime(absl::Time time, google::protobuf::Timestamp* out) {
  const absl::Duration since = time - absl::UnixEpoch();
  absl::Duration rest;
  out->set_seconds(absl::IDivDuration(since, absl::Seconds(1), &rest));
  out->set_nanos(static_cast<int32_t>(absl::ToInt64Nanoseconds(rest)));
}

void SetQuota(const index::RateQuota& quota, admin::v1::RateQuota* out) {
  out->set_messages(quota.messages);
  out->set_bytes(quota.bytes);
}

void TakeQuota(const admin::v1::RateQuota& proto, index::RateQuota& out) {
  if (proto.has_messages()) out.messages = proto.messages();
  if (proto.has_bytes()) out.bytes = proto.bytes();
}

void SetRetention(const index::Retention& retention, admin::v1::Retention* out) {
  *out->mutable_time() = v2edge::ToProto(retention.time);
  out->set_messages(retention.messages);
  out->set_bytes(retention.bytes);
  *out->mutable_unconsumed() = v2edge::ToProto(retention.unconsumed);
  out->set_latest_of_key(retention.latest_of_key);
}

void TakeRetention(const admin::v1::Retention& proto, index::Retention& out) {
  if (proto.has_time()) out.time = v2edge::FromProto(proto.time());
  if (proto.has_messages()) out.messages = proto.messages();
  if (proto.has_bytes()) out.bytes = proto.bytes();
  if (proto.has_unconsumed()) out.unconsumed = v2edge::FromProto(proto.unconsumed());
  if (proto.has_latest_of_key()) out.latest_of_key = proto.latest_of_key();
}

void SetCapacity(const index::Capacity& capacity, admin::v1::Capacity* out) {
  out->set_messages(capacity.messages);
  out->set_bytes(capacity.bytes);
  out->set_overflow(static_cast<admin::v1::Overflow>(capacity.overflow));  // same numbers
}

void TakeCapacity(const admin::v1::Capacity& proto, index::Capacity& out) {
  if (proto.has_messages()) out.messages = proto.messages();
  if (proto.has_bytes()) out.bytes = proto.bytes();
  if (proto.overflow() != admin::v1::OVERFLOW_UNSPECIFIED) out.overflow = static_cast<index::Overflow>(proto.overflow());
}

bool IsAsync(log::Durability durability) { return durability == log::Durability::kAsync || durability == log::Durability::kLeaderAsync; }
bool IsOfLeader(log::Durability durability) { return durability == log::Durability::kLeaderSync || durability == log::Durability::kLeaderAsync; }

// What a request leaves open stays as it is.
void TakeDurability(const admin::v1::Topic& proto, log::Durability& durability) {
  const bool async = proto.durability() == admin::v1::DURABILITY_UNSPECIFIED ? IsAsync(durability) : proto.durability() == admin::v1::DURABILITY_ASYNC;
  const bool of_leader = proto.replication() == admin::v1::REPLICATION_UNSPECIFIED ? IsOfLeader(durability) : proto.replication() == admin::v1::REPLICATION_LEADER;
  durability = of_leader ? (async ? log::Durability::kLeaderAsync : log::Durability::kLeaderSync) : async ? log::Durability::kAsync : log::Durability::kSync;
}

// Otherwise a number that a newer client sends would count as one of the choices that this version knows.
absl::Status CheckChoice(bool is_known, std::string_view name, std::string_view field, int number, std::string_view choices) {
  if (is_known) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat("'", name, "': ", field, " number ", number, " is not one of ", choices));
}

void SetBalance(const index::Balance& balance, admin::v1::Balance* out) {
  using index::Outcome;
  out->set_offered(balance.offered);
  out->set_waiting(balance.waiting);
  out->set_acknowledged(balance.ended[Outcome::kAcknowledged]);
  out->set_filtered(balance.ended[Outcome::kFiltered]);
  out->set_expired(balance.ended[Outcome::kExpired]);
  out->set_dropped(balance.ended[Outcome::kDropped]);
  out->set_removed(balance.ended[Outcome::kRemoved]);
  out->set_compacted(balance.ended[Outcome::kCompacted]);
  out->set_skipped(balance.ended[Outcome::kSkipped]);
  out->set_dead(balance.ended[Outcome::kDead]);
  out->set_handed_back(balance.ended[Outcome::kRetried]);
  out->set_unread(balance.ended[Outcome::kUnread]);
  out->set_unexplained(balance.ended.unexplained);
}

}  // namespace

admin::v1::Topic ToProto(const index::TopicDefinition& topic) {
  admin::v1::Topic proto;
  proto.set_name(topic.name);
  proto.set_topic_id(topic.topic_id);
  proto.set_version(topic.version);
  proto.set_type(static_cast<admin::v1::TopicType>(topic.type));  // same numbers
  proto.set_queues(topic.queues);
  proto.set_durability(IsAsync(topic.durability) ? admin::v1::DURABILITY_ASYNC : admin::v1::DURABILITY_SYNC);
  proto.set_replication(IsOfLeader(topic.durability) ? admin::v1::REPLICATION_LEADER : admin::v1::REPLICATION_QUORUM);
  for (const std::string& shard : topic.shards) proto.add_shards(shard);
  for (const index::ClosedShard& closed : topic.closed) proto.add_closed_shards(closed.shard);
  proto.set_has_broadcasters(topic.has_broadcasters);
  proto.set_has_ordered_listeners(topic.has_ordered_listeners);
  if (topic.keys_moved != absl::UnixEpoch()) SetTime(topic.keys_moved, proto.mutable_keys_moved());
  proto.set_numbers_channels(topic.numbers_channels);
  proto.set_awaits_readers(topic.earlier.has_value());
  SetTime(topic.created, proto.mutable_created());
  *proto.mutable_message_ttl() = v2edge::ToProto(topic.message_ttl);
  *proto.mutable_dedup_window() = v2edge::ToProto(topic.dedup_window);
  proto.set_fair_key(topic.fair_key);
  SetQuota(topic.quota, proto.mutable_quota());
  SetRetention(topic.retention, proto.mutable_retention());
  SetCapacity(topic.capacity, proto.mutable_capacity());
  return proto;
}

admin::v1::Group ToProto(const index::GroupDefinition& group) {
  admin::v1::Group proto;
  proto.set_name(group.name);
  proto.set_version(group.version);
  // Same numbers; unspecified: as the topic is.
  if (group.order != index::DeliveryOrder::kByTopic) proto.set_order(static_cast<admin::v1::DeliveryOrder>(group.order));
  proto.set_from(static_cast<admin::v1::StartFrom>(group.from));        // same numbers
  proto.set_max_attempts(group.retry.max_attempts);
  const std::vector<absl::Duration>& delays = group.retry.delays.empty() ? index::DefaultRetryDelays() : group.retry.delays;
  for (absl::Duration delay : delays) *proto.add_retry_delays() = v2edge::ToProto(delay);
  SetTime(group.created, proto.mutable_created());
  proto.set_suspended(group.suspended);
  proto.set_mode(static_cast<admin::v1::ConsumeMode>(group.mode));  // same numbers
  proto.set_channels(static_cast<admin::v1::ChannelMode>(group.channels));  // same numbers
  proto.set_max_per_key(group.max_per_key);
  proto.set_max_per_member(group.max_per_member);
  SetQuota(group.quota, proto.mutable_quota());
  proto.set_earliest_was_chosen(group.earliest_was_chosen);
  proto.set_default_retry_delays(group.retry.delays.empty());
  return proto;
}

admin::v1::DescribeTopicResponse ToProto(const std::string& shard, const broker::TopicState& state) {
  admin::v1::DescribeTopicResponse proto;
  *proto.mutable_topic() = ToProto(state.definition);
  for (const broker::QueueState& queue : state.queues) {
    admin::v1::QueueState* out = proto.add_queues();
    out->set_without_message_groups(!state.has_message_groups);
    out->set_shard(shard);
    out->set_queue(queue.queue);
    out->set_min_offset(queue.min_offset);
    out->set_next_offset(queue.next_offset);
  }
  proto.set_messages_in(state.messages_in);
  proto.set_bytes_in(state.bytes_in);
  proto.set_behind_in_order(state.behind_in_order);
  proto.set_backlog_in_order(state.backlog_in_order);
  proto.set_held(state.held);
  admin::v1::ShardRetention* const retention = proto.add_shard_retentions();
  retention->set_shard(shard);
  *retention->mutable_server_time() = v2edge::ToProto(state.retention.server_time);
  retention->set_server_bytes(state.retention.server_bytes);
  retention->set_removed_early(state.retention.removed_early);
  retention->set_has_old_keys(state.retention.has_old_keys);
  if (!state.waits_for.empty()) {
    admin::v1::MovingFrom* const moving = proto.add_moving_from();
    moving->set_shard(shard);
    moving->set_waits_for(state.waits_for);
  }
  return proto;
}

admin::v1::DescribeGroupResponse ToProto(const std::string& shard, const broker::GroupState& state) {
  admin::v1::DescribeGroupResponse proto;
  *proto.mutable_group() = ToProto(state.definition);
  for (const broker::GroupQueueState& queue : state.queues) {
    admin::v1::GroupQueueState* out = proto.add_queues();
    out->set_shard(shard);
    out->set_topic(queue.topic);
    out->set_queue(queue.queue);
    out->set_min_offset(queue.min_offset);
    out->set_next_offset(queue.next_offset);
    out->set_cursor(queue.cursor);
    out->set_lag(queue.lag);
    out->set_in_flight(queue.in_flight);
    out->set_waiting_retry(queue.waiting_retry);
    out->set_client_id(queue.client_id);
    SetBalance(queue.balance, out->mutable_balance());
    if (queue.oldest_unconsumed.has_value()) SetTime(*queue.oldest_unconsumed, out->mutable_oldest_unconsumed());
  }
  for (const std::string& client : state.clients) proto.add_client_ids(client);
  for (const std::string& topic : state.topics_without_progress) proto.add_topics_without_progress(topic);
  for (const std::string& guest : state.guests) proto.add_guest_ids(guest);
  for (const auto& [topic, client_id] : state.readers) {
    admin::v1::DescribeGroupResponse::Reader* out = proto.add_readers();
    out->set_topic(topic);
    out->set_client_id(client_id);
  }
  for (const broker::InstanceState& instance : state.instances) {
    admin::v1::BroadcastClient* out = proto.add_broadcast_clients();
    out->set_client_id(instance.client_id);
    out->set_connected(instance.here);
    SetTime(instance.seen, out->mutable_last_seen());
    out->set_shard(shard);
  }
  return proto;
}

admin::v1::ShardStatus ToProto(const broker::ShardStatus& status) {
  admin::v1::ShardStatus proto;
  proto.set_name(status.name);
  proto.set_serving(status.serving);
  if (!status.health.ok()) proto.set_problem(std::string(status.health.message()));
  proto.set_problem_reason(EncodeErrorFields(FieldsOf(status.health)));
  proto.set_term(static_cast<uint64_t>(status.term.value));
  admin::v1::LogStatus* log = proto.mutable_log();
  log->set_first_index(static_cast<uint64_t>(status.log.first_index.value));
  log->set_last_index(static_cast<uint64_t>(status.log.last_index.value));
  log->set_committed(static_cast<uint64_t>(status.log.committed.value));
  log->set_applied(static_cast<uint64_t>(status.log.applied.value));
  log->set_begin_position(static_cast<uint64_t>(status.log.begin.value));
  log->set_end_position(static_cast<uint64_t>(status.log.end.value));
  log->set_segment_files(status.log.segment_files);
  log->set_disk_bytes(status.log.disk_bytes);
  log->set_pending_bytes(status.log.pending_bytes);
  log->set_space_exhausted(status.log.space_exhausted);
  log->set_space_low(status.log.space_low);
  proto.set_index_disk_bytes(status.index.disk_bytes);
  proto.set_format_version(status.format_version);
  proto.set_topics(status.topics);
  proto.set_groups(status.groups);
  proto.set_queues(status.queues);
  proto.set_parked_receives(status.parked_receives);
  proto.set_in_flight(status.in_flight);
  proto.set_clients(status.clients);
  proto.set_undecided_transactions(status.undecided_transactions);
  proto.set_parked_transactions(status.parked_transactions);
  proto.set_retention_waits(status.retention_waits);
  for (const broker::OverdueBacklog& backlog : status.overdue_backlogs) {
    admin::v1::OverdueBacklog& row = *proto.add_overdue_backlogs();
    row.set_group(backlog.group);
    row.set_topic(backlog.topic);
    row.set_messages(backlog.messages);
    row.set_bytes(backlog.bytes);
    row.set_holder(static_cast<admin::v1::OverdueBacklog::Holder>(backlog.holder));
  }
  proto.set_future_time(status.future_time);
  return proto;
}

absl::StatusOr<index::TopicDefinition> TopicFrom(const admin::v1::Topic& proto, index::TopicDefinition base) {
  base.name = proto.name();
  if (proto.type() != admin::v1::TOPIC_TYPE_UNSPECIFIED) {
    if (!admin::v1::TopicType_IsValid(proto.type())) {
      return absl::InvalidArgumentError(absl::StrCat("topic '", proto.name(), "': type number ", static_cast<int>(proto.type()),
                                                     " is not one of normal, fifo, delay, transaction, lite, priority, mixed"));
    }
    const auto type = static_cast<index::TopicType>(proto.type());
    // It begins with a level for each of the usual priorities.
    if (type == index::TopicType::kPriority && (base.topic_id == 0 || base.type != type)) base.queues = std::max(base.queues, index::kPriorityLevels);
    base.type = type;
  }
  if (proto.queues() != 0) {
    if (proto.queues() < 1 || proto.queues() > kMaxQueues) {
      return absl::InvalidArgumentError(
          absl::StrCat("topic '", proto.name(), "': ", proto.queues(), " queues, expected 1 to ", kMaxQueues));
    }
    base.queues = proto.queues();
  }
  FULMAR_RETURN_IF_ERROR(CheckChoice(admin::v1::Durability_IsValid(proto.durability()), proto.name(), "durability", proto.durability(), "sync, async"));
  FULMAR_RETURN_IF_ERROR(CheckChoice(admin::v1::Replication_IsValid(proto.replication()), proto.name(), "replication", proto.replication(), "quorum, leader"));
  TakeDurability(proto, base.durability);
  if (proto.has_message_ttl()) base.message_ttl = v2edge::FromProto(proto.message_ttl());
  if (proto.has_dedup_window()) base.dedup_window = v2edge::FromProto(proto.dedup_window());
  if (proto.has_fair_key()) base.fair_key = proto.fair_key() == index::kByMessageGroup ? "" : proto.fair_key();
  TakeQuota(proto.quota(), base.quota);
  TakeRetention(proto.retention(), base.retention);
  if (!admin::v1::Overflow_IsValid(proto.capacity().overflow())) {
    return absl::InvalidArgumentError(absl::StrCat("topic '", proto.name(), "': overflow number ", static_cast<int>(proto.capacity().overflow()),
                                                   " is not one of reject, slow-down, drop-oldest, drop-newest, drop-idle, archive"));
  }
  TakeCapacity(proto.capacity(), base.capacity);
  if (proto.shards_size() > 0) base.shards.assign(proto.shards().begin(), proto.shards().end());
  return base;
}

absl::StatusOr<index::GroupDefinition> GroupFrom(const admin::v1::Group& proto, index::GroupDefinition base) {
  base.name = proto.name();
  FULMAR_RETURN_IF_ERROR(CheckChoice(admin::v1::DeliveryOrder_IsValid(proto.order()), proto.name(), "order", proto.order(), "concurrent, fifo, fair"));
  FULMAR_RETURN_IF_ERROR(CheckChoice(admin::v1::StartFrom_IsValid(proto.from()), proto.name(), "from", proto.from(), "earliest, latest"));
  FULMAR_RETURN_IF_ERROR(CheckChoice(admin::v1::ConsumeMode_IsValid(proto.mode()), proto.name(), "mode", proto.mode(), "clustering, broadcast"));
  FULMAR_RETURN_IF_ERROR(CheckChoice(admin::v1::ChannelMode_IsValid(proto.channels()), proto.name(), "channels", proto.channels(), "shared, exclusive, all"));
  if (proto.channels() != admin::v1::CHANNEL_MODE_UNSPECIFIED) base.channels = static_cast<index::ChannelMode>(proto.channels());
  if (proto.order() != admin::v1::DELIVERY_ORDER_UNSPECIFIED) base.order = static_cast<index::DeliveryOrder>(proto.order());  // same numbers
  if (proto.has_max_per_key()) base.max_per_key = proto.max_per_key();
  if (proto.has_max_per_member()) base.max_per_member = proto.max_per_member();
  if (proto.from() == admin::v1::START_FROM_EARLIEST) base.from = index::StartFrom::kEarliest;
  if (proto.from() == admin::v1::START_FROM_LATEST) base.from = index::StartFrom::kLatest;
  if (proto.from() != admin::v1::START_FROM_UNSPECIFIED) base.earliest_was_chosen = base.from == index::StartFrom::kEarliest;
  if (proto.max_attempts() != 0) {
    if (proto.max_attempts() < 1 || proto.max_attempts() > kMaxAttempts) {
      return absl::InvalidArgumentError(absl::StrCat("group '", proto.name(), "': max attempts of ", proto.max_attempts(),
                                                     ", expected 1 to ", kMaxAttempts));
    }
    base.retry.max_attempts = proto.max_attempts();
  }
  if (proto.retry_delays_size() > 0) {
    base.retry.delays.clear();
    for (const google::protobuf::Duration& delay : proto.retry_delays()) {
      const absl::Duration value = v2edge::FromProto(delay);
      if (value < absl::ZeroDuration() || value > index::kMaxRetryDelay) {
        return absl::InvalidArgumentError(absl::StrCat("group '", proto.name(), "': retry delay of ", absl::FormatDuration(value), ", expected 0 to ",
                                                       absl::FormatDuration(index::kMaxRetryDelay)));
      }
      base.retry.delays.push_back(value);
    }
  }
  if (proto.has_suspended()) base.suspended = proto.suspended();
  if (proto.mode() == admin::v1::CONSUME_MODE_CLUSTERING) base.mode = index::ConsumeMode::kClustering;
  if (proto.mode() == admin::v1::CONSUME_MODE_BROADCAST) base.mode = index::ConsumeMode::kBroadcast;
  TakeQuota(proto.quota(), base.quota);
  return base;
}

absl::StatusOr<broker::ResetOffset> ResetFrom(const admin::v1::ResetGroupOffsetRequest& request) {
  broker::ResetOffset reset;
  switch (request.to_case()) {
    case admin::v1::ResetGroupOffsetRequest::kEarliest:
      if (!request.earliest()) break;
      reset.policy = broker::OffsetPolicy::kBeginning;
      return reset;
    case admin::v1::ResetGroupOffsetRequest::kLatest:
      if (!request.latest()) break;
      reset.policy = broker::OffsetPolicy::kEnd;
      return reset;
    case admin::v1::ResetGroupOffsetRequest::kTime:
      reset.policy = broker::OffsetPolicy::kTime;
      reset.time = v2edge::FromProto(request.time());
      return reset;
    case admin::v1::ResetGroupOffsetRequest::kOffset:
      if (request.offset() < 0) return absl::InvalidArgumentError(absl::StrCat("offset ", request.offset(), " is negative"));
      reset.offset = request.offset();
      return reset;
    case admin::v1::ResetGroupOffsetRequest::TO_NOT_SET:
      break;
  }
  return absl::InvalidArgumentError(
      absl::StrCat("reset of group '", request.group(), "': expected one of earliest: true, latest: true, time, offset"));
}

}  // namespace fulmar::admin
