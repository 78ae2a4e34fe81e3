#include "services/classic/base/counted_refusal.h"

#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "services/broker/api/unnamed_client.h"
#include "services/common/base/error_fields.h"
#include "services/common/base/short_text.h"

namespace fulmar::classic {
namespace {

std::optional<v2edge::Wish> WishOf(const Call& call) {
  using v2edge::CallKind;
  const Fields& fields = call.fields();
  switch (call.request.code) {
    case kSendMessage:
      return v2edge::Wish{CallKind::kSend, fields.Text("topic")};
    case kSendMessageV2:
    case kSendBatchMessage:
      return v2edge::Wish{CallKind::kSend, fields.Text(fields.Has("b") ? "b" : "topic")};
    case kPullMessage:
    case kLitePullMessage:
    case kPopMessage:
      return v2edge::Wish{CallKind::kReceive, fields.Text("topic"), fields.Text("consumerGroup")};
    case kGetRouteInfoByTopic:
      // Every producer keeps asking for the template of new topics, also where there is none.
      if (fields.Text("topic") == "TBW102" || call.session->is_tool()) return std::nullopt;
      [[fallthrough]];
    case kHeartBeat:
    case kQueryAssignment:
    case kQueryConsumerOffset:
      return v2edge::Wish{CallKind::kPrepare, fields.Text("topic"), fields.Text("consumerGroup")};
    default:
      return std::nullopt;
  }
}

// The protocol has only error codes for some steps of joining and leaving a group. Those have the reason "routine".
bool IsRefusal(const Answer& answer) {
  const int32_t code = answer.code;
  return code != kSuccess && code != kPullNotFound && code != kPullRetryImmediately && code != kPullOffsetMoved &&
         code != kPollingTimeout && code != kQueryNotFound && answer.fields.Text(kReasonFieldOfClassic) != "routine";
}

bool IsOverQuota(const Answer& answer) {
  return DecodeErrorFields(answer.fields.Text(kReasonFieldOfClassic)).reason == Reason::kOverQuota;
}

}  // namespace

std::string_view NameOfClient(const Session& session) {
  const std::string_view id = session.client_id();
  return id.starts_with(broker::kUnnamedClient) ? std::string_view() : id;
}

Reply CountingRefusal(const Call& call, v2edge::Refusals& refusals, Reply reply) {
  // A registry counts what it has passed on, if it gets an answer.
  if (call.session->is_passed_on() && !(call.request.is_one_way && call.request.code != kHeartBeat)) return reply;
  const std::optional<v2edge::Wish> wish = WishOf(call);
  if (!wish) return reply;
  return [&refusals, kind = wish->call, topic = common::ShortText(wish->topic), group = common::ShortText(wish->group),
          session = call.session, caller = call.caller, is_one_way = call.request.is_one_way,
          reply = std::move(reply)](Answer answer) mutable {
    // A client that hangs up withdraws the requests whose answers it was waiting for.
    const bool is_withdrawn = session->has_ended() && !is_one_way;
    if (!is_withdrawn && IsRefusal(answer)) {
      refusals.Count({.wish = {kind, topic, group},
                      .reason = IsOverQuota(answer) ? v2edge::kOverQuota : NameOfAnswer(answer.code),
                      .error = answer.remark,
                      .client_id = NameOfClient(*session),
                      .user = caller.name(),
                      .address = session->peer().ToText(),
                      .is_outage = answer.code == kServiceNotAvailable});
    }
    std::move(reply)(std::move(answer));
  };
}

}  // namespace fulmar::classic
