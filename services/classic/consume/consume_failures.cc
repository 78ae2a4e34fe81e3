#include "services/classic/consume/consume_failures.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "services/broker/state/message_record.h"
#include "services/common/base/status.h"

namespace fulmar::classic {
namespace {

absl::StatusOr<broker::FailedMessage> ToFailedMessage(const Call& call) {
  const Fields& fields = call.fields();
  broker::FailedMessage message;
  message.client = call.client();
  FULMAR_ASSIGN_OR_RETURN(message.group, fields.Required("group"));
  FULMAR_RETURN_IF_ERROR(call.caller.CheckGroup(message.group));
  message.topic = std::string(fields.Text("originTopic"));
  // The caller can read the copy.
  message.check_topic = [caller = call.caller, group = message.group](const std::string& topic) {
    return caller.CheckConsume(group, topic);
  };
  FULMAR_ASSIGN_OR_RETURN(message.position.value, fields.Number("offset"));
  if (fields.Has("delayLevel")) {
    FULMAR_ASSIGN_OR_RETURN(message.delay_level, fields.Int("delayLevel"));
  }
  if (fields.Has("maxReconsumeTimes")) {
    FULMAR_ASSIGN_OR_RETURN(message.max_retries, fields.Int("maxReconsumeTimes"));
  }
  if (call.session->is_passed_on()) {
    const Host& client = call.session->peer();
    message.passed_call = broker::ClientHash(
        absl::StrCat(client.ToText(), " ", client.port, " ", call.request.opaque, " ", message.position.value));
    message.first_passed_ago = call.request.first_passed_ago;
  }
  return message;
}

}  // namespace

void AddFailureHandler(Calls& calls) {
  const Core& core = calls.core();
  calls.Add(kConsumerSendMessageBack, [&core](const Call& call, Reply reply) {
    absl::StatusOr<broker::FailedMessage> message = ToFailedMessage(call);
    if (!message.ok()) return std::move(reply)(ErrorAnswer(message.status()));
    core.shard.SendBack(*std::move(message),
                        OnLoop<absl::Status>(core.loop, [reply = std::move(reply)](const absl::Status& stored) mutable {
                          std::move(reply)(ErrorAnswer(stored));
                        }));
  });
}

}  // namespace fulmar::classic
