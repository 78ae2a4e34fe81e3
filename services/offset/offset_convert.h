#ifndef FULMAR_OFFSET_OFFSET_CONVERT_H_
#define FULMAR_OFFSET_OFFSET_CONVERT_H_

#include <grpcpp/client_context.h>
#include <grpcpp/support/status.h>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "fulmar/offset/v1/offset.pb.h"
#include "services/common/grpc/call_context.h"
#include "services/index/ports.h"

// Between fulmar.offset.v1 and the structs of the core.
namespace fulmar::offset {

// Names the shard that makes a call, as offset.proto describes it.
inline constexpr char kShardHeader[] = "fulmar-shard";

v1::DeletedRef ToProto(const index::DeletedRef& ref);
index::DeletedRef FromProto(const v1::DeletedRef& proto);
v1::ListDeletedResponse ToProto(const std::vector<index::DeletedRow>& rows);
std::vector<index::DeletedRow> FromProto(const v1::ListDeletedResponse& proto);

v1::DrainMarks ToProto(const index::Drains& drains);
index::Drains FromProto(const v1::DrainMarks& proto);

v1::WatchDefinitionsResponse ToProto(const index::DefinitionEvent& event);
// DataLoss: not an event that we know.
absl::StatusOr<index::DefinitionEvent> FromProto(const v1::WatchDefinitionsResponse& proto);

// The status of a call; the v2 code, where `status` has one, goes into the trailing metadata of `call`.
grpc::Status ToGrpc(const absl::Status& status, common::CallContext& call);
// The other way, when the call has ended.
absl::Status FromGrpc(const grpc::Status& status, const grpc::ClientContext& call);

}  // namespace fulmar::offset

#endif  // FULMAR_OFFSET_OFFSET_CONVERT_H_
