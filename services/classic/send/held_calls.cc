#include "services/classic/send/held_calls.h"

#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_split.h"
#include "services/broker/state/recall_handle.h"
#include "services/classic/base/consume_message.h"
#include "services/classic/base/kept_ends.h"
#include "services/classic/wire/message_id.h"
#include "services/classic/wire/properties.h"
#include "services/classic/wire/stored_message.h"
#include "services/common/base/status.h"

namespace fulmar::classic {
namespace {

broker::Resolution ResolutionOf(int64_t commit_or_rollback) {
  if (commit_or_rollback == kCommitted) return broker::Resolution::kCommit;
  return commit_or_rollback == kRolledBack ? broker::Resolution::kRollback : broker::Resolution::kUnknown;
}

// Clients repeat the id of the message. Go may name that of an earlier send as the transaction's, so that comes second.
// Empty: this client names none.
std::string MessageIdIn(const Fields& fields, int64_t number) {
  const std::string_view id = fields.Text("msgId");
  const absl::StatusOr<OffsetMessageId> place = OffsetMessageId::Parse(id);
  const bool is_only_number = id.empty() || (place.ok() && place->position == number);
  return std::string(is_only_number ? fields.Text("transactionId") : id);
}

absl::StatusOr<broker::EndTransactionCommand> ToEnd(const Call& call) {
  FULMAR_ASSIGN_OR_RETURN(const int64_t number, call.fields().Number("commitLogOffset"));
  FULMAR_ASSIGN_OR_RETURN(const int64_t resolution, call.fields().Number("commitOrRollback"));
  broker::HalfByNumber half{.number = number, .check_topic = [caller = call.caller](const std::string& topic) {
                              return caller.CheckPub(topic);
                            }};
  const bool was_asked =
      call.fields().Text("fromTransactionCheck") == "1" || call.fields().Flag("fromTransactionCheck");
  return broker::EndTransactionCommand{.client = call.client(),
                                       .topic = {},
                                       .transaction_id = MessageIdIn(call.fields(), number),
                                       .resolution = ResolutionOf(resolution),
                                       .by_number = std::move(half),
                                       .may_be_answer = was_asked};
}

void EndTransaction(const Core& core, const Call& call, Reply reply) {
  absl::StatusOr<broker::EndTransactionCommand> end = ToEnd(call);
  if (!end.ok()) return std::move(reply)(ErrorAnswer(end.status()));
  core.shard.EndTransaction(
      *std::move(end), OnLoop<absl::Status>(core.loop, [reply = std::move(reply)](const absl::Status& status) mutable {
        std::move(reply)(ErrorAnswer(status));
      }));
}

// With direct routes, clients go on sending to a former leader for up to 30 s.
void EndAtLeader(const Core& core, const PassToReplica& pass, const Call& call, Reply reply) {
  EndTransaction(core, call, [&core, pass, call, reply = std::move(reply)](Answer answer) mutable {
    if (pass == nullptr || answer.code != kServiceNotAvailable) return std::move(reply)(std::move(answer));
    using Replicas = absl::StatusOr<log::ReplicaGroup>;
    auto pass_on = [pass, call, answer = std::move(answer), reply = std::move(reply)](const Replicas& group) mutable {
      if (!group.ok() || group->leader == 0 || group->leader == group->own) return std::move(reply)(std::move(answer));
      pass(group->leader, call, std::move(reply));
    };
    core.shard.Replicas(OnLoop<Replicas>(core.loop, std::move(pass_on)));
  });
}

// "v1 TOPIC BROKER MS HANDLE" in base64, as SendCalls has given it; the last part is ours.
absl::StatusOr<std::string> OwnHandle(const Fields& fields) {
  std::string text;
  const bool is_text = absl::WebSafeBase64Unescape(fields.Text("recallHandle"), &text);
  const std::vector<std::string> parts = absl::StrSplit(text, ' ');
  if (!is_text || parts.size() != 5) return absl::InvalidArgumentError("this is no recall handle");
  return parts.back();
}

void Recall(const Core& core, const Call& call, Reply reply) {
  const absl::StatusOr<std::string> topic = call.fields().Required("topic"), handle = OwnHandle(call.fields());
  const absl::Status allowed = !topic.ok()    ? topic.status()
                               : !handle.ok() ? handle.status()
                                              : call.caller.CheckPub(*topic);
  if (!allowed.ok()) return std::move(reply)(ErrorAnswer(allowed));
  core.shard.Recall(*topic, *handle,
                    OnLoop<absl::StatusOr<std::string>>(
                        core.loop, [reply = std::move(reply)](const absl::StatusOr<std::string>& id) mutable {
                          Answer answer = ErrorAnswer(id.status());
                          if (answer.code == kQueryNotFound) answer.code = kIllegalOperation;  // it was delivered
                          if (id.ok()) answer.fields.Add("msgId", *id);
                          std::move(reply)(std::move(answer));
                        }));
}

}  // namespace

void AddHeldCalls(Calls& calls, PassToReplica pass) {
  const Core& core = calls.core();
  const auto attempt = [&core, pass = std::move(pass)](const Call& call, Reply reply) {
    EndAtLeader(core, pass, call, std::move(reply));
  };
  const auto kept = std::make_shared<KeptEnds>(calls, attempt);
  calls.Add(kEndTransaction, [kept, &core](Call call, Reply reply) {
    // The server that has passed it on keeps the request itself, and knows the next leader.
    if (call.session->is_passed_on() && !call.request.is_one_way) return EndTransaction(core, call, std::move(reply));
    kept->End({}, std::move(call), std::move(reply));
  });
  calls.Add(kRecallMessage, [&core](const Call& call, Reply reply) { Recall(core, call, std::move(reply)); });
}

void AskClassicProducer(const Calls& calls, const Clients& clients, const std::string& client_id,
                        const broker::OrphanedTransaction& question, absl::AnyInvocable<void(bool taken) &&> taken) {
  const std::optional<broker::ParsedRecallHandle> handle = broker::ParseRecallHandle(question.transaction_id);
  if (!handle.has_value()) return std::move(taken)(false);
  std::string body;
  const broker::Delivered half{.record = question.record, .position = {handle->handle.id}};
  if (!AppendDelivered(half, {.topic = question.topic, .cluster = calls.core().cluster, .store_host = {}}, body).ok())
    return std::move(taken)(false);
  std::string_view bytes = body;
  const absl::StatusOr<StoredMessage> message = TakeStoredMessage(bytes);
  const std::vector<Property> properties = ParseProperties(message.ok() ? message->properties : std::string_view());
  const std::string_view group = FindProperty(properties, property::kProducerGroup),
                         id = FindProperty(properties, property::kUniqueKey);
  const std::optional<Contact> producer =
      group.empty() ? std::nullopt : clients.FindProducer(client_id, group, question.user);
  if (!producer.has_value() || !producer->caller().CheckPub(question.topic).ok()) return std::move(taken)(false);

  Frame request{.code = kCheckTransactionState};
  request.fields.Add("tranStateTableOffset", int64_t{0});
  request.fields.Add("commitLogOffset", handle->handle.id);
  request.fields.Add("msgId", std::string(id));
  request.fields.Add("transactionId", std::string(id));
  request.fields.Add("offsetMsgId",
                     OffsetMessageId{.store = producer->local(), .position = handle->handle.id}.ToText());
  request.fields.Add("topic", question.topic);
  request.fields.Add("bname", calls.core().shard_name);
  request.body = common::SharedBytes(std::move(body));
  producer->Tell(std::move(request));
  std::move(taken)(true);
}

}  // namespace fulmar::classic
