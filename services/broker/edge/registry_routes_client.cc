#include "services/broker/edge/registry_routes_client.h"

#include "absl/strings/str_cat.h"
#include "apache/rocketmq/v2/service.pb.h"
#include "services/broker/edge/route_convert.h"
#include "services/common/base/errors.h"

namespace fulmar::broker {
namespace {

constexpr absl::Duration kTimeout = absl::Seconds(2);  // clients wait for 3 s

// `done` with null: no registry has an answer.
template <class Response, class Request>
void Ask(common::ReplicasClient& registries, const char* method, const Request& request, index::MayCreate may_create, absl::AnyInvocable<void(const Response*)> done) {
  common::RpcMetadata headers = {{"x-mq-client-id", "broker"}};
  if (may_create == index::MayCreate::kNo) headers.emplace_back(kNoCreationHeader, "true");
  registries.Unary<Response>(
      method, request, kTimeout, common::ReplicasClient::Patience::kNone,
      [done = std::move(done)](const grpc::Status& status, const grpc::ClientContext&, const Response& answer) mutable {
        done(status.ok() && answer.status().code() == pb::OK ? &answer : nullptr);
      },
      headers);
}

template <class Answer>
void AnswerAlone(absl::StatusOr<Answer> own, absl::AnyInvocable<void(absl::StatusOr<Answer>) &&> done) {
  if (own.ok() && index::HoldersOf(own->topic).size() > 1) {
    own = errors::HaNotAvailable(absl::StrCat("topic '", own->topic.name, "' is on several shards, and no registry answers"));
  }
  std::move(done)(std::move(own));
}

}  // namespace

void RegistryRoutesClient::QueryRoute(registry::RouteQuery query, absl::AnyInvocable<void(absl::StatusOr<registry::Route>) &&> done) {
  pb::QueryRouteRequest request;
  request.mutable_topic()->set_name(query.topic);
  // Without the address that the client asked: it is not a registry's.
  Ask<pb::QueryRouteResponse>(*registries_, "QueryRoute", request, query.may_create, [this, query, done = std::move(done)](const pb::QueryRouteResponse* answer) mutable {
    if (answer != nullptr) return std::move(done)(RouteFrom(*answer, query.topic));
    own_.QueryRoute(std::move(query), [done = std::move(done)](absl::StatusOr<registry::Route> own) mutable { AnswerAlone(std::move(own), std::move(done)); });
  });
}

void RegistryRoutesClient::QueryAssignment(registry::AssignmentQuery query, absl::AnyInvocable<void(absl::StatusOr<registry::Assignment>) &&> done) {
  pb::QueryAssignmentRequest request;
  request.mutable_topic()->set_name(query.topic);
  request.mutable_group()->set_name(query.group);
  *request.mutable_endpoints() = ToProto(query.requested);
  Ask<pb::QueryAssignmentResponse>(*registries_, "QueryAssignment", request, query.may_create,
                                   [this, query, done = std::move(done)](const pb::QueryAssignmentResponse* answer) mutable {
                                     if (answer != nullptr) return std::move(done)(AssignmentFrom(*answer, query.topic));
                                     own_.QueryAssignment(std::move(query), [done = std::move(done)](absl::StatusOr<registry::Assignment> own) mutable {
                                       AnswerAlone(std::move(own), std::move(done));
                                     });
                                   });
}

}  // namespace fulmar::broker
