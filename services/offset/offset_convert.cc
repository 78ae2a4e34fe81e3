#include "services/offset/offset_convert.h"

#include <string>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/common/grpc/grpc_status.h"
#include "services/index/store/codec.h"

namespace fulmar::offset {
namespace {

using index::DefinitionEvent;

constexpr char kV2CodeKey[] = "fulmar-v2-code";

}  // namespace

v1::DeletedRef ToProto(const index::DeletedRef& ref) {
  v1::DeletedRef proto;
  proto.set_is_group(ref.kind == index::DeletedRef::kGroup);
  proto.set_name(ref.name);
  proto.set_id(ref.id);
  return proto;
}

index::DeletedRef FromProto(const v1::DeletedRef& proto) { return {proto.is_group() ? index::DeletedRef::kGroup : index::DeletedRef::kTopic, proto.name(), proto.id()}; }

v1::ListDeletedResponse ToProto(const std::vector<index::DeletedRow>& rows) {
  v1::ListDeletedResponse proto;
  for (const index::DeletedRow& row : rows) {
    v1::ListDeletedResponse::Row& out = *proto.add_rows();
    *out.mutable_what() = ToProto(row.what);
    out.set_time_us(absl::ToUnixMicros(row.time));
    out.set_until_us(absl::ToUnixMicros(row.until));
    out.mutable_awaited()->Assign(row.awaited.begin(), row.awaited.end());
    out.set_has_channels(row.has_channels);
  }
  return proto;
}

std::vector<index::DeletedRow> FromProto(const v1::ListDeletedResponse& proto) {
  std::vector<index::DeletedRow> rows;
  for (const v1::ListDeletedResponse::Row& row : proto.rows()) {
    rows.push_back({FromProto(row.what()), index::TimeFromMicros(row.time_us()), index::TimeFromMicros(row.until_us()), {row.awaited().begin(), row.awaited().end()}, row.has_channels()});
  }
  return rows;
}

v1::DrainMarks ToProto(const index::Drains& drains) {
  v1::DrainMarks proto;
  for (const auto& [shard, mark] : drains) {
    v1::DrainMarks::Mark& row = *proto.add_marks();
    row.set_shard(shard);
    row.set_drained(mark.drained);
    row.set_version(static_cast<int64_t>(mark.version));
  }
  return proto;
}

index::Drains FromProto(const v1::DrainMarks& proto) {
  index::Drains drains;
  for (const v1::DrainMarks::Mark& row : proto.marks()) drains[row.shard()] = {row.drained(), static_cast<uint64_t>(row.version())};
  return drains;
}

v1::WatchDefinitionsResponse ToProto(const DefinitionEvent& event) {
  v1::WatchDefinitionsResponse proto;
  switch (event.kind) {
    case DefinitionEvent::kTopic: proto.set_topic(index::Encode(event.topic)); break;
    case DefinitionEvent::kGroup: proto.set_group(index::Encode(event.group)); break;
    case DefinitionEvent::kSubscription: proto.set_subscription(index::Encode(event.subscription)); break;
    case DefinitionEvent::kFormat: proto.set_format_version(event.format_version); break;
    case DefinitionEvent::kAllNamed: proto.set_all_named(true); break;
    case DefinitionEvent::kTopicDeleted:
      proto.mutable_topic_deleted()->set_name(event.topic.name);
      proto.mutable_topic_deleted()->set_topic_id(event.topic.topic_id);
      proto.mutable_topic_deleted()->set_version(event.topic.version);
      break;
    case DefinitionEvent::kGroupDeleted:
      proto.mutable_group_deleted()->set_name(event.group.name);
      proto.mutable_group_deleted()->set_version(event.group.version);
      break;
  }
  return proto;
}

absl::StatusOr<DefinitionEvent> FromProto(const v1::WatchDefinitionsResponse& proto) {
  DefinitionEvent event;
  switch (proto.event_case()) {
    case v1::WatchDefinitionsResponse::kTopic: {
      FULMAR_ASSIGN_OR_RETURN(event.topic, index::DecodeTopic(proto.topic()));
      event.kind = DefinitionEvent::kTopic;
      return event;
    }
    case v1::WatchDefinitionsResponse::kGroup: {
      FULMAR_ASSIGN_OR_RETURN(event.group, index::DecodeGroup(proto.group()));
      event.kind = DefinitionEvent::kGroup;
      return event;
    }
    case v1::WatchDefinitionsResponse::kTopicDeleted:
      event.kind = DefinitionEvent::kTopicDeleted;
      event.topic.name = proto.topic_deleted().name();
      event.topic.topic_id = proto.topic_deleted().topic_id();
      event.topic.version = proto.topic_deleted().version();
      return event;
    case v1::WatchDefinitionsResponse::kGroupDeleted:
      event.kind = DefinitionEvent::kGroupDeleted;
      event.group.name = proto.group_deleted().name();
      event.group.version = proto.group_deleted().version();
      return event;
    case v1::WatchDefinitionsResponse::kSubscription: {
      FULMAR_ASSIGN_OR_RETURN(event.subscription, index::DecodeSubscription(proto.subscription()));
      event.kind = DefinitionEvent::kSubscription;
      return event;
    }
    case v1::WatchDefinitionsResponse::kFormatVersion:
      event.kind = DefinitionEvent::kFormat;
      event.format_version = proto.format_version();
      return event;
    case v1::WatchDefinitionsResponse::kAllNamed:
      event.kind = DefinitionEvent::kAllNamed;
      return event;
    case v1::WatchDefinitionsResponse::EVENT_NOT_SET: break;
  }
  return absl::DataLossError("an event of definitions that is neither topic nor group");
}

grpc::Status ToGrpc(const absl::Status& status, common::CallContext& call) {
  if (status.ok()) return grpc::Status::OK;
  // Only a code that says more than the status itself.
  const int v2_code = V2CodeOf(status);
  if (v2_code != V2CodeOf(absl::Status(status.code(), ""))) call.AddTrailingMetadata(kV2CodeKey, absl::StrCat(v2_code));
  return common::ToGrpc(status);
}

absl::Status FromGrpc(const grpc::Status& status, const grpc::ClientContext& call) {
  if (status.ok()) return absl::OkStatus();
  const auto& trailer = call.GetServerTrailingMetadata();
  const auto found = trailer.find(kV2CodeKey);
  int v2_code = 0;
  if (found != trailer.end() &&
      !absl::SimpleAtoi(std::string_view(found->second.data(), found->second.size()), &v2_code)) {
    v2_code = 0;
  }
  const absl::Status said = common::FromGrpc(status, call);
  ErrorFields fields = FieldsOf(said);
  // Otherwise our own caller would take this silence for ours.
  if (fields.reason == Reason::kNone && (absl::IsUnavailable(said) || absl::IsDeadlineExceeded(said))) fields.reason = Reason::kFromShard;
  return WithFields(ErrorWithV2Code(v2_code, said.code(), absl::StrCat("offset service: ", said.message())), fields);
}

}  // namespace fulmar::offset
