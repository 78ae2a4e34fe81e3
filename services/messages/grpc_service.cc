#include "services/messages/grpc_service.h"

#include <memory>
#include <string>

#include "absl/strings/str_cat.h"
#include "services/messages/call.h"
#include "services/messages/openapi.h"

namespace fulmar::messages {
namespace {

grpc::StatusCode GrpcCodeOf(v2::Code code) {
  constexpr std::pair<int, grpc::StatusCode> kByHttpStatus[] = {
      {400, grpc::INVALID_ARGUMENT},   {401, grpc::UNAUTHENTICATED},     {403, grpc::PERMISSION_DENIED},
      {404, grpc::NOT_FOUND},          {409, grpc::FAILED_PRECONDITION}, {413, grpc::INVALID_ARGUMENT},
      {429, grpc::RESOURCE_EXHAUSTED}, {501, grpc::UNIMPLEMENTED},       {503, grpc::UNAVAILABLE},
      {504, grpc::DEADLINE_EXCEEDED}};
  for (const auto& [http_status, grpc_code] : kByHttpStatus) {
    if (http_status == HttpStatusOf(code)) return grpc_code;
  }
  return grpc::INTERNAL;
}

void AnswerOverGrpc(common::ServerCall& call, const Outcome& outcome) {
  if (outcome.response != nullptr) return call.Answer(common::ToOutBytes(*outcome.response));
  call.context().AddTrailingMetadata("fulmar-v2-code", absl::StrCat(outcome.status.code()));
  call.Finish({GrpcCodeOf(outcome.status.code()), outcome.status.message()});
}

Call::Origin OriginOf(common::CallContext& context) {
  return {.caller = context.caller(),
          .address = context.peer(),
          .client_id = std::string(context.Header(kClientIdHeader)),
          .name_space = std::string(context.Header(kNamespaceHeader)),
          .remaining = context.Remaining()};
}

// Owns itself, until the answer has left or the client is gone.
class GrpcCall final : public common::ServerReactor {
 public:
  GrpcCall(common::ServerCall& outer, v2edge::Refusals& refusals)
      : ServerReactor(outer),
        inner_(outer.dispatcher(), refusals, [&outer](Outcome done) { AnswerOverGrpc(outer, done); }) {}

  void Begin(pb::Message& request, absl::Time now) { inner_.Begin(request, OriginOf(context()), now); }

  void OnCancel() override { Finish(grpc::Status::CANCELLED); }
  void OnDone() override {
    if (call().is_complete()) inner_.NoteAnswerHasLeft();
    delete this;
  }

 private:
  Call inner_;
};

}  // namespace

GrpcService::GrpcService(common::Clock& clock, v2edge::Refusals& refusals)
    : RpcService(std::string(Service().full_name()), For::kUsers), refusals_(refusals) {
  for (int i = 0; i < Service().method_count(); ++i) {
    const pb::MethodDescriptor& method = *Service().method(i);
    AddRaw(std::string(method.name()), [this, &clock, &method](common::ServerCall& call, std::string_view bytes) {
      const std::unique_ptr<pb::Message> request = NewRequest(method);
      if (!call.MayParse(*method.input_type(), bytes) ||
          !request->ParseFromArray(bytes.data(), static_cast<int>(bytes.size())))
        return Refuse(call, absl::InvalidArgumentError(absl::StrCat("this is not a ", request->GetTypeName())));
      (new GrpcCall(call, refusals_))->Begin(*request, clock.Now());
    });
  }
}

void GrpcService::Refuse(common::ServerCall& call, const absl::Status& why) const {
  const Outcome outcome = FailureOf(why);
  const std::string_view path = call.context().Header(":path");
  if (const auto* const method = Service().FindMethodByName(std::string(path.substr(path.rfind('/') + 1))))
    CountRefusal(refusals_, *NewRequest(*method), OriginOf(call.context()), outcome.status);
  AnswerOverGrpc(call, outcome);
}

}  // namespace fulmar::messages
