#include "services/broker/held/transactions.h"

#include <optional>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "services/broker/held/held_handles.h"
#include "services/broker/state/held_records.h"
#include "services/broker/state/message_record.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/common/base/status_fields.h"
#include "services/common/monitoring/log.h"

namespace fulmar::broker {
namespace {

constexpr int kNotFound = 40400, kPreconditionFailed = 42800;

// Clients know one code for an end that comes too late.
absl::Status ForProducer(const absl::Status& status) {
  const int code = V2CodeOf(status);
  return code == kNotFound || code == kPreconditionFailed ? errors::InvalidTransactionId(status.message()) : status;
}

// The message's number, if `text` names one of this shard: "shard:number", or a transaction id.
std::optional<int64_t> NumberOf(std::string_view text, std::string_view shard) {
  if (const std::optional<ParsedRecallHandle> handle = ParseRecallHandle(text)) {
    if (handle->handle.shard != shard || handle->handle.kind != HeldKind::kHalf) return std::nullopt;
    return handle->handle.id;
  }
  int64_t number = 0;
  const size_t colon = text.rfind(':');
  if (colon == text.npos || text.substr(0, colon) != shard || !absl::SimpleAtoi(text.substr(colon + 1), &number)) return std::nullopt;
  return number;
}

// Before format version 3, a number is only a position in the log, and a log that was restored gives positions a second time.
absl::Status CheckIsOfMessage(std::string_view message_id, const absl::StatusOr<common::SharedBytes>& body, std::string_view name) {
  if (!body.ok()) return errors::HaNotAvailable(absl::StrCat(name, " cannot be read: ", body.status().message()));
  FULMAR_ASSIGN_OR_RETURN(const HeldMessageRecord held, DecodeHeldMessage(body->view()));
  FULMAR_ASSIGN_OR_RETURN(const MessageView message, ParseMessageRecord(held.message));
  if (message.message_id == message_id) return absl::OkStatus();
  return errors::InvalidTransactionId(absl::StrCat(name, " is of another message; a restore of the shard may have lost the one that is meant"));
}

// Classic clients wait for no answer to an end, so the refusal is logged too.
absl::Status CheckIsOwner(const ShardContext& context, const HeldState& half, const ClientRef& client, const Topic& topic) {
  const uint64_t owner = OwnerOf(context, half);
  if (owner == 0 || owner == client.user_hash()) return absl::OkStatus();
  FULMAR_LOG_EVERY(absl::Seconds(10), kWarn, "transaction_of_other_user", {{"topic", topic.definition.name}, {"client", client.client_id}});
  return errors::Forbidden("another user has begun this transaction: only that user can end it, or an administrator with `fulmarctl transaction`");
}

}  // namespace

void Transactions::End(const EndTransactionCommand& command, DoneStatus done) {
  if (command.by_number.has_value()) return EndByNumber(command, std::move(done));
  if (Topic* topic = context_.state.FindTopic(command.topic); topic != nullptr && !topic->deleting) return EndIn(*topic, command, std::move(done));
  definitions_.WithCurrentTopic(command.topic, [this, command, done = std::move(done)](absl::StatusOr<Topic*> topic) mutable {
    if (!topic.ok()) return std::move(done)(topic.status());
    EndIn(**topic, command, std::move(done));
  });
}

void Transactions::EndByNumber(const EndTransactionCommand& command, DoneStatus done) {
  const HalfByNumber& half = *command.by_number;
  std::string name = absl::StrCat("transaction '", context_.options.name, ":", half.number, "'");
  const std::optional<HeldState> state = context_.state.held().Find(half.number);
  const Topic* const topic = state && state->kind == HeldKind::kHalf ? context_.state.FindTopic(state->topic_id) : nullptr;
  if (topic == nullptr) return std::move(done)(errors::InvalidTransactionId(absl::StrCat(name, " is not known, or ended long ago")));
  if (absl::Status allowed = half.check_topic(topic->definition.name); !allowed.ok()) return std::move(done)(std::move(allowed));
  if (absl::Status own = CheckIsOwner(context_, *state, command.client, *topic); !own.ok()) return std::move(done)(std::move(own));
  if (command.resolution == Resolution::kUnknown) return std::move(done)(absl::OkStatus());
  auto settle = [this, number = half.number, name, client = command.may_be_answer ? ClientHash(command.client.client_id) : 0, resolution = command.resolution,
                 done = std::move(done)](const absl::Status& checked) mutable {
    if (!checked.ok()) return std::move(done)(checked);
    Settle(number, std::move(name), client, resolution, [done = std::move(done)](const absl::Status& status) mutable { std::move(done)(ForProducer(status)); });
  };
  // For these clients, the transaction id is the id of the message, if they name it.
  if (command.transaction_id.empty() || state->stage != HeldStage::kWaiting) return settle(absl::OkStatus());
  if (const std::optional<common::SharedBytes> body = context_.log->TryRead(state->body, state->body_bytes))
    return settle(CheckIsOfMessage(command.transaction_id, *body, name));
  context_.log->Read(state->body, state->body_bytes,
                     [message_id = command.transaction_id, name, settle = std::move(settle)](const absl::StatusOr<common::SharedBytes>& body) mutable {
                       settle(CheckIsOfMessage(message_id, body, name));
                     });
}

void Transactions::EndIn(const Topic& topic, const EndTransactionCommand& command, DoneStatus done) {
  const absl::StatusOr<RecallHandle> handle = CheckHeldHandle(context_, HeldKind::kHalf, command.transaction_id, topic.definition.name);
  if (!handle.ok()) return std::move(done)(errors::InvalidTransactionId(absl::StrCat("the transaction id ", handle.status().message())));
  if (command.resolution == Resolution::kUnknown) return std::move(done)(absl::OkStatus());  // it will be asked again
  const std::optional<HeldState> state = context_.state.held().Find(handle->id);
  if (absl::Status own = CheckIsOwner(context_, state.value_or(HeldState()), command.client, topic); !own.ok()) return std::move(done)(std::move(own));
  const bool decides = !command.may_be_answer || (state && state->sender == ClientHash(command.client.client_id, command.client.nonce));
  Settle(handle->id, absl::StrCat("the transaction of message '", handle->message_id, "'"), decides ? 0 : ClientHash(command.client.client_id), command.resolution,
         [done = std::move(done)](const absl::Status& status) mutable { std::move(done)(ForProducer(status)); });
}

void Transactions::Resolve(const std::string& id, Resolution resolution, DoneStatus done) {
  const std::optional<int64_t> number = NumberOf(id, context_.options.name);
  if (!number) {
    const absl::Status unknown = errors::NotFound(absl::StrCat("transaction '", id, "' is not of shard '", context_.options.name, "'"));
    return std::move(done)(WithReason(unknown, Reason::kTransactionOfOtherShard));
  }
  Settle(*number, absl::StrCat("transaction '", id, "'"), /*client=*/0, resolution, std::move(done));
}

void Transactions::Settle(int64_t id, std::string name, uint64_t client, Resolution resolution, DoneStatus done) {
  ends_.With(id, [this, id, name = std::move(name), client, resolution, done = std::move(done)](absl::StatusOr<HeldEnds::Turn> turn) mutable {
    if (!turn.ok()) return std::move(done)(turn.status());
    // It may have waited; what is not known here may be known to the next leader.
    if (!context_.MayServe()) return std::move(done)(errors::HaNotAvailable("another replica may lead the shard by now"));
    const std::optional<HeldState> state = context_.state.held().Find(id);
    if (!state || state->kind != HeldKind::kHalf) return std::move(done)(errors::NotFound(absl::StrCat(name, " is not known, or ended long ago")));
    if (state->stage == HeldStage::kDropped && state->reason == DropReason::kTopicDeleted) {
      return std::move(done)(errors::TopicNotFound(absl::StrCat("the topic of ", name, " was deleted")));
    }
    if (state->stage != HeldStage::kWaiting) {
      const bool committed = state->stage == HeldStage::kReleased;
      if (resolution == (committed ? Resolution::kCommit : Resolution::kRollback)) return std::move(done)(absl::OkStatus());
      return std::move(done)(errors::PreconditionFailed(absl::StrCat(name, " was ", committed ? "committed" : "rolled back", " before, which is final")));
    }
    if (resolution == Resolution::kRollback && client != 0 && state->sender != 0 && client != state->sender) {
      producers_.answers().RolledBack(id, client);
      return std::move(done)(absl::OkStatus());
    }
    producers_.answers().Forget(id);
    const auto ended = [&](ShardObserver::TransactionEnd end) {
      return [this, end, done = std::move(done)](const absl::Status& status) mutable {
        if (status.ok()) context_.observer().OnTransactionEnd(end);
        std::move(done)(status);
      };
    };
    switch (resolution) {
      case Resolution::kUnknown: return std::move(done)(absl::OkStatus());
      case Resolution::kCommit: return ends_.Release(*std::move(turn), *state, ended(ShardObserver::TransactionEnd::kCommitted));
      case Resolution::kRollback: return ends_.Drop(*std::move(turn), *state, DropReason::kRolledBack, ended(ShardObserver::TransactionEnd::kRolledBack));
      case Resolution::kCheckAgain: {
        const int64_t now_ms = absl::ToUnixMillis(context_.env.clock.Now());
        return ends_.Update(*std::move(turn), {.parked = false, .checks = 0, .id = id, .due_ms = now_ms}, std::move(done));
      }
    }
  });
}

}  // namespace fulmar::broker
