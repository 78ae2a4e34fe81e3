#ifndef FULMAR_TOOLS_FULMARCTL_INSIGHT_COMMANDS_H_
#define FULMAR_TOOLS_FULMARCTL_INSIGHT_COMMANDS_H_

#include <iostream>

#include "absl/status/statusor.h"
#include "fulmar/admin/v1/insight.grpc.pb.h"
#include "services/common/base/status.h"
#include "tools/fulmarctl/session.h"

namespace fulmar::ctl {

using InsightStub = admin::v1::InsightService::Stub;

template <class Request, class Response>
using InsightMethod = grpc::Status (InsightStub::*)(grpc::ClientContext*, const Request&, Response*);

// Calls one method of InsightService. The caller must deal with the shards that are missing from the answer.
template <class Request, class Response>
absl::StatusOr<Response> AskInsight(Session& session, InsightMethod<Request, Response> method, const Request& request) {
  Response response;
  InsightStub stub(session.channel());
  const auto context = session.NewContext();
  const grpc::Status status = (stub.*method)(context.get(), request, &response);
  if (status.error_code() == grpc::StatusCode::UNIMPLEMENTED) {
    return absl::UnimplementedError("this needs a registry, broker or standalone server");
  }
  if (!status.ok()) return session.ToStatus(status, *context);
  return response;
}

// Also warns of the missing shards.
template <class Request, class Response>
absl::StatusOr<Response> CallInsight(Session& session, InsightMethod<Request, Response> method,
                                     const Request& request) {
  FULMAR_ASSIGN_OR_RETURN(Response response, AskInsight(session, method, request));
  if constexpr (requires { response.missing(); }) {
    for (const auto& missing : response.missing())
      std::cerr << "warning: shard " << missing.shard() << " is missing: " << missing.why() << "\n";
  }
  return response;
}

// For `group reset-offset --dry-run`.
absl::Status PrintResetPreview(Session& session, const admin::v1::ResetGroupOffsetRequest& request, bool json);

}  // namespace fulmar::ctl

#endif  // FULMAR_TOOLS_FULMARCTL_INSIGHT_COMMANDS_H_
