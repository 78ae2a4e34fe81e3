#include "services/common/security/issuer_keys.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "services/common/monitoring/log.h"

namespace fulmar::security {
namespace {

auto WayToKeys(const Issuer& issuer) {
  return std::tie(issuer.url, issuer.discovery_url, issuer.keys_url, issuer.authority, issuer.token_file,
                  issuer.console_client);
}

}  // namespace

void IssuerKeys::FetchBy(Fetching fetching) {
  absl::MutexLock lock(&mutex_);
  fetching_ = std::move(fetching);
}

void IssuerKeys::Use(const std::vector<Issuer>& issuers) {
  absl::MutexLock lock(&mutex_);
  std::map<std::string, std::shared_ptr<State>> earlier = std::exchange(states_, {});
  for (const Issuer& issuer : issuers) {
    const auto before = earlier.extract(issuer.name);
    std::shared_ptr<State>& state = states_[issuer.name];
    if (before && WayToKeys(before.mapped()->issuer) == WayToKeys(issuer)) {
      state = before.mapped();
      continue;
    }
    state = std::make_shared<State>(State{.issuer = issuer, .known = {}});
    if (before && before.mapped()->issuer.url == issuer.url) state->known.keys = before.mapped()->known.keys;
    AwayGauge(issuer.name).Set(0);
    FetchAtLocked(clock_.Steady(), state);
  }
  for (const auto& [name, removed] : earlier) AwayGauge(name).Set(0);
}

IssuerKeys::Known IssuerKeys::Of(const std::string& issuer) const {
  absl::MutexLock lock(&mutex_);
  const auto found = states_.find(issuer);
  return found == states_.end() ? Known() : found->second->known;
}

void IssuerKeys::AskAgain(const std::string& issuer) {
  absl::MutexLock lock(&mutex_);
  const auto found = states_.find(issuer);
  if (found == states_.end() || found->second->is_fetching) return;
  FetchAtLocked(std::max(clock_.Steady(), found->second->began + kLeastPause), found->second);
}

std::vector<std::pair<std::string, std::string>> IssuerKeys::Problems() const {
  absl::MutexLock lock(&mutex_);
  std::vector<std::pair<std::string, std::string>> problems;
  for (const auto& [name, state] : states_) {
    const Known& known = state->known;
    if (!known.problem.ok()) {
      problems.emplace_back(name, known.problem.message());
    } else if (known.keys != nullptr && known.keys->empty()) {
      problems.emplace_back(name, "it publishes none");
    }
  }
  return problems;
}

void IssuerKeys::FetchAtLocked(absl::Duration time, const std::shared_ptr<State>& state) {
  if (fetching_.timers == nullptr || state->due <= time) return;
  state->due = time;
  fetching_.timers->After(time - clock_.Steady(), [this, weak = std::weak_ptr(state), timer = ++state->timer] {
    if (const std::shared_ptr<State> still = weak.lock()) OnTimer(still, timer);
  });
}

void IssuerKeys::OnTimer(const std::shared_ptr<State>& state, uint64_t timer) {
  absl::MutexLock lock(&mutex_);
  if (timer != state->timer) return;
  state->due = absl::InfiniteDuration();
  if (state->is_fetching) return;  // its end sets the next timer
  state->began = clock_.Steady();
  state->is_fetching = true;
  fetching_.workers->Post([this, state, get = fetching_.get] { OnFetched(state, FetchKeysOf(state->issuer, get)); });
  // The keys never wait for this, so that services can call while only the console's sign-in is out of reach.
  if (state->issuer.console_client.empty() || std::exchange(state->is_discovering, true)) return;
  fetching_.workers->Post(
      [this, state, get = fetching_.get] { OnDiscovered(state, FetchSignInOf(state->issuer, get)); });
}

void IssuerKeys::OnFetched(const std::shared_ptr<State>& state,
                           const absl::StatusOr<std::shared_ptr<const KeySet>>& fetched) {
  const std::string& name = state->issuer.name;
  metrics_
      .AddCounter("fulmar_security_key_fetches_total", "Times that the keys of an issuer of tokens were asked for",
                  {{"issuer", name}})
      .Add();
  absl::ReleasableMutexLock lock(&mutex_);
  if (const auto current = states_.find(name); current == states_.end() || current->second != state) return;
  Known& known = state->known;
  const bool was_away = !known.problem.ok();
  const bool has_new_keys = fetched.ok() && (known.keys == nullptr || !known.keys->HasSameKeysAs(**fetched));
  if (fetched.ok()) known.keys = *fetched;
  known.problem = fetched.status();
  known.fetched = state->began;
  state->is_fetching = false;
  if (has_new_keys) version_.fetch_add(1, std::memory_order_release);
  AwayGauge(name).Set(fetched.ok() ? 0 : 1);
  FetchAtLocked(clock_.Steady() + (fetched.ok() ? kRefreshPeriod : kRetryPeriod), state);
  lock.Release();

  if (fetched.ok() && (has_new_keys || was_away)) FULMAR_LOG(kInfo, "issuer_keys_taken", {{"issuer", name}});
  if (fetched.ok() || was_away) return;
  FULMAR_LOG(kWarn, "issuer_away",
             {{"issuer", name}, {"error", fetched.status()}, {"effect", "only keys that are known already count"}});
}

void IssuerKeys::OnDiscovered(const std::shared_ptr<State>& state, const absl::StatusOr<SignInEndpoints>& found) {
  absl::ReleasableMutexLock lock(&mutex_);
  state->is_discovering = false;
  absl::StatusOr<SignInEndpoints>& known = state->known.sign_in;
  const bool has_failed_before = !known.ok();
  if (found.ok() || has_failed_before || known->token.empty()) known = found;
  if (known.ok()) return;
  FetchAtLocked(clock_.Steady() + kRetryPeriod, state);
  lock.Release();

  if (has_failed_before) return;
  FULMAR_LOG(kWarn, "sign_in_unavailable",
             {{"issuer", state->issuer.name},
              {"error", found.status()},
              {"remedy", "if servers reach the issuer at another address, set its discovery_url"}});
}

common::Gauge& IssuerKeys::AwayGauge(const std::string& issuer) {
  return metrics_.AddGauge("fulmar_security_issuer_away", "1 while the keys of an issuer of tokens cannot be fetched",
                           {{"issuer", issuer}});
}

}  // namespace fulmar::security
