#include "services/fulmar/roles/log_care.h"

#include <functional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"

namespace fulmar {

std::shared_ptr<ReplicaJoiner> JoinerOf(Process& process, const ReplicaLink& link, const ClusterMembers& members,
                                        log::ReplicaControl& own) {
  const common::ReplicaChannels& others = members.other_replicas();
  if (!link.replicas().FillEachOther() || others.empty()) return nullptr;
  auto joiner = std::make_shared<ReplicaJoiner>(
      link.log_name(), own,
      std::make_shared<common::ReplicasClient>(process.server().clients(), others, "fulmar.admin.v1.AdminService",
                                               process.control()),
      process.control());
  joiner->OnRemoved([&process, log_name = link.log_name(), id = link.replicas().own_id] {
    process.End(absl::FailedPreconditionError(absl::StrCat(
        "replica ", id, " of ", log_name,
        " was removed or replaced, and the others go on without it. Switch it off; or start it as a new "
        "replica, with an "
        "empty data folder and an id that none has had (see `fulmarctl shard add --help`). "
        "Keep this folder if another replica was restored or recovered: it may have messages that the others lack")));
  });
  joiner->OnRetired([&process](const std::string& why) { process.End(absl::FailedPreconditionError(why)); });
  joiner->JoinOnlyIf([&process, &members, log_name = link.log_name(), id = link.replicas().own_id] {
    const std::optional<std::string> owner = members.directory().OwnerOfId();
    if (!owner || owner->empty()) return owner.has_value();
    process.End(absl::FailedPreconditionError(
        absl::StrCat("replica ", id, " of ", log_name, " is running at ", *owner,
                     ", so this server cannot have that id. To join that cluster, give it an id that none has had. "
                     "To begin another cluster, take that one's addresses out of its list")));
    return false;
  });
  return joiner;
}

void CareForLog(Process& process, NodeCare& care, const std::shared_ptr<ReplicaJoiner>& joiner) {
  NodeCare::Remedies remedies{.restart = [&process] { process.Restart(); }};
  if (joiner != nullptr) {
    joiner->Start([&care] { care.RemoveSetAside(); });
    remedies.leave = [&joiner = *joiner](std::function<void()> left) { joiner.Leave(std::move(left)); };
  }
  care.RepairBy(std::move(remedies));
}

}  // namespace fulmar
