#include "services/broker/groups/group_members.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/errors.h"

namespace fulmar::broker {
namespace {

constexpr std::string_view kBehindAll = "~";  // sorts behind the addresses with which the ids of classic clients begin

}  // namespace

void GroupMembers::Start() {
  gathered_ms_ = context_.NowMs() + absl::ToInt64Milliseconds(kGathering);
  earlier_groups_.clear();
  for (const auto& [name, group] : context_.state.groups()) earlier_groups_.insert(name);
}

bool GroupMembers::Gathers(std::string_view group) const {
  return context_.NowMs() < gathered_ms_ && earlier_groups_.contains(group);
}

absl::btree_map<std::string, std::vector<std::string>> GroupMembers::FindOthers(std::string_view only) const {
  absl::btree_map<std::string, std::vector<std::string>> others;
  clients_.ForEachMember([&](const std::string& client_id, const std::string& group) {
    if (only.empty() ? groups_.contains(group) : group == only)
      others[group].push_back(absl::StrCat(kBehindAll, client_id));
  });
  for (auto& [group, ids] : others) std::sort(ids.begin(), ids.end());
  return others;
}

void GroupMembers::Join(GroupMember member) {
  const std::string name = member.group;
  const auto [found, is_new] = groups_.try_emplace(name);
  OfGroup& group = found->second;
  if (is_new) group.others = FindOthers(name)[name];
  Entry& known = group.members[member.client.client_id];
  const bool changed = known.heard_ms == 0 || known.member.topics != member.topics;
  known = {std::move(member), std::max<int64_t>(context_.NowMs(), 1)};
  if (changed) Tell(name);
}

std::vector<GroupMember> GroupMembers::Leave(uint64_t connection, std::string_view group) {
  std::vector<GroupMember> left;
  for (auto it = groups_.begin(); it != groups_.end();) {
    if (!group.empty() && it->first != group) {
      ++it;
      continue;
    }
    auto& members = it->second.members;
    const size_t before = left.size();
    for (auto entry = members.begin(); entry != members.end();) {
      if (entry->second.member.connection != connection) {
        ++entry;
        continue;
      }
      left.push_back(std::move(entry->second.member));
      entry = members.erase(entry);
    }
    if (left.size() > before) Tell(it->first);
    it = members.empty() ? groups_.erase(it) : std::next(it);
  }
  return left;
}

void GroupMembers::Sweep() {
  if (groups_.empty()) return;
  const int64_t now_ms = context_.NowMs();
  absl::btree_map<std::string, std::vector<std::string>> others = FindOthers();
  const bool gathered = !earlier_groups_.empty() && now_ms >= gathered_ms_;
  for (auto it = groups_.begin(); it != groups_.end();) {
    auto& [name, group] = *it;
    const size_t gone = absl::erase_if(group.members, [&](const auto& entry) {
      return now_ms - entry.second.heard_ms >= absl::ToInt64Milliseconds(kSilence);
    });
    std::vector<std::string> its_others = std::move(others[name]);
    const bool changed = gone > 0 || its_others != group.others;
    group.others = std::move(its_others);
    if (changed || (gathered && earlier_groups_.contains(name))) Tell(name);
    it = group.members.empty() ? groups_.erase(it) : std::next(it);
  }
  if (gathered) earlier_groups_.clear();
}

void GroupMembers::Tell(std::string_view group) {
  const auto found = groups_.find(group);
  if (found == groups_.end() || Gathers(group)) return;
  for (const auto& [client_id, entry] : found->second.members) tell_(entry.member.connection, found->first);
}

absl::StatusOr<std::vector<std::string>> GroupMembers::List(const std::string& group) const {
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

std::vector<GroupMember> GroupMembers::Describe(std::string_view group) const {
  std::vector<GroupMember> members;
  if (const auto found = groups_.find(group); found != groups_.end()) {
    for (const auto& [client_id, entry] : found->second.members) members.push_back(entry.member);
  }
  return members;
}

}  // namespace fulmar::broker
