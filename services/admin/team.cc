#include "services/admin/team.h"

#include "services/common/base/status.h"
#include "services/index/notes/pop_marks.h"

namespace fulmar::admin {
namespace {

// These names are made of other names, so a team's pattern could match those of another team.
bool IsOfServer(std::string_view name) { return name.starts_with(index::kPopMarkPrefix); }

}  // namespace

std::optional<Team> Team::OfViewer(const security::Caller& caller) {
  return caller.rights() != nullptr && caller.rights()->view ? std::nullopt : OfChanger(caller);
}

std::optional<Team> Team::OfChanger(const security::Caller& caller) {
  return caller.rights() == nullptr || caller.rights()->admin ? std::nullopt : std::optional(Team(caller));
}

bool Team::HasGroup(std::string_view group) const {
  return !IsOfServer(group) && caller_.rights()->MayManageGroup(group);
}

bool Team::HasTopic(std::string_view topic) const {
  if (HasCopies(topic)) return HasGroup(index::GroupOfTopic(topic)) && !caller_.rights()->DeniesSub(topic);
  return !IsOfServer(topic) && caller_.rights()->MayManageTopic(topic);
}

absl::Status Team::CheckGroup(std::string_view group) const {
  return IsOfServer(group) ? caller_.CheckAdmin(group) : caller_.CheckManageGroup(group);
}

absl::Status Team::CheckTopic(std::string_view topic) const {
  if (HasCopies(topic)) {
    FULMAR_RETURN_IF_ERROR(CheckGroup(index::GroupOfTopic(topic)));
    return caller_.rights()->DeniesSub(topic) ? caller_.CheckSub(topic) : absl::OkStatus();
  }
  return IsOfServer(topic) ? caller_.CheckAdmin(topic) : caller_.CheckManageTopic(topic);
}

absl::Status Team::CheckSeesTopic(std::string_view topic) const {
  const bool reads_it = !HasCopies(topic) && !IsOfServer(topic) && caller_.rights()->MaySub(topic);
  return reads_it ? absl::OkStatus() : CheckTopic(topic);
}

absl::Status Team::CheckReadsTopic(std::string_view topic) const {
  return HasCopies(topic) && HasTopic(topic) ? absl::OkStatus() : caller_.CheckSub(topic);
}

}  // namespace fulmar::admin
