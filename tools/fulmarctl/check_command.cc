#include <algorithm>
#include <iostream>
#include <memory>
#include <nlohmann/json.hpp>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/common/base/status_fields.h"
#include "tools/fulmarctl/commands.h"
#include "tools/fulmarctl/messaging.h"

namespace fulmar::ctl {
namespace {

using nlohmann::ordered_json;

constexpr char kName[] = "fulmar-check";  // of topic and group; whoever has the right `admin` may use them

absl::Status MakeDefinitions(Session& session) {
  admin::v1::CreateTopicRequest topic;
  topic.mutable_topic()->set_name(session.WholeName(kName));
  topic.mutable_topic()->set_queues(1);
  if (const auto made = CallAdmin(session, &admin::v1::AdminService::Stub::CreateTopic, topic); !made.ok() && !absl::IsAlreadyExists(made.status())) return made.status();
  admin::v1::CreateGroupRequest group;
  group.mutable_group()->set_name(session.WholeName(kName));
  const auto made = CallAdmin(session, &admin::v1::AdminService::Stub::CreateGroup, group);
  return made.ok() || absl::IsAlreadyExists(made.status()) ? absl::OkStatus() : made.status();
}

// Puts the topic on the shards that came after it, and returns all that it should reach. Errors: Unavailable (one does not serve).
absl::StatusOr<std::vector<std::string>> SpreadCheckTopic(Session& session) {
  using Stub = admin::v1::AdminService::Stub;
  FULMAR_ASSIGN_OR_RETURN(const auto status, CallAdmin(session, &Stub::GetClusterStatus, admin::v1::GetClusterStatusRequest()));
  for (const admin::v1::ShardStatus& shard : status.shards())
    if (!shard.serving()) return absl::UnavailableError(absl::StrCat("shard ", shard.name(), " does not serve; `fulmarctl cluster status` says why"));
  FULMAR_ASSIGN_OR_RETURN(const auto topics, CallAdmin(session, &Stub::ListTopics, admin::v1::ListTopicsRequest()));
  std::vector<std::string> shards;
  for (const admin::v1::Topic& topic : topics.topics())
    if (topic.name() == session.WholeName(kName)) shards.assign(topic.shards().begin(), topic.shards().end());
  for (const admin::v1::ShardStatus& shard : status.shards()) {
    if (std::find(shards.begin(), shards.end(), shard.name()) != shards.end()) continue;
    admin::v1::UpdateTopicRequest update;
    update.mutable_topic()->set_name(session.WholeName(kName));
    update.mutable_topic()->mutable_shards()->Add(shards.begin(), shards.end());
    update.mutable_topic()->add_shards(shard.name());
    const absl::Status updated = CallAdmin(session, &Stub::UpdateTopic, update).status();
    if (ReasonOf(updated) == Reason::kShardIsDrained) continue;
    FULMAR_RETURN_IF_ERROR(updated);
    shards.push_back(shard.name());
  }
  return shards;
}

// A route leaves out the shards that are away, or have not heard of the topic yet.
absl::StatusOr<std::vector<v2::MessageQueue>> BrokersOfAllShards(Session& session) {
  FULMAR_ASSIGN_OR_RETURN(const std::vector<std::string> shards, SpreadCheckTopic(session));
  for (const absl::Time until = absl::Now() + session.options().timeout;; absl::SleepFor(absl::Milliseconds(100))) {
    FULMAR_ASSIGN_OR_RETURN(std::vector<v2::MessageQueue> brokers, BrokersOf(session, session.Name(kName)));
    const auto missing = std::find_if(shards.begin(), shards.end(), [&](const std::string& shard) {
      return std::none_of(brokers.begin(), brokers.end(), [&](const v2::MessageQueue& queue) { return queue.broker().name() == shard; });
    });
    if (missing == shards.end()) return brokers;
    if (absl::Now() > until) return absl::UnavailableError(absl::StrCat("the route does not lead to shard ", *missing, "; `fulmarctl cluster status` says why"));
  }
}

absl::Status Send(Session& session, const v2::MessageQueue& queue, const std::string& id) {
  v2::Message message;
  *message.mutable_topic() = session.Name(kName);
  message.mutable_system_properties()->set_message_id(id);
  message.mutable_system_properties()->set_message_type(v2::NORMAL);
  message.set_body("check");
  return StoreAt(session, queue, std::move(message)).status();
}

// Receives until the message is there; what others left behind is acknowledged on the way.
absl::Status ReceiveIt(Session& session, const v2::MessageQueue& queue, const std::string& id) {
  const absl::Time until = absl::Now() + session.options().timeout;
  while (absl::Now() < until) {
    v2::ReceiveMessageRequest request;
    *request.mutable_group() = session.Name(kName);
    request.mutable_filter_expression()->set_expression("*");
    request.set_batch_size(32);
    request.mutable_invisible_duration()->set_seconds(30);
    const auto received = ReceiveFrom(session, std::move(request), queue, absl::Seconds(1));
    if (!received.ok()) return received.status();
    bool found = false;
    for (const v2::Message& message : received->messages) {
      if (absl::Status acked = AcknowledgeAt(session, queue, session.Name(kName), {&message, 1}); !acked.ok()) return acked;
      found = found || message.system_properties().message_id() == id;
    }
    if (found) return absl::OkStatus();
  }
  return absl::DeadlineExceededError("the message was stored, but could not be received in time");
}

absl::Status Check(Session& session, bool json) {
  const absl::Time begin = absl::Now();
  if (absl::Status made = MakeDefinitions(session); !made.ok()) return made;
  const auto brokers = BrokersOfAllShards(session);
  if (!brokers.ok()) return brokers.status();
  for (const v2::MessageQueue& queue : *brokers) {
    const std::string& shard = queue.broker().name();
    const std::string id = absl::StrCat("check-", session.client_id(), "-", shard);
    absl::Status done = Send(session, queue, id);
    if (done.ok()) done = ReceiveIt(session, queue, id);
    if (!done.ok()) return absl::Status(done.code(), absl::StrCat("shard ", shard, " at ", AddressOf(queue), ": ", done.message()));
  }
  const int64_t took = absl::ToInt64Milliseconds(absl::Now() - begin);
  if (json) std::cout << ordered_json({{"shards", brokers->size()}, {"milliseconds", took}}).dump() << "\n";
  else if (brokers->size() == 1) std::cout << "a message got through the shard in " << took << " ms\n";
  else std::cout << "a message got through each of " << brokers->size() << " shards, in " << took << " ms altogether\n";
  return absl::OkStatus();
}

}  // namespace

void AddCheckCommand(CLI::App& cluster, Invocation& invocation) {
  CLI::App* check = cluster.add_subcommand("check", absl::StrCat("Send a message through each shard and receive it again (topic and group ", kName, ")"));
  check->callback([&invocation] {
    invocation.run = [&invocation](Session& session) { return Check(session, invocation.json); };
  });
}

}  // namespace fulmar::ctl
