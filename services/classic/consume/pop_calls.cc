#include "services/classic/consume/pop_calls.h"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "services/classic/base/consume_message.h"
#include "services/classic/wire/properties.h"
#include "services/classic/wire/stored_message.h"
#include "services/common/base/error_fields.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"

namespace fulmar::classic {
namespace {

using Popped = absl::StatusOr<std::vector<broker::Delivered>>;

// The client sends this property back as the field extraInfo. It reads the first eight words; the others are ours:
//
//   offset, time of the pop, invisible ms, 0, 0, broker, queue, offset, topic, receipt handle
//
// The topic is there because the client leaves out its namespace when it acknowledges.
constexpr std::string_view kCheckpoint = "POP_CK";
constexpr size_t kTopicWord = 8, kHandleWord = 9;

// From its limit on, by default 16, the Java client acknowledges a message that has failed, which would lose it. Below
// that it hands the message back, and the group's attempts decide when it becomes a dead letter.
constexpr int32_t kMostRetriesShown = 15;

// The values of initMode. Java's push consumer says "newest" for all starting points but CONSUME_FROM_FIRST_OFFSET.
constexpr int64_t kInitAtOldest = 0, kInitAtNewest = 1, kInitAtTime = 2;

absl::StatusOr<std::optional<absl::Time>> StartOfPop(const Fields& fields) {
  FULMAR_ASSIGN_OR_RETURN(const int64_t mode, fields.NumberOr("initMode", kInitAtOldest));
  if (mode == kInitAtOldest) return std::optional<absl::Time>();
  if (mode == kInitAtNewest) return std::optional(absl::InfiniteFuture());
  if (mode != kInitAtTime) {
    return errors::BadRequest(absl::StrCat(
        "initMode ", mode, " is not known: use 0 for the oldest message, 1 for new ones, or 2 with initTime"));
  }
  FULMAR_ASSIGN_OR_RETURN(const int64_t time_ms, fields.Number("initTime"));
  return std::optional(absl::FromUnixMillis(time_ms));
}

Answer PopTimes(int64_t now_ms, absl::Duration invisible) {
  Answer answer;
  answer.fields.Add("popTime", now_ms);
  answer.fields.Add("invisibleTime", absl::ToInt64Milliseconds(invisible));
  answer.fields.Add("reviveQid", int64_t{0});
  answer.fields.Add("restNum", int64_t{0});
  return answer;
}

absl::Status AppendPopped(const broker::Delivered& delivered, const DeliveredFrom& from, std::string_view shard,
                          int64_t now_ms, std::string& out) {
  std::string pulled, checkpoint;
  FULMAR_RETURN_IF_ERROR(AppendDelivered(delivered, from, pulled));
  std::string_view bytes = pulled;
  FULMAR_ASSIGN_OR_RETURN(StoredMessage message, TakeStoredMessage(bytes));
  AppendProperty(
      checkpoint, kCheckpoint,
      absl::StrCat(delivered.offset, " ", now_ms, " ", absl::ToInt64Milliseconds(delivered.invisible_duration), " 0 0 ",
                   shard, " ", delivered.queue, " ", delivered.offset, " ", from.topic, " ", delivered.receipt_handle));
  // It comes last, so that it replaces one that the producer has copied from another message.
  const std::string properties = FitProperties(message.properties, kMaxPropertyBytes - checkpoint.size()) + checkpoint;
  message.properties = properties;
  message.reconsume_times = std::min(delivered.attempt - 1, kMostRetriesShown);
  AppendStoredMessage(message, out);
  return absl::OkStatus();
}

Answer PopAnswer(const Core& core, const Popped& popped, const DeliveredFrom& from, absl::Duration invisible) {
  const int64_t now_ms = absl::ToUnixMillis(core.clock.Now());
  Answer answer = PopTimes(now_ms, invisible);
  if (V2CodeOf(popped.status()) == 40401 || (popped.ok() && popped->empty())) {  // MESSAGE_NOT_FOUND
    answer.code = kPollingTimeout;
    return answer;
  }
  if (!popped.ok()) return ErrorAnswer(popped.status());
  // Without this field the client overwrites the checkpoints with its own.
  answer.fields.Add("startOffsetInfo", absl::StrCat("0 ", popped->front().queue, " ", popped->front().offset));
  for (const broker::Delivered& delivered : *popped) {
    const absl::Status appended = AppendPopped(delivered, from, core.shard_name, now_ms, answer.body);
    if (!appended.ok()) return ErrorAnswer(appended);
  }
  return answer;
}

void ReturnPopped(broker::Shard& shard, const std::string& group, const Popped& popped) {
  if (!popped.ok()) return;
  std::vector<std::string> handles;
  for (const broker::Delivered& delivered : *popped) handles.push_back(delivered.receipt_handle);
  shard.ReturnUndelivered(group, std::move(handles));
}

struct PopReceipt {
  std::string group, topic, handle;
};

absl::StatusOr<PopReceipt> ReceiptIn(const Call& call) {
  FULMAR_ASSIGN_OR_RETURN(std::string group, call.fields().Required("consumerGroup"));
  FULMAR_RETURN_IF_ERROR(call.caller.CheckGroup(group));
  const std::vector<std::string> words =
      absl::StrSplit(call.fields().Text("extraInfo"), absl::MaxSplits(' ', kHandleWord));
  if (words.size() <= kHandleWord)
    return errors::InvalidReceiptHandle("extraInfo has no receipt handle: send the property POP_CK of the message");
  FULMAR_RETURN_IF_ERROR(call.caller.CheckSub(words[kTopicWord]));
  return PopReceipt{std::move(group), words[kTopicWord], words[kHandleWord]};
}

void AckPopped(const Core& core, const Call& call, Reply reply) {
  const absl::StatusOr<PopReceipt> receipt = ReceiptIn(call);
  if (!receipt.ok()) return std::move(reply)(ErrorAnswer(receipt.status()));
  using Acked = absl::StatusOr<std::vector<absl::Status>>;
  auto answer = [reply = std::move(reply)](const Acked& acked) mutable {
    std::move(reply)(ErrorAnswer(acked.ok() ? acked->front() : acked.status()));
  };
  core.shard.Ack({.client = call.session->client(),
                  .topic = receipt->topic,
                  .group = receipt->group,
                  .entries = {{.receipt_handle = receipt->handle, .message_id = ""}}},
                 OnLoop<Acked>(core.loop, std::move(answer)));
}

void PostponePopped(const Core& core, const Call& call, Reply reply) {
  const absl::StatusOr<PopReceipt> receipt = ReceiptIn(call);
  if (!receipt.ok()) return std::move(reply)(ErrorAnswer(receipt.status()));
  const absl::StatusOr<int64_t> invisible_ms = call.fields().Number("invisibleTime");
  if (!invisible_ms.ok()) return std::move(reply)(ErrorAnswer(invisible_ms.status()));
  const absl::Duration invisible = absl::Milliseconds(*invisible_ms);
  using Handle = absl::StatusOr<std::string>;
  auto answer = [&core, invisible, reply = std::move(reply)](const Handle& handle) mutable {
    if (!handle.ok()) return std::move(reply)(ErrorAnswer(handle.status()));
    std::move(reply)(PopTimes(absl::ToUnixMillis(core.clock.Now()), invisible));
  };
  core.shard.ChangeInvisible({.client = call.session->client(),
                              .topic = receipt->topic,
                              .group = receipt->group,
                              .receipt_handle = receipt->handle,
                              .message_id = "",
                              .invisible_duration = invisible,
                              .has_failed = true},
                             OnLoop<Handle>(core.loop, std::move(answer)));
}

}  // namespace

PopCalls::PopCalls(Calls& calls, absl::Duration min_invisible)
    : core_(calls.core()), min_invisible_(min_invisible), filters_(calls.shared().filters) {
  calls.AddWatcher(*this);
  calls.Add(kPopMessage, [this](const Call& call, Reply reply) { Pop(call, std::move(reply)); });
  calls.Add(kAckMessage, [this](const Call& call, Reply reply) { AckPopped(core_, call, std::move(reply)); });
  calls.Add(kChangeInvisibleTime,
            [this](const Call& call, Reply reply) { PostponePopped(core_, call, std::move(reply)); });
}

// The connection may go on for other groups, but the client drops whatever still comes for this one.
void PopCalls::OnLeave(Session& session, const std::string& group) {
  const auto found = open_.find(&session);
  if (found == open_.end()) return;
  for (const auto& [id, its_group] : found->second) {
    if (its_group == group) core_.shard.CancelReceive(id);
  }
  absl::erase_if(found->second, [&group](const auto& open) { return open.second == group; });
  core_.shard.ClientTerminated({.client_id = session.client_id()}, group);
}

void PopCalls::OnEnd(Session& session) {
  const auto ended = open_.extract(&session);
  if (ended.empty()) return;
  for (const auto& [id, group] : ended.mapped()) core_.shard.CancelReceive(id);
}

bool PopCalls::Finish(const Session& session, broker::ReceiveId id) {
  const auto found = open_.find(&session);
  return found != open_.end() && found->second.erase(id) > 0;
}

absl::StatusOr<broker::ReceiveCommand> PopCalls::ToCommand(const Call& call) {
  constexpr absl::Duration kAnswersBeforeTokenEnds = absl::Seconds(1);
  const Fields& fields = call.fields();
  broker::ReceiveCommand command;
  command.client = call.client();
  FULMAR_ASSIGN_OR_RETURN(command.group, fields.Required("consumerGroup"));
  FULMAR_ASSIGN_OR_RETURN(command.topic, fields.Required("topic"));
  FULMAR_RETURN_IF_ERROR(call.caller.CheckConsume(command.group, command.topic));
  FULMAR_RETURN_IF_ERROR(index::CheckGroupName(command.group));
  FULMAR_RETURN_IF_ERROR(index::CheckTopicName(command.topic));
  if (fields.Flag("order"))
    return errors::Unsupported("POP does not keep the order of a queue: use an ordered listener, which pulls");
  FULMAR_ASSIGN_OR_RETURN(command.max_messages, fields.Int("maxMsgNums"));
  FULMAR_ASSIGN_OR_RETURN(const int64_t invisible_ms, fields.Number("invisibleTime"));
  command.invisible_duration = std::max(absl::Milliseconds(invisible_ms), min_invisible_);
  FULMAR_ASSIGN_OR_RETURN(const int64_t wait_ms, fields.NumberOr("pollTime", 0));
  command.wait = std::min(absl::Milliseconds(wait_ms), call.caller.time_left() - kAnswersBeforeTokenEnds);
  command.reports_failures = true;
  FULMAR_ASSIGN_OR_RETURN(command.starts_at, StartOfPop(fields));
  const auto kind = fields.Text("expType") == "SQL92" ? broker::FilterKind::kSql : broker::FilterKind::kClassicTag;
  FULMAR_ASSIGN_OR_RETURN(command.filter, filters_.Get(kind, std::string(fields.Text("exp"))));
  return command;
}

void PopCalls::Pop(const Call& call, Reply reply) {
  absl::StatusOr<broker::ReceiveCommand> command = ToCommand(call);
  if (!command.ok()) return std::move(reply)(ErrorAnswer(command.status()));
  const std::string group = command->group;
  const auto id = std::make_shared<broker::ReceiveId>();  // set before `done` can run on the loop
  auto done = [this, alive = std::weak_ptr<bool>(alive_), id, session = call.session, group, topic = command->topic,
               invisible = command->invisible_duration, caller = call.caller,
               reply = std::move(reply)](Popped popped) mutable {
    if (alive.expired()) return;
    if (!Finish(*session, *id)) {
      ReturnPopped(core_.shard, group, popped);
      absl::Status has_left = errors::HaNotAvailable("the client has left its group");
      has_left.SetPayload(kReasonFieldOfClassic, absl::Cord("routine"));
      popped = has_left;
    } else if (const absl::Status allowed = caller.CheckConsume(group, topic); !allowed.ok()) {
      ReturnPopped(core_.shard, group, popped);  // the rights have gone while it waited
      popped = allowed;
    }
    const DeliveredFrom from{.topic = topic, .cluster = core_.cluster, .store_host = session->local()};
    std::move(reply)(PopAnswer(core_, popped, from, invisible));
  };
  *id = core_.shard.Receive(*std::move(command), OnLoop<Popped>(core_.loop, std::move(done)));
  if (!call.session->has_ended()) open_[call.session.get()].emplace(*id, group);
}

}  // namespace fulmar::classic
