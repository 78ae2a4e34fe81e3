#include "services/common/net/acceptor.h"

#include <sys/socket.h>

#include <cerrno>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/synchronization/mutex.h"
#include "services/common/system/descriptors.h"

namespace fulmar::common {
namespace {

Acceptor::Accepted AcceptOnce(const Fd& socket) {
  const int fd = accept4(socket.get(), nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC);
  return {.fd = Fd(fd), .error = fd < 0 ? errno : 0};
}

}  // namespace

class Acceptor::Reserve {
 public:
  void Fill() {
    absl::MutexLock lock(&mutex_);
    while (std::cmp_less(kept_.size(), kReserve)) {
      Fd one = PlaceholderDescriptor();
      if (!one.valid()) return;
      kept_.push_back(std::move(one));
    }
  }

  // Returns false if none is left.
  bool CloseOne() {
    absl::MutexLock lock(&mutex_);
    if (kept_.empty()) return false;
    kept_.pop_back();
    return true;
  }

 private:
  absl::Mutex mutex_;
  std::vector<Fd> kept_ ABSL_GUARDED_BY(mutex_);
};

Acceptor::Acceptor() : reserve_(std::make_shared<Reserve>()) { reserve_->Fill(); }

Acceptor::Accepted Acceptor::Accept(const Fd& socket) {
  reserve_->Fill();
  Accepted first = AcceptOnce(socket);
  if ((first.error != EMFILE && first.error != ENFILE) || !reserve_->CloseOne()) return first;
  Accepted second = AcceptOnce(socket);
  second.shortage = DescribeShortage(first.error);
  // The reserve takes its descriptor back at once, before the parts that wait for one try again.
  second.loan = std::shared_ptr<void>(reserve_.get(), [reserve = reserve_](void*) { reserve->Fill(); });
  return second;
}

}  // namespace fulmar::common
