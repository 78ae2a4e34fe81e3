#include "services/common/http2/http2_client.h"

#include <algorithm>
#include <utility>

#include "services/common/http2/http2_client_connection.h"

namespace fulmar::common {

Http2Client::Http2Client(EventLoop& loop, std::string name, std::vector<SocketAddress> addresses, Options options)
    : loop_(loop), name_(std::move(name)), addresses_(std::move(addresses)), options_(std::move(options)) {}

Http2Client::~Http2Client() {
  while (!connections_.empty()) connections_.back()->Close(absl::OkStatus());
}

void Http2Client::Close() {
  while (!connections_.empty()) connections_.back()->Close(absl::CancelledError("the client ends"));
}

void Http2Client::Connect() {
  if (connections_.empty() || !connections_.back()->TakesCalls()) connections_.push_back(std::make_unique<Http2ClientConnection>(*this));
}

bool Http2Client::is_connecting() const { return !connections_.empty() && connections_.back()->is_attempting(); }

void Http2Client::SetServer(const absl::StatusOr<std::vector<SocketAddress>>& addresses, std::shared_ptr<const TlsContext> tls) {
  if (connections_.empty() || !connections_.back()->is_locating()) return;
  if (!addresses.ok()) return connections_.back()->Close(addresses.status());
  addresses_ = *addresses;
  options_.tls = std::move(tls);
  connections_.back()->Connect(0);
}

void Http2Client::Start(Http2Call& call, const Http2Fields& fields, absl::Duration timeout) {
  Connect();
  connections_.back()->Start(call, fields, timeout);
}

void Http2Client::CancelCalls() {
  for (const auto& connection : connections_) connection->CancelCalls();
}

void Http2Client::Remove(Http2ClientConnection& connection) {
  const auto found = std::find_if(connections_.begin(), connections_.end(), [&](const auto& each) { return each.get() == &connection; });
  loop_.Retire(std::move(*found));
  connections_.erase(found);
}

}  // namespace fulmar::common
