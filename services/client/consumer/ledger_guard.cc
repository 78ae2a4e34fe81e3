#include "services/client/consumer/ledger_guard.h"

#include <string>

#include "services/client/base/chance.h"

namespace fulmar::client::internal {
namespace {

// On the loop, until `timer` is cancelled.
void KeepRenewing(Session& session, const LedgerClaim& claim, const std::shared_ptr<Loop::Timer>& timer) {
  *timer = session.loop().At(After(claim.lease / 3), [&session, claim, timer] {
    session.control().BeginKey(session.routes().Resolve({}), claim, [&session](const Result<LedgerEntry>& entry) {
      session.logger().Report("cannot renew a lease of the ledger", entry.status());
    });
    KeepRenewing(session, claim, timer);
  });
}

}  // namespace

std::optional<Outcome> LedgerGuard::Run(ReceivedMessage& message, Scope scope, const Listener& listener) {
  LedgerClaim claim{message.topic + "/" + message.id, NewMessageId(), options_.lease, options_.ttl};
  const Status keyed = options_.key ? Guarded("ledger.key", [&] { claim.key = options_.key(message); }) : Status();
  // A hash, because a client id can be as long as a whole key. An empty key stays an error.
  if (scope == Scope::kClient && !claim.key.empty())
    claim.key = std::to_string(Score(session_.options().client_id, "")) + "/" + claim.key;
  const Result<LedgerEntry> entry = keyed.ok() ? Begin(claim) : keyed;
  if (entry.status().code() == Code::kClosed) return std::nullopt;
  session_.logger().Report("a message fails without its listener, because of the ledger", entry.status());
  if (!entry.ok()) return Outcome::kRetry;
  if (entry->state == LedgerEntry::State::kCompleted) return Outcome::kAck;

  const auto timer = std::make_shared<Loop::Timer>();
  session_.loop().Post([&session = session_, claim, timer] { KeepRenewing(session, claim, timer); });
  message.ledger_token = entry->token;
  const Outcome outcome = listener(message);
  session_.loop().Post([&loop = session_.loop(), timer] { loop.Cancel(*timer); });
  End(claim, entry->token, outcome);
  return outcome;
}

// It waits instead of handing the message back, which would use up its attempts.
Result<LedgerEntry> LedgerGuard::Begin(const LedgerClaim& claim) {
  for (int tries = 1;; ++tries) {
    LedgerEntry entry;
    const Status status = session_.loop().Wait([&](const DoneStatus& done) {
      session_.control().BeginKey(session_.routes().Resolve({}), claim, Into(entry, done));
    });
    if (status.ok() ? entry.state != LedgerEntry::State::kHeld : !IsTransient(status)) return ResultOf(status, entry);
    session_.logger().Report("messages wait for the ledger", status);
    if (giving_up_.WaitFor(Backoff(tries))) return Closed();
  }
}

void LedgerGuard::End(const LedgerClaim& claim, uint64_t token, Outcome outcome) {
  const auto end = [&](const Place& at, const DoneStatus& done) {
    Control& control = session_.control();
    outcome == Outcome::kAck ? control.CompleteKey(at, claim, token, done) : control.AbandonKey(at, claim, token, done);
  };
  for (int tries = 1;; ++tries) {
    const Status status =
        session_.loop().Wait([&](const DoneStatus& done) { end(session_.routes().Resolve({}), done); });
    session_.logger().Report("the ledger has not noted the end of a message", status);
    if (!IsTransient(status) || giving_up_.WaitFor(Backoff(tries))) return;
  }
}

}  // namespace fulmar::client::internal
