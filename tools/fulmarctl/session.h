#ifndef FULMAR_TOOLS_FULMARCTL_SESSION_H_
#define FULMAR_TOOLS_FULMARCTL_SESSION_H_

#include <grpcpp/grpcpp.h>

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "apache/rocketmq/v2/service.pb.h"
#include "fulmar/admin/v1/admin.grpc.pb.h"
#include "services/client/protocol/rpc.h"

namespace fulmar::ctl {

namespace v2 = apache::rocketmq::v2;

struct SessionOptions {
  std::string endpoint = "127.0.0.1:8081";
  std::vector<std::string> other_endpoints;  // They are used when that one fails, or is cut off from the cluster.
  bool tls = false;
  std::string ca_file;             // empty: the system's roots
  std::string certificate_file, key_file;  // shown to a server that wants to see one; both or none
  bool skip_verify = false;        // take any certificate (a self-signed one of `standalone`)
  std::string access_key, secret;  // calls are signed when there is an access key
  std::function<std::string()> token;  // instead of these; null: none
  absl::Duration timeout = absl::Seconds(5);
  bool timeout_given = false;      // so it also ends what would wait longer
  std::string client_id;           // empty: one that no other process has
  bool consumes_by_filter = false; // it acknowledges what a filter takes, as the only consumer of a group might
  std::string resource_namespace;  // of topics and groups in messages
};

// Waits for a second at most.
bool EndpointAnswers(SessionOptions options, const std::string& endpoint);
// The endpoint to use, of those in `options.endpoint`, with commas between them: the first one that answers; the first one if none does.
std::string FirstThatAnswers(const SessionOptions& options);

// Rounds up.
client::Duration ToClient(absl::Duration time);
// Adds the flag of fulmarctl to a remedy that the client library names.
std::string WithFlagHint(const client::Status& error);

// Connections to the endpoint and to the brokers that routes name. Single-threaded use.
class Session {
 public:
  // Throws client::Error if a file of TLS cannot be read, or a name does not fit into a header.
  explicit Session(SessionOptions options);

  const SessionOptions& options() const { return options_; }
  const client::ConnectionOptions& connection() const { return dialer_.options(); }
  const std::string& client_id() const { return connection().client_id; }
  admin::v1::AdminService::Stub& admin() { return *admin_; }
  // For the calls of messaging.h.
  client::internal::Rpc& rpc();

  // For services other than these two; "" is the endpoint itself.
  std::shared_ptr<grpc::Channel> channel(const std::string& address = "") { return ChannelTo(address.empty() ? options_.endpoint : address); }

  // A context with deadline and the metadata that the protocol asks of clients. `extra` is added to the deadline (long polls).
  std::unique_ptr<grpc::ClientContext> NewContext(absl::Duration extra = absl::ZeroDuration()) const;

  // `address` and what went wrong; when nobody answered also what to check.
  absl::Status ToStatus(const grpc::Status& status, const grpc::ClientContext& call, const std::string& address = "") const;

  v2::Resource Name(const std::string& name) const;
  // The same for APIs that take whole names: "namespace%name". "" stays "".
  std::string WholeName(const std::string& name) const;

 private:
  std::shared_ptr<grpc::Channel> ChannelTo(const std::string& address);

  const SessionOptions options_;
  const client::internal::Dialer dialer_;
  std::map<std::string, std::shared_ptr<grpc::Channel>> channels_;
  std::unique_ptr<client::internal::Rpc> rpc_;
  std::unique_ptr<admin::v1::AdminService::Stub> admin_;
};

// Calls one unary admin RPC: `Call(session, &Stub::ListTopics, request)`.
template <class Request, class Response>
absl::StatusOr<Response> CallAdmin(Session& session,
                                   grpc::Status (admin::v1::AdminService::Stub::*method)(grpc::ClientContext*, const Request&, Response*),
                                   const Request& request) {
  Response response;
  std::unique_ptr<grpc::ClientContext> context = session.NewContext();
  const grpc::Status status = (session.admin().*method)(context.get(), request, &response);
  if (!status.ok()) return session.ToStatus(status, *context);
  return response;
}

inline double SecondsOf(const google::protobuf::Duration& duration) {
  return static_cast<double>(duration.seconds()) + duration.nanos() / 1e9;
}

inline absl::Time TimeOf(const google::protobuf::Timestamp& time) {
  return absl::UnixEpoch() + absl::Seconds(time.seconds()) + absl::Nanoseconds(time.nanos());
}

}  // namespace fulmar::ctl

#endif  // FULMAR_TOOLS_FULMARCTL_SESSION_H_
