#include "services/v2/messaging_service_handler.h"

#include <string>
#include <string_view>
#include <utility>

#include "absl/strings/match.h"
#include "apache/rocketmq/v2/service.pb.h"
#include "services/v2/call_info_convert.h"
#include "services/v2/status_convert.h"

namespace fulmar::v2edge {

std::optional<CallKind> KindOfMethod(std::string_view name) {
  if (name == "SendMessage") return CallKind::kSend;
  if (name == "ReceiveMessage" || name == "PullMessage") return CallKind::kReceive;
  if (name == "QueryRoute" || name == "QueryAssignment") return CallKind::kPrepare;
  return std::nullopt;
}

void MessagingService::Refuse(common::ServerCall& call, const absl::Status& why) const {
  pb::HeartbeatResponse answer;  // in all responses, and in telemetry commands, the status is the same field
  constexpr int kStatusField = pb::HeartbeatResponse::kStatusFieldNumber;
  static_assert(kStatusField == pb::ReceiveMessageResponse::kStatusFieldNumber && kStatusField == pb::TelemetryCommand::kStatusFieldNumber);
  SetStatus(why, answer.mutable_status());
  const std::string_view path = call.context().Header(":path");
  if (const std::optional<CallKind> kind = KindOfMethod(path.substr(path.rfind('/') + 1)); kind && refused_ != nullptr)
    refused_->NoteAnswer(CallInfoOf(call.context()), {.call = *kind}, why);
  if (absl::EndsWith(path, "/AckMessage")) {
    pb::AckMessageResponse with_entry;
    *with_entry.mutable_status() = *with_entry.add_entries()->mutable_status() = answer.status();
    return call.Answer(common::ToOutBytes(with_entry));
  }
  if (!absl::EndsWith(path, "/Telemetry")) return call.Answer(common::ToOutBytes(answer));
  call.Write(common::ToOutBytes(answer));
  call.Finish({grpc::StatusCode::UNAUTHENTICATED, std::string(why.message())});
}

}  // namespace fulmar::v2edge
