#include "services/broker/members/group_members.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/broker/api/duplicate_id.h"
#include "services/common/base/errors.h"
#include "services/common/monitoring/log.h"

namespace fulmar::broker {
namespace {

constexpr std::string_view kBehindAll = "~";  // sorts behind the addresses with which the ids of classic clients begin

bool HasReceivers(const Subscription* subscription, int64_t now_ms) {
  if (subscription == nullptr) return false;
  return !subscription->waiting.empty() || subscription->activity.HasReceivedAfter(now_ms - times::kNextCallMs) ||
         std::any_of(subscription->queues().begin(), subscription->queues().end(),
                     [](const auto& queue) { return queue->progress.out() > 0; });
}

void WarnOfTwin(const GroupMember& member) {
  FULMAR_LOG_EVERY(absl::Seconds(10), kWarn, "duplicate_client_id",
                   {{"group", member.group},
                    {"client", member.client.client_id},
                    {"effect", "two processes read the same queues, so messages and their retries come twice"},
                    {"remedy", "give each process an instance name of its own"}});
}

}  // namespace

void GroupMembers::Start() {
  started_ = context_.env.clock.Now();
  earlier_groups_ = context_.state.groups_added();
}

bool GroupMembers::IsEarlier(std::string_view group) const {
  const Group* const known = context_.state.FindGroup(group);
  return known != nullptr && earlier_groups_.has_value() && known->number <= *earlier_groups_;
}

bool GroupMembers::Gathers(std::string_view group) const { return context_.NowMs() < GatheredMs() && IsEarlier(group); }

bool GroupMembers::MayHave(const Group& group) const { return Has(group.definition.name) || IsNewTo(group); }

bool GroupMembers::IsNewTo(const Group& group) const { return group.definition.created < started_ && IsNew(); }

const GroupMember* GroupMembers::Find(std::string_view group, std::string_view client_id) const {
  const auto found = groups_.find(group);
  if (found == groups_.end()) return nullptr;
  const auto entry = found->second.members.find(client_id);
  return entry == found->second.members.end() ? nullptr : &entry->second.member;
}

bool GroupMembers::NoteBroadcasterPull(const std::string& group, std::string_view client_id, index::QueueId queue,
                                       int64_t offset) {
  const GroupMember* const member = Find(group, client_id);
  if (member == nullptr || !member->is_broadcast) return false;
  groups_[group].members.find(client_id)->second.pulled_from[queue] = offset;
  broadcasting_.emplace(queue.topic_id, group);
  return true;
}

std::optional<int64_t> GroupMembers::PulledFrom(const GroupMember& member, index::QueueId queue) const {
  const Entry& entry = groups_.at(member.group).members.at(member.client.client_id);
  if (const auto found = entry.pulled_from.find(queue); found != entry.pulled_from.end()) return found->second;
  return entry.may_have_pulled_elsewhere ? std::optional<int64_t>(0) : std::nullopt;
}

void GroupMembers::ForEachBroadcaster(const Topic& topic, absl::FunctionRef<void(const GroupMember&)> visit) const {
  const uint32_t id = topic.definition.topic_id;
  for (auto it = broadcasting_.lower_bound({id, ""}); it != broadcasting_.end() && it->first == id; ++it) {
    ForEachOf(it->second, [&](const GroupMember& member) {
      common::CountVisits(1);
      if (member.is_broadcast && std::ranges::contains(member.topics, topic.definition.name, &GroupMember::Topic::name))
        visit(member);
    });
  }
}

bool GroupMembers::Subscribes(std::string_view group, std::string_view topic) const {
  return SubscribesSince(group, topic) != absl::InfiniteFuture();
}

absl::Time GroupMembers::SubscribesSince(std::string_view group, std::string_view topic) const {
  absl::Time since = absl::InfiniteFuture();
  const auto found = groups_.find(group);
  if (found == groups_.end()) return since;
  for (const auto& [client_id, entry] : found->second.members) {
    for (const GroupMember::Topic& subscribed : entry.member.topics) {
      if (subscribed.name == topic) since = std::min(since, entry.has_topics_since);
    }
  }
  return since;
}

absl::Time GroupMembers::MemberSince(std::string_view group, std::string_view client_id) const {
  const auto found = groups_.find(group);
  if (found == groups_.end()) return absl::InfinitePast();
  const auto entry = found->second.members.find(client_id);
  return entry == found->second.members.end() ? absl::InfinitePast() : entry->second.has_topics_since;
}

bool GroupMembers::AllTopicsHaveReceivers(const std::string& name, const OfGroup& group) const {
  for (const auto& [client_id, entry] : group.members) {
    for (const GroupMember::Topic& subscribed : entry.member.topics) {
      const Topic* const topic = context_.state.FindTopic(subscribed.name);
      if (topic == nullptr || topic->left || subscribed.name.starts_with(index::kRetryPrefix)) continue;
      if (!HasReceivers(consumers_.Find(name, topic->definition.topic_id), context_.NowMs())) return false;
    }
  }
  return true;
}

absl::btree_map<std::string, std::vector<std::string>> GroupMembers::FindOthers(std::string_view only) const {
  absl::btree_map<std::string, std::vector<std::string>> others;
  clients_.ForEachMember([&](uint64_t, const std::string& client_id, const std::string& group) {
    if ((only.empty() ? groups_.contains(group) : group == only) && Find(group, client_id) == nullptr)
      others[group].push_back(absl::StrCat(kBehindAll, client_id));
  });
  for (auto& [group, ids] : others) {
    if (!AllTopicsHaveReceivers(group, groups_.at(group))) ids.clear();
    std::sort(ids.begin(), ids.end());
  }
  return others;
}

void GroupMembers::Join(GroupMember member) {
  const std::string name = member.group;
  joined_.emplace(member.connection, name);
  OfGroup& group = groups_[name];
  const auto [entry, is_new] = group.members.try_emplace(member.client.client_id);
  if (is_new) memberships_.insert(entry->first);
  Entry& known = entry->second;
  // A client that has connected anew says nothing more on its old connection. But it may use two ways at once.
  if (member.connection < known.member.connection && member.is_passed_on == known.member.is_passed_on) {
    WarnOfTwin(member);
    known.twin = std::move(member);
    return;
  }
  const bool changed = is_new || known.member.topics != member.topics;
  known.member = std::move(member);
  if (!changed) return;
  known.has_topics_since = context_.env.clock.Now();
  if (is_new && known.member.is_broadcast && IsNew()) {  // One whose listener hangs pulls no more.
    known.may_have_pulled_elsewhere = true;
    for (const GroupMember::Topic& named : known.member.topics) {
      if (const Topic* const topic = context_.state.FindTopic(named.name))
        broadcasting_.emplace(topic->definition.topic_id, name);
    }
  }
  group.others = FindOthers(name)[name];
  Tell(name);
}

std::vector<GroupMember> GroupMembers::Leave(uint64_t connection, std::string_view group) {
  std::vector<GroupMember> left;
  auto joined = joined_.lower_bound({connection, std::string(group)});
  for (; joined != joined_.end() && joined->first == connection && (group.empty() || joined->second == group);
       joined = joined_.erase(joined)) {
    const auto it = groups_.find(joined->second);
    if (it == groups_.end()) continue;
    auto& members = it->second.members;
    const size_t before = left.size();
    for (auto entry = members.begin(); entry != members.end();) {
      Entry& known = entry->second;
      if (known.twin && known.member.connection == connection) std::swap(known.member, *known.twin);
      if (known.twin && known.twin->connection == connection) known.twin.reset();
      if (known.member.connection != connection) {
        ++entry;
        continue;
      }
      memberships_.erase(memberships_.find(entry->first));
      left.push_back(std::move(entry->second.member));
      entry = members.erase(entry);
    }
    if (left.size() > before) Tell(it->first);
    if (members.empty()) groups_.erase(it);
  }
  return left;
}

std::vector<GroupMember> GroupMembers::Sweep() {
  absl::erase_if(broadcasting_, [this](const auto& reader) { return !Has(reader.second); });
  std::vector<GroupMember> silent;
  if (groups_.empty()) return silent;
  const int64_t now_ms = context_.NowMs();
  absl::btree_map<std::string, std::vector<std::string>> others = FindOthers();
  const bool gathered = earlier_groups_.has_value() && now_ms >= GatheredMs();
  for (auto it = groups_.begin(); it != groups_.end();) {
    auto& [name, group] = *it;
    const size_t gone = absl::erase_if(group.members, [&](const auto& entry) {
      if (clients_.Find(entry.second.member.client) != 0) return false;
      memberships_.erase(memberships_.find(entry.first));
      silent.push_back(entry.second.member);
      return true;
    });
    std::vector<std::string> its_others = std::move(others[name]);
    const bool changed = gone > 0 || its_others != group.others;
    group.others = std::move(its_others);
    if (changed || (gathered && IsEarlier(name))) Tell(name);
    it = group.members.empty() ? groups_.erase(it) : std::next(it);
  }
  if (gathered) earlier_groups_.reset();
  return silent;
}

void GroupMembers::Tell(std::string_view group) {
  const auto found = groups_.find(group);
  if (found == groups_.end() || Gathers(group)) return;
  for (const auto& [client_id, entry] : found->second.members) {
    tell_(entry.member.connection, found->first);
    if (entry.twin) tell_(entry.twin->connection, found->first);
  }
}

void GroupMembers::Tell(std::string_view client_id, const NewPlaces& places) {
  if (const GroupMember* const member = Find(places.group, client_id); member != nullptr)
    tell_places_(member->connection, places);
}

absl::StatusOr<std::vector<std::string>> GroupMembers::List(const std::string& group, const std::string& asker) const {
  const Group* const known = context_.state.FindGroup(group);
  if (known != nullptr && known->definition.mode == index::ConsumeMode::kBroadcast) {
    if (Find(group, asker) != nullptr) return std::vector<std::string>{asker};
    return errors::ConsumerGroupNotFound(
        absl::StrCat("the broadcast group '", group, "' has had no heartbeat on this connection"));
  }
  if (Gathers(group)) {
    return errors::HaNotAvailable(
        absl::StrCat("the shard has a new leader, which does not know all members of group '", group, "' yet"));
  }
  const auto found = groups_.find(group);
  if (found == groups_.end())
    return errors::ConsumerGroupNotFound(absl::StrCat("nobody consumes in group '", group, "' now"));
  std::vector<std::string> ids = found->second.others;
  for (const auto& [client_id, entry] : found->second.members) ids.push_back(client_id);
  std::sort(ids.begin(), ids.end());
  return ids;
}

std::vector<std::string> GroupMembers::SomeGroups(size_t max) const {
  std::vector<std::string> names;
  for (auto it = groups_.begin(); it != groups_.end() && names.size() < max; ++it) names.push_back(it->first);
  return names;
}

std::vector<std::string> GroupMembers::ClientsOf(std::string_view group) const {
  std::vector<std::string> ids = clients_.MembersOf(group);
  const auto found = groups_.find(group);
  if (found == groups_.end()) return ids;
  std::erase_if(ids, [&](const std::string& id) { return found->second.members.contains(id); });
  for (const auto& [client_id, entry] : found->second.members) {
    ids.push_back(client_id);
    if (entry.twin) ids.push_back(absl::StrCat(client_id, kDuplicateIdMark));
  }
  return ids;
}

void GroupMembers::ForEachOf(std::string_view group, absl::FunctionRef<void(const GroupMember&)> visit) const {
  const auto found = groups_.find(group);
  if (found == groups_.end()) return;
  for (const auto& [client_id, entry] : found->second.members) visit(entry.member);
}

std::vector<GroupMember> GroupMembers::Describe(std::string_view group) const {
  std::vector<GroupMember> members;
  ForEachOf(group, [&](const GroupMember& member) { members.push_back(member); });
  return members;
}

}  // namespace fulmar::broker
