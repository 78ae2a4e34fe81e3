#include "services/classic/admin/admin_member_calls.h"

#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/classic/admin/admin_call.h"
#include "services/classic/admin/lookup_calls.h"
#include "services/classic/consume/consume_members.h"
#include "services/classic/wire/json_body.h"
#include "services/classic/wire/message_id.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/index/notes/pop_marks.h"

namespace fulmar::classic {
namespace {

constexpr absl::Duration kForMember = absl::Seconds(10);

void AskMember(const Core& core, const Clients& clients, const Frame& request, std::string body, Reply reply) {
  const std::string_view group = request.fields.Text("consumerGroup"), id = request.fields.Text("clientId");
  std::optional<Contact> member;
  clients.ForEach([&](const Contact& client) {
    if (client.client_id() == id && FindGroup(client, group) != nullptr) member = client;
  });
  if (!member.has_value())
    return std::move(reply)(ToolError(
        absl::StrCat("group '", group, "' has no connected classic client '", id, "'; gRPC clients cannot be asked")));
  Frame question{.code = request.code, .body = common::SharedBytes(std::move(body))};
  // Not all fields: the client could use the administrator's signature.
  for (const char* const name : {"consumerGroup", "clientId", "jstackEnable", "msgId", "topic"}) {
    if (request.fields.Has(name)) question.fields.Add(name, std::string(request.fields.Text(name)));
  }
  question.fields.Add("brokerName", core.shard_name);
  member->Ask(
      std::move(question), kForMember, core.loop,
      [reply = std::move(reply)](const absl::StatusOr<Frame>& said) mutable {
        if (!said.ok()) return std::move(reply)(ToolError(std::string(said.status().message())));
        if (said->code != kSuccess) return std::move(reply)(ToolError(absl::StrCat("the client says: ", said->remark)));
        std::move(reply)({.code = kSuccess, .remark = {}, .fields = {}, .body = std::string(said->body.view())});
      });
}

// The group's progress stays as it is, whatever the member makes of the message.
void ConsumeDirectly(const Core& core, index::DefinitionStore& definitions, const Clients& clients, const Call& call,
                     Reply reply) {
  const absl::StatusOr<OffsetMessageId> id = OffsetMessageId::Parse(call.fields().Text("msgId"));
  if (!id.ok()) return std::move(reply)(ErrorAnswer(id.status()));
  ViewMessageAt(core, definitions, call, LogPosition{id->position},
                [&core, &clients, request = call.request, reply = std::move(reply)](Answer message) mutable {
                  if (message.code != kSuccess) return std::move(reply)(std::move(message));
                  AskMember(core, clients, request, std::move(message.body), std::move(reply));
                });
}

struct WantedMode {
  std::string group, topic;
  bool pops = false;
};

absl::StatusOr<WantedMode> ModeIn(const Call& call) {
  FULMAR_ASSIGN_OR_RETURN(const nlohmann::json body, ParseJsonBody(call.request.body.view(), "the consume mode"));
  const std::string mode = TextIn(body, "mode");
  WantedMode wanted{.group = TextIn(body, "consumerGroup"), .topic = TextIn(body, "topic"), .pops = mode == "POP"};
  FULMAR_RETURN_IF_ERROR(index::CheckGroupName(wanted.group));
  FULMAR_RETURN_IF_ERROR(index::CheckTopicName(wanted.topic));
  if (!wanted.pops && mode != "PULL") return errors::BadRequest("the consume mode must be POP or PULL");
  if (wanted.topic.starts_with(index::kRetryPrefix))
    return errors::BadRequest(absl::StrCat("topic '", wanted.topic, "' holds retries and has no mode of its own"));
  return wanted;
}

// They would ask for their queues only after 20 s.
void MakeMembersAsk(const Clients& clients, const std::string& group) {
  Frame notice{.code = kNotifyConsumerIdsChanged};
  notice.fields.Add("consumerGroup", group);
  clients.ForEach([&](const Contact& client) {
    if (FindGroup(client, group) != nullptr) client.Tell(notice);
  });
}

void SetMode(const Core& core, index::DefinitionStore& definitions, const Clients& clients, const Call& call,
             Reply reply) {
  const absl::StatusOr<WantedMode> wanted = ModeIn(call);
  if (!wanted.ok()) return std::move(reply)(ErrorAnswer(wanted.status()));
  auto stored = OnLoop<absl::Status>(
      core.loop, [&clients, group = wanted->group, reply = std::move(reply)](const absl::Status& status) mutable {
        if (status.ok()) MakeMembersAsk(clients, group);
        std::move(reply)(absl::IsNotFound(status) ? Answer() : ErrorAnswer(status));
      });
  index::TopicDefinition mark;
  mark.name = index::PopMarkOf(wanted->group, wanted->topic);
  mark.queues = 1;
  if (!wanted->pops) return definitions.DeleteTopic(mark.name, std::move(stored));
  definitions.EnsureTopic(std::move(mark),
                          [stored = std::move(stored)](const absl::StatusOr<index::TopicDefinition>& made) mutable {
                            stored(made.status());
                          });
}

}  // namespace

void AddAdminMemberCalls(Calls& calls, index::DefinitionStore& definitions, const Clients& clients) {
  const Core& core = calls.core();
  AddAdminCall(calls, kGetConsumerRunningInfo, "GET_CONSUMER_RUNNING_INFO",
               [&core, &clients](const Call& call, Reply reply) {
                 AskMember(core, clients, call.request, "", std::move(reply));
               });
  AddAdminCall(calls, kConsumeMessageDirectly, "CONSUME_MESSAGE_DIRECTLY",
               [&core, &definitions, &clients](const Call& call, Reply reply) {
                 ConsumeDirectly(core, definitions, clients, call, std::move(reply));
               });
  AddAdminCall(calls, kSetMessageRequestMode, "SET_MESSAGE_REQUEST_MODE",
               [&core, &definitions, &clients](const Call& call, Reply reply) {
                 SetMode(core, definitions, clients, call, std::move(reply));
               });
}

}  // namespace fulmar::classic
