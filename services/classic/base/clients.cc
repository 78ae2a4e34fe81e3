#include "services/classic/base/clients.h"

#include <algorithm>
#include <vector>

namespace fulmar::classic {

std::optional<Contact> Clients::FindProducer(std::string_view client_id, std::string_view producer_group,
                                             uint64_t user) const {
  const absl::MutexLock lock(&mutex_);
  const auto [first, last] = contacts_.equal_range(client_id);
  for (auto each = first; each != last; ++each) {
    if (user != 0 && user != broker::UserHashOf(each->second.caller())) continue;
    const std::vector<std::string>& groups = each->second.heartbeat().producer_groups;
    if (producer_group.empty() || std::find(groups.begin(), groups.end(), producer_group) != groups.end())
      return each->second;
  }
  return std::nullopt;
}

std::optional<Contact> Clients::Find(const Session* session) const {
  const absl::MutexLock lock(&mutex_);
  const auto place = places_.find(session);
  return place == places_.end() ? std::nullopt : std::optional(place->second->second);
}

void Clients::ForEach(absl::FunctionRef<void(const Contact&)> use) const {
  std::vector<Contact> all;
  {
    const absl::MutexLock lock(&mutex_);
    all.reserve(contacts_.size());
    for (const auto& [id, contact] : contacts_) all.push_back(contact);
  }
  for (const Contact& contact : all) use(contact);
}

void Clients::NoteRequester(Session& session, std::string_view client_id) {
  if (client_id.empty() || session.has_ended()) return;
  const absl::MutexLock lock(&mutex_);
  if (places_.contains(&session)) return;
  places_[&session] = contacts_.emplace(client_id, Contact(session));
  session.CountKept(client_id.size(), 0);
}

// Connections with the same id keep their order, so the same one gets all questions.
void Clients::OnHeartbeat(Session& session) {
  const absl::MutexLock lock(&mutex_);
  const auto [place, is_new] = places_.try_emplace(&session);
  const auto next = is_new ? contacts_.end() : contacts_.erase(place->second);
  place->second = contacts_.emplace_hint(next, session.client_id(), Contact(session));
}

void Clients::OnUnregister(Session& session) {
  const absl::MutexLock lock(&mutex_);
  if (const auto place = places_.find(&session); place != places_.end()) place->second->second = Contact(session);
}

void Clients::OnEnd(Session& session) {
  const absl::MutexLock lock(&mutex_);
  if (const auto place = places_.extract(&session); !place.empty()) contacts_.erase(place.mapped());
}

}  // namespace fulmar::classic
