#include "services/fulmar/roles/replica_calls.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "services/admin/leader_views.h"

namespace fulmar {
namespace {

// Two replicas may take each other for the leader during an election.
constexpr int kMostHops = 3;
constexpr absl::Duration kLongestReplicaCall = absl::Minutes(1);

int HopsOf(const admin::AdminHandler::ReplicaCall& call) {
  int hops = 0;
  return absl::SimpleAtoi(call.reply->context().Header(admin::kHopsHeader), &hops) ? std::max(hops, 0) : 0;
}

bool IsListing(const admin::AdminHandler::ReplicaCall& call) { return call.method == "ListReplicas"; }

}  // namespace

ReplicaCalls::ReplicaCalls(Process& process, ClusterMembers& members, admin::AdminHandler& handler,
                           admin::AdminView& view, log::ReplicaControl* own)
    : process_(process), members_(members), view_(view), own_(own), own_log_(members.directory().card().log()) {
  handler.RouteReplicaCallsBy([this](Call call) { Route(std::move(call)); });
}

void ReplicaCalls::Route(Call call) {
  if (call.log.empty() || HopsOf(call) >= kMostHops) return call.answer_here();
  if (call.log == own_log_) return RouteInOwnLog(std::move(call));
  const members::Directory directory = members_.directory();
  if (call.log != members::kOffsetLog) return PassTo(Role::kRegistry, directory.AnsweringRegistry(), std::move(call));
  const std::string next = directory.AnsweringOffset();
  if (next.empty())
    return call.reply->Finish({grpc::StatusCode::UNAVAILABLE, "no replica of the offset service answers this server"});
  PassTo(Role::kOffset, next, std::move(call));
}

void ReplicaCalls::RouteInOwnLog(Call call) {
  // A backup asks each replica for its own view.
  if (IsListing(call) && call.reply->context().Header(admin::kHopsHeader).empty()) return call.answer_here();
  own_->Replicas([this, call = std::move(call)](const absl::StatusOr<log::ReplicaGroup>& group) mutable {
    const members::Addresses replicas = members_.directory().replicas();
    const auto leader = group.ok() && group->leader != group->own ? replicas.find(group->leader) : replicas.end();
    if (leader != replicas.end()) return PassTo(members_.service(), leader->second, std::move(call));
    IsListing(call) ? ListWithAddresses(std::move(call)) : call.answer_here();
  });
}

void ReplicaCalls::ListWithAddresses(Call call) {
  view_.ListReplicas({}, [this, call = std::move(call)](absl::StatusOr<admin::v1::ListReplicasResponse> list) {
    if (!list.ok()) return call.answer_here();
    const members::Addresses addresses = members_.directory().replicas();
    for (admin::v1::ShardReplicas& log : *list->mutable_shards()) {
      for (admin::v1::Replica& replica : *log.mutable_replicas()) {
        if (replica.endpoint().empty() && addresses.contains(replica.id()))
          replica.set_endpoint(addresses.at(replica.id()));
      }
    }
    call.response->CopyFrom(*list);
    call.reply->Finish(grpc::Status::OK);
  });
}

void ReplicaCalls::PassTo(Role service, const std::string& address, Call call) {
  if (address.empty()) return call.answer_here();
  process_.control().Post([this, service, address, call = std::move(call)] {
    auto answered = [address, call](const grpc::Status& status, const grpc::ClientContext&, grpc::ByteBuffer& bytes) {
      if (!status.ok())
        return call.reply->Finish({status.error_code(), absl::StrCat(address, ": ", status.error_message())});
      const bool is_whole = common::FromBytes(bytes, *call.response);
      call.reply->Finish(is_whole ? status : grpc::Status(grpc::StatusCode::INTERNAL, "the answer cannot be parsed"));
    };
    members_.AdminAt(service, address)
        .UnaryBytes(call.method, common::ToBytes(*call.request), {{admin::kHopsHeader, absl::StrCat(HopsOf(call) + 1)}},
                    std::min(call.reply->context().Remaining(), kLongestReplicaCall), std::move(answered));
  });
}

}  // namespace fulmar
