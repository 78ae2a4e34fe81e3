#include "services/admin/admin_remote_client.h"

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/admin/leader_views.h"
#include "services/common/base/status.h"
#include "services/admin/transaction_convert.h"
#include "services/admin/lookup_convert.h"

namespace fulmar::admin {
namespace {

// Look-ups may read much. Whoever asks waits as long as he likes; this only ends what hangs.
constexpr absl::Duration kLookupTimeout = absl::Seconds(60);
// The others have to agree on a change of replicas, and a leader makes progress durable before it goes.
constexpr absl::Duration kMembersTimeout = absl::Seconds(30);

// The first error that is not NotFound; NotFound only when all say so.
template <class Response>
absl::Status ErrorOf(const ShardAnswers<Response>& answers) {
  absl::Status not_found;
  bool any = false;
  for (const ShardAnswer<Response>& answer : answers) {
    if (answer.response.ok()) any = true;
    else if (absl::IsNotFound(answer.response.status())) not_found = answer.NamedStatus();
    else return answer.NamedStatus();
  }
  return any ? absl::OkStatus() : not_found;
}

template <class Merged, class Response, class Add>
absl::StatusOr<Merged> AddUp(const ShardAnswers<Response>& answers, Add add) {
  FULMAR_RETURN_IF_ERROR(ErrorOf(answers));
  Merged merged;
  for (const ShardAnswer<Response>& answer : answers) {
    if (answer.response.ok()) add(*answer.response, merged);
  }
  return merged;
}

// One page of those of all shards.
template <class Request, class Response>
absl::StatusOr<Response> MergePages(const Request& request, const ShardAnswers<Response>& answers) {
  const auto add = [](const Response& one, std::vector<Response>& all) { all.push_back(one); };
  FULMAR_ASSIGN_OR_RETURN(std::vector<Response> pages, AddUp<std::vector<Response>>(answers, add));
  return Merge(request, std::move(pages));
}

// With a topic there are none: ServingShardsOf() has demanded all of its shards.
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

// Sums what shards say of their parts of a remedy. One that fails keeps no other from doing its part.
absl::StatusOr<v1::SettleDeliveriesResponse> SumOfSettled(const ShardAnswers<v1::SettleDeliveriesResponse>& answers) {
  v1::SettleDeliveriesResponse sum;
  absl::Status error;
  for (const auto& answer : answers) {
    error.Update(answer.NamedStatus());
    if (answer.response.ok()) sum.set_settled(sum.settled() + answer.response->settled());
  }
  if (error.ok()) return sum;
  if (sum.settled() == 0) return error;
  return absl::Status(error.code(), absl::StrCat("this was done to ", sum.settled(), " of the messages, and is not confirmed for the rest: ", error.message()));
}

// `known` has what the replicas have announced.
void TakeLeadersView(const v1::ListReplicasResponse& answer, v1::ShardReplicas& known) {
  for (admin::v1::ShardReplicas shard : answer.shards()) {
    // One that has just stepped down takes all others for silent, and may name a leader to which calls cannot be passed yet.
    if (!IsLeadersView(shard)) continue;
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
}

// For a search that has found nothing.
absl::Status NotAllSearched(const std::set<std::string>& missing) {
  return absl::UnavailableError(absl::StrCat("shard '", *missing.begin(), "' is not there now, so it was not searched; the other shards do not have the message"));
}

}  // namespace

RemoteAdminView::RemoteAdminView(common::RpcClients& clients, registry::RouteTable& table, ShardLeaders::MakeChannel make_channel,
                                 std::function<std::vector<admin::v1::ServiceStatus>()> own_services, absl::Duration timeout)
    : table_(table), own_services_(std::move(own_services)), timeout_(timeout), leaders_(clients, table, std::move(make_channel), "fulmar.admin.v1.AdminService") {}

RemoteAdminView::~RemoteAdminView() = default;

absl::StatusOr<std::set<std::string>> RemoteAdminView::ServingShardsOf(const std::string& topic) const {
  const bool is_known = table_.FindTopic(topic).has_value();
  std::set<std::string> serving;
  for (const std::string& shard : leaders_.ShardsOf(topic)) {
    if (table_.LeaderOf(shard)) serving.insert(shard);
    else if (is_known) return absl::UnavailableError(absl::StrCat("shard '", shard, "' of topic '", topic, "' is not there now"));
  }
  if (serving.empty() && !leaders_.ShardsOf(topic).empty()) return absl::UnavailableError("no shard has a leader now");
  if (serving.empty()) return absl::UnavailableError("no broker has announced itself to this registry yet");
  return serving;
}

template <class Response, class Request, class Merge, class Done>
void RemoteAdminView::AskShardsOf(const std::string& topic, const char* method, const Request& request, absl::Duration timeout, Merge merge, Done done,
                                  const std::stop_token& caller_gone) {
  const absl::StatusOr<std::set<std::string>> shards = ServingShardsOf(topic);
  if (!shards.ok()) return std::move(done)(shards.status());
  leaders_.AskAll<Response>(*shards, method, request, timeout,
                            [merge = std::move(merge), done = std::move(done)](ShardAnswers<Response> answers) mutable { std::move(done)(merge(answers)); },
                            caller_gone);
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
  if (merged.behind_in_order().empty()) merged.set_behind_in_order(one.behind_in_order());
  merged.set_backlog_in_order(merged.backlog_in_order() + one.backlog_in_order());
  merged.set_held(merged.held() + one.held());
  SumDropped(one, merged);
}

void RemoteAdminView::DescribeTopic(std::string topic, index::Done<admin::v1::DescribeTopicResponse> done) {
  using Response = admin::v1::DescribeTopicResponse;
  admin::v1::DescribeTopicRequest request;
  request.set_name(topic);
  const auto merge = [](const ShardAnswers<Response>& answers) {
    return AddUp<Response>(answers, [](const Response& one, Response& merged) { AddDescription(one, merged); });
  };
  AskShardsOf<Response>(topic, "DescribeTopic", request, timeout_, merge, std::move(done));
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
  merged.mutable_guest_ids()->MergeFrom(one.guest_ids());
  merged.mutable_readers()->MergeFrom(one.readers());
}

void RemoteAdminView::DescribeGroup(std::string group, index::Done<admin::v1::DescribeGroupResponse> done) {
  using Response = admin::v1::DescribeGroupResponse;
  admin::v1::DescribeGroupRequest request;
  request.set_name(std::move(group));
  auto merge = [missing = MissingShards(table_, {})](const ShardAnswers<Response>& answers) {
    return NameMissing(missing, AddUp<Response>(answers, [](const Response& one, Response& merged) { AddDescription(one, merged); }));
  };
  AskShardsOf<Response>({}, "DescribeGroup", request, timeout_, std::move(merge), std::move(done));
}

void RemoteAdminView::ResetGroupOffset(admin::v1::ResetGroupOffsetRequest request, index::Done<admin::v1::ResetGroupOffsetResponse> done) {
  using Response = admin::v1::ResetGroupOffsetResponse;
  const auto merge = [](const ShardAnswers<Response>& answers) -> absl::StatusOr<Response> {
    std::vector<std::string> reset;
    Response sum;
    for (const ShardAnswer<Response>& answer : answers) {
      if (!answer.response.ok()) continue;
      reset.push_back(answer.shard);
      sum.set_skipped(sum.skipped() + answer.response->skipped());
    }
    const absl::Status error = ErrorOf(answers);
    if (error.ok()) return sum;
    if (reset.empty()) return error;
    const std::string skipped = sum.skipped() == 0 ? "" : absl::StrCat(", which skipped ", sum.skipped(), " messages");
    return Annotate(error, absl::StrCat("the group was reset only on '", absl::StrJoin(reset, "', '"), "'", skipped, "; repeat the reset for the rest"));
  };
  AskShardsOf<Response>(request.topic(), "ResetGroupOffset", request, timeout_, merge, std::move(done));
}

void RemoteAdminView::SettleDeliveries(admin::v1::SettleDeliveriesRequest request, index::Done<admin::v1::SettleDeliveriesResponse> done) {
  using Response = admin::v1::SettleDeliveriesResponse;
  std::set<std::string> shards;
  std::map<std::string, admin::v1::SettleDeliveriesRequest> parts;  // by shard
  for (admin::v1::Delivery& delivery : std::exchange(*request.mutable_deliveries(), {})) {
    const std::string& shard = *shards.insert(delivery.shard()).first;
    *parts.try_emplace(shard, request).first->second.add_deliveries() = std::move(delivery);
  }
  leaders_.AskEach<Response>(shards, "SettleDeliveries", [&parts](const std::string& shard) { return std::move(parts[shard]); }, timeout_,
                             [done = std::move(done)](ShardAnswers<Response> answers) mutable { std::move(done)(SumOfSettled(answers)); });
}

void RemoteAdminView::DisconnectClient(std::string client_id, index::DoneStatus done) {
  using Response = admin::v1::DisconnectClientResponse;
  admin::v1::DisconnectClientRequest request;
  request.set_client_id(std::move(client_id));
  AskShardsOf<Response>({}, "DisconnectClient", request, timeout_, &ErrorOf<Response>, std::move(done));
}

void RemoteAdminView::ResumeRetention(index::DoneStatus done) {
  using Response = admin::v1::ResumeRetentionResponse;
  const auto merge = [missing = MissingShards(table_, {})](const ShardAnswers<Response>& answers) {
    if (missing.empty()) return ErrorOf(answers);
    return absl::UnavailableError(absl::StrCat("shard '", *missing.begin(), "' is not there now: repeat the command when it serves"));
  };
  AskShardsOf<Response>({}, "ResumeRetention", admin::v1::ResumeRetentionRequest(), timeout_, merge, std::move(done));
}

void RemoteAdminView::FindMessages(admin::v1::FindMessagesRequest request, std::stop_token caller_gone, index::Done<admin::v1::FindMessagesResponse> done) {
  using Response = admin::v1::FindMessagesResponse;
  auto merge = [request, missing = MissingShards(table_, request.topic())](const ShardAnswers<Response>& answers) -> absl::StatusOr<Response> {
    absl::StatusOr<Response> found = MergePages(request, answers);
    if (!missing.empty() && found.ok() && found->messages().empty()) return NotAllSearched(missing);
    return NameMissing(missing, std::move(found));
  };
  AskShardsOf<Response>(request.topic(), "FindMessages", request, kLookupTimeout, std::move(merge), std::move(done), caller_gone);
}

void RemoteAdminView::TraceMessage(admin::v1::TraceMessageRequest request, index::Done<admin::v1::TraceMessageResponse> done) {
  using Response = admin::v1::TraceMessageResponse;
  auto merge = [missing = MissingShards(table_, request.topic())](const ShardAnswers<Response>& answers) -> absl::StatusOr<Response> {
    absl::StatusOr<Response> all = AddUp<Response>(answers, [](const Response& one, Response& merged) { merged.mutable_traces()->MergeFrom(one.traces()); });
    const bool has_none = all.ok() ? all->traces().empty() : absl::IsNotFound(all.status());
    if (!missing.empty() && has_none) return NotAllSearched(missing);
    return NameMissing(missing, std::move(all));
  };
  AskShardsOf<Response>(request.topic(), "TraceMessage", request, kLookupTimeout, std::move(merge), std::move(done));
}

void RemoteAdminView::ListTransactions(admin::v1::ListTransactionsRequest request, index::Done<admin::v1::ListTransactionsResponse> done) {
  using Response = admin::v1::ListTransactionsResponse;
  auto merge = [request](const ShardAnswers<Response>& answers) { return MergePages(request, answers); };
  AskShardsOf<Response>(request.topic(), "ListTransactions", request, timeout_, std::move(merge), std::move(done));
}

// Only the shard that holds it knows the transaction; all others say NotFound, or nothing: that one's word counts.
void RemoteAdminView::ResolveTransaction(admin::v1::ResolveTransactionRequest request, index::DoneStatus done) {
  using Response = admin::v1::ResolveTransactionResponse;
  auto merge = [id = request.id()](ShardAnswers<Response>& answers) {
    // Its own shard may say NotFound too.
    std::erase_if(answers, [](const auto& answer) { return ReasonOf(answer.response.status()) == Reason::kTransactionOfOtherShard; });
    if (answers.empty()) return absl::NotFoundError(absl::StrCat("transaction '", id, "' belongs to no shard that serves now; check the id, and `cluster status`"));
    return std::ranges::any_of(answers, [](const auto& answer) { return answer.response.ok(); }) ? absl::OkStatus() : ErrorOf(answers);
  };
  AskShardsOf<Response>({}, "ResolveTransaction", request, timeout_, std::move(merge), std::move(done));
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
  std::map<std::string, admin::v1::ShardReplicas> shards;
  std::set<std::string> names;
  for (const registry::BrokerView& broker : brokers) {
    names.insert(broker.shard);
    admin::v1::ShardReplicas& shard = shards[broker.shard];
    shard.set_shard(broker.shard);
    shard.set_term(std::max(shard.term(), broker.term));
    shard.set_problem("no leader has announced itself");
    admin::v1::Replica& replica = *shard.add_replicas();
    replica.set_id(broker.replica);
    replica.set_endpoint(ToString(broker.endpoint));
  }
  auto merge = [shards = std::move(shards), done = std::move(done)](ShardAnswers<Response> answers) mutable {
    Response response;
    for (const ShardAnswer<Response>& answer : answers) {
      admin::v1::ShardReplicas& known = *response.add_shards() = std::move(shards[answer.shard]);
      if (answer.response.ok()) TakeLeadersView(*answer.response, known);
      else if (!answer.endpoint.empty()) known.set_problem(std::string(answer.NamedStatus().message()));
    }
    std::move(done)(std::move(response));
  };
  leaders_.AskAll<Response>(names, "ListReplicas", admin::v1::ListReplicasRequest(), timeout_, std::move(merge));
}

template <class Response, class Request>
void RemoteAdminView::AskLeaderOf(const std::string& shard, const Request& request, const char* method, index::DoneStatus done) {
  if (!table_.LeaderOf(shard)) {
    return std::move(done)(table_.ReplicasOf(shard).empty() ? absl::NotFoundError(absl::StrCat("no replica of shard '", shard, "' has announced itself here"))
                                                            : absl::UnavailableError(absl::StrCat("shard '", shard, "' has no leader now")));
  }
  leaders_.AskOne<Response>(shard, method, request, kMembersTimeout,
                            [done = std::move(done)](const absl::StatusOr<Response>& answer) mutable { std::move(done)(answer.status()); });
}

void RemoteAdminView::ChangeReplicas(admin::v1::ChangeReplicasRequest request, index::DoneStatus done) {
  AskLeaderOf<admin::v1::ChangeReplicasResponse>(request.shard(), request, "ChangeReplicas", std::move(done));
}

void RemoteAdminView::TransferLeader(admin::v1::TransferLeaderRequest request, index::DoneStatus done) {
  AskLeaderOf<admin::v1::TransferLeaderResponse>(request.shard(), request, "TransferLeader", std::move(done));
}

}  // namespace fulmar::admin
