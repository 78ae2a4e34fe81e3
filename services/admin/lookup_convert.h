#ifndef FULMAR_ADMIN_LOOKUP_CONVERT_H_
#define FULMAR_ADMIN_LOOKUP_CONVERT_H_

#include <cstddef>
#include <limits>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "fulmar/admin/v1/admin.pb.h"
#include "services/broker/api/shard.h"

// Between the look-ups of fulmar.admin.v1 and those of a shard.
namespace fulmar::admin {

// Errors: InvalidArgument, which names the field and what it takes.
absl::StatusOr<broker::FindCommand> FindFrom(const admin::v1::FindMessagesRequest& request);
// How much of each body an answer shows.
inline size_t BodyBytesOf(const admin::v1::FindMessagesRequest& request) {
  return request.has_body_bytes() ? static_cast<size_t>(request.body_bytes()) : std::numeric_limits<size_t>::max();
}

admin::v1::StoredMessage ToProto(const std::string& shard, const broker::FoundMessage& found, size_t body_bytes);
admin::v1::FindMessagesResponse ToProto(const std::string& shard, const broker::FindOutcome& outcome, size_t body_bytes);
admin::v1::TraceEvent ToProto(const broker::TraceEvent& event);
// The progress says only that a message is done. How, its last event in that group says.
admin::v1::MessageInGroup ToProto(const broker::StateInGroup& state, const std::vector<broker::TraceEvent>& events);

// Of a list. A search by id or key always has the newest first.
enum class ListOrder { kOldestFirst, kNewestFirst, kNextDueFirst };

// The answers of several shards to one request, as if one had given them.
admin::v1::FindMessagesResponse Merge(const admin::v1::FindMessagesRequest& request, std::vector<admin::v1::FindMessagesResponse> answers,
                                      ListOrder order = ListOrder::kOldestFirst);

// A shard finds the messages of a key in the order of its log, and cannot go on from one of them. So a page is cut out of a window: as many messages
// as a shard gives at once, from the millisecond on in which the page before has ended.
// A window that takes more than a page's work ends at a position of the log. Once all messages above it are shown, the pages go on below it.
broker::FindCommand WindowOfKey(broker::FindCommand command, const std::string& page, const std::string& shard);
admin::v1::FindMessagesResponse PageOfKey(const admin::v1::FindMessagesRequest& request, admin::v1::FindMessagesResponse window);

}  // namespace fulmar::admin

#endif  // FULMAR_ADMIN_LOOKUP_CONVERT_H_
