#include "tools/fulmarctl/readers.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "services/common/base/status.h"
#include "services/common/system/progress_lines.h"
#include "tools/fulmarctl/insight_commands.h"

namespace fulmar::ctl {
namespace {

using admin::v1::AdminService;

constexpr size_t kNamed = 3;  // clients in an error

absl::Status InUse(const std::string& what, const std::string& by, const Reader& reader) {
  const size_t named = std::min(kNamed, reader.clients.size());
  return absl::FailedPreconditionError(
      absl::StrCat(what, " is in use by ", by, reader.clients.size(), " connected client(s): ",
                   absl::StrJoin(reader.clients.begin(), reader.clients.begin() + static_cast<ptrdiff_t>(named), ", "),
                   reader.clients.size() > named ? ", ..." : "",
                   ". Their next call would create it again, without its settings and its progress. Stop them first (a "
                   "killed client counts for up to 90 s), or "
                   "use --force"));
}

// A client that has not asked the present leaders for any topic may read this one.
Reader WithClientsThatRead(Reader reader, const std::string& topic) {
  std::erase_if(reader.clients, [&](const std::string& client) {
    const auto topics = reader.topics_of_client.find(client);
    return topics != reader.topics_of_client.end() && !topics->second.contains(topic);
  });
  return reader;
}

// Nobody can say whether it is in use.
absl::Status Unseen(const absl::Status& status) {
  if (absl::IsUnauthenticated(status) || absl::IsPermissionDenied(status)) return status;
  return absl::Status(status.code(), absl::StrCat("cannot find out whether it is in use (", status.message(),
                                                  "); --force deletes it anyway"));
}

// For a team's user: how many groups of other teams read the team's own topic.
absl::StatusOr<int> GroupsOfOtherTeams(Session& session, const std::string& topic) {
  admin::v1::ExplainRequest request;
  request.set_name(topic);
  FULMAR_ASSIGN_OR_RETURN(const auto answer, CallInsight(session, &InsightStub::ExplainTopic, request));
  if (!answer.missing().empty()) return absl::UnavailableError("not all shards have said which groups read it");
  return answer.figures().groups() - answer.readings_size() - answer.untracked_groups_size();
}

// Asks for one group after the other, which is slow with thousands of them. But it needs only the shards that have
// topics of these groups.
absl::StatusOr<std::set<std::string>> AskEachGroupWhetherItReads(Session& session, const std::string& topic) {
  FULMAR_ASSIGN_OR_RETURN(const auto groups,
                          CallAdmin(session, &AdminService::Stub::ListGroups, admin::v1::ListGroupsRequest()));
  std::set<std::string> names;
  common::ProgressLines progress(absl::StrCat("readers of topic ", topic));
  for (int asked = 0; asked < groups.groups_size(); ++asked) {
    progress.Count(asked, groups.groups_size(), "groups asked");
    const absl::StatusOr<Reader> reader = ReaderOf(session, groups.groups(asked).name());
    if (absl::IsNotFound(reader.status())) continue;  // deleted meanwhile
    if (!reader.ok()) return reader.status();
    if (reader->topics.contains(topic)) names.insert(reader->group);
  }
  return names;
}

// Leaves out the broadcast groups whose clients are all away. It takes one call, however many other groups there are.
absl::StatusOr<std::set<std::string>> PresentReadersOf(Session& session, const std::string& topic) {
  admin::v1::ExplainRequest request;
  request.set_name(topic);
  const auto explained = AskInsight(session, &InsightStub::ExplainTopic, request);
  if (absl::IsNotFound(explained.status())) return std::set<std::string>();
  // The shards do not list the readers of Fulmar's own topics in full, and name at most so many of another one.
  constexpr int kMostNamed = 1000;
  if (!explained.ok() || !explained->missing().empty() || topic.starts_with('%') ||
      explained->readings_size() + explained->untracked_groups_size() >= kMostNamed)
    return AskEachGroupWhetherItReads(session, topic);
  std::set<std::string> names(explained->untracked_groups().begin(), explained->untracked_groups().end());
  for (const admin::v1::Reading& reading : explained->readings()) names.insert(reading.group());
  return names;
}

// Without stored subscriptions, as before a cluster is finalised, the list is empty.
absl::StatusOr<admin::v1::ListSubscriptionsResponse> SubscriptionsIfStored(Session& session, const std::string& topic) {
  auto all = SubscriptionsOf(session, /*group=*/"", topic);
  return absl::IsFailedPrecondition(all.status()) ? admin::v1::ListSubscriptionsResponse() : all;
}

// Gives each page of a ranking by name to `take`. A missing shard only adds a warning.
template <class Response, class Take>
absl::Status ReadRanking(Session& session, InsightMethod<admin::v1::RankRequest, Response> method, Take take) {
  constexpr uint32_t kPageRows = 1000;
  admin::v1::RankRequest request;
  request.set_max(kPageRows);
  for (;; request.set_skip(request.skip() + kPageRows)) {
    FULMAR_ASSIGN_OR_RETURN(Response page, CallInsight(session, method, request));
    take(page);
    if (std::cmp_greater_equal(request.skip() + kPageRows, page.total())) return absl::OkStatus();
  }
}

}  // namespace

absl::StatusOr<Reader> ReaderOf(Session& session, const std::string& group) {
  admin::v1::DescribeGroupRequest request;
  request.set_name(group);
  const auto answer = CallAdmin(session, &AdminService::Stub::DescribeGroup, request);
  if (!answer.ok()) return answer.status();
  Reader reader{.group = group, .topics = {}, .clients = {}, .topics_of_client = {}};
  for (const admin::v1::GroupQueueState& queue : answer->queues()) reader.topics.insert(queue.topic());
  reader.topics.insert(answer->topics_without_progress().begin(), answer->topics_without_progress().end());
  // Of several shards each names the client.
  std::set<std::string> clients(answer->client_ids().begin(), answer->client_ids().end());
  for (const std::string& guest : answer->guest_ids()) clients.erase(guest);
  for (const auto& one : answer->readers()) reader.topics_of_client[one.client_id()].insert(one.topic());
  reader.clients.assign(clients.begin(), clients.end());
  return reader;
}

absl::StatusOr<std::set<std::string>> GroupsThatRead(Session& session, const std::string& topic) {
  FULMAR_ASSIGN_OR_RETURN(std::set<std::string> names, PresentReadersOf(session, topic));
  FULMAR_ASSIGN_OR_RETURN(const auto stored, SubscriptionsIfStored(session, topic));
  for (const admin::v1::Subscription& subscription : stored.subscriptions()) names.insert(subscription.group());
  return names;
}

absl::StatusOr<Unread> UnreadTopics(Session& session) {
  FULMAR_ASSIGN_OR_RETURN(const auto topics,
                          CallAdmin(session, &AdminService::Stub::ListTopics, admin::v1::ListTopicsRequest()));
  Unread unread;
  for (const admin::v1::Topic& topic : topics.topics()) {
    if (!topic.name().starts_with('%')) unread.topics.insert(topic.name());
  }
  FULMAR_ASSIGN_OR_RETURN(const auto stored, SubscriptionsIfStored(session, /*topic=*/""));
  for (const admin::v1::Subscription& subscription : stored.subscriptions()) unread.topics.erase(subscription.topic());
  if (unread.topics.empty()) return unread;
  // The shards also count the groups of other teams, and classic members in the mode BROADCASTING, which have no
  // subscription.
  std::set<std::string> missing;
  const auto drop_read = [&](const admin::v1::RankTopicsResponse& page) {
    for (const admin::v1::MissingShard& shard : page.missing()) missing.insert(shard.shard());
    for (const admin::v1::TopicFigures& topic : page.topics()) {
      if (topic.groups() > 0) unread.topics.erase(topic.name());
    }
  };
  FULMAR_RETURN_IF_ERROR(ReadRanking(session, &InsightStub::RankTopics, drop_read));
  const auto is_missing = [&missing](const std::string& shard) { return missing.contains(shard); };
  for (const admin::v1::Topic& topic : topics.topics()) {
    if (std::ranges::any_of(topic.shards(), is_missing) || std::ranges::any_of(topic.closed_shards(), is_missing) ||
        (topic.shards().empty() && !missing.empty()))
      unread.unknown += unread.topics.erase(topic.name());
  }
  return unread;
}

absl::StatusOr<std::vector<admin::v1::GroupFigures>> FiguresOfAllGroups(Session& session) {
  std::vector<admin::v1::GroupFigures> groups;
  const auto add = [&groups](admin::v1::RankGroupsResponse& page) {
    for (admin::v1::GroupFigures& group : *page.mutable_groups()) groups.push_back(std::move(group));
  };
  FULMAR_RETURN_IF_ERROR(ReadRanking(session, &InsightStub::RankGroups, add));
  return groups;
}

bool SeesOnlyOwnGroups(Session& session) {
  const auto caller = CallInsight(session, &InsightStub::GetCaller, admin::v1::GetCallerRequest());
  const auto shows_all = [](const std::string& right) { return right == "view" || right == "admin"; };
  return caller.ok() && caller->has_user() && std::ranges::none_of(caller->user().rights(), shows_all);
}

absl::Status CheckTopicExists(Session& session, const std::string& topic) {
  admin::v1::DescribeTopicRequest request;
  request.set_name(topic);
  return CallAdmin(session, &AdminService::Stub::DescribeTopic, request).status();
}

absl::Status CheckGroupUnused(Session& session, const std::string& group) {
  const absl::StatusOr<Reader> reader = ReaderOf(session, group);
  if (absl::IsNotFound(reader.status())) return reader.status();
  if (!reader.ok()) return Unseen(reader.status());
  return reader->clients.empty() ? absl::OkStatus() : InUse(absl::StrCat("group '", group, "'"), "", *reader);
}

absl::StatusOr<admin::v1::ListSubscriptionsResponse> SubscriptionsOf(Session& session, const std::string& group,
                                                                     const std::string& topic) {
  admin::v1::ListSubscriptionsRequest request;
  request.set_group(group);
  request.set_topic(topic);
  admin::v1::ListSubscriptionsResponse all;
  do {
    const auto page = CallAdmin(session, &AdminService::Stub::ListSubscriptions, request);
    if (!page.ok()) return page.status();
    all.mutable_subscriptions()->MergeFrom(page->subscriptions());
    request.set_page(page->next_page());
  } while (!request.page().empty());
  return all;
}

absl::Status CheckSubscriptionUnused(Session& session, const std::string& group, const std::string& topic) {
  const auto stored = SubscriptionsOf(session, group, topic);
  if (!stored.ok() || stored->subscriptions().empty()) return stored.status();
  const absl::StatusOr<Reader> reader = ReaderOf(session, group);
  if (!reader.ok()) return Unseen(reader.status());
  const Reader of_topic = WithClientsThatRead(*reader, topic);
  if (of_topic.clients.empty()) return absl::OkStatus();
  return InUse(absl::StrCat("the subscription of group '", group, "' to topic '", topic, "'"), "", of_topic);
}

absl::Status CheckTopicUnused(Session& session, const std::string& topic) {
  const absl::StatusOr<std::set<std::string>> groups = PresentReadersOf(session, topic);
  if (!groups.ok()) return Unseen(groups.status());
  for (const std::string& group : *groups) {
    const absl::StatusOr<Reader> each = ReaderOf(session, group);
    if (absl::IsNotFound(each.status())) continue;  // deleted meanwhile
    if (!each.ok()) return Unseen(each.status());
    if (!each->topics.contains(topic)) continue;
    const Reader reader = WithClientsThatRead(*each, topic);
    if (reader.clients.empty()) continue;
    return InUse(absl::StrCat("topic '", topic, "'"), absl::StrCat("group '", reader.group, "' with "), reader);
  }
  if (!SeesOnlyOwnGroups(session)) return absl::OkStatus();
  const absl::StatusOr<int> others = GroupsOfOtherTeams(session, topic);
  if (absl::IsNotFound(others.status()) || absl::IsPermissionDenied(others.status())) return others.status();
  if (!others.ok()) return Unseen(others.status());
  if (*others == 0) return absl::OkStatus();
  return absl::FailedPreconditionError(
      absl::StrCat("topic '", topic, "' is read by ", *others, " group(s) of other teams; --force deletes it anyway"));
}

}  // namespace fulmar::ctl
