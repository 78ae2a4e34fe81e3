#ifndef FULMAR_CLIENT_PROTOCOL_V2_CALLS_H_
#define FULMAR_CLIENT_PROTOCOL_V2_CALLS_H_

#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "apache/rocketmq/v2/service.pb.h"
#include "services/client/protocol/rpc.h"

// The official protocol in its own types. The library builds on this, and so do those of our tools that must pass on
// every field of a message. Threads: the loop.
namespace fulmar::client::internal {

namespace pb = apache::rocketmq::v2;

inline constexpr std::string_view kDetourSuffix = "@registry";  // of a broker's name

// MULTIPLE_RESULTS counts as success. `address` has said it.
Status StatusOf(const pb::Status& status, const std::string& address);
// "host:port"; empty if the queue has none.
std::string AddressOf(const pb::MessageQueue& queue);
pb::Endpoints EndpointsOf(const std::string& address);
inline std::string V2Method(const char* name) { return std::string("/apache.rocketmq.v2.MessagingService/") + name; }

// A call with one answer, whose status becomes that of the result. `request` is a message or its bytes.
template <class Response, class Request>
CallId CallV2(Rpc& rpc, const CallOptions& options, const char* method, Request&& request, Done<Response> done) {
  const auto response = std::make_shared<Response>();
  return rpc.Unary(options, V2Method(method), std::forward<Request>(request), *response,
                   [response, address = options.address, done = std::move(done)](const Status& status) {
                     const Status said = status.ok() ? StatusOf(response->status(), address) : status;
                     done(ResultOf(said, std::move(*response)));
                   });
}
// The same where only the status counts.
CallId TellV2(Rpc& rpc, const CallOptions& options, const char* method, const Rpc::Proto& request, DoneStatus done);

// The topic's queues without the detours; at least one.
void QueuesV2(Rpc& rpc, const std::string& endpoint, const pb::Resource& topic,
              Done<std::vector<pb::MessageQueue>> done);

// Sends one message, and commits it at once if it is transactional.
void StoreV2(Rpc& rpc, const CallOptions& options, pb::Message message, Done<pb::SendResultEntry> done);

// Of several errors, a transient one is reported.
void AckV2(Rpc& rpc, const std::string& address, const pb::AckMessageRequest& request, DoneStatus done);

// These two call the broker of the request's queue. No messages: none came within `wait`.
struct FetchedV2 {
  std::vector<pb::Message> messages;
  pb::PullMessageResponse end;  // of a pull: the part with next_offset
  pb::Status status;            // OK, or why there is no message
  std::optional<Time> sent;     // of a receive: by the server's clock
};
CallId ReceiveV2(Rpc& rpc, pb::ReceiveMessageRequest request, Duration wait, Done<FetchedV2> done);
CallId PullV2(Rpc& rpc, pb::PullMessageRequest request, Duration wait, Done<FetchedV2> done);

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_PROTOCOL_V2_CALLS_H_
