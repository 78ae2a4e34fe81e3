#ifndef FULMAR_TOOLS_FULMARCTL_READERS_H_
#define FULMAR_TOOLS_FULMARCTL_READERS_H_

#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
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
// Asks for one group after the other.
absl::StatusOr<std::vector<Reader>> AllReaders(Session& session);

// Whether the user is a team's, with `manage` but without `view`. Then AllReaders() has only the team's groups.
bool SeesOnlyOwnGroups(Session& session);
// For such a user: how many groups of other teams read the team's own topic.
absl::StatusOr<int> GroupsOfOtherTeams(Session& session, const std::string& topic);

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
