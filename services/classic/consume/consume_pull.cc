#include "services/classic/consume/consume_pull.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/classic/base/consume_message.h"
#include "services/classic/consume/consume_members.h"
#include "services/classic/routes/route_calls.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"

namespace fulmar::classic {
namespace {

// Bits of the field sysFlag of a pull.
constexpr int64_t kSavesOffset = 1, kMayWait = 2, kHasFilter = 4, kHasClassFilter = 8;
// About what a message has more in an answer: topic, hosts, names of properties.
constexpr size_t kBesideRecord = 256;
// The client gives up after 30 s.
constexpr absl::Duration kMaxWait = absl::Seconds(25);
constexpr absl::Duration kHeartbeatAfterMove = absl::Seconds(3);  // it is due a second after the new route

// Every answer that is no error has all four numbers: official clients do not check for them.
Answer OffsetsOf(const broker::PullOutcome& outcome, uint64_t next_replica) {
  Answer answer;
  answer.fields.Reserve(4);
  answer.fields.Add("nextBeginOffset", outcome.next_offset);
  answer.fields.Add("minOffset", outcome.min_offset);
  answer.fields.Add("maxOffset", outcome.end_offset);
  answer.fields.Add("suggestWhichBrokerId", SuggestedBroker(next_replica));
  return answer;
}

Answer ToAnswer(const absl::StatusOr<broker::PullOutcome>& outcome, int64_t asked_offset, const DeliveredFrom& from,
                uint64_t replica) {
  // It is stopping: the client comes again after a second, when it has found the next leader.
  if (V2CodeOf(outcome.status()) == 40401) return ErrorAnswer(errors::HaNotAvailable(outcome.status().message()));
  if (!outcome.ok()) return ErrorAnswer(outcome.status());
  Answer answer = OffsetsOf(*outcome, replica);
  if (outcome->outside) {
    answer.code = kPullOffsetMoved;
    answer.remark = absl::StrCat("go on at offset ", outcome->next_offset, " instead of ", asked_offset);
  } else if (outcome->messages.empty()) {
    answer.code = outcome->next_offset == asked_offset ? kPullNotFound : kPullRetryImmediately;
  }
  size_t bytes = 0;
  for (const broker::Delivered& delivered : outcome->messages) bytes += delivered.record.size() + kBesideRecord;
  answer.body.reserve(bytes);
  if (const absl::Status appended = AppendAllDelivered(outcome->messages, from, answer.body); !appended.ok())
    return ErrorAnswer(appended);
  return answer;
}

// Nothing has come here, and the client goes on at once at the replica that leads. Without this it would try this one
// until it asks for routes again, up to 30 s later.
Answer GoOnAt(uint64_t leader, int64_t asked_offset) {
  Answer answer = OffsetsOf({.next_offset = asked_offset, .end_offset = asked_offset}, leader);
  answer.code = kPullNotFound;
  return answer;
}

// What the last heartbeat says of the topic; null: nothing.
const Subscription* AnnouncedBy(const ConsumerGroup* member, std::string_view topic) {
  if (member == nullptr) return nullptr;
  const auto found = std::find_if(member->subscriptions.begin(), member->subscriptions.end(),
                                  [topic](const Subscription& each) { return each.topic == topic; });
  return found == member->subscriptions.end() ? nullptr : &*found;
}

}  // namespace

ConsumePull::ConsumePull(Calls& calls, ConsumeMembers& members)
    : core_(calls.core()), filters_(calls.shared().filters) {
  members.Watch(calls);
  calls.AddWatcher(*this);
  for (const RequestCode code : {kPullMessage, kLitePullMessage}) {
    calls.Add(code, [this, &members](Call call, Reply reply) {
      if (!members.AwaitsName(call)) return Pull(std::move(call), std::move(reply));
      Session& session = *call.session;
      AfterHeartbeat(session, [this, &members, call = std::move(call), reply = std::move(reply)]() mutable {
        if (!members.AwaitsName(call)) return Pull(std::move(call), std::move(reply));
        const absl::StatusOr<int64_t> asked = call.fields().Number("queueOffset");
        std::move(reply)(asked.ok() ? GoOnAt(0, *asked) : ErrorAnswer(asked.status()));  // the client asks again
      });
    });
  }
}

void ConsumePull::AfterHeartbeat(Session& session, absl::AnyInvocable<void() &&> then) {
  const auto [waiting, is_first] = waiting_.try_emplace(&session);
  waiting->second.push_back(std::move(then));
  if (!is_first) return;
  core_.loop.After(kHeartbeatAfterMove, [this, alive = std::weak_ptr<bool>(alive_), weak = session.weak_from_this()] {
    if (const auto still = weak.lock(); still != nullptr && !alive.expired()) StopWaiting(*still);
  });
}

void ConsumePull::StopWaiting(const Session& session) {
  const auto waiting = waiting_.extract(&session);
  if (waiting.empty()) return;
  for (absl::AnyInvocable<void() &&>& then : waiting.mapped()) std::move(then)();
}

void ConsumePull::OnEnd(Session& session) {
  waiting_.erase(&session);
  const auto found = open_.find(&session);
  if (found == open_.end()) return;
  const OpenPulls pulls = std::move(found->second);
  open_.erase(found);
  for (const auto& [id, pull] : pulls) core_.shard.CancelPull(id);
}

void ConsumePull::OnHeartbeat(Session& session) {
  StopWaiting(session);
  const auto found = open_.find(&session);
  if (found == open_.end()) return;
  for (auto& [id, pull] : found->second) {
    const Subscription* const now = AnnouncedBy(FindGroup(session, pull.group), pull.topic);
    if (pull.has_own_filter || now == nullptr) continue;
    if (pull.is_sql == now->is_sql && pull.expression == now->expression) continue;
    pull.is_outdated = true;
    core_.shard.CancelPull(id);
  }
}

bool ConsumePull::Close(const Session* session, broker::ReceiveId id) {
  const auto found = open_.find(session);
  if (found == open_.end()) return false;
  const auto pull = found->second.extract(id);
  if (found->second.empty()) open_.erase(found);
  return !pull.empty() && pull.mapped().is_outdated;
}

// In the request, or as the last heartbeat said. The heartbeat may still come, when this server has just begun or the
// pull names a newer version. Then a consumer of tags gets everything, since it looks at the tags itself. A refusal
// would make it pause for nothing, because each rebalance raises the version, too.
absl::StatusOr<std::optional<broker::Filter>> ConsumePull::FilterOf(const Call& call, std::string_view group,
                                                                    const Subscription* known, bool is_in_request) {
  bool is_sql = call.fields().Text("expressionType") == "SQL92";
  std::string_view expression = call.fields().Text("subscription");
  const auto not_yet = [group] {
    return errors::ConsumerGroupNotFound(
        absl::StrCat("the SQL filter of group '", group, "' comes with the client's next heartbeat"));
  };
  if (!is_in_request) {
    const int64_t version = call.fields().NumberOr("subVersion", 0).value_or(0);
    // Go's pulls never say that they have an SQL filter.
    is_sql = is_sql || (call.request.language == kGo && known != nullptr && known->is_sql);
    if (known != nullptr && known->version != 0 && version > known->version) known = nullptr;
    if (known == nullptr && is_sql) return not_yet();
    if (known == nullptr) return std::nullopt;
    is_sql = known->is_sql;
    expression = known->expression;
  } else if (!is_sql && call.request.language == kGo && expression.find_first_of(" =<>") != std::string::npos) {
    // Go's pull consumer calls every filter a tag, except in its heartbeat. As a tag, SQL would skip all messages.
    if (known != nullptr && known->expression == expression) {
      is_sql = known->is_sql;
    } else if (filters_.Get(broker::FilterKind::kSql, expression).ok()) {
      return not_yet();
    }
  }
  absl::StatusOr<broker::Filter> filter =
      filters_.Get(is_sql ? broker::FilterKind::kSql : broker::FilterKind::kClassicTag, expression);
  if (filter.ok()) return *std::move(filter);
  // Clients repeat the pull, and tell their application nothing.
  FULMAR_LOG_EVERY(absl::Seconds(10), kWarn, "filter_refused",
                   {{"client", call.session->client_id()}, {"error", filter.status()}});
  return filter.status();
}

absl::StatusOr<broker::PullCommand> ConsumePull::ToCommand(const Call& call, const ConsumerGroup* member,
                                                           const Subscription* announced) {
  const Fields& fields = call.fields();
  broker::PullCommand command;
  command.client = call.client();
  FULMAR_ASSIGN_OR_RETURN(command.group, fields.Required("consumerGroup"));
  FULMAR_ASSIGN_OR_RETURN(command.topic, fields.Required("topic"));
  FULMAR_RETURN_IF_ERROR(call.caller.CheckConsume(command.group, command.topic));
  FULMAR_ASSIGN_OR_RETURN(command.queue, fields.Int("queueId"));
  FULMAR_ASSIGN_OR_RETURN(command.offset, fields.Number("queueOffset"));
  FULMAR_ASSIGN_OR_RETURN(command.max_messages, fields.Int("maxMsgNums"));
  FULMAR_ASSIGN_OR_RETURN(const int64_t flags, fields.Number("sysFlag"));
  if ((flags & kHasClassFilter) != 0)
    return errors::Unsupported("Fulmar does not run filter classes: use tags or SQL92");
  FULMAR_ASSIGN_OR_RETURN(const int64_t wait_ms, fields.NumberOr("suspendTimeoutMillis", 0));
  if ((flags & kMayWait) != 0) command.wait = std::clamp(absl::Milliseconds(wait_ms), absl::ZeroDuration(), kMaxWait);
  FULMAR_ASSIGN_OR_RETURN(const int64_t max_bytes, fields.NumberOr("maxMsgBytes", 0));
  command.max_bytes = static_cast<uint64_t>(std::max<int64_t>(max_bytes, 0));
  FULMAR_ASSIGN_OR_RETURN(std::optional<broker::Filter> filter,
                          FilterOf(call, command.group, announced, (flags & kHasFilter) != 0));
  using FilterIs = broker::PullCommand::FilterIs;
  command.filter_is = !filter ? FilterIs::kUnknown : announced != nullptr ? FilterIs::kOfMember : FilterIs::kOfReader;
  // The shard knows whether a group has an SQL filter, except in the mode BROADCASTING, whose pulls name no offset to
  // save.
  if (!filter && call.request.language == kGo && fields.Text("commitOffset") == "0")
    command.filter_is = FilterIs::kUnknownInBroadcast;
  if (filter) command.filter = *std::move(filter);
  // Pull consumers send their filter and no offset to save; their applications may seek.
  command.client.remembers_offset = (flags & kSavesOffset) != 0 || (flags & kHasFilter) == 0;
  const bool is_tool = command.group == broker::kToolsGroup;
  command.has_queue = !is_tool && (member == nullptr || !member->is_broadcast);
  command.only_looks =
      is_tool && command.topic.starts_with(index::kRetryPrefix) && call.caller.CheckAdmin("PULL_MESSAGE").ok();
  // Push consumers say this until they have been told an offset or have consumed something. Other clients say 0.
  command.lacks_place = fields.Text("commitOffset").starts_with('-');
  if (command.lacks_place) command.offset = std::max<int64_t>(command.offset, 0);
  command.refuse_outside = true;
  if (command.offset < 0) return errors::IllegalOffset(absl::StrCat("queueOffset ", command.offset, " is negative"));
  return command;
}

void ConsumePull::Pull(Call call, Reply reply) {
  const ConsumerGroup* const member = FindGroup(*call.session, call.fields().Text("consumerGroup"));
  const Subscription* const announced = AnnouncedBy(member, call.fields().Text("topic"));
  absl::StatusOr<broker::PullCommand> command = ToCommand(call, member, announced);
  if (!command.ok()) return std::move(reply)(ErrorAnswer(command.status()));
  const int64_t flags = *call.fields().Number("sysFlag");
  if (const absl::StatusOr<int64_t> offset = call.fields().NumberOr("commitOffset", -1);
      (flags & kSavesOffset) != 0 && offset.ok() && *offset >= 0) {
    core_.shard.SaveOffset(command->client, command->group, {command->topic, command->queue}, *offset,
                           [](const absl::Status&) {});
  }
  const int64_t asked = command->offset;
  // The answer may come before Pull() has returned its id: it runs on another thread, but what follows it runs here.
  auto id = std::make_shared<std::optional<broker::ReceiveId>>();
  const Session* const session = call.session.get();
  const uint64_t replica = session->is_passed_on() ? 0 : core_.replica;
  auto done = [this, alive = std::weak_ptr<bool>(alive_), id, session, here = session->local(), asked, replica,
               topic = command->topic, caller = call.caller,
               reply = std::move(reply)](const absl::StatusOr<broker::PullOutcome>& outcome) mutable {
    if (alive.expired()) return;
    // What the old filter has passed over is read again.
    if (Close(session, **id) && (outcome.ok() ? !outcome->outside : absl::IsCancelled(outcome.status())))
      return std::move(reply)(GoOnAt(replica, asked));
    // The client pulls again, and is refused then unless it has a new token.
    if (outcome.ok() && !caller.CheckKept().ok()) return std::move(reply)(GoOnAt(replica, asked));
    Answer answer = ToAnswer(outcome, asked, {.topic = topic, .cluster = core_.cluster, .store_host = here}, replica);
    if (replica == 0 || answer.code != kServiceNotAvailable) return std::move(reply)(std::move(answer));
    core_.shard.Replicas(OnLoop<absl::StatusOr<log::ReplicaGroup>>(
        core_.loop, [asked, answer = std::move(answer),
                     reply = std::move(reply)](const absl::StatusOr<log::ReplicaGroup>& group) mutable {
          const bool is_elsewhere = group.ok() && group->leader != 0 && group->leader != group->own;
          std::move(reply)(is_elsewhere ? GoOnAt(group->leader, asked) : std::move(answer));
        }));
  };
  OpenPull open{.group = command->group, .topic = command->topic, .has_own_filter = (flags & kHasFilter) != 0};
  if (announced != nullptr && !open.has_own_filter) {
    open.expression = announced->expression;
    open.is_sql = announced->is_sql;
  }
  *id = core_.shard.Pull(*std::move(command), OnLoop<absl::StatusOr<broker::PullOutcome>>(core_.loop, std::move(done)));
  if (!call.session->has_ended()) open_[session].emplace(**id, std::move(open));
}

}  // namespace fulmar::classic
