#ifndef FULMAR_TOOLS_FULMARCTL_MESSAGING_H_
#define FULMAR_TOOLS_FULMARCTL_MESSAGING_H_

#include <span>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "fulmar/client/producer.h"
#include "services/client/protocol/v2_calls.h"
#include "tools/fulmarctl/session.h"

// The client library for commands. Its errors become those from which the exit codes follow.
namespace fulmar::ctl {

absl::Status ToAbsl(const client::Status& status);

template <class T>
absl::StatusOr<T> ToAbsl(client::Result<T> result) {
  if (!result.ok()) return ToAbsl(result.status());
  return *std::move(result);
}

client::ConnectionOptions ConnectionOf(const Session& session);
absl::StatusOr<client::Producer> ProducerOf(const Session& session, client::ProducerOptions options);

// The rest is for commands that address single brokers, or need every field of a message. Each makes one attempt.

using client::internal::AddressOf;

// One queue of each broker that holds the topic.
absl::StatusOr<std::vector<v2::MessageQueue>> BrokersOf(Session& session, const v2::Resource& topic);
// The same from the first of the user's endpoints that has a route now.
absl::StatusOr<std::vector<v2::MessageQueue>> BrokersFromAnyEndpoint(Session& session, const v2::Resource& topic);
struct Received {
  std::vector<v2::Message> messages;  // None: nothing came in time.
  std::string what_is_missed;         // Then the group may have skipped messages that the request asks for.
};
// `request` says everything but `queue` and `wait`.
absl::StatusOr<Received> ReceiveFrom(Session& session, v2::ReceiveMessageRequest request, const v2::MessageQueue& queue,
                                     absl::Duration wait);
absl::Status AcknowledgeAt(Session& session, const v2::MessageQueue& queue, const v2::Resource& group,
                           std::span<const v2::Message> messages);
absl::Status Acknowledge(Session& session, const std::string& address, const v2::AckMessageRequest& request);
// Calls the endpoint, which finds the shard by the handle. Returns the new handle.
absl::StatusOr<std::string> ChangeInvisible(Session& session, const v2::ChangeInvisibleDurationRequest& request);
// A transactional message is committed at once.
absl::StatusOr<v2::SendResultEntry> StoreAt(Session& session, const v2::MessageQueue& queue, v2::Message message);
// A call of which only the status counts.
client::Status CallAt(Session& session, const v2::MessageQueue& queue, const char* method,
                      const google::protobuf::MessageLite& request);

}  // namespace fulmar::ctl

#endif  // FULMAR_TOOLS_FULMARCTL_MESSAGING_H_
