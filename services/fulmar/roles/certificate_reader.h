#ifndef FULMAR_FULMAR_CERTIFICATE_READER_H_
#define FULMAR_FULMAR_CERTIFICATE_READER_H_

#include <list>
#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/synchronization/mutex.h"
#include "absl/time/time.h"
#include "services/common/grpc/rpc_client.h"
#include "services/common/threads/executor.h"
#include "services/index/ports.h"

namespace fulmar {

// Reads the certificate of a server with which no TLS connection succeeds, so that the status can say why. It refuses
// every certificate after reading it, so it sends nothing to a server that nobody has verified.
// Owns: a channel for each reading under way. Borrows: the clients and the executor. Threads: any.
class CertificateReader {
 public:
  CertificateReader(common::RpcClients& clients, common::Executor& executor) : clients_(clients), executor_(executor) {}

  // Answers within a second. Errors: Unavailable (the server has shown no certificate).
  void ReadExpiry(const std::string& endpoint, index::Done<absl::Time> done);

 private:
  using Readings = std::list<common::RpcClient>;
  void Close(Readings::iterator reading);

  common::RpcClients& clients_;
  common::Executor& executor_;
  absl::Mutex mutex_;
  Readings readings_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace fulmar

#endif  // FULMAR_FULMAR_CERTIFICATE_READER_H_
