#include "services/broker/members/member_differences.h"

#include <algorithm>
#include <map>
#include <set>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/broker/groups/backlog.h"
#include "services/broker/state/message_record.h"

namespace fulmar::broker {
namespace {

constexpr const char* kRestored = "the shard was restored, and skips nothing until all clients of the group have asked";

// Of a filter that has no member here.
std::string WhyItCounts(const Takers::Taker& taker, bool is_declared) {
  if (is_declared) return "it was declared, and counts until `fulmarctl subscription update` replaces it";
  if (taker.until_ms == Takers::kUntilRevoked)
    return "a caller over HTTP has named it, so it counts until `fulmarctl subscription update` ends it";
  if (!taker.here) return "another shard has its member, or still waits for one that has left";
  if (taker.inherited_until_ms > 0) return "its member has left, or has not asked this shard's leader yet";
  return absl::StrCat("its member has left this shard; its messages wait until the others have run for ",
                      times::kFilterMemoryMs / 1000, " s, or until `fulmarctl subscription update` ends it");
}

// The ids of clients, by what they ask for.
using Camps = std::map<std::string, std::set<std::string>>;

void AddDifference(std::string_view what, const Camps& camps, std::vector<std::string>& differences) {
  constexpr size_t kMaxDifferences = 10, kMaxCamps = 5;
  if (camps.size() < 2 || differences.size() == kMaxDifferences) return;
  std::vector<std::string> parts;
  for (const auto& [wish, clients] : camps) {
    if (parts.size() == kMaxCamps) break;
    const std::string more = clients.size() == 1 ? "" : absl::StrCat(" and ", clients.size() - 1, " more");
    parts.push_back(absl::StrCat(wish, " (", *clients.begin(), more, ")"));
  }
  if (camps.size() > kMaxCamps) parts.emplace_back("...");
  differences.push_back(absl::StrCat(what, ": ", absl::StrJoin(parts, "; ")));
}

void AddFiltersWithoutMember(Takers& takers, Camps& filters) {
  const bool may_skip = takers.MaySkip();
  for (const Takers::Taker& taker : takers.all()) {
    if (taker.IsOfGroup()) {
      filters.try_emplace(absl::StrCat("'", taker.filter.ToString(), "'"),
                          std::set<std::string>{WhyItCounts(taker, takers.IsDeclared(taker.filter))});
    } else if (may_skip && taker.inherited_until_ms > 0) {
      filters["perhaps others"].insert(kRestored);
    }
  }
}

std::string TopicsText(const GroupMember& member) {
  std::set<std::string_view> names;
  for (const GroupMember::Topic& topic : member.topics) {
    if (!topic.name.starts_with(index::kRetryPrefix)) names.insert(topic.name);
  }
  return absl::StrJoin(names, ", ");
}

}  // namespace

uint64_t NumberOf(const Takers::Member& member, const ClientTable& clients) {
  return member.kind == Takers::Member::Kind::kReceiver ? member.client : clients.NumberOf(member.client);
}

Differences DifferencesOf(const Group& group, Consumers& consumers, const GroupMembers& members,
                          const ClientTable& clients, const absl::btree_map<uint64_t, std::string>& client_ids) {
  Camps modes, topics;
  std::map<uint64_t, std::string> classic_ids;  // by their hash
  members.ForEachOf(group.definition.name, [&](const GroupMember& member) {
    const std::string& id = member.client.client_id;
    classic_ids[ClientHash(id)] = id;
    modes[member.is_broadcast ? "broadcast" : "clustering"].insert(id);
    // A member that may read none of its topics is known without them.
    if (const std::string text = TopicsText(member); !member.is_broadcast && !text.empty()) topics[text].insert(id);
  });
  const auto id_of = [&](const Takers::Member& member) -> std::string {
    using Kind = Takers::Member::Kind;
    if (member.kind == Kind::kClassic && classic_ids.contains(member.client)) return classic_ids[member.client];
    const auto id = client_ids.find(NumberOf(member, clients));
    return id == client_ids.end() ? "a client without a known id" : id->second;
  };

  Differences differences;
  AddDifference("modes", modes, differences.sentences);
  AddDifference("topics", topics, differences.sentences);
  bool has_retries = false;  // these wait for a filter of their first topic
  consumers.ForEachOfGroup(group.definition.name, [&](Subscription& subscription) {
    if (subscription.topic_name().starts_with(index::kRetryPrefix)) has_retries = UnconsumedOf(subscription) > 0;
  });
  consumers.ForEachOfGroup(group.definition.name, [&](Subscription& subscription) {
    if (subscription.takers.alike()) return;
    Camps filters;
    for (const Takers::Taker& taker : subscription.takers.all()) {
      const std::string text = absl::StrCat("'", taker.filter.ToString(), "'");
      for (const Takers::Member& member : taker.members) {
        const bool has_left = member.kind != Takers::Member::Kind::kClassic &&
                              clients.PresenceOf(NumberOf(member, clients)) == Presence::kHungUp;
        if (!has_left) filters[text].insert(id_of(member));
      }
    }
    if (has_retries || UnconsumedOf(subscription) > 0) AddFiltersWithoutMember(subscription.takers, filters);
    AddDifference(absl::StrCat("filters in ", subscription.topic_name()), filters, differences.sentences);
    if (filters.size() > 1) differences.topics.push_back(subscription.topic_name());
  });
  return differences;
}

std::vector<std::pair<std::string, std::string>> ReadersOf(const Group& group, Consumers& consumers,
                                                           const GroupMembers& members, const ClientTable& clients) {
  if (group.definition.mode == index::ConsumeMode::kBroadcast) return {};
  std::set<std::pair<std::string, std::string>> readers;
  members.ForEachOf(group.definition.name, [&](const GroupMember& member) {
    for (const GroupMember::Topic& topic : member.topics) readers.emplace(topic.name, member.client.client_id);
  });
  consumers.ForEachOfGroup(group.definition.name, [&](Subscription& subscription) {
    for (const Takers::Taker& taker : subscription.takers.all()) {
      for (const Takers::Member& member : taker.members) {
        const std::string id = clients.IdOf(NumberOf(member, clients));
        if (!id.empty()) readers.emplace(subscription.topic_name(), id);
      }
    }
  });
  return {readers.begin(), readers.end()};
}

}  // namespace fulmar::broker
