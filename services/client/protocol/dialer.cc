#include "services/client/protocol/dialer.h"

#include <grpcpp/grpcpp.h>
#include <grpcpp/security/tls_certificate_verifier.h>
#include <grpcpp/security/tls_credentials_options.h>
#include <openssl/err.h>
#include <openssl/pem.h>

#include <algorithm>
#include <ctime>
#include <fstream>
#include <sstream>

#include "services/client/base/chance.h"
#include "services/client/base/results.h"
#include "services/client/base/status_fields.h"
#include "services/client/base/timing.h"
#include "services/common/grpc/direct_channel.h"
#include "services/common/net/loopback.h"
#include "services/common/security/signing.h"

namespace fulmar::client::internal {
namespace {

Status ReadPem(std::string& path, std::string& text) {
  if (path.empty()) return {};
  const std::ifstream file(path);
  std::ostringstream content;
  if (!(content << file.rdbuf())) return Invalid("cannot read " + path + ", or it is empty");
  text = content.str();
  path.clear();  // a pipe cannot be read again by whoever copies these options
  return {};
}

// Null if `pem` has no such object.
template <class T>
std::shared_ptr<T> FromPem(const std::string& pem, T* (*read)(BIO*, T**, pem_password_cb*, void*), void (*drop)(T*)) {
  const std::shared_ptr<BIO> bytes(BIO_new_mem_buf(pem.data(), static_cast<int>(pem.size())), BIO_free);
  char no_password[] = "";
  return {read(bytes.get(), nullptr, nullptr, no_password), drop};
}

// gRPC would notice only when it connects, and give no reason.
Status CheckPem(const TlsOptions& tls) {
  if (!tls.ca_pem.empty() && !FromPem(tls.ca_pem, PEM_read_bio_X509_AUX, X509_free))
    return Invalid("the authority (CA) for TLS is no certificate in PEM form");
  if (tls.key_pem.empty()) return {};
  const auto certificate = FromPem(tls.certificate_pem, PEM_read_bio_X509_AUX, X509_free);
  const auto key = FromPem(tls.key_pem, PEM_read_bio_PrivateKey, EVP_PKEY_free);
  if (!certificate) return Invalid("the certificate for TLS is not in PEM form");
  if (!key) return Invalid("the key for TLS is not in PEM form, or needs a password");
  if (X509_check_private_key(certificate.get(), key.get()) != 1)
    return Invalid("the key for TLS is not that of the certificate");
  return {};
}

Result<std::shared_ptr<grpc::ChannelCredentials>> CredentialsFor(TlsOptions& tls) {
  Status read = ReadPem(tls.ca_file, tls.ca_pem);
  if (read.ok()) read = ReadPem(tls.certificate_file, tls.certificate_pem);
  if (read.ok()) read = ReadPem(tls.key_file, tls.key_pem);
  if (!read.ok()) return read;
  if (tls.certificate_pem.empty() != tls.key_pem.empty())
    return Invalid("the certificate for TLS and its key belong together: set both or none");
  if (tls.insecure_skip_verify) {
    if (!tls.key_pem.empty()) return Invalid("tls.insecure_skip_verify excludes a certificate of the client");
    grpc::experimental::TlsChannelCredentialsOptions any;
    any.set_verify_server_certs(false);
    any.set_check_call_host(false);
    any.set_certificate_verifier(std::make_shared<grpc::experimental::NoOpCertificateVerifier>());
    return grpc::experimental::TlsCredentials(any);
  }
  if (Status checked = CheckPem(tls); !checked.ok()) {
    ERR_clear_error();
    return checked;
  }
  return grpc::SslCredentials(
      {.pem_root_certs = tls.ca_pem, .pem_private_key = tls.key_pem, .pem_cert_chain = tls.certificate_pem});
}

std::string DateTimeNow() {
  const std::time_t now = std::time(nullptr);
  std::tm parts{};
  char text[32];
  return {text, std::strftime(text, sizeof text, "%Y%m%dT%H%M%SZ", gmtime_r(&now, &parts))};
}

void Sign(grpc::ClientContext& context, const Credentials& credentials) {
  if (!credentials.token.empty()) return context.AddMetadata("authorization", "Bearer " + credentials.token);
  if (credentials.access_key.empty()) return;
  const std::string now = DateTimeNow();
  context.AddMetadata("x-mq-date-time", now);
  context.AddMetadata("authorization", security::AuthorizationHeader(credentials.access_key, credentials.secret, now));
}

Status CheckToken(const Credentials& credentials, const ConnectionOptions& options) {
  if (credentials.token.empty()) return {};
  if (!credentials.access_key.empty()) return Invalid("credentials have a token or an access key, not both");
  if (!options.tls) return Invalid("a token is sent only over TLS: set tls");
  return FitsHeader(credentials.token) ? Status() : Invalid("the token has a line break or another such character");
}

Code CodeOf(grpc::StatusCode code) {
  switch (code) {
    case grpc::StatusCode::INVALID_ARGUMENT:
      return Code::kInvalidArgument;
    case grpc::StatusCode::NOT_FOUND:
      return Code::kNotFound;
    case grpc::StatusCode::UNAUTHENTICATED:
    case grpc::StatusCode::PERMISSION_DENIED:
      return Code::kPermissionDenied;
    case grpc::StatusCode::FAILED_PRECONDITION:
      return Code::kStale;
    case grpc::StatusCode::UNIMPLEMENTED:
      return Code::kUnsupported;
    case grpc::StatusCode::RESOURCE_EXHAUSTED:
      return Code::kThrottled;
    case grpc::StatusCode::UNAVAILABLE:
      return Code::kUnavailable;
    case grpc::StatusCode::DEADLINE_EXCEEDED:
      return Code::kTimeout;
    default:
      return Code::kInternal;
  }
}

// gRPC says "unavailable" of servers that it does not reach, and servers say it themselves.
bool IsFromGrpc(const std::string& text) {
  for (const char* own : {"failed to connect", "DNS resolution", "Socket closed", "onnection", "Broken pipe", "GOAWAY",
                          "ransport", "keepalive", "recvmsg", "etwork"})
    if (text.find(own) != std::string::npos) return true;
  return text.empty();
}

}  // namespace

bool MayHaveHappened(const Status& status) {
  // Without a code, a proxy may have reset the call with ENHANCE_YOUR_CALM after passing it on.
  if (status.code() == Code::kThrottled) return status.protocol_code() == 0;
  if (status.code() != Code::kUnavailable) return true;
  // Only by its text does gRPC tell a connection that never was from one that broke.
  const auto says = [&status](const char* words) { return status.message().find(words) != std::string::npos; };
  return status.protocol_code() == 0 && !says("failed to connect") && !says("DNS resolution");
}

bool FitsHeader(const std::string& text) {
  return std::all_of(text.begin(), text.end(), [](char c) { return c >= ' ' && c <= '~'; });
}

Result<Dialer> Dialer::Create(ConnectionOptions options) {
  if (options.client_id.empty()) options.client_id = NewClientId();
  if (!FitsHeader(options.client_id + options.resource_namespace + options.credentials.access_key))
    return Invalid("client id, namespace and access key may contain only printable ASCII characters");
  if (Status token = CheckToken(options.credentials, options); !token.ok()) return token;
  options.request_timeout = std::min(options.request_timeout, kForever);
  if (!options.tls) return Dialer(std::move(options), grpc::InsecureChannelCredentials());
  const auto credentials = CredentialsFor(*options.tls);
  if (!credentials.ok()) return credentials.status();
  return Dialer(std::move(options), *credentials);
}

std::shared_ptr<grpc::Channel> Dialer::Dial(const std::string& address) const {
  grpc::ChannelArguments arguments;
  arguments.SetMaxReceiveMessageSize(-1);
  // Servers judge a client by its connection, so clients share none.
  arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
  arguments.SetInt(GRPC_ARG_INITIAL_RECONNECT_BACKOFF_MS, 100);
  arguments.SetInt(GRPC_ARG_MAX_RECONNECT_BACKOFF_MS, 1000);
  arguments.SetInt(GRPC_ARG_DNS_MIN_TIME_BETWEEN_RESOLUTIONS_MS, 1000);
  arguments.SetInt(GRPC_ARG_KEEPALIVE_TIME_MS, 30'000);
  // An application may need its proxy to reach a cluster, but no proxy can reach this machine's loopback.
  const bool is_local = common::IsLoopbackHost(address.substr(0, address.rfind(':')));
  return is_local ? common::DirectChannel(address, credentials_, arguments)
                  : grpc::CreateCustomChannel(address, credentials_, arguments);
}

void Dialer::Prepare(grpc::ClientContext& context, Duration timeout, const std::string& client_id) const {
  if (timeout < kForever) context.set_deadline(std::chrono::system_clock::now() + timeout);
  context.AddMetadata("x-mq-client-id", client_id.empty() ? options_.client_id : client_id);
  if (!nonce_.empty()) context.AddMetadata("x-fulmar-client-nonce", nonce_);
  if (!guest_.empty()) context.AddMetadata("x-fulmar-guest", guest_);
  context.AddMetadata("x-mq-language", "CPP");
  context.AddMetadata("x-mq-client-version", "fulmar-" FULMAR_CLIENT_VERSION);
  context.AddMetadata("x-mq-protocol-version", "v2");
  if (!options_.resource_namespace.empty()) context.AddMetadata("x-mq-namespace", options_.resource_namespace);
  Sign(context, options_.credentials);
}

Status Dialer::SignAsProvided(grpc::ClientContext& context) const {
  if (!options_.credentials_provider) return {};
  Credentials credentials;
  const Status asked = Guarded("credentials_provider", [&] { credentials = options_.credentials_provider(); });
  if (!asked.ok()) return {Code::kUnavailable, asked.message()};
  if (!FitsHeader(credentials.access_key))
    return {Code::kUnavailable, "the access key of credentials_provider may contain only printable ASCII characters"};
  if (const Status token = CheckToken(credentials, options_); !token.ok())
    return {Code::kUnavailable, "credentials_provider: " + token.message()};
  Sign(context, credentials);
  return {};
}

Status Dialer::Explain(const grpc::Status& status, const std::string& address, Duration timeout) const {
  if (status.ok()) return {};
  const Code code = CodeOf(status.error_code());
  const std::string text = status.error_message();
  if (code == Code::kUnsupported && text.empty())
    return {code,
            address + " does not know this call; check that it is a registry or a standalone server, and its version"};
  if (code != Code::kTimeout && (code != Code::kUnavailable || !IsFromGrpc(text)))
    return {code, address + " says: " + text};
  const std::string within = code == Code::kTimeout ? " within " + TextOf(timeout) : "";
  const Status silence(code, "no answer from " + address + within + " (" + text + "); " + RemedyFor(address));
  const bool may_need_tls = !options_.tls && std::ranges::count(options_.endpoints, address) > 0;
  return StatusFields::With(silence, {.reason = may_need_tls ? Reason::kPlaintextUnanswered : Reason::kNone});
}

std::string Dialer::RemedyFor(const std::string& address) const {
  if (std::find(options_.endpoints.begin(), options_.endpoints.end(), address) == options_.endpoints.end())
    return "a server advertises this address: check that it is running, and that this machine can reach its "
           "server.advertise";
  return std::string("check that the server is running there, and that it accepts ") +
         (options_.tls ? "TLS with a certificate that this client trusts" : "plaintext");
}

}  // namespace fulmar::client::internal
