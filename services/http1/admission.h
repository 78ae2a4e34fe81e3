#ifndef FULMAR_HTTP1_ADMISSION_H_
#define FULMAR_HTTP1_ADMISSION_H_

#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "services/common/security/access_control.h"
#include "services/common/security/guess_turns.h"
#include "services/http1/guards.h"
#include "services/http1/http_server.h"
#include "services/http1/logins.h"

namespace fulmar::http1 {

// A caller who has proved who they are.
struct Visitor {
  security::Caller caller;
  std::string address;
};

// Finds out who makes a request, before its body is read. Whoever guesses secrets has to wait, as over gRPC.
// Borrows: Env. Threads: `loop`.
class Admission {
 public:
  struct Options {
    std::string plaintext_key;  // of the configuration, for the error
    bool allows_plaintext = false;
  };
  struct Env {
    common::Executor& loop;
    security::AccessControl& access;
    common::Clock& clock;
  };
  using Then = std::function<void(const Visitor&)>;

  Admission(Options options, Env env) : options_(std::move(options)), env_(env) {}

  // Runs `then`, at once or later, unless it refuses the request.
  void Admit(const ExchangePtr& exchange, const Sender& sender, const Then& then);
  // Whether the request has no credentials, although the server admits nobody without them.
  bool LacksLogin(const RequestHead& head) const;
  // PermissionDenied if others could read the secrets of this sender.
  absl::Status CheckPrivate(const Sender& sender) const;
  const Logins& logins() const { return logins_; }

 private:
  void Identify(const ExchangePtr& exchange, const std::string& address,
                std::optional<absl::Duration> awaits_keys_since, const Then& then);
  void Judge(const ExchangePtr& exchange, const Visitor& visitor, const Then& then);

  const Options options_;
  const Env env_;
  Logins logins_{env_.access, env_.clock};
  security::GuessTurns guess_turns_{env_.loop, env_.clock, &env_.access};
};

}  // namespace fulmar::http1

#endif  // FULMAR_HTTP1_ADMISSION_H_
