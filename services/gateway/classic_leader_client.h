#ifndef FULMAR_GATEWAY_CLASSIC_LEADER_CLIENT_H_
#define FULMAR_GATEWAY_CLASSIC_LEADER_CLIENT_H_

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "services/classic/base/calls.h"
#include "services/common/grpc/rpc_client.h"

namespace fulmar::gateway {

// Lets a replica pass single requests of classic clients to its leader, which checks their rights as it does behind a
// registry. The requests of one client arrive in their order. Borrows: `clients` and the loop. Threads: the loop's.
class ClassicLeaderClient {
 public:
  using MakeChannel = std::function<std::shared_ptr<grpc::Channel>(const std::string& endpoint)>;

  ClassicLeaderClient(common::RpcClients& clients, common::Executor& loop, MakeChannel make_channel)
      : clients_(clients), loop_(loop), make_channel_(std::move(make_channel)) {}

  // Makes one attempt. Without an answer in time, `reply` gets kServiceNotAvailable.
  void Pass(const std::string& endpoint, classic::Call call, classic::Reply reply);

 private:
  class Line;

  common::RpcClients& clients_;
  common::Executor& loop_;
  const MakeChannel make_channel_;
  std::map<std::string, std::unique_ptr<common::RpcClient>> replicas_;        // by endpoint
  std::map<std::pair<std::string, std::string>, std::weak_ptr<Line>> lines_;  // by endpoint and client's address
};

}  // namespace fulmar::gateway

#endif  // FULMAR_GATEWAY_CLASSIC_LEADER_CLIENT_H_
