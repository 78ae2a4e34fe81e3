#ifndef FULMAR_CONSOLE_TOKEN_RELAY_H_
#define FULMAR_CONSOLE_TOKEN_RELAY_H_

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "services/common/security/access_control.h"
#include "services/common/threads/executor.h"
#include "services/common/threads/pool_executor.h"
#include "services/http1/http_server.h"

namespace fulmar::console {

// Fetches the tokens of a sign-in for the page, where the issuer wants a client secret that no browser may see, or
// where the servers reach the issuer at an address of their own, whose token endpoint no browser may reach.
// It takes the request that the page would send to the issuer's token endpoint, and adds any secret. Whoever calls
// must bring a code with its PKCE verifier, or a refresh token, so they get no more than a public client would.
// Owns: the threads "sign-in", if the server has users. Borrows: the loop, which has stopped before this is
// destroyed, and `access`. Threads: the loop's.
class TokenRelay {
 public:
  static constexpr std::string_view kPath = "/session/token";  // with ?issuer=NAME

  TokenRelay(common::Executor& loop, const security::AccessControl& access);
  ~TokenRelay() { stops_ = true; }

  // Whether the page must fetch the tokens of this issuer here.
  static bool Serves(const security::Issuer& issuer);
  void Serve(const http1::ExchangePtr& exchange);

 private:
  void PassOn(const http1::ExchangePtr& exchange, const std::string& form);

  common::Executor& loop_;
  const security::AccessControl& access_;
  std::map<uint64_t, http1::ExchangePtr>
      waiting_;  // only the loop may touch an exchange, so the workers get its number
  uint64_t requests_ = 0;
  std::atomic<bool> stops_ = false;
  std::unique_ptr<common::PoolExecutor> workers_;  // the last member, so that its tasks end first
};

}  // namespace fulmar::console

#endif  // FULMAR_CONSOLE_TOKEN_RELAY_H_
