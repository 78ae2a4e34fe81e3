#include "services/fulmar/roles/certificate_reader.h"

#include <grpcpp/security/tls_certificate_verifier.h>
#include <grpcpp/security/tls_credentials_options.h>

#include <atomic>
#include <functional>
#include <memory>
#include <utility>

#include "fulmar/admin/v1/admin.pb.h"
#include "services/common/grpc/direct_channel.h"
#include "services/common/grpc/tls_certificate.h"

namespace fulmar {
namespace {

using grpc::experimental::ExternalCertificateVerifier;
using grpc::experimental::TlsCustomVerificationCheckRequest;

// In seconds since 1970. It is 0 until a certificate was shown.
using ShownExpiry = std::shared_ptr<std::atomic<int64_t>>;

class RefusingVerifier final : public ExternalCertificateVerifier {
 public:
  explicit RefusingVerifier(ShownExpiry expiry) : expiry_(std::move(expiry)) {}

  bool Verify(TlsCustomVerificationCheckRequest* request, std::function<void(grpc::Status)> /*later*/,
              grpc::Status* verdict) override {
    if (const grpc::string_ref pem = request->peer_cert(); !pem.empty())
      *expiry_ = absl::ToUnixSeconds(common::CertificateExpiry({.certificate_chain = {pem.data(), pem.size()}}));
    *verdict = {grpc::StatusCode::UNAUTHENTICATED, "the certificate was only to be read"};
    return true;
  }
  void Cancel(TlsCustomVerificationCheckRequest* /*request*/) override {}

 private:
  const ShownExpiry expiry_;
};

std::shared_ptr<grpc::Channel> RefusingChannel(const std::string& endpoint, const ShownExpiry& expiry) {
  grpc::experimental::TlsChannelCredentialsOptions tls;
  tls.set_verify_server_certs(false);  // The library would end the handshake before the verifier sees anything.
  tls.set_certificate_verifier(ExternalCertificateVerifier::Create<RefusingVerifier>(expiry));
  grpc::ChannelArguments arguments;
  arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
  return common::DirectChannel(endpoint, grpc::experimental::TlsCredentials(tls), arguments);
}

}  // namespace

void CertificateReader::ReadExpiry(const std::string& endpoint, index::Done<absl::Time> done) {
  const ShownExpiry expiry = std::make_shared<std::atomic<int64_t>>(0);
  absl::ReleasableMutexLock lock(&mutex_);
  const auto reading =
      readings_.emplace(readings_.end(), clients_, RefusingChannel(endpoint, expiry), "fulmar.admin.v1.AdminService");
  lock.Release();
  // The call only drives the handshake, and never leaves this process.
  reading->Unary<admin::v1::GetClusterStatusResponse>(
      "GetClusterStatus", admin::v1::GetClusterStatusRequest(), absl::Seconds(1),
      [this, reading, expiry, done = std::move(done)](const grpc::Status& status, const auto&, const auto&) mutable {
        executor_.Post([this, reading] { Close(reading); });
        if (*expiry == 0) return std::move(done)(absl::UnavailableError(status.error_message()));
        std::move(done)(absl::FromUnixSeconds(*expiry));
      });
}

// The channel would try again for ever. A client waits for its callbacks when it ends, so it ends without the lock.
void CertificateReader::Close(Readings::iterator reading) {
  Readings ended;
  absl::MutexLock lock(&mutex_);
  ended.splice(ended.end(), readings_, reading);
}

}  // namespace fulmar
