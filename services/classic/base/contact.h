#ifndef FULMAR_CLASSIC_CONTACT_H_
#define FULMAR_CLASSIC_CONTACT_H_

#include <memory>

#include "absl/time/time.h"
#include "services/classic/base/client_facts.h"
#include "services/classic/base/session.h"
#include "services/common/threads/executor.h"

namespace fulmar::classic {

// A connection as other loops see it: who was there when the contact was made, and the way to reach that client.
// Borrows: the session's loop. Threads: that loop makes it, and any thread may use it.
class Contact : public ClientFacts {
 public:
  explicit Contact(Session& session)
      : ClientFacts(session), loop_(&session.loop()), session_(session.weak_from_this()) {}

  // These call the session's methods on its own loop.
  void Tell(Frame request) const;
  void Disconnect() const;
  // `done` runs on `asker`.
  void Ask(Frame request, absl::Duration timeout, common::Executor& asker, Session::Asked done) const;

 private:
  common::Executor* loop_;
  std::weak_ptr<Session> session_;  // weak, so that no other thread destroys it
};

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_CONTACT_H_
