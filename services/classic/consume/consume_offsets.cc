#include "services/classic/consume/consume_offsets.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/match.h"
#include "services/classic/base/message_reads.h"
#include "services/classic/consume/consume_members.h"
#include "services/common/base/status.h"

namespace fulmar::classic {
namespace {

struct Place {
  std::string group, topic;
  int32_t queue = 0;
};

absl::StatusOr<Place> QueueOf(const Call& call) {
  Place place;
  FULMAR_ASSIGN_OR_RETURN(place.topic, call.fields().Required("topic"));
  FULMAR_ASSIGN_OR_RETURN(place.queue, call.fields().Int("queueId"));
  return place;
}

absl::StatusOr<Place> PlaceOf(const Call& call) {
  FULMAR_ASSIGN_OR_RETURN(Place place, QueueOf(call));
  FULMAR_ASSIGN_OR_RETURN(place.group, call.fields().Required("consumerGroup"));
  FULMAR_RETURN_IF_ERROR(call.caller.CheckConsume(place.group, place.topic));
  return place;
}

// For callbacks of the shard that bring an offset.
auto AnswerOffset(common::Executor& loop, Reply reply) {
  return OnLoop<absl::StatusOr<int64_t>>(loop,
                                         [reply = std::move(reply)](const absl::StatusOr<int64_t>& offset) mutable {
                                           if (!offset.ok()) return std::move(reply)(ErrorAnswer(offset.status()));
                                           Answer answer;
                                           answer.fields.Add("offset", *offset);
                                           std::move(reply)(std::move(answer));
                                         });
}

void QueryGroupOffset(const Core& core, const Call& call, Reply reply) {
  absl::StatusOr<Place> place = PlaceOf(call);
  if (!place.ok()) return std::move(reply)(ErrorAnswer(place.status()));
  const ConsumerGroup* const group = FindGroup(*call.session, place->group);
  // Tools ask in this way for the saved offset alone. But so does every consumer of Java 5.0.0.
  if (group == nullptr && call.fields().Has("setZeroIfNotFound") && !call.fields().Flag("setZeroIfNotFound")) {
    return core.shard.GetOffset(call.session->client(), place->topic, place->group, place->queue,
                                AnswerOffset(core.loop, std::move(reply)));
  }
  broker::TakeQueueCommand command{
      .client = call.client(),
      .group = place->group,
      .queue = {place->topic, place->queue},
      .only_asks = group == nullptr || group->is_broadcast || place->group == broker::kToolsGroup};
  auto done = AnswerOffset(core.loop, std::move(reply));
  WithConsumedTopic(core, call, place->topic, [&core, command = std::move(command), done = std::move(done)]() mutable {
    core.shard.TakeQueue(std::move(command), std::move(done));
  });
}

void SaveGroupOffset(const Core& core, const Call& call, Reply reply) {
  absl::StatusOr<Place> place = PlaceOf(call);
  const absl::StatusOr<int64_t> offset = call.fields().Number("commitOffset");
  if (!place.ok() || !offset.ok()) return std::move(reply)(ErrorAnswer(place.ok() ? offset.status() : place.status()));
  // cloneGroupOffset also copies the place in the first group's retries, which the second group never reads.
  const bool is_foreign =
      place->topic.starts_with(index::kRetryPrefix) && place->topic.substr(index::kRetryPrefix.size()) != place->group;
  if (is_foreign && call.caller.CheckAdmin("UPDATE_CONSUMER_OFFSET").ok()) return std::move(reply)({});
  // Java's and C++'s consumers save without waiting, unlike mqadmin. Go has no tool that saves.
  const ConsumerGroup* const group = FindGroup(*call.session, place->group);
  const bool may_seek = group != nullptr && group->type == "CONSUME_ACTIVELY";
  broker::ClientRef client = call.client();
  client.remembers_offset = (call.request.is_one_way || call.request.language == kGo) && !may_seek;
  core.shard.SaveOffset(std::move(client), place->group, {place->topic, place->queue}, *offset,
                        OnLoop<absl::Status>(core.loop, [reply = std::move(reply)](const absl::Status& saved) mutable {
                          std::move(reply)(ErrorAnswer(saved));
                        }));
}

// A consumer that asks where to begin may have sent no heartbeat on this connection.
void QueryPlace(const Core& core, const Call& call, const Place& place, broker::OffsetPolicy policy, absl::Time time,
                index::Done<int64_t> done) {
  auto ask = [&core, place, policy, time, done = std::move(done)]() mutable {
    core.shard.QueryOffset(place.topic, place.queue, policy, time, std::move(done));
  };
  if (call.session->is_tool() || FindGroup(*call.session, broker::kToolsGroup) != nullptr) return ask();
  WithConsumedTopic(core, call, place.topic, std::move(ask));
}

void QueryEnd(const Core& core, const Call& call, broker::OffsetPolicy policy, Reply reply) {
  absl::StatusOr<Place> place = QueueOf(call);
  absl::Status allowed = place.ok() ? call.caller.CheckRoute(place->topic) : place.status();
  if (!allowed.ok()) return std::move(reply)(ErrorAnswer(allowed));
  QueryPlace(core, call, *place, policy, absl::Time(), AnswerOffset(core.loop, std::move(reply)));
}

void SearchOffset(const Core& core, const Call& call, Reply reply) {
  absl::StatusOr<Place> place = QueueOf(call);
  const absl::StatusOr<int64_t> time_ms = call.fields().Number("timestamp");
  absl::Status allowed = place.ok() ? call.caller.CheckRoute(place->topic) : place.status();
  if (allowed.ok()) allowed = time_ms.status();
  if (!allowed.ok()) return std::move(reply)(ErrorAnswer(allowed));
  // The upper boundary is the last message up to that time: the one before the first that is later.
  const bool is_upper = absl::EqualsIgnoreCase(call.fields().Text("boundaryType"), "upper");
  const absl::Time time = absl::FromUnixMillis(std::max<int64_t>(*time_ms, 0)) + absl::Milliseconds(is_upper ? 1 : 0);
  QueryPlace(core, call, *place, broker::OffsetPolicy::kTime, time,
             [is_upper, done = AnswerOffset(core.loop, std::move(reply))](absl::StatusOr<int64_t> offset) mutable {
               if (is_upper && offset.ok() && *offset > 0) --*offset;
               std::move(done)(std::move(offset));
             });
}

void GetEarliestStoreTime(const Core& core, const Call& call, Reply reply) {
  const absl::StatusOr<Place> place = QueueOf(call);
  const absl::Status allowed = place.ok() ? call.caller.CheckRoute(place->topic) : place.status();
  if (!allowed.ok()) return std::move(reply)(ErrorAnswer(allowed));
  using First = absl::StatusOr<int64_t>;
  core.shard.QueryOffset(
      place->topic, place->queue, broker::OffsetPolicy::kBeginning, absl::Time(),
      OnLoop<First>(core.loop, [&core, place = *place, reply = std::move(reply)](const First& first) mutable {
        if (!first.ok()) return std::move(reply)(ErrorAnswer(first.status()));
        const auto time_ms = std::make_shared<int64_t>(-1);  // an empty queue
        const auto take = [time_ms](size_t, const broker::Delivered* message) {
          if (message != nullptr) *time_ms = StoredAtMs(*message);
        };
        ReadMessages(core, {{place.topic, place.queue, *first}}, take, [time_ms, reply = std::move(reply)]() mutable {
          Answer answer;
          answer.fields.Add("timestamp", *time_ms);
          std::move(reply)(std::move(answer));
        });
      }));
}

}  // namespace

void AddOffsetHandlers(Calls& calls) {
  const Core& core = calls.core();
  calls.Add(kQueryConsumerOffset,
            [&core](const Call& call, Reply reply) { QueryGroupOffset(core, call, std::move(reply)); });
  calls.Add(kUpdateConsumerOffset,
            [&core](const Call& call, Reply reply) { SaveGroupOffset(core, call, std::move(reply)); });
  calls.Add(kGetMaxOffset, [&core](const Call& call, Reply reply) {
    QueryEnd(core, call, broker::OffsetPolicy::kEnd, std::move(reply));
  });
  calls.Add(kGetMinOffset, [&core](const Call& call, Reply reply) {
    QueryEnd(core, call, broker::OffsetPolicy::kBeginning, std::move(reply));
  });
  calls.Add(kSearchOffsetByTimestamp,
            [&core](const Call& call, Reply reply) { SearchOffset(core, call, std::move(reply)); });
  calls.Add(kGetEarliestMessageStoreTime,
            [&core](const Call& call, Reply reply) { GetEarliestStoreTime(core, call, std::move(reply)); });
}

}  // namespace fulmar::classic
