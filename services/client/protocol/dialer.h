#ifndef FULMAR_CLIENT_PROTOCOL_DIALER_H_
#define FULMAR_CLIENT_PROTOCOL_DIALER_H_

#include <cstdint>
#include <memory>
#include <string>
#include <utility>

#include "fulmar/client/connection.h"
#include "fulmar/client/status.h"

namespace grpc {
class Channel;
class ChannelCredentials;
class ClientContext;
class Status;
}  // namespace grpc

namespace fulmar::client::internal {

// How a client reaches servers, and who it says it is. Threads: any.
class Dialer {
 public:
  // Gives the client an id if it has none. Errors: kInvalidArgument (a file of TLS; text that no header can carry).
  static Result<Dialer> Create(ConnectionOptions options);

  const ConnectionOptions& options() const { return options_; }
  // From now on, calls carry this number, by which shards tell this client from others with its id.
  void SetNonce(uint64_t nonce) { nonce_ = std::to_string(nonce); }
  // From now on, calls say that they come from a guest of their group: one that "looks" or "consumes".
  void SetGuest(std::string how) { guest_ = std::move(how); }
  std::shared_ptr<grpc::Channel> Dial(const std::string& address) const;
  // Sets the deadline, and the headers with the signature. An empty `client_id` is that of the options.
  void Prepare(grpc::ClientContext& context, Duration timeout, const std::string& client_id = "") const;
  // Adds the signature if the options have a credentials_provider. Errors: kUnavailable (that has failed).
  Status SignAsProvided(grpc::ClientContext& context) const;
  // If nobody has answered, the text has the address and the likely remedy.
  Status Explain(const grpc::Status& status, const std::string& address, Duration timeout) const;

 private:
  Dialer(ConnectionOptions options, std::shared_ptr<grpc::ChannelCredentials> credentials)
      : options_(std::move(options)), credentials_(std::move(credentials)) {}
  std::string RemedyFor(const std::string& address) const;

  ConnectionOptions options_;
  std::string nonce_, guest_;
  std::shared_ptr<grpc::ChannelCredentials> credentials_;
};

// Whether a call with this transient error may have had its effect.
bool MayHaveHappened(const Status& status);

// gRPC ends the process if a header has other characters.
bool FitsHeader(const std::string& text);

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_PROTOCOL_DIALER_H_
