#ifndef FULMAR_CLIENT_CONNECTION_H_
#define FULMAR_CLIENT_CONNECTION_H_

#include <chrono>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "fulmar/client/message.h"
#include "fulmar/client/status.h"

namespace fulmar::client {

// The files are PEM, and are read when the client is created.
struct TlsOptions {
  std::string ca_file{};           // empty: the system's authorities
  std::string certificate_file{};  // your own, for servers that ask for one
  std::string key_file{};
  bool insecure_skip_verify = false;  // accepts any server; excludes a certificate of your own
  // Instead of the files, their content.
  std::string ca_pem{};
  std::string certificate_pem{};
  std::string key_pem{};
};

// Calls are signed if there is an access key.
struct Credentials {
  std::string access_key{};
  std::string secret{};
  // Instead of these: a JWT, which needs TLS. To renew it, use ConnectionOptions::credentials_provider.
  std::string token{};
};

enum class LogLevel { kDebug, kInfo, kWarning, kError };

// Numbers of messages since the client was created. Each kind of client fills those that concern it.
struct Statistics {
  uint64_t sent = 0;
  uint64_t send_failures = 0;  // without those that were refused at once
  uint64_t send_retries = 0;
  uint64_t batches = 0;  // requests that carried the messages
  uint64_t received = 0;
  uint64_t acknowledged = 0;
  uint64_t listener_failures = 0;
  uint64_t pending = 0;  // now: sends under way, or what a push consumer holds
  uint64_t dropped = 0;  // that a push consumer has received, but left to the server without calling its listener
};

// Producers and push consumers use fulmar.stream.v1 where the server has it, and the official protocol otherwise.
struct StreamOptions {
  bool enabled = true;
  Duration ask_again_after = std::chrono::seconds(30);  // a server that lacks it; at least 1 s
};

struct ConnectionOptions {
  // "host:port" of registries or of a standalone server. The client keeps to one until it fails.
  std::vector<std::string> endpoints{};
  std::optional<TlsOptions> tls{};  // none: plaintext
  Credentials credentials{};
  std::string resource_namespace{};  // of all topics and groups
  // Empty: a new one that begins with the host's name. In a broadcast group, consumers with one id share one place.
  std::string client_id{};
  // For the answer to one call, on top of the time for which it waits for messages.
  Duration request_timeout = std::chrono::seconds(5);
  // For so long, Create(), Ack(), Commit() and the like try again after errors that may pass. Sends have their own.
  Duration retry_timeout = std::chrono::seconds(10);

  // Both hooks run on the client's network thread, until the client is destroyed. They must not block or call it.
  // Without on_log, warnings and errors go to standard error.
  std::function<void(LogLevel, std::string_view text)> on_log{};
  std::function<void(const Statistics&)> on_statistics{};
  Duration statistics_interval = std::chrono::seconds(10);

  StreamOptions streams{};

  // These two run on the network thread as well, under the same rules.
  // Gets the errors that on_log gets as text; each kind at most once in five seconds. The client keeps trying.
  std::function<void(const Status&)> on_error{};
  // Instead of `credentials`, for those that change. It is asked for each call and each new stream. If it throws, that
  // attempt fails with kUnavailable.
  std::function<Credentials()> credentials_provider{};
};

}  // namespace fulmar::client

#endif  // FULMAR_CLIENT_CONNECTION_H_
