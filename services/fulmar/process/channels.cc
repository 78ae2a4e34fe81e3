#include "services/fulmar/process/channels.h"

#include <grpcpp/security/tls_credentials_options.h>

#include "services/common/grpc/direct_channel.h"

namespace fulmar {

std::shared_ptr<grpc::ChannelCredentials> CredentialsOf(const common::IdentityFiles* identity) {
  if (identity == nullptr) return grpc::InsecureChannelCredentials();
  constexpr unsigned int kRefreshSeconds = 1;
  grpc::experimental::TlsChannelCredentialsOptions tls;
  tls.set_certificate_provider(std::make_shared<grpc::experimental::FileWatcherCertificateProvider>(
      identity->pair_path(), identity->pair_path(), identity->authority_path(), kRefreshSeconds));
  tls.watch_root_certs();
  tls.watch_identity_key_cert_pairs();
  return grpc::experimental::TlsCredentials(tls);
}

std::shared_ptr<grpc::Channel> MakeChannel(const std::string& endpoint, const char* addressee,
                                           const std::shared_ptr<grpc::ChannelCredentials>& credentials,
                                           Connection connection) {
  grpc::ChannelArguments arguments;
  if (connection == Connection::kOwn) arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
  arguments.SetUserAgentPrefix(addressee);
  arguments.SetMaxReceiveMessageSize(-1);
  arguments.SetMaxSendMessageSize(-1);
  // A peer that restarts is found again within a second, whatever the back-off would have grown to.
  arguments.SetInt(GRPC_ARG_MAX_RECONNECT_BACKOFF_MS, 1000);
  arguments.SetInt(GRPC_ARG_INITIAL_RECONNECT_BACKOFF_MS, 100);
  // And under its new address: a pod gets another one each time. The library would look the name up every 30 s only.
  arguments.SetInt(GRPC_ARG_DNS_MIN_TIME_BETWEEN_RESOLUTIONS_MS, 500);
  arguments.SetInt(GRPC_ARG_KEEPALIVE_TIME_MS, 20000);
  // This is also the socket's TCP_USER_TIMEOUT, which ends an attempt at an address that is gone. A server that is
  // there, but starved of CPU time, has the library's 20 s to greet.
  arguments.SetInt(GRPC_ARG_KEEPALIVE_TIMEOUT_MS, 5000);
  return common::DirectChannel(endpoint, credentials, arguments);
}

}  // namespace fulmar
