#include "services/admin/admin_remote_client.h"

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/common/base/status.h"
#include "services/common/grpc/rpc_client.h"
#include "services/admin/transaction_convert.h"
#include "services/admin/lookup_convert.h"

namespace fulmar::admin {
namespace {

absl::Status FromGrpc(const registry::BrokerView& broker, const grpc::Status& status) {
  return absl::Status(static_cast<absl::StatusCode>(status.error_code()),
                      absl::StrCat("shard '", broker.shard, "' at ", ToString(broker.endpoint), ": ", status.error_message()));
}

// Look-ups may read much. Whoever asks waits as long as he likes; this only ends what hangs.
constexpr absl::Duration kLookupTimeout = absl::Seconds(60);
// The others have to agree on a change of replicas, and a leader makes progress durable before it goes.
constexpr absl::Duration kMembersTimeout = absl::Seconds(30);

// Collects the answers of several brokers; the first error that is not NotFound is the result, NotFound only when all say so.
template <class Merged>
struct Collected {
  Merged merged;
  absl::Status error;
  absl::Status not_found;
  bool any = false;

  template <class Response, class Merge>
  void Take(const absl::StatusOr<Response>& answer, Merge merge) {
    if (answer.ok()) {
      any = true;
      merge(*answer, merged);
    } else if (absl::IsNotFound(answer.status())) {
      not_found = answer.status();
    } else if (error.ok()) {
      error = answer.status();
    }
  }
  absl::StatusOr<Merged> Result() {
    if (!error.ok()) return error;
    if (!any && !not_found.ok()) return not_found;
    return std::move(merged);
  }
};

// With a topic there are none: LeadersOf() has demanded all of its shards.
std::set<std::string> MissingShards(const registry::RouteTable& table, const std::string& topic) {
  std::set<std::string> missing;
  if (!topic.empty()) return missing;
  for (const registry::BrokerView& replica : table.Expected()) {
    if (!table.LeaderOf(replica.shard)) missing.insert(replica.shard);
  }
  return missing;
}

template <class Response>
absl::StatusOr<Response> NameMissing(const std::set<std::string>& missing, absl::StatusOr<Response> answer) {
  if (answer.ok()) answer->mutable_missing_shards()->Assign(missing.begin(), missing.end());
  return answer;
}

// Sums what shards say of their parts of a remedy. One that fails keeps no other from doing its part. Threads: any.
class Settling {
 public:
  using Response = admin::v1::SettleDeliveriesResponse;
  Settling(int answers, index::Done<Response> done) : left_(answers), done_(std::move(done)) {}

  void Take(const absl::StatusOr<Response>& answer) {
    {
      absl::MutexLock lock(&mutex_);
      error_.Update(answer.status());
      if (answer.ok()) sum_.set_settled(sum_.settled() + answer->settled());
      if (--left_ > 0) return;
    }
    if (error_.ok()) return std::move(done_)(sum_);
    if (sum_.settled() == 0) return std::move(done_)(error_);
    std::move(done_)(absl::Status(error_.code(), absl::StrCat("this was done to ", sum_.settled(), " of the messages, and is not confirmed for the rest: ", error_.message())));
  }

