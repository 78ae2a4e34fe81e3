#include "services/messages/call.h"

#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "fulmar/messages/v1/messages.pb.h"
#include "services/common/base/errors.h"
#include "services/v2/call_info.h"

namespace fulmar::messages {
namespace {

bool IsHeaderName(std::string_view text) {
  return text.size() <= common::RpcDispatcher::kMaxClientIdBytes && absl::c_all_of(text, absl::ascii_isprint);
}

// A dedup window knows a repeat by its client id, too. So all callers who name their messages share one.
std::string ClientIdOf(const Call::Origin& origin, const Translation& translation) {
  if (!origin.client_id.empty()) return origin.client_id;
  return translation.has_own_ids ? "http" : absl::StrCat(origin.address, "@http");
}

common::LocalCall LocalCallFor(const Call::Origin& origin, const Translation& translation) {
  const int64_t timeout_ms = absl::ToInt64Milliseconds(std::min(origin.remaining, translation.timeout));
  return {.path = absl::StrCat("/", v2edge::kMessagingService, "/", translation.method),
          .headers = {{kClientIdHeader, ClientIdOf(origin, translation)},
                      {kNamespaceHeader, origin.name_space},
                      {"x-mq-language", "JSON"},
                      {"grpc-timeout", absl::StrCat(std::max<int64_t>(timeout_ms, 1), "m")}},
          .address = origin.address,
          .caller = origin.caller,
          .request = {}};
}

}  // namespace

void CountRefusal(v2edge::Refusals& refusals, const pb::Message& request, const Call::Origin& origin,
                  const v2::Status& why) {
  v2edge::Wish wish;
  if (request.GetDescriptor() == v1::SendRequest::descriptor()) {
    wish = {v2edge::CallKind::kSend, static_cast<const v1::SendRequest&>(request).topic()};
  } else if (request.GetDescriptor() == v1::ReceiveRequest::descriptor()) {
    const auto& receive = static_cast<const v1::ReceiveRequest&>(request);
    wish = {v2edge::CallKind::kReceive, receive.topic(), receive.group()};
  } else {
    return;
  }
  refusals.Count({.wish = wish,
                  .reason = v2::Code_Name(why.code()),
                  .error = why.message(),
                  .client_id = origin.client_id,
                  .user = origin.caller.name(),
                  .address = origin.address,
                  .is_outage = HttpStatusOf(why.code()) >= 500});
}

Call::~Call() {
  for (const std::shared_ptr<common::ServerCall>& call : calls_) call->CloseLocally(has_left_);
}

void Call::Begin(pb::Message& request, const Origin& origin, absl::Time now) {
  caller_ = origin.caller;
  if (!IsHeaderName(origin.client_id) || !IsHeaderName(origin.name_space)) {
    return Refuse(request, origin,
                  errors::BadRequest(absl::StrCat("the headers ", kClientIdHeader, " and ", kNamespaceHeader,
                                                  " may have up to 255 printable ASCII characters")));
  }
  absl::StatusOr<Translation> translation = Translate(request, origin.address, now);
  if (!translation.ok()) return Refuse(request, origin, translation.status());

  conclude_ = std::move(translation->conclude);
  answers_.resize(translation->requests.size());
  missing_ = answers_.size() + 1;  // the last one stands for this loop
  common::LocalCall local = LocalCallFor(origin, *translation);
  for (size_t i = 0; i < answers_.size(); ++i) {
    local.request = std::move(translation->requests[i]);
    auto call = dispatcher_.OpenLocally(local, [this, i](Translation::Answer answer) { Take(i, std::move(answer)); });
    if (call.ok()) {
      calls_.push_back(*std::move(call));
    } else {
      Take(i, call.status());
    }
  }
  CountAnswer();
}

void Call::Take(size_t index, Translation::Answer answer) {
  answers_[index] = std::move(answer);
  CountAnswer();
}

void Call::CountAnswer() {
  if (--missing_ == 0) Finish(conclude_(std::exchange(answers_, {})));
}

void Call::Refuse(const pb::Message& request, const Origin& origin, const absl::Status& why) {
  Outcome outcome = FailureOf(why);
  CountRefusal(refusals_, request, origin, outcome.status);
  Finish(std::move(outcome));
}

void Call::Finish(Outcome outcome) {
  // The official protocol has one code for a wrong secret and for a missing right. The anonymous user is asked to sign
  // in, because many clients show their secret only then.
  const bool is_anonymous = caller_.user() != nullptr && caller_.user()->access_key.empty();
  if (outcome.status.code() == v2::UNAUTHORIZED && !is_anonymous && caller_.CheckKnown().ok())
    outcome.status.set_code(v2::FORBIDDEN);
  std::exchange(done_, nullptr)(std::move(outcome));
}

}  // namespace fulmar::messages
