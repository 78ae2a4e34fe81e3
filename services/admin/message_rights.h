#ifndef FULMAR_ADMIN_MESSAGE_RIGHTS_H_
#define FULMAR_ADMIN_MESSAGE_RIGHTS_H_

#include <algorithm>
#include <string>

#include "absl/status/status.h"
#include "fulmar/admin/v1/admin.pb.h"
#include "services/common/grpc/call_context.h"

// Administrators see all messages. A user with the right `view` sees only those of the topics in their `sub`.
namespace fulmar::admin {

inline bool SeesAllMessages(const security::Caller& caller) {
  return caller.rights() == nullptr || caller.rights()->admin;
}

// For a request. One that names no topic passes, and its answer goes through HideForbidden().
inline absl::Status CheckSeesMessages(const security::Caller& caller, const std::string& topic) {
  return topic.empty() || SeesAllMessages(caller) ? absl::OkStatus() : caller.CheckSub(topic);
}

// A search by content in all topics needs the right on all of them: even `more` would tell something about hidden
// messages.
inline absl::Status CheckSeesMessages(const security::Caller& caller, const v1::FindMessagesRequest& request,
                                      const std::string& body_contains = "") {
  const bool by_content = request.has_filter() || !body_contains.empty();
  return CheckSeesMessages(caller, request.topic().empty() && by_content ? "*" : request.topic());
}

inline const std::string& TopicOfRow(const v1::StoredMessage& row) { return row.message().topic().name(); }
inline const std::string& TopicOfRow(const v1::Transaction& row) { return row.topic(); }

template <class Row>
void HideForbidden(const security::Caller& caller, google::protobuf::RepeatedPtrField<Row>* rows) {
  if (SeesAllMessages(caller)) return;
  const auto is_forbidden = [&caller](const Row& row) { return !caller.rights()->MaySub(TopicOfRow(row)); };
  rows->erase(std::remove_if(rows->begin(), rows->end(), is_forbidden), rows->end());
}

// What became of a message includes the events of its retries and dead letters, so the right on its original topic
// shows these too. The copies' contents still need the right on their own topics.
void HideForbidden(const security::Caller& caller, google::protobuf::RepeatedPtrField<v1::MessageTrace>* traces);

// The next page of a search in all topics would tell when and where a hidden message with that key was stored.
inline void HideForbidden(const security::Caller& caller, const v1::FindMessagesRequest& request,
                          v1::FindMessagesResponse& found) {
  HideForbidden(caller, found.mutable_messages());
  if (request.topic().empty() && !SeesAllMessages(caller) && !caller.rights()->MaySub("*")) found.clear_next_page();
}

}  // namespace fulmar::admin

#endif  // FULMAR_ADMIN_MESSAGE_RIGHTS_H_
