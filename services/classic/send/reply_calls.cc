#include "services/classic/send/reply_calls.h"

#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/classic/base/record_convert.h"
#include "services/classic/wire/cluster_name.h"
#include "services/classic/wire/message_id.h"
#include "services/classic/wire/properties.h"
#include "services/classic/wire/send_header.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/common/net/host_port.h"

namespace fulmar::classic {
namespace {

// For the requester to take the reply.
constexpr absl::Duration kForAnswer = absl::Seconds(10);

std::string HostText(const Host& host) { return common::FormatHostPort({host.ToText(), host.port}); }

absl::StatusOr<SendHeader> ParseReply(const Core& core, const Call& call) {
  FULMAR_ASSIGN_OR_RETURN(SendHeader header, ParseSendHeader(call.request));
  FULMAR_RETURN_IF_ERROR(call.caller.CheckPub(ReplyTopicOf(core.cluster)));
  // It must fit into a frame again.
  if (const size_t most = kMaxBodyBytes; call.request.body.size() > most)
    return errors::MessageBodyTooLarge(
        absl::StrCat("the reply has ", call.request.body.size(), " bytes, at most ", most, " are allowed"));
  if (header.properties.size() > kMaxPropertyBytes)
    return errors::MessagePropertiesTooLarge(absl::StrCat("the reply's properties have ", header.properties.size(),
                                                          " bytes, at most ", kMaxPropertyBytes, " are allowed"));
  return header;
}

// What the requester gets; official clients want every one of these fields.
Frame PushOf(const Call& call, const SendHeader& reply, const Host& here, absl::Time now) {
  Frame push{.code = kPushReplyMessageToClient};
  push.fields.Add("producerGroup", reply.producer_group);
  push.fields.Add("topic", reply.topic);
  push.fields.Add("defaultTopic", "TBW102");
  push.fields.Add("defaultTopicQueueNums", int64_t{4});
  push.fields.Add("queueId", int64_t{0});
  push.fields.Add("sysFlag", reply.sys_flag);
  push.fields.Add("bornTimestamp", reply.born_ms);
  push.fields.Add("flag", reply.flag);
  push.fields.Add("properties", reply.properties);
  push.fields.Add("reconsumeTimes", int64_t{0});
  push.fields.Add("unitMode", "false");
  push.fields.Add("bornHost", HostText(call.session->peer()));
  push.fields.Add("storeHost", HostText(here));
  push.fields.Add("storeTimestamp", absl::ToUnixMillis(now));
  push.body = call.request.body;
  return push;
}

Answer NotDelivered(std::string_view client_id, std::string_view why) {
  return {.code = kSystemError,  // with it, the client tries another broker
          .remark = absl::StrCat("the reply did not reach the client '", client_id, "', which waits for it: ", why),
          .fields = {},
          .body = {}};
}

// As after a send. The reply has no place, and clients only look whether the fields are there.
Answer Delivered(const Host& here, std::string_view message_id) {
  Answer answer;
  answer.fields.Add("msgId", OffsetMessageId{.store = here, .position = 0}.ToText());
  answer.fields.Add("queueId", int64_t{0});
  answer.fields.Add("queueOffset", int64_t{0});
  answer.fields.Add("transactionId", std::string(message_id));
  answer.fields.Add("MSG_REGION", "DefaultRegion");
  answer.fields.Add("TRACE_ON", "true");
  return answer;
}

void PassOn(const Core& core, const Clients& clients, const Call& call, Reply reply) {
  const absl::StatusOr<SendHeader> header = ParseReply(core, call);
  if (!header.ok()) return std::move(reply)(ErrorAnswer(header.status()));
  const std::vector<Property> properties = ParseProperties(header->properties);
  const std::string client_id(FindProperty(properties, property::kReplyToClient));
  if (client_id.empty())
    return std::move(reply)(
        ErrorAnswer(errors::BadRequest("the reply has no property REPLY_TO_CLIENT, which names who waits for it")));
  const std::optional<Contact> requester = clients.FindProducer(client_id, "");
  if (!requester.has_value()) return std::move(reply)(NotDelivered(client_id, "it is not connected to this server"));
  const Host here = requester->local();
  requester->Ask(PushOf(call, *header, here, core.clock.Now()), kForAnswer, core.loop,
                 [client_id, here, message_id = std::string(FindProperty(properties, property::kUniqueKey)),
                  reply = std::move(reply)](const absl::StatusOr<Frame>& taken) mutable {
                   if (!taken.ok()) return std::move(reply)(NotDelivered(client_id, taken.status().message()));
                   if (taken->code != kSuccess) return std::move(reply)(NotDelivered(client_id, taken->remark));
                   std::move(reply)(Delivered(here, message_id));
                 });
}

}  // namespace

void AddReplyCalls(Calls& calls, const Clients& clients) {
  for (const RequestCode code : {kSendReplyMessage, kSendReplyMessageV2}) {
    calls.Add(code, [&core = calls.core(), &clients](const Call& call, Reply reply) {
      PassOn(core, clients, call, std::move(reply));
    });
  }
}

}  // namespace fulmar::classic
