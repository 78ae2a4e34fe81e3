#include "services/classic/base/contact.h"

#include <utility>

#include "services/classic/base/calls.h"
#include "services/common/threads/event_loops.h"

namespace fulmar::classic {

void Contact::Tell(Frame request) const {
  common::RunOrPost(*loop_, [weak = session_, request = std::move(request)]() mutable {
    if (const std::shared_ptr<Session> session = weak.lock()) session->Tell(std::move(request));
  });
}

void Contact::Disconnect() const {
  common::RunOrPost(*loop_, [weak = session_] {
    if (const std::shared_ptr<Session> session = weak.lock()) session->Disconnect();
  });
}

void Contact::Ask(Frame request, absl::Duration timeout, common::Executor& asker, Session::Asked done) const {
  Session::Asked back = OnLoop<absl::StatusOr<Frame>>(asker, std::move(done));
  common::RunOrPost(*loop_, [weak = session_, request = std::move(request), timeout, back = std::move(back)]() mutable {
    const std::shared_ptr<Session> session = weak.lock();
    if (session == nullptr) return std::move(back)(absl::UnavailableError("the client's connection has ended"));
    session->Ask(std::move(request), timeout, std::move(back));
  });
}

}  // namespace fulmar::classic
