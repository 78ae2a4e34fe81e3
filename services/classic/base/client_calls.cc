#include "services/classic/base/client_calls.h"

#include <string>
#include <utility>
#include <vector>

#include "services/common/base/status.h"

namespace fulmar::classic {
namespace {

absl::Status CheckGroups(const Heartbeat& beat, const security::Caller& caller) {
  for (const ConsumerGroup& group : beat.consumer_groups) FULMAR_RETURN_IF_ERROR(caller.CheckGroup(group.name));
  return absl::OkStatus();
}

// Their filters would hold messages back from the members that may read them. Pulls from these topics are refused.
void DropForbiddenTopics(Heartbeat& beat, const security::Caller& caller) {
  for (ConsumerGroup& group : beat.consumer_groups) {
    std::erase_if(group.subscriptions,
                  [&](const Subscription& one) { return !caller.CheckConsume(group.name, one.topic).ok(); });
  }
}

// For the shard, the connection is what a telemetry stream is of a gRPC client: as long as it is open, the client
// lives.
void KeepAlive(const Core& core, Session& session) {
  core.shard.ClientStream(session.client(), +1);
  session.OnEnd([&core, client = session.client()] { core.shard.ClientStream(client, -1); });
}

// So that the shard can ask the client about the half messages of these groups.
void NameProducerGroups(const Core& core, const Session& session) {
  std::vector<std::string> keys;
  for (const std::string& group : session.heartbeat().producer_groups) {
    // Every Java client has this one, for its own purposes.
    if (group != "CLIENT_INNER_PRODUCER") keys.push_back(broker::ProducerGroupKey(broker::ClientHash(group)));
  }
  if (!keys.empty()) core.shard.ClientProduces(session.client(), std::move(keys));
}

void TakeHeartbeat(const Calls& calls, const Call& call, Reply reply) {
  absl::StatusOr<Heartbeat> beat = ParseHeartbeat(call.request.body.view());
  const absl::Status status = beat.ok() ? CheckGroups(*beat, call.caller) : beat.status();
  if (!status.ok()) return std::move(reply)(ErrorAnswer(status));
  DropForbiddenTopics(*beat, call.caller);
  Session& session = *call.session;
  const bool is_first = session.client_id() != beat->client_id;
  session.Take(*std::move(beat));
  session.SetCaller(call.caller);
  if (is_first) KeepAlive(calls.core(), session);
  calls.core().shard.TouchClient(call.client(), "");
  for (ConsumerWatcher* const watcher : calls.watchers()) watcher->OnHeartbeat(session);
  NameProducerGroups(calls.core(), session);  // only now can another loop find the client
  std::move(reply)({});
}

void Unregister(const Calls& calls, const Call& call, Reply reply) {
  const std::string consumer_group(call.fields().Text("consumerGroup"));
  call.session->Leave(call.fields().Text("producerGroup"), consumer_group);
  for (ConsumerWatcher* const watcher : calls.watchers()) {
    watcher->OnUnregister(*call.session);
    if (!consumer_group.empty()) watcher->OnLeave(*call.session, consumer_group);
  }
  std::move(reply)({});
}

}  // namespace

void AddClientCalls(Calls& calls) {
  calls.Add(kHeartBeat, [&calls](const Call& call, Reply reply) { TakeHeartbeat(calls, call, std::move(reply)); });
  calls.Add(kUnregisterClient, [&calls](const Call& call, Reply reply) { Unregister(calls, call, std::move(reply)); });
}

}  // namespace fulmar::classic
