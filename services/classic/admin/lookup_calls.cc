#include "services/classic/admin/lookup_calls.h"

#include <algorithm>
#include <cstdint>
#include <limits>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/classic/admin/admin_call.h"
#include "services/classic/base/consume_message.h"
#include "services/classic/base/message_reads.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"

namespace fulmar::classic {
namespace {

// An answer must stay below kMaxFrameBytes, and each body may be unpacked for the client.
constexpr uint64_t kMaxFoundBytes = 4 << 20;
constexpr size_t kMaxAnswerBytes = 15 << 20;
constexpr int64_t kMaxMessages = 1000;
constexpr size_t kFoundAtOnce = 64;  // kMaxFoundBytes bounds their memory

// ---- by position

void ViewMessage(const Core& core, const Call& call, std::vector<std::string> topics, LogPosition position,
                 Reply reply) {
  FindByPosition(core, std::move(topics), position,
                 [&core, here = call.session->local(),
                  reply = std::move(reply)](const absl::StatusOr<PositionedMessage>& found) mutable {
                   if (!found.ok()) return std::move(reply)(ErrorAnswer(found.status()));
                   Answer answer;
                   const absl::Status status = AppendDelivered(
                       found->message, {.topic = found->topic, .cluster = core.cluster, .store_host = here},
                       answer.body);
                   std::move(reply)(status.ok() ? std::move(answer) : ErrorAnswer(status));
                 });
}

// ---- by id or key

absl::StatusOr<broker::FindCommand> ParseQuery(const Fields& fields) {
  broker::FindCommand command;
  FULMAR_ASSIGN_OR_RETURN(command.topic, fields.Required("topic"));
  FULMAR_ASSIGN_OR_RETURN(const std::string key, fields.Required("key"));
  FULMAR_ASSIGN_OR_RETURN(const int64_t most, fields.NumberOr("maxNum", 32));
  FULMAR_ASSIGN_OR_RETURN(const int64_t begin_ms, fields.NumberOr("beginTimestamp", 0));
  FULMAR_ASSIGN_OR_RETURN(const int64_t end_ms, fields.NumberOr("endTimestamp", std::numeric_limits<int64_t>::max()));
  command.max_messages = static_cast<int32_t>(std::clamp<int64_t>(most, 1, kMaxMessages));
  command.max_bytes = kMaxFoundBytes;
  const bool is_id = fields.Flag("_UNIQUE_KEY_QUERY") || fields.Text("indexType") == "U";
  (is_id ? command.message_id : command.key) = key;
  command.from = absl::FromUnixMillis(begin_ms);
  command.to = absl::FromUnixMillis(end_ms) + absl::Milliseconds(1);
  return command;
}

// Those that consumers can get: clients ask for the place of every message, and others have none.
std::vector<MessagePlace> PlacesOf(const broker::FindOutcome& found) {
  std::vector<MessagePlace> places;
  for (const broker::FoundMessage& message : found.messages) {
    if (message.stage == broker::MessageStage::kInQueue)
      places.push_back({message.topic, message.queue, message.offset});
  }
  return places;
}

// What the messages go into.
struct Found {
  std::vector<MessagePlace> places;
  Answer answer;
  int64_t newest_ms = 0, newest_position = 0;
};

void AnswerMessages(const Core& core, const Host& here, std::vector<MessagePlace> places, std::string what,
                    Reply reply) {
  const auto found = std::make_shared<Found>();
  found->places = places;
  const auto take = [&core, here, found](size_t number, const broker::Delivered* message) {
    std::string& body = found->answer.body;
    if (message == nullptr || body.size() > kMaxAnswerBytes / 2) return;
    const DeliveredFrom from{.topic = found->places[number].topic, .cluster = core.cluster, .store_host = here};
    const size_t before = body.size();
    if (!AppendDelivered(*message, from, body).ok() || body.size() > kMaxAnswerBytes) body.resize(before);
    found->newest_ms = std::max(found->newest_ms, StoredAtMs(*message));
    found->newest_position = std::max(found->newest_position, message->position.value);
  };
  auto answer = [found, what = std::move(what), reply = std::move(reply)]() mutable {
    if (found->answer.body.empty())
      return std::move(reply)(ErrorAnswer(errors::MessageNotFound(absl::StrCat("there is no message with ", what))));
    found->answer.fields.Add("indexLastUpdateTimestamp", found->newest_ms);
    found->answer.fields.Add("indexLastUpdatePhyoffset", found->newest_position);
    std::move(reply)(std::move(found->answer));
  };
  ReadMessagesInRuns(core, std::move(places), kFoundAtOnce, take, std::move(answer));
}

void QueryMessage(const Core& core, const Call& call, Reply reply) {
  absl::StatusOr<broker::FindCommand> command = ParseQuery(call.fields());
  if (!command.ok()) return std::move(reply)(ErrorAnswer(command.status()));
  const std::string what = command->key.empty() ? absl::StrCat("the id ", command->message_id)
                                                : absl::StrCat("the key '", command->key, "' from that time");
  using Outcome = absl::StatusOr<broker::FindOutcome>;
  core.shard.FindMessages(*std::move(command),
                          OnLoop<Outcome>(core.loop, [&core, here = call.session->local(), what,
                                                      reply = std::move(reply)](const Outcome& found) mutable {
                            if (!found.ok()) return std::move(reply)(ErrorAnswer(found.status()));
                            AnswerMessages(core, here, PlacesOf(*found), what, std::move(reply));
                          }));
}

}  // namespace

void ViewMessageAt(const Core& core, index::DefinitionStore& definitions, const Call& call, LogPosition position,
                   Reply reply) {
  const std::string topic(call.fields().Text("topic"));
  if (!topic.empty()) return ViewMessage(core, call, {topic}, position, std::move(reply));
  using Topics = absl::StatusOr<std::vector<index::TopicDefinition>>;
  definitions.ListTopics(
      OnLoop<Topics>(core.loop, [&core, call, position, reply = std::move(reply)](const Topics& topics) mutable {
        if (!topics.ok()) return std::move(reply)(ErrorAnswer(topics.status()));
        std::vector<std::string> names;
        for (const index::TopicDefinition& one : *topics) {
          if (index::IsHeldBy(one, core.shard_name)) names.push_back(one.name);
        }
        ViewMessage(core, call, std::move(names), position, std::move(reply));
      }));
}

void AddLookupCalls(Calls& calls, index::DefinitionStore& definitions) {
  const Core& core = calls.core();
  AddAdminCall(calls, kViewMessageById, "VIEW_MESSAGE_BY_ID", [&core, &definitions](const Call& call, Reply reply) {
    const absl::StatusOr<int64_t> position = call.fields().Number("offset");
    if (!position.ok()) return std::move(reply)(ErrorAnswer(position.status()));
    ViewMessageAt(core, definitions, call, LogPosition{*position}, std::move(reply));
  });
  AddAdminCall(calls, kQueryMessage, "QUERY_MESSAGE",
               [&core](const Call& call, Reply reply) { QueryMessage(core, call, std::move(reply)); });
}

}  // namespace fulmar::classic
