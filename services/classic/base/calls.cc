#include "services/classic/base/calls.h"

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "services/classic/base/counted_refusal.h"
#include "services/classic/base/offset_refusal.h"
#include "services/classic/wire/signed_text.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"
#include "services/common/threads/event_loops.h"

namespace fulmar::classic {
namespace {

Frame AnswerFrame(HeaderForm form, int32_t opaque, Answer answer) {
  Frame frame;
  frame.form = form;
  frame.opaque = opaque;
  frame.is_answer = true;
  frame.code = answer.code;
  frame.remark = std::move(answer.remark);
  frame.fields = std::move(answer.fields);
  if (!answer.body.empty()) frame.body = common::SharedBytes(std::move(answer.body));
  return frame;
}

// The server's own notation of the two fields that classic clients sign with.
std::string Authorization(const Fields& fields) {
  std::string signature;
  absl::Base64Unescape(fields.Text("Signature"), &signature);
  return absl::StrCat("MQv2-HMAC-SHA1 Credential=", fields.Text("AccessKey"),
                      ", Signature=", absl::BytesToHexString(signature));
}

// The Go client (2.1.2) does not look at the code of two answers, but does the right thing if it gets none. A registry
// in between needs the refusal, and withholds it itself.
bool OverlooksRefusals(const Session& session, const Frame& request) {
  return (request.code == kConsumerSendMessageBack || request.code == kGetConsumerListByGroup) &&
         request.language == kGo && !session.is_passed_on();
}

bool WithholdRefusal(int32_t request, const Answer& answer) {
  // It takes a refusal for an empty list of members, and gives up its queues. Without a right, it should.
  if (request == kGetConsumerListByGroup) return answer.code != kSuccess && answer.code != kNoPermission;
  // It takes a refusal of a send-back for a success, and forgets the message. But one that its topic no longer has
  // could never be taken back, and would block its queue for good.
  if (answer.code == kSuccess || answer.code == kQueryNotFound) return false;
  FULMAR_LOG_EVERY(absl::Seconds(10), kWarn, "failed_message_not_taken_back",
                   {{"error", answer.remark}, {"effect", "the Go client gets no answer, and retries by itself"}});
  return true;
}

// A client with setNamespaceV2 adds it to every request. It still gets routes, because Java reports each refusal of one
// as a missing topic, and the program would never see the reason.
absl::Status CheckNamespaceV2(const Frame& request) {
  if (!request.fields.Flag("nsd") || request.fields.Text("ns").empty() || request.code == kGetRouteInfoByTopic)
    return absl::OkStatus();
  return errors::BadRequest(
      "setNamespaceV2 would separate nothing here: use setNamespace, which makes the namespace a part of each name");
}

struct WaitingCall {
  Call call;
  Reply reply;
};

}  // namespace

void CallTable::Add(RequestCode code, Handler handler) {
  FULMAR_CHECK(handlers_.emplace(code, std::move(handler)).second,
               absl::StrCat("two handlers for request code ", code));
}

void CallTable::HoldUntil(RequestCode code, std::function<bool(const Call&, absl::Duration came)> may_run) {
  Handler& added = handlers_.at(code);
  added = [this, run = std::move(added), may_run = std::move(may_run)](Call call, Reply reply) {
    Session& from = *call.session;
    held_.Try(from, [&, came = clock_.Steady(), call = std::move(call), reply = std::move(reply)]() mutable {
      if (!may_run(call, came)) return false;
      run(std::move(call), std::move(reply));
      return true;
    });
  };
}

void CallTable::CountCut(const Session& session, const absl::Status& why) const {
  if (refusals_ != nullptr) refusals_->CountCut(why, session.peer().ToText(), NameOfClient(session));
}

security::Caller CallTable::Admit(const Call& call) const {
  if (access_ == nullptr || !access_->is_on()) return {};
  const Frame& request = call.request;
  const std::string address = call.session->peer().ToText();
  if (!request.fields.Has("AccessKey"))
    return access_->Admit({.authorization = "", .date_time = "", .address = address});
  const std::string authorization = Authorization(request.fields), signed_text = SignedText(request);
  return access_->Admit({.authorization = authorization,
                         .date_time = signed_text,
                         .address = address,
                         .may_be_service = false,
                         .session_token = request.fields.Text("SecurityToken"),
                         .is_private = call.session->is_tls() || call.session->is_passed_on(),  // the registry checks
                         .signs_time = false,
                         .awaits_keys_since = call.caller.awaits_keys_since()});
}

void CallTable::Serve(std::shared_ptr<Session> session, Frame request, std::function<void(Frame)> write) {
  Session& from = *session;
  Call call{.request = std::move(request), .session = std::move(session), .caller = {}};
  call.caller = Admit(call);
  if (!call.caller.awaits_keys_since()) return ServeAdmitted(std::move(call), std::move(write));
  without_keys_.Try(from, [this, call = std::move(call), write = std::move(write)]() mutable {
    call.caller = Admit(call);
    if (call.caller.awaits_keys_since()) return false;
    ServeAdmitted(std::move(call), std::move(write));
    return true;
  });
}

void CallTable::ServeAdmitted(Call call, std::function<void(Frame)> write) {
  const Frame& request = call.request;
  Reply reply = [this, form = request.form, opaque = request.opaque, is_one_way = request.is_one_way,
                 penalty = call.caller.penalty(), overlooks = OverlooksRefusals(*call.session, request),
                 code = request.code, write = std::move(write)](Answer answer) {
    if (is_one_way || (overlooks && WithholdRefusal(code, answer))) return;
    Frame frame = AnswerFrame(form, opaque, std::move(answer));
    if (penalty == absl::ZeroDuration()) return write(std::move(frame));
    loop_.After(penalty, [write, frame = std::move(frame)]() mutable { write(std::move(frame)); });
  };
  if (call.request.code == kQueryConsumerOffset) reply = RefuseWithoutSkip(call, std::move(reply));
  if (refusals_ != nullptr) reply = CountingRefusal(call, *refusals_, std::move(reply));
  if (shared_->guess_turns.MayKnow(call.caller, call.session->is_doubtful()))
    return Run(std::move(call), std::move(reply));
  AwaitTurn(std::move(call), std::move(reply));
}

// Its memory must go with the connection, which may be long before its turn. Any loop may give the turn.
void CallTable::AwaitTurn(Call call, Reply reply) {
  const std::shared_ptr<WaitingCall> waiting(new WaitingCall{std::move(call), std::move(reply)});
  waiting->call.session->Keep(waiting);
  const std::weak_ptr<WaitingCall> weak = waiting;
  const auto take_turn = [this, weak](bool in_time) {
    const std::shared_ptr<WaitingCall> waiting = weak.lock();
    if (waiting == nullptr) return;
    const std::shared_ptr<Session> session = waiting->call.session;
    session->Drop(waiting);
    if (in_time) {
      session->is_doubtful() = waiting->call.caller.credentials() == security::Caller::Credentials::kWrong;
      Run(std::move(waiting->call), std::move(waiting->reply));
    } else {
      std::move(waiting->reply)(ErrorAnswer(
          errors::TooManyRequests("too many requests with this access key had a wrong signature; try again later")));
    }
  };
  shared_->guess_turns.Wait(waiting->call.caller, [this, weak, take_turn](bool in_time) {
    if (weak.expired()) return false;
    common::RunOrPost(loop_, [take_turn, in_time] { take_turn(in_time); });
    return true;
  });
}

void CallTable::Run(Call call, Reply reply) {
  if (const absl::Status known = call.caller.CheckKnown(); !known.ok()) return std::move(reply)(ErrorAnswer(known));
  if (const absl::Status fits = CheckNamespaceV2(call.request); !fits.ok()) return std::move(reply)(ErrorAnswer(fits));
  const auto handler = handlers_.find(call.request.code);
  if (handler != handlers_.end()) return handler->second(std::move(call), std::move(reply));
  if (others_) return others_(std::move(call), std::move(reply));
  std::move(reply)(
      {.code = kRequestCodeNotSupported,
       .remark = absl::StrCat("Fulmar does not support the request code ", call.request.code, " of classic clients"),
       .fields = {},
       .body = {}});
}

}  // namespace fulmar::classic
