#ifndef FULMAR_CLIENT_PROTOCOL_V2_CONVERT_H_
#define FULMAR_CLIENT_PROTOCOL_V2_CONVERT_H_

#include <cstdint>
#include <string>
#include <vector>

#include "services/client/protocol/transport.h"
#include "services/client/protocol/v2_calls.h"

namespace fulmar::stream::v1 {
class Fence;
}

// Between the library's types and those of the official protocol.
namespace fulmar::client::internal {

google::protobuf::Duration ToProto(Duration duration);
google::protobuf::Timestamp ToProto(Time time);
pb::FilterExpression ToProto(const Filter& filter);
pb::ClientType ToProto(Role role);
stream::v1::Fence ToProto(Fence fence);
pb::SyncLiteSubscriptionRequest ToProto(const ChannelChange& change);
// To be appended to a SendMessageRequest. Servers that do not know it skip it.
std::string AsAddition(Fence fence);
// The same for a request whose messages may be stored already (services/broker/edge/passing_wire.h).
std::string AsMarkOfRepeat(Duration first_sent_ago);
// The field of a fence as a flag, whose meaning depends on the message.
void AddFlag(google::protobuf::Message& request);
bool HasFlag(const google::protobuf::Message& answer);

// In the client's namespace.
pb::Resource NameFor(const Rpc& rpc, const std::string& name);
pb::MessageQueue QueueFor(const Rpc& rpc, const Place& place, int queue);
pb::Settings SettingsFor(const Rpc& rpc, const Profile& profile, const std::string& address);

Time TimeAt(int64_t seconds, int32_t nanos);
// For a message with its fields as they came: unpacks the body, and finds the TTL.
void Complete(ReceivedMessage& message);
// Both move the larger fields out of their argument.
ReceivedMessage Take(pb::Message& message);
std::vector<ReceivedMessage> Take(std::vector<pb::Message>& messages);

std::string TopicKeyOf(const pb::PullMessageResponse& last_part);
std::string TopicOf(const Rpc& rpc, const pb::NotifyUnsubscribeLiteCommand& lost);
// 0: the topic has none, or the server does not say it.
Time TimeOf(const google::protobuf::Timestamp& time);
Duration MessageTtlOf(const pb::QueryAssignmentResponse& response);
Settings FromProto(const pb::Settings& settings);
Result<Route> RouteOf(const std::string& topic, const std::vector<pb::MessageQueue>& queues);
// Those that the `response` of the server at `address` names beside its queues.
void AddAwayShards(const google::protobuf::Message& response, const std::string& address, Route& route);

Status EmptyRoute(const std::string& topic);
Status WrongEntries(const std::string& address);

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_PROTOCOL_V2_CONVERT_H_
