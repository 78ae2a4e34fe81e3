#ifndef FULMAR_ADMIN_SHARD_LEADERS_H_
#define FULMAR_ADMIN_SHARD_LEADERS_H_

#include <cstddef>
#include <functional>
#include <list>
#include <memory>
#include <optional>
#include <set>
#include <stop_token>
#include <string>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "absl/synchronization/mutex.h"
#include "services/common/grpc/grpc_status.h"
#include "services/common/grpc/rpc_client.h"
#include "services/index/ports.h"
#include "services/registry/route_table.h"

namespace fulmar::admin {

template <class Response>
struct ShardAnswer {
  std::string shard;
  std::string endpoint;  // of its leader; empty: it has none
  absl::StatusOr<Response> response;

  // The status, with an error that says who gave it.
  absl::Status NamedStatus() const {
    if (response.ok()) return absl::OkStatus();
    if (endpoint.empty()) return absl::UnavailableError(absl::StrCat("shard '", shard, "' is not there now"));
    const absl::Status named(response.status().code(),
                             absl::StrCat("shard '", shard, "' at ", endpoint, ": ", response.status().message()));
    const ErrorFields own = FieldsOf(response.status());
    return own.reason == Reason::kNone ? WithReason(named, Reason::kFromShard) : WithFields(named, own);
  }
};
// Ordered by the shards' names.
template <class Response>
using ShardAnswers = std::vector<ShardAnswer<Response>>;

// How a registry asks shards: it calls one service at their leaders, all at once, and returns what each has said. The
// caller decides whether some answers are enough.
// Borrows: the clients and the table. Threads: any, except the destructor, which waits for the callbacks. These run on
// the clients' thread, or inside the call.
class ShardLeaders {
 public:
  using MakeChannel = std::function<std::shared_ptr<grpc::Channel>(const std::string& endpoint)>;
  ShardLeaders(common::RpcClients& clients, const registry::RouteTable& table, MakeChannel make_channel,
               std::string service)
      : clients_(clients), table_(table), make_channel_(std::move(make_channel)), service_(std::move(service)) {}

  // The shards that hold the topic, or all if it is not known. Some may have no leader.
  std::set<std::string> ShardsOf(const std::string& topic) const {
    if (const std::optional<index::TopicDefinition> known = table_.FindTopic(topic)) {
      const std::vector<std::string> holders = index::HoldersOf(*known);
      return {holders.begin(), holders.end()};
    }
    std::set<std::string> shards;
    for (const registry::BrokerView& broker : table_.Expected()) shards.insert(broker.shard);
    return shards;
  }

  // `request_for(shard)` gives each shard's request. `done` runs once, when the last has answered or timed out.
  // `caller_gone` cancels the calls.
  template <class Response, class RequestFor>
  void AskEach(const std::set<std::string>& shards, const char* method, RequestFor request_for, absl::Duration timeout,
               absl::AnyInvocable<void(ShardAnswers<Response>) &&> done, const std::stop_token& caller_gone = {}) {
    // The last owner ends the round. Each call writes only its own answer.
    struct Round {
      ShardAnswers<Response> answers;
      absl::AnyInvocable<void(ShardAnswers<Response>) &&> done;
      std::list<std::stop_callback<std::function<void()>>> cancellations;
      ~Round() { std::move(done)(std::move(answers)); }
    };
    const auto round = std::make_shared<Round>();
    round->answers.resize(shards.size());
    round->done = std::move(done);
    size_t next = 0;
    for (const std::string& shard : shards) {
      ShardAnswer<Response>& answer = round->answers[next++];
      answer.shard = shard;
      answer.response = absl::UnavailableError("this registry knows no leader of it");
      const std::optional<registry::BrokerView> leader = table_.LeaderOf(shard);
      if (!leader) continue;
      answer.endpoint = ToString(leader->endpoint);
      auto take = [round = round, &answer](const grpc::Status& status, const grpc::ClientContext& call,
                                           Response& response) mutable {
        if (status.ok())
          answer.response = std::move(response);
        else
          answer.response = common::FromGrpc(status, call);
        round.reset();
      };
      const auto call =
          ClientOf(answer.endpoint).template Unary<Response>(method, request_for(shard), timeout, std::move(take));
      if (caller_gone.stop_possible()) round->cancellations.emplace_back(caller_gone, [call] { call->TryCancel(); });
    }
  }

  template <class Response, class Request>
  void AskAll(const std::set<std::string>& shards, const char* method, const Request& request, absl::Duration timeout,
              absl::AnyInvocable<void(ShardAnswers<Response>) &&> done, const std::stop_token& caller_gone = {}) {
    AskEach<Response>(
        shards, method, [&request](const std::string&) -> const Request& { return request; }, timeout, std::move(done),
        caller_gone);
  }

  // Errors name the shard.
  template <class Response, class Request>
  void AskOne(const std::string& shard, const char* method, const Request& request, absl::Duration timeout,
              index::Done<Response> done) {
    AskAll<Response>({shard}, method, request, timeout,
                     [done = std::move(done)](ShardAnswers<Response> answers) mutable {
                       ShardAnswer<Response>& answer = answers.front();
                       if (!answer.response.ok()) return std::move(done)(answer.NamedStatus());
                       std::move(done)(std::move(answer.response));
                     });
  }

 private:
  common::RpcClient& ClientOf(const std::string& endpoint) {
    absl::MutexLock lock(&mutex_);
    std::unique_ptr<common::RpcClient>& client = by_endpoint_[endpoint];
    if (client == nullptr) client = std::make_unique<common::RpcClient>(clients_, make_channel_(endpoint), service_);
    return *client;
  }

  common::RpcClients& clients_;
  const registry::RouteTable& table_;
  const MakeChannel make_channel_;
  const std::string service_;
  absl::Mutex mutex_;
  absl::flat_hash_map<std::string, std::unique_ptr<common::RpcClient>> by_endpoint_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace fulmar::admin

#endif  // FULMAR_ADMIN_SHARD_LEADERS_H_
