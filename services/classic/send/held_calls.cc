#include "services/classic/send/held_calls.h"

#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_split.h"
#include "services/broker/state/recall_handle.h"
#include "services/classic/base/consume_message.h"
#include "services/classic/wire/message_id.h"
#include "services/classic/wire/properties.h"
#include "services/classic/wire/stored_message.h"
#include "services/common/errors.h"
#include "services/common/log.h"
#include "services/common/status.h"

namespace fulmar::classic {
namespace {

constexpr absl::Duration kUnknownHalfLogPeriod = absl::Seconds(10);

broker::Resolution ResolutionOf(int64_t commit_or_rollback) {
  if (commit_or_rollback == kCommitted) return broker::Resolution::kCommit;
  return commit_or_rollback == kRolledBack ? broker::Resolution::kRollback : broker::Resolution::kUnknown;
}

absl::StatusOr<broker::EndTransactionCommand> ToEnd(const Call& call, const HalfMessages& halves) {
  FULMAR_ASSIGN_OR_RETURN(const int64_t number, call.fields().Number("commitLogOffset"));
  FULMAR_ASSIGN_OR_RETURN(const int64_t resolution, call.fields().Number("commitOrRollback"));
  const HalfMessages::Half* const half = halves.Find(number);
  if (half == nullptr)
    return errors::InvalidTransactionId("this server does not know the half message; it will ask for it again");
  FULMAR_RETURN_IF_ERROR(call.caller.CheckPub(half->topic));
  return broker::EndTransactionCommand{.client = call.session->client(),
                                       .topic = half->topic,
                                       .transaction_id = half->transaction_id,
                                       .resolution = ResolutionOf(resolution)};
}

void EndTransaction(const Core& core, const HalfMessages& halves, const Call& call, Reply reply) {
  absl::StatusOr<broker::EndTransactionCommand> end = ToEnd(call, halves);
  if (!end.ok()) {
    FULMAR_LOG_EVERY(kUnknownHalfLogPeriod, kWarn, "classic_transaction_not_ended",
                     {{"client", call.session->client_id()}, {"why", end.status()}});
    return std::move(reply)(ErrorAnswer(end.status()));
  }
  core.shard.EndTransaction(
      *std::move(end), OnLoop<absl::Status>(core.loop, [reply = std::move(reply)](const absl::Status& status) mutable {
        std::move(reply)(ErrorAnswer(status));
      }));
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

void HalfMessages::Add(int64_t number, Half half) {
  if (!halves_.insert_or_assign(number, std::move(half)).second) return;
  order_.push_back(number);
  if (order_.size() <= kMost) return;
  halves_.erase(order_.front());
  order_.pop_front();
}

const HalfMessages::Half* HalfMessages::Find(int64_t number) const {
  const auto found = halves_.find(number);
  return found == halves_.end() ? nullptr : &found->second;
}

void AddHeldCalls(Calls& calls, HalfMessages& halves) {
  calls.Add(kEndTransaction, [&core = calls.core(), &halves](const Call& call, Reply reply) {
    EndTransaction(core, halves, call, std::move(reply));
  });
  calls.Add(kRecallMessage,
            [&core = calls.core()](const Call& call, Reply reply) { Recall(core, call, std::move(reply)); });
}

void AskClassicProducer(const Calls& calls, const Clients& clients, HalfMessages& halves, const std::string& client_id,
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
  const std::shared_ptr<Session> session = group.empty() ? nullptr : clients.FindProducer(client_id, group);
  if (session == nullptr) return std::move(taken)(false);

  halves.Add(handle->handle.id, {.topic = question.topic, .transaction_id = question.transaction_id});
  Frame request{.code = kCheckTransactionState};
  request.fields.Add("tranStateTableOffset", int64_t{0});
  request.fields.Add("commitLogOffset", handle->handle.id);
  request.fields.Add("msgId", std::string(id));
  request.fields.Add("transactionId", std::string(id));
  request.fields.Add("offsetMsgId", OffsetMessageId{.store = session->local(), .position = handle->handle.id}.ToText());
  request.fields.Add("topic", question.topic);
  request.fields.Add("bname", calls.core().shard_name);
  request.body = common::SharedBytes(std::move(body));
  session->Tell(std::move(request));
  std::move(taken)(true);
}

}  // namespace fulmar::classic
