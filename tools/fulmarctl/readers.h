#ifndef FULMAR_TOOLS_FULMARCTL_READERS_H_
#define FULMAR_TOOLS_FULMARCTL_READERS_H_

#include <cstddef>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "fulmar/admin/v1/insight.pb.h"
#include "tools/fulmarctl/session.h"

namespace fulmar::ctl {

// A consumer group, as far as it matters to the topics that it reads.
struct Reader {
  std::string group;
  std::set<std::string> topics;      // it has a place in them
  std::vector<std::string> clients;  // that are connected, without guests
  std::map<std::string, std::set<std::string>> topics_of_client;
};

// Errors: NotFound, Unavailable (a shard does not answer).
absl::StatusOr<Reader> ReaderOf(Session& session, const std::string& group);
// The groups that subscribe to the topic or read it.
absl::StatusOr<std::set<std::string>> GroupsThatRead(Session& session, const std::string& topic);
struct Unread {
  std::set<std::string> topics;
  size_t unknown = 0;  // So many others have no known reader, but a shard that is missing.
};
// The topics that no group of any team reads, without those of retries and dead letters.
absl::StatusOr<Unread> UnreadTopics(Session& session);
// With thousands of groups, they are up to five seconds old.
absl::StatusOr<std::vector<admin::v1::GroupFigures>> FiguresOfAllGroups(Session& session);

// Whether the user is a team's, with `manage` but without `view`. Then lists have only the team's groups.
bool SeesOnlyOwnGroups(Session& session);

// Errors: NotFound, Unavailable.
absl::Status CheckTopicExists(Session& session, const std::string& topic);

// All pages. `group` and `topic` may be "": all. FailedPrecondition: the cluster stores no subscriptions yet.
absl::StatusOr<admin::v1::ListSubscriptionsResponse> SubscriptionsOf(Session& session, const std::string& group,
                                                                     const std::string& topic);

// What a deletion would take from under connected clients, which would make it anew with their next call.
// FailedPrecondition says who they are.
absl::Status CheckGroupUnused(Session& session, const std::string& group);
absl::Status CheckSubscriptionUnused(Session& session, const std::string& group, const std::string& topic);
absl::Status CheckTopicUnused(Session& session, const std::string& topic);

}  // namespace fulmar::ctl

#endif  // FULMAR_TOOLS_FULMARCTL_READERS_H_
