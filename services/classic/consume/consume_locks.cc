#include "services/classic/consume/consume_locks.h"

#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/classic/consume/consume_members.h"
#include "services/classic/wire/heartbeat.h"
#include "services/classic/wire/json_body.h"
#include "services/classic/wire/json_text.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"

namespace fulmar::classic {
namespace {

// As many queues as a topic may have on one shard, for some topics.
constexpr size_t kMaxQueues = 16384;

struct LockRequest {
  std::string group;
  broker::ClientRef client;
  std::vector<broker::QueueName> queues;
};

absl::StatusOr<LockRequest> ParseLockRequest(std::string_view body) {
  FULMAR_ASSIGN_OR_RETURN(const nlohmann::json json, ParseJsonBody(body, "a request for queue locks"));
  const auto bad = [](std::string_view what) {
    return errors::BadRequest(absl::StrCat("a request for queue locks ", what));
  };
  const auto group = json.find("consumerGroup"), client = json.find("clientId"), queues = json.find("mqSet");
  if (group == json.end() || !group->is_string() || client == json.end() || !client->is_string())
    return bad("must name consumerGroup and clientId");
  LockRequest request{
      .group = group->get<std::string>(), .client = {.client_id = client->get<std::string>()}, .queues = {}};
  if (request.client.client_id.empty()) return bad("must name a clientId");
  if (request.client.client_id.size() > kMaxClientIdBytes)
    return bad(absl::StrCat("must have a clientId of at most ", kMaxClientIdBytes, " bytes"));
  if (queues == json.end() || !queues->is_array()) return request;
  if (queues->size() > kMaxQueues) return bad(absl::StrCat("may name at most ", kMaxQueues, " queues"));
  for (const nlohmann::json& each : *queues) {
    const auto topic = each.is_object() ? each.find("topic") : each.end();
    const auto queue = each.is_object() ? each.find("queueId") : each.end();
    if (!each.is_object() || topic == each.end() || !topic->is_string() || queue == each.end() ||
        !queue->is_number_integer()) {
      return bad("must name topic and queueId of each queue");
    }
    request.queues.push_back({topic->get<std::string>(), queue->get<int32_t>()});
  }
  return request;
}

absl::StatusOr<LockRequest> AllowedRequest(const Call& call) {
  FULMAR_RETURN_IF_ERROR(call.caller.CheckNeed(security::Need::kGroup, "LOCK_BATCH_MQ"));
  FULMAR_ASSIGN_OR_RETURN(LockRequest request, ParseLockRequest(call.request.body.view()));
  FULMAR_RETURN_IF_ERROR(call.caller.CheckGroup(request.group));
  request.client = broker::WithUser(std::move(request.client), call.caller);
  // One request renews the locks of all topics, so a forbidden one must not fail the others.
  std::erase_if(request.queues, [&](const broker::QueueName& queue) {
    return !call.caller.CheckConsume(request.group, queue.topic).ok();
  });
  return request;
}

std::string LockedText(const std::vector<broker::QueueName>& queues, std::string_view broker_name) {
  std::string text = R"({"lockOKMQSet":[)";
  for (const broker::QueueName& queue : queues) {
    if (text.back() != '[') text.push_back(',');
    text.append(R"({"brokerName":)");
    AppendJsonText(text, broker_name);
    absl::StrAppend(&text, R"(,"queueId":)", queue.queue, R"(,"topic":)");
    AppendJsonText(text, queue.topic);
    text.push_back('}');
  }
  return text + "]}";
}

void Lock(const Core& core, const Call& call, Reply reply) {
  absl::StatusOr<LockRequest> request = AllowedRequest(call);
  if (!request.ok()) return std::move(reply)(ErrorAnswer(request.status()));
  using Locked = absl::StatusOr<std::vector<broker::QueueName>>;
  auto done = OnLoop<Locked>(core.loop, [&core, reply = std::move(reply)](const Locked& locked) mutable {
    if (!locked.ok()) return std::move(reply)(ErrorAnswer(locked.status()));
    Answer answer;
    answer.body = LockedText(*locked, core.shard_name);
    std::move(reply)(std::move(answer));
  });
  // Clients ask for the first lock of a queue in a request of its own.
  const std::string topic = request->queues.empty() ? "" : request->queues.front().topic;
  WithConsumedTopic(core, call, topic, [&core, asked = *std::move(request), done = std::move(done)]() mutable {
    core.shard.LockQueues(asked.client, asked.group, std::move(asked.queues), std::move(done));
  });
}

void Unlock(const Core& core, const Call& call, Reply reply) {
  absl::StatusOr<LockRequest> request = AllowedRequest(call);
  if (!request.ok()) return std::move(reply)(ErrorAnswer(request.status()));
  core.shard.UnlockQueues(request->client, request->group, std::move(request->queues));
  std::move(reply)({});
}

}  // namespace

void AddLockHandlers(Calls& calls) {
  const Core& core = calls.core();
  calls.Add(kLockBatchMessageQueue, [&core](const Call& call, Reply reply) { Lock(core, call, std::move(reply)); });
  calls.Add(kUnlockBatchMessageQueue, [&core](const Call& call, Reply reply) { Unlock(core, call, std::move(reply)); });
}

}  // namespace fulmar::classic
