#ifndef FULMAR_CLIENT_CONSUMER_LEDGER_GUARD_H_
#define FULMAR_CLIENT_CONSUMER_LEDGER_GUARD_H_

#include <memory>
#include <optional>

#include "services/client/session/session.h"

namespace fulmar::client::internal {

// Runs a listener between Begin and Complete of the ledger, and renews the lease meanwhile.
// Borrows: the references. Threads: the workers.
class LedgerGuard {
 public:
  // Who processes a key once. In a broadcast group, each client does.
  enum class Scope { kGroup, kClient };

  LedgerGuard(Session& session, const LedgerOptions& options, Event& giving_up)
      : session_(session), options_(options), giving_up_(giving_up) {}

  // `listener` must not throw. No outcome: the consumer has given up while the message waited.
  std::optional<Outcome> Run(ReceivedMessage& message, Scope scope, const Listener& listener);

 private:
  Result<LedgerEntry> Begin(const LedgerClaim& claim);
  void End(const LedgerClaim& claim, uint64_t token, Outcome outcome);

  Session& session_;
  const LedgerOptions& options_;
  Event& giving_up_;
};

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_CONSUMER_LEDGER_GUARD_H_
