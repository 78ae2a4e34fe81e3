#ifndef FULMAR_COMMON_GRPC_IDENTITY_FILES_H_
#define FULMAR_COMMON_GRPC_IDENTITY_FILES_H_

#include <ctime>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "services/common/http2/tls_context.h"
#include "services/common/system/fd.h"

namespace fulmar::common {

// Key, certificate and authority as files that exist in memory only. The gRPC library reads such files again by itself,
// and stops the process when one is empty or half written. So it reads these, which only ever hold what our own check
// has accepted.
//
// Key and certificate are one file: a reader can never see the new key with the old certificate.
// Owns:    nothing. The files stay open until the process ends, because the library's thread goes on reading them for a
//          while after their last user has gone. The paths are good in this process only.
// Threads: one at a time calls Use(); readers need no lock, each sees a whole version.
class IdentityFiles {
 public:
  // Errors: Unavailable (no descriptor or memory left).
  static absl::StatusOr<std::unique_ptr<IdentityFiles>> Create(const TlsIdentity& identity);

  ~IdentityFiles() {
    pair_.Release();
    authority_.Release();
  }

  // Replaces what the files hold. Errors as above; then they stay as they are.
  absl::Status Use(const TlsIdentity& identity);

  std::string pair_path() const { return PathOf(pair_); }  // private key and certificate chain
  std::string authority_path() const { return PathOf(authority_); }

 private:
  IdentityFiles() = default;
  static std::string PathOf(const Fd& fd);
  absl::Status Replace(Fd& fd, const std::string& text) const;

  Fd pair_, authority_;
  // The library tells a change between its two reads of a file by the time of the last change, in seconds. Each version
  // gets a time of its own.
  time_t version_ = 0;
};

}  // namespace fulmar::common

#endif  // FULMAR_COMMON_GRPC_IDENTITY_FILES_H_
