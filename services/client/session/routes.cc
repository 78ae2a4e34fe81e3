#include "services/client/session/routes.h"

namespace fulmar::client::internal {
namespace {

constexpr Duration kRouteUnused = std::chrono::minutes(1);
constexpr Duration kBetweenSuspicions(100);

}  // namespace

std::shared_ptr<const Route> Routes::Find(const std::string& topic) {
  const auto found = entries_.find(topic);
  if (found == entries_.end()) return nullptr;
  found->second.used = Now();
  return found->second.route;
}

void Routes::Refresh(const std::string& topic, DoneStatus done) {
  Entry& entry = entries_[topic];
  if (done) entry.waiting.push_back(std::move(done));
  if (std::exchange(entry.is_asking, true)) return;
  entry.asked = Now();
  Ask(topic, endpoints_.size());
}

void Routes::RefreshAll() {
  std::erase_if(entries_, [](const auto& one) {
    return !one.second.is_asking && (one.second.route == nullptr || Now() - one.second.used > kRouteUnused);
  });
  for (const auto& [topic, entry] : entries_) Refresh(topic);
}

void Routes::Ask(const std::string& topic, size_t tries) {
  const Place at{.topic = topic, .address = endpoint()};
  control_.FindRoute(at, [this, at, tries](const Result<Route>& route) {
    if (!IsTransient(route.status())) return Learn(at.topic, route);
    logger_.Report("cannot get a route", route.status());
    Leave(at.address);
    tries > 1 ? Ask(at.topic, tries - 1) : Learn(at.topic, route);
  });
}

void Routes::Learn(const std::string& topic, const Result<Route>& route) {
  Entry& entry = entries_[topic];
  entry.is_asking = false;
  if (route.ok() && (entry.route == nullptr || *entry.route != *route)) {
    entry.route = std::make_shared<const Route>(*route);
    std::string text = "the route of topic '" + topic + "' is";
    for (const Shard& shard : *route) text += " " + shard.name + "=" + shard.address;
    logger_.Write(LogLevel::kInfo, text);
    on_change_();
  }
  for (const DoneStatus& done : std::exchange(entry.waiting, {})) done(route.status());
}

void Routes::Leave(const std::string& address) {
  if (address == endpoint()) current_ = (current_ + 1) % endpoints_.size();
}

Place Routes::Resolve(Place place) {
  place.address = endpoint();
  if (const auto route = Find(place.topic)) {
    for (const Shard& shard : *route)
      if (shard.name == place.shard) place.address = shard.steady_address();
  }
  return place;
}

void Routes::Suspect(const Place& place, const Status& why) {
  if (!IsTransient(why) || why.code() == Code::kThrottled) return;
  if (IsUnanswered(why)) Leave(place.address);
  const auto found = entries_.find(place.topic);
  if (found != entries_.end() && Now() - found->second.asked > kBetweenSuspicions) Refresh(place.topic);
}

}  // namespace fulmar::client::internal
