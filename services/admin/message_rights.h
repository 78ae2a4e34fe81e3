#ifndef FULMAR_ADMIN_MESSAGE_RIGHTS_H_
#define FULMAR_ADMIN_MESSAGE_RIGHTS_H_

#include <string>

#include "absl/status/status.h"
#include "fulmar/admin/v1/admin.pb.h"
#include "services/common/grpc/call_context.h"

// Administrators see all messages. Others see those of the topics in their `sub`, and the dead letters of the groups
// that they manage. They never see a retry or dead letter that came from a topic which is denied to them.
namespace fulmar::admin {

// For a request. One that names no topic passes, and its answer goes through HideForbidden().
absl::Status CheckSeesMessages(const security::Caller& caller, const std::string& topic);
// A search by content must not meet hidden messages: even `more` would tell something about them.
absl::Status CheckSeesMessages(const security::Caller& caller, const v1::FindMessagesRequest& request,
                               const std::string& body_contains = "");
// No retry or dead letter is hidden from the caller because of where it came from.
absl::Status CheckSeesAllCopies(const security::Caller& caller);

void HideForbidden(const security::Caller& caller, google::protobuf::RepeatedPtrField<v1::Transaction>* transactions);
// What became of a message includes the events of its retries and dead letters, so the right on its original topic
// shows these too. The copies' contents still need the right on their own topics.
void HideForbidden(const security::Caller& caller, google::protobuf::RepeatedPtrField<v1::MessageTrace>* traces);
void HideForbidden(const security::Caller& caller, const v1::FindMessagesRequest& request,
                   v1::FindMessagesResponse& found);
// For the answer to a change, which must name each dead letter: one from a denied topic keeps only its id and place.
void BlankIfDenied(const security::Caller& caller, v1::StoredMessage& letter);

}  // namespace fulmar::admin

#endif  // FULMAR_ADMIN_MESSAGE_RIGHTS_H_
