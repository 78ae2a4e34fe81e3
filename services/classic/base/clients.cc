#include "services/classic/base/clients.h"

#include <algorithm>

namespace fulmar::classic {

std::shared_ptr<Session> Clients::FindProducer(std::string_view client_id, std::string_view producer_group) const {
  const auto [first, last] = sessions_.equal_range(std::string(client_id));
  for (auto each = first; each != last; ++each) {
    const std::vector<std::string>& groups = each->second->heartbeat().producer_groups;
    if (producer_group.empty() || std::find(groups.begin(), groups.end(), producer_group) != groups.end())
      return each->second;
  }
  return nullptr;
}

void Clients::OnHeartbeat(Session& session) {
  const auto [first, last] = sessions_.equal_range(session.client_id());
  const bool is_known =
      std::any_of(first, last, [&session](const auto& each) { return each.second.get() == &session; });
  if (is_known) return;
  OnEnd(session);  // it may have had another id
  sessions_.emplace(session.client_id(), session.shared_from_this());
}

void Clients::OnEnd(Session& session) {
  absl::erase_if(sessions_, [&session](const auto& each) { return each.second.get() == &session; });
}

}  // namespace fulmar::classic
