#include "services/fulmar/roles/services.h"

#include <memory>
#include <string>
#include <utility>

#include "fulmar/version.h"
#include "services/admin/admin_shardless_handler.h"
#include "services/common/base/status.h"
#include "services/fulmar/nodes/nodes.h"
#include "services/fulmar/process/process.h"
#include "services/fulmar/roles/admin_services.h"
#include "services/fulmar/roles/cluster_members.h"
#include "services/fulmar/roles/log_care.h"
#include "services/fulmar/roles/offset_watch.h"
#include "services/fulmar/roles/replica_calls.h"
#include "services/fulmar/roles/restored_replica.h"
#include "services/offset/ledger_handler.h"
#include "services/offset/offset_handler.h"

namespace fulmar {
namespace {

using members::kOffsetLog;

// It also names the shards that should be there, because a registry forgets them when it restarts.
void TellStatus(offset::OffsetCore& core, admin::v1::ServiceStatus own,
                index::Done<admin::v1::GetClusterStatusResponse> done) {
  own.set_format_version(core.format_version());
  core.GetStatus([own = std::move(own), done = std::move(done)](const offset::OffsetStatus& status) mutable {
    admin::v1::GetClusterStatusResponse response;
    AddLosses(status, own);
    *response.add_services() = std::move(own);
    for (const std::string& shard : status.shards_in_use) {
      admin::v1::ServiceStatus& known = *response.add_known();
      known.set_role("broker");
      known.set_log(shard);
    }
    std::move(done)(std::move(response));
  });
}

}  // namespace

absl::Status WithOffsetService(Process& process, SharedParts& shared, RunService run) {
  FULMAR_ASSIGN_OR_RETURN(const std::unique_ptr<ReplicaLink> link,
                          process.LinkReplicas("offset", kOffsetLog, process.options().offset));
  ClusterMembers members(process, shared.cards, link.get());
  FULMAR_RETURN_IF_ERROR(CheckMayLeadAlone(process, *link, DataDirs(process.options().server.data).offset_log));
  FULMAR_ASSIGN_OR_RETURN(std::unique_ptr<OffsetNode> offset,
                          OffsetNode::Open(process.options(), process.machine(), link->replicas()));
  link->DeliverTo([&offset](log::ReplicaMessage message) { offset->core().Step(std::move(message)); },
                  [&offset] { return offset->core().format_version(); });
  offset::OffsetHandler service(offset->core());
  offset::LedgerHandler ledger_service(offset->core());
  admin::ShardlessAdminView view({kOffsetLog, offset->core(), process.advertised()}, [&](auto done) {
    TellStatus(offset->core(), ReplicaRow(process, *link), std::move(done));
  });
  AdminServices admin(process, Role::kOffset, offset->core(), view, [&members] { return members.Known(); });
  ReplicaCalls replica_calls(process, members, admin.handler(), view, &offset->core());
  process.server().AddService(service);
  process.server().AddService(ledger_service);
  auto watch = std::make_shared<OffsetWatch>(
      process.control(), *offset, process.machine().metrics,
      [&process](const absl::Status& health) { process.SetHealth(Role::kOffset, health); });
  shared.symptoms->Add(members, offset->core());
  const std::shared_ptr<ReplicaJoiner> joiner = JoinerOf(process, *link, members, offset->core());
  const auto start = [&] {
    offset->Start();
    members.NameClusterBy([&offset](uint64_t cluster) { offset->core().NameCluster(cluster); });
    members.Start(&offset->core());
    CareForLog(process, offset->care(), joiner);
    watch->Start();
  };
  const auto stop = [&] {
    if (joiner != nullptr) joiner->Stop();
    members.Stop();
    watch->Stop();
    service.Stop();
    offset->Stop();
    link->Stop();
  };
  return run({start, stop});
}

}  // namespace fulmar
