#include "services/classic/admin/admin_reset_calls.h"

#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/broker/api/inspector.h"
#include "services/classic/admin/admin_call.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/index/definitions.h"

namespace fulmar::classic {
namespace {

// mqadmin sends `-s now` as the time of its own clock when it started.
constexpr absl::Duration kOldestNow = absl::Seconds(30);

struct Reset {
  std::string group, topic;
  int64_t time_ms = 0;  // as asked; -1: the end
  int32_t queue = -1;   // below 0: all
  int64_t offset = -1;  // of a single queue
};

absl::StatusOr<Reset> ParseReset(const Fields& fields) {
  Reset reset;
  FULMAR_ASSIGN_OR_RETURN(reset.group, fields.Required("group"));
  FULMAR_ASSIGN_OR_RETURN(reset.topic, fields.Required("topic"));
  FULMAR_ASSIGN_OR_RETURN(reset.time_ms, fields.Number("timestamp"));
  FULMAR_ASSIGN_OR_RETURN(const int64_t queue, fields.NumberOr("queueId", -1));
  FULMAR_ASSIGN_OR_RETURN(reset.offset, fields.NumberOr("offset", -1));
  reset.queue = static_cast<int32_t>(queue);
  if (queue >= 0 && reset.offset < 0) return errors::BadRequest("a reset of one queue must name the offset");
  if (queue < 0 && !fields.Flag("isForce"))
    return errors::BadRequest(
        "a reset sets all queues to the time, also those that were behind it; say that you want this (isForce)");
  return reset;
}

using Queues = std::vector<broker::GroupQueueState>;

std::string TableOf(const Core& core, const Queues& queues) {
  QueueTable table(core.shard_name);
  for (const broker::GroupQueueState& queue : queues) table.Add(queue.topic, queue.queue, nlohmann::json(queue.cursor));
  return table.Text();
}

broker::ResetOffset TargetOf(const Reset& reset) {
  broker::ResetOffset to;
  to.policy = reset.time_ms < 0 ? broker::OffsetPolicy::kEnd : broker::OffsetPolicy::kTime;
  to.time = absl::FromUnixMillis(reset.time_ms);
  if (reset.queue >= 0) {
    to.queue = reset.queue;
    to.offset = reset.offset;
  }
  return to;
}

// As in fulmarctl, a replay must not skip, and no time may skip messages that are in no lag. The answer has no place
// for their number, and mqadmin says `isForce` by default. The reset itself reports other errors.
absl::Status CheckSkipsOnPurpose(broker::Inspector& inspector, const Reset& reset, bool may_replay_elsewhere) {
  const auto moves = inspector.PreviewReset(reset.group, reset.topic, TargetOf(reset));
  if (!moves.ok()) return absl::OkStatus();
  int64_t again = 0, skipped = 0, unread = 0;
  for (const broker::Inspector::QueueMove& move : *moves) {
    again += move.again;
    skipped += move.skipped;
    unread += move.skipped_unread;
  }
  if (unread == 0 && (skipped == 0 || (again == 0 && !may_replay_elsewhere))) return absl::OkStatus();
  const std::string repeats = again == 0 && may_replay_elsewhere ? "may repeat messages on other shards"
                                                                 : absl::StrCat("would repeat ", again, " messages");
  return errors::BadRequest(absl::StrCat("this reset ", repeats, ", but also skip ", skipped, " that group '",
                                         reset.group,
                                         "' has not processed yet; nothing was changed on this shard. Choose an "
                                         "earlier time, or use `fulmarctl group reset-offset --force`"));
}

void ResetAndAnswer(const Core& core, const Reset& reset, Reply reply) {
  using State = absl::StatusOr<broker::GroupState>;
  auto answer = [&core, reset, reply = std::move(reply)](const State& state) mutable {
    if (!state.ok()) return std::move(reply)(ErrorAnswer(state.status()));
    Queues queues;
    for (const broker::GroupQueueState& queue : state->queues) {
      if (queue.topic == reset.topic && (reset.queue < 0 || queue.queue == reset.queue)) queues.push_back(queue);
    }
    Answer done;
    done.body = TableOf(core, queues);
    std::move(reply)(std::move(done));
  };
  auto look = OnLoop<absl::Status>(
      core.loop, [&core, group = reset.group, answer = std::move(answer)](const absl::Status& done) mutable {
        if (!done.ok()) return answer(done);
        core.shard.DescribeGroup(group, OnLoop<State>(core.loop, std::move(answer)));
      });
  core.shard.ResetGroupOffset(reset.group, reset.topic, TargetOf(reset), std::move(look));
}

void ResetOffsets(const Core& core, const Call& call, Reply reply) {
  const absl::StatusOr<Reset> reset = ParseReset(call.fields());
  if (!reset.ok()) return std::move(reply)(ErrorAnswer(reset.status()));
  if (reset->queue >= 0 || reset->time_ms < 0) return ResetAndAnswer(core, *reset, std::move(reply));
  auto go_on = OnLoop<absl::Status>(
      core.loop, [&core, reset = *reset, reply = std::move(reply)](const absl::Status& safe) mutable {
        if (!safe.ok()) return std::move(reply)(ErrorAnswer(safe));
        ResetAndAnswer(core, reset, std::move(reply));
      });
  // mqadmin asks one shard after the other, so none can tell whether a time in the past is a replay for the rest.
  const bool is_past = absl::FromUnixMillis(reset->time_ms) < core.clock.Now() - kOldestNow;
  using Described = absl::StatusOr<broker::TopicState>;
  auto check = [&core, reset = *reset, is_past, go_on = std::move(go_on)](const Described& topic) mutable {
    const bool may_replay_elsewhere = is_past && topic.ok() && index::HoldersOf(topic->definition).size() > 1;
    core.shard.Inspect([reset, may_replay_elsewhere,
                        go_on = std::move(go_on)](const absl::StatusOr<broker::Inspector*>& inspector) mutable {
      std::move(go_on)(inspector.ok() ? CheckSkipsOnPurpose(**inspector, reset, may_replay_elsewhere)
                                      : inspector.status());
    });
  };
  core.shard.DescribeTopic(reset->topic, OnLoop<Described>(core.loop, std::move(check)));
}

}  // namespace

void AddAdminResetCalls(Calls& calls) {
  AddAdminCall(calls, kInvokeBrokerToResetOffset, "INVOKE_BROKER_TO_RESET_OFFSET",
               [&core = calls.core()](const Call& call, Reply reply) { ResetOffsets(core, call, std::move(reply)); });
}

}  // namespace fulmar::classic