 private:
  absl::Mutex mutex_;  // until the last answer
  int left_;
  absl::Status error_;
  Response sum_;
  index::Done<Response> done_;
};

// For a search that has found nothing.
absl::Status NotAllSearched(const std::set<std::string>& missing) {
  return absl::UnavailableError(absl::StrCat("shard '", *missing.begin(), "' is not there now, so it was not searched; the other shards do not have the message"));
}

}  // namespace

RemoteAdminView::RemoteAdminView(common::RpcClients& clients, registry::RouteTable& table, MakeChannel make_channel,
                                 std::function<std::vector<admin::v1::ServiceStatus>()> own_services, absl::Duration timeout)
    : clients_(clients), table_(table), make_channel_(std::move(make_channel)), own_services_(std::move(own_services)), timeout_(timeout) {}

RemoteAdminView::~RemoteAdminView() = default;

common::RpcClient& RemoteAdminView::ClientOf(const std::string& endpoint) {
  absl::MutexLock lock(&mutex_);
  std::unique_ptr<common::RpcClient>& client = by_endpoint_[endpoint];
  if (client == nullptr) client = std::make_unique<common::RpcClient>(clients_, make_channel_(endpoint), "fulmar.admin.v1.AdminService");
  return *client;
}

absl::StatusOr<std::vector<registry::BrokerView>> RemoteAdminView::LeadersOf(const std::string& topic) const {
  const std::optional<index::TopicDefinition> known = table_.FindTopic(topic);
  const std::vector<std::string> holders = known ? index::HoldersOf(*known) : std::vector<std::string>();
  std::vector<registry::BrokerView> leaders = table_.Leaders(holders);
  if (known) {
    for (const std::string& shard : holders) {
      if (std::none_of(leaders.begin(), leaders.end(), [&shard](const registry::BrokerView& leader) { return leader.shard == shard; })) {
        return absl::UnavailableError(absl::StrCat("shard '", shard, "' of topic '", topic, "' is not there now"));
      }
    }
  }
  if (leaders.empty()) return absl::UnavailableError("no broker has announced itself to this registry yet");
  return leaders;
}

template <class Request, class Response>
void RemoteAdminView::AskLeaders(std::vector<registry::BrokerView> leaders, const Request& request, const char* method,
                                 std::function<void(const registry::BrokerView&, const absl::StatusOr<Response>&)> merge,
                                 absl::AnyInvocable<void() &&> finish, absl::Duration timeout) {
  struct Round {
    absl::Mutex mutex;
    size_t left = 0;
    std::function<void(const registry::BrokerView&, const absl::StatusOr<Response>&)> merge;
    absl::AnyInvocable<void() &&> finish;
  };
  auto round = std::make_shared<Round>();
  round->left = leaders.size();
  round->merge = std::move(merge);
  round->finish = std::move(finish);
  for (registry::BrokerView& leader : leaders) {
    common::RpcClient& client = ClientOf(ToString(leader.endpoint));
    client.Unary<Response>(method, request, timeout,
                           [round, broker = std::move(leader)](const grpc::Status& status, const grpc::ClientContext&, Response& response) {
                             const absl::StatusOr<Response> answer =
                                 status.ok() ? absl::StatusOr<Response>(std::move(response)) : FromGrpc(broker, status);
                             bool last = false;
                             {
                               absl::MutexLock lock(&round->mutex);
                               round->merge(broker, answer);
                               last = --round->left == 0;
                             }
                             if (last) std::move(round->finish)();
                           });
  }
}

// Of each group, over all shards.
static void SumDropped(const admin::v1::DescribeTopicResponse& one, admin::v1::DescribeTopicResponse& merged) {
  for (const auto& of : one.dropped_of_groups()) {
    auto& groups = *merged.mutable_dropped_of_groups();
    const auto known = std::find_if(groups.begin(), groups.end(), [&of](const auto& other) { return other.group() == of.group(); });
    if (known == groups.end()) *groups.Add() = of;
    else known->set_messages(known->messages() + of.messages());
  }
}

void AddDescription(const admin::v1::DescribeTopicResponse& one, admin::v1::DescribeTopicResponse& merged) {
  if (merged.topic().version() <= one.topic().version()) *merged.mutable_topic() = one.topic();
  merged.mutable_queues()->MergeFrom(one.queues());
  merged.mutable_moving_from()->MergeFrom(one.moving_from());
  merged.mutable_shard_retentions()->MergeFrom(one.shard_retentions());
  merged.set_messages_in(merged.messages_in() + one.messages_in());
  merged.set_bytes_in(merged.bytes_in() + one.bytes_in());
  merged.set_dropped(merged.dropped() + one.dropped());
  SumDropped(one, merged);
}

void RemoteAdminView::DescribeTopic(std::string topic, index::Done<admin::v1::DescribeTopicResponse> done) {
  using Response = admin::v1::DescribeTopicResponse;
  absl::StatusOr<std::vector<registry::BrokerView>> leaders = LeadersOf(topic);
  if (!leaders.ok()) return std::move(done)(leaders.status());
  admin::v1::DescribeTopicRequest request;
  request.set_name(std::move(topic));
  auto all = std::make_shared<Collected<Response>>();
  AskLeaders<admin::v1::DescribeTopicRequest, Response>(
      *std::move(leaders), std::move(request),
      "DescribeTopic",
      [all](const registry::BrokerView&, const absl::StatusOr<Response>& answer) {
        all->Take(answer, [](const Response& one, Response& merged) { AddDescription(one, merged); });
      },
      [all, done = std::move(done)]() mutable { std::move(done)(all->Result()); }, timeout_);
}

void AddDescription(const admin::v1::DescribeGroupResponse& one, admin::v1::DescribeGroupResponse& merged) {
  *merged.mutable_group() = one.group();
  merged.mutable_queues()->MergeFrom(one.queues());
  auto& topics = *merged.mutable_topics_without_progress();
  topics.MergeFrom(one.topics_without_progress());
  std::sort(topics.begin(), topics.end());
  topics.erase(std::unique(topics.begin(), topics.end()), topics.end());
  auto& ids = *merged.mutable_client_ids();  // a client talks to several shards
  ids.MergeFrom(one.client_ids());
  std::sort(ids.begin(), ids.end());
  ids.erase(std::unique(ids.begin(), ids.end()), ids.end());
  merged.mutable_broadcast_clients()->MergeFrom(one.broadcast_clients());
}

void RemoteAdminView::DescribeGroup(std::string group, index::Done<admin::v1::DescribeGroupResponse> done) {
  using Response = admin::v1::DescribeGroupResponse;
  absl::StatusOr<std::vector<registry::BrokerView>> leaders = LeadersOf({});
  if (!leaders.ok()) return std::move(done)(leaders.status());
  admin::v1::DescribeGroupRequest request;
  request.set_name(std::move(group));
  auto all = std::make_shared<Collected<Response>>();
  AskLeaders<admin::v1::DescribeGroupRequest, Response>(
      *std::move(leaders), std::move(request),
      "DescribeGroup",
      [all](const registry::BrokerView&, const absl::StatusOr<Response>& answer) {
        all->Take(answer, [](const Response& one, Response& merged) { AddDescription(one, merged); });
      },
      [all, missing = MissingShards(table_, {}), done = std::move(done)]() mutable { std::move(done)(NameMissing(missing, all->Result())); }, timeout_);
}

void RemoteAdminView::ResetGroupOffset(admin::v1::ResetGroupOffsetRequest request, index::DoneStatus done) {
  using Response = admin::v1::ResetGroupOffsetResponse;
  absl::StatusOr<std::vector<registry::BrokerView>> leaders = LeadersOf(request.topic());
  if (!leaders.ok()) return std::move(done)(leaders.status());
  auto all = std::make_shared<Collected<std::vector<std::string>>>();  // the shards that have done it
  AskLeaders<admin::v1::ResetGroupOffsetRequest, Response>(
      *std::move(leaders), std::move(request),
      "ResetGroupOffset",
      [all](const registry::BrokerView& leader, const absl::StatusOr<Response>& answer) {
        all->Take(answer, [&leader](const Response&, std::vector<std::string>& shards) { shards.push_back(leader.shard); });
      },
      [all, done = std::move(done)]() mutable {
        if (all->error.ok() || all->merged.empty()) return std::move(done)(all->Result().status());
        const std::string part = absl::StrCat("the group was reset only on '", absl::StrJoin(all->merged, "', '"), "'; repeat the reset for the rest");
        std::move(done)(Annotate(all->error, part));
      },
      timeout_);
}

// All shards at once, each with its own deliveries.
void RemoteAdminView::SettleDeliveries(admin::v1::SettleDeliveriesRequest request, index::Done<admin::v1::SettleDeliveriesResponse> done) {
  using Request = admin::v1::SettleDeliveriesRequest;
  using Response = admin::v1::SettleDeliveriesResponse;
  std::map<std::string, Request> parts;  // by shard
  for (admin::v1::Delivery& delivery : std::exchange(*request.mutable_deliveries(), {}))
    *parts.try_emplace(delivery.shard(), request).first->second.add_deliveries() = std::move(delivery);
  auto all = std::make_shared<Settling>(static_cast<int>(parts.size()) + 1, std::move(done));
  for (const auto& [shard, part] : parts) {
    const std::optional<registry::BrokerView> leader = table_.LeaderOf(shard);
    if (!leader) {
      all->Take(absl::UnavailableError(absl::StrCat("shard '", shard, "' is not there now")));
      continue;
    }
    AskLeaders<Request, Response>(
        {*leader}, part, "SettleDeliveries", [all](const registry::BrokerView&, const absl::StatusOr<Response>& answer) { all->Take(answer); }, [] {},
        timeout_);
  }
  all->Take(Response());
}

void RemoteAdminView::DisconnectClient(std::string client_id, index::DoneStatus done) {
  using Response = admin::v1::DisconnectClientResponse;
  absl::StatusOr<std::vector<registry::BrokerView>> leaders = LeadersOf({});
  if (!leaders.ok()) return std::move(done)(leaders.status());
  admin::v1::DisconnectClientRequest request;
  request.set_client_id(std::move(client_id));
  auto all = std::make_shared<Collected<Response>>();
  AskLeaders<admin::v1::DisconnectClientRequest, Response>(
      *std::move(leaders), request, "DisconnectClient",
      [all](const registry::BrokerView&, const absl::StatusOr<Response>& answer) { all->Take(answer, [](const Response&, Response&) {}); },
      [all, done = std::move(done)]() mutable { std::move(done)(all->Result().status()); }, timeout_);
}

template <class Request, class Response>
void RemoteAdminView::AskForPage(Request request, const char* method, absl::Duration timeout, index::Done<Response> done) {
  absl::StatusOr<std::vector<registry::BrokerView>> leaders = LeadersOf(request.topic());
  if (!leaders.ok()) return std::move(done)(leaders.status());
  auto all = std::make_shared<Collected<std::vector<Response>>>();
  AskLeaders<Request, Response>(
      *std::move(leaders), request, method,
      [all](const registry::BrokerView&, const absl::StatusOr<Response>& answer) {
        all->Take(answer, [](const Response& one, std::vector<Response>& answers) { answers.push_back(one); });
      },
      [all, request, done = std::move(done)]() mutable {
        absl::StatusOr<std::vector<Response>> answers = all->Result();
        if (!answers.ok()) return std::move(done)(answers.status());
        std::move(done)(Merge(request, *std::move(answers)));
      },
      timeout);
}

void RemoteAdminView::FindMessages(admin::v1::FindMessagesRequest request, index::Done<admin::v1::FindMessagesResponse> done) {
  using Response = admin::v1::FindMessagesResponse;
  auto answer = [missing = MissingShards(table_, request.topic()), done = std::move(done)](absl::StatusOr<Response> found) mutable {
    if (!missing.empty() && found.ok() && found->messages().empty()) return std::move(done)(NotAllSearched(missing));
    std::move(done)(NameMissing(missing, std::move(found)));
  };
  AskForPage<admin::v1::FindMessagesRequest, Response>(std::move(request), "FindMessages", kLookupTimeout, std::move(answer));
}

void RemoteAdminView::TraceMessage(admin::v1::TraceMessageRequest request, index::Done<admin::v1::TraceMessageResponse> done) {
  using Response = admin::v1::TraceMessageResponse;
  absl::StatusOr<std::vector<registry::BrokerView>> leaders = LeadersOf(request.topic());
  if (!leaders.ok()) return std::move(done)(leaders.status());
  auto all = std::make_shared<Collected<Response>>();
  AskLeaders<admin::v1::TraceMessageRequest, Response>(
      *std::move(leaders), request,
      "TraceMessage",
      [all](const registry::BrokerView&, const absl::StatusOr<Response>& answer) {
        all->Take(answer, [](const Response& one, Response& merged) { merged.mutable_traces()->MergeFrom(one.traces()); });
      },
      [all, missing = MissingShards(table_, request.topic()), done = std::move(done)]() mutable {
        if (!missing.empty() && all->merged.traces().empty()) return std::move(done)(NotAllSearched(missing));
        std::move(done)(NameMissing(missing, all->Result()));
      },
      kLookupTimeout);
}

void RemoteAdminView::ListTransactions(admin::v1::ListTransactionsRequest request, index::Done<admin::v1::ListTransactionsResponse> done) {
  AskForPage(std::move(request), "ListTransactions", timeout_, std::move(done));
}

// Only the shard that holds it knows the transaction; all others say NotFound, or nothing: that one's word counts.
void RemoteAdminView::ResolveTransaction(admin::v1::ResolveTransactionRequest request, index::DoneStatus done) {
  using Response = admin::v1::ResolveTransactionResponse;
  absl::StatusOr<std::vector<registry::BrokerView>> leaders = LeadersOf({});
  if (!leaders.ok()) return std::move(done)(leaders.status());
  auto all = std::make_shared<Collected<Response>>();
  all->not_found = absl::NotFoundError(absl::StrCat("transaction '", request.id(), "' belongs to no shard that serves now; check the id, and `cluster status`"));
  AskLeaders<admin::v1::ResolveTransactionRequest, Response>(
      *std::move(leaders), request,
      "ResolveTransaction",
      [all](const registry::BrokerView&, const absl::StatusOr<Response>& answer) {
        // Its own shard may say NotFound too, so only the text of Transactions::Resolve tells the others from it.
        if (absl::StrContains(answer.status().message(), "is not of shard")) return;
        all->Take(answer, [](const Response&, Response&) {});
      },
      [all, done = std::move(done)]() mutable { std::move(done)(all->any ? absl::OkStatus() : all->Result().status()); }, timeout_);
}

void RemoteAdminView::ClusterStatus(index::Done<admin::v1::GetClusterStatusResponse> done) {
  admin::v1::GetClusterStatusResponse status;
  for (admin::v1::ServiceStatus& service : own_services_()) *status.add_services() = std::move(service);
  std::move(done)(std::move(status));
}

// Rows of shards without a leader come from what their replicas announced; so do the addresses.
void RemoteAdminView::ListReplicas(admin::v1::ListReplicasRequest request, index::Done<admin::v1::ListReplicasResponse> done) {
  using Response = admin::v1::ListReplicasResponse;
  const std::vector<registry::BrokerView> brokers = request.shard().empty() ? table_.Brokers() : table_.ReplicasOf(request.shard());
  if (brokers.empty() && !request.shard().empty()) return std::move(done)(absl::NotFoundError(absl::StrCat("no replica of shard '", request.shard(), "' has announced itself here")));
  auto shards = std::make_shared<std::map<std::string, admin::v1::ShardReplicas>>();
  std::vector<std::string> names;
  for (const registry::BrokerView& broker : brokers) {
    admin::v1::ShardReplicas& shard = (*shards)[broker.shard];
    if (shard.shard().empty()) names.push_back(broker.shard);
    shard.set_shard(broker.shard);
    shard.set_term(std::max(shard.term(), broker.term));
    shard.set_problem("no leader has announced itself");
    admin::v1::Replica& replica = *shard.add_replicas();
    replica.set_id(broker.replica);
    replica.set_endpoint(ToString(broker.endpoint));
  }
  auto finish = [shards, done = std::move(done)]() mutable {
    Response response;
    for (auto& [name, shard] : *shards) *response.add_shards() = std::move(shard);
    std::move(done)(std::move(response));
  };
  std::vector<registry::BrokerView> leaders = names.empty() ? std::vector<registry::BrokerView>() : table_.Leaders(names);
  if (leaders.empty()) return std::move(finish)();
  AskLeaders<admin::v1::ListReplicasRequest, Response>(
      std::move(leaders), {}, "ListReplicas",
      [shards](const registry::BrokerView& broker, const absl::StatusOr<Response>& answer) {
        admin::v1::ShardReplicas& known = (*shards)[broker.shard];
        if (!answer.ok()) return known.set_problem(std::string(answer.status().message()));
        for (admin::v1::ShardReplicas shard : answer->shards()) {
          for (admin::v1::Replica& replica : *shard.mutable_replicas()) {
            const auto announced = std::find_if(known.replicas().begin(), known.replicas().end(), [&](const auto& other) { return other.id() == replica.id(); });
            if (announced != known.replicas().end()) replica.set_endpoint(announced->endpoint());
          }
          // One that has announced itself and takes no part: it waits to be added, or was removed.
          for (const admin::v1::Replica& replica : known.replicas()) {
            const bool member = std::any_of(shard.replicas().begin(), shard.replicas().end(), [&](const auto& other) { return other.id() == replica.id(); });
            if (!member) *shard.add_replicas() = replica;
          }
          known = std::move(shard);
        }
      },
      std::move(finish), timeout_);
}

template <class Response, class Request>
void RemoteAdminView::AskLeaderOf(const std::string& shard, const Request& request, const char* method, index::DoneStatus done) {
  std::optional<registry::BrokerView> leader = table_.LeaderOf(shard);
  if (!leader.has_value()) {
    return std::move(done)(table_.ReplicasOf(shard).empty() ? absl::NotFoundError(absl::StrCat("no replica of shard '", shard, "' has announced itself here"))
                                                            : absl::UnavailableError(absl::StrCat("shard '", shard, "' has no leader now")));
  }
  auto result = std::make_shared<absl::Status>();
  AskLeaders<Request, Response>(
      {*std::move(leader)}, request, method, [result](const registry::BrokerView&, const absl::StatusOr<Response>& answer) { *result = answer.status(); },
      [result, done = std::move(done)]() mutable { std::move(done)(*result); }, kMembersTimeout);
}

void RemoteAdminView::ChangeReplicas(admin::v1::ChangeReplicasRequest request, index::DoneStatus done) {
  AskLeaderOf<admin::v1::ChangeReplicasResponse>(request.shard(), request, "ChangeReplicas", std::move(done));
}

void RemoteAdminView::TransferLeader(admin::v1::TransferLeaderRequest request, index::DoneStatus done) {
  AskLeaderOf<admin::v1::TransferLeaderResponse>(request.shard(), request, "TransferLeader", std::move(done));
}

}  // namespace fulmar::admin
