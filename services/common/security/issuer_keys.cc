#include "services/common/security/issuer_keys.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <tuple>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "services/common/base/cut_text.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"

namespace fulmar::security {
namespace {

using HttpsGetter = decltype(IssuerKeys::Fetching::get);

// The issuer's token is for its own addresses only.
HttpsRequest RequestTo(const std::string& url, const Issuer& issuer) {
  const bool is_configured = OriginOf(url) == OriginOf(issuer.url) || url == issuer.keys_url;
  return {.url = url, .authority = issuer.authority, .token_file = is_configured ? issuer.token_file : ""};
}

// OpenID Connect Discovery. Returns the address of the keys.
absl::StatusOr<std::string> Discover(const Issuer& issuer, const HttpsGetter& get, IssuerKeys::Known& known) {
  const std::string url = absl::StrCat(absl::StripSuffix(issuer.url, "/"), "/.well-known/openid-configuration");
  FULMAR_ASSIGN_OR_RETURN(const std::string text, get(RequestTo(url, issuer)));
  const nlohmann::json document = nlohmann::json::parse(text, nullptr, /*allow_exceptions=*/false);
  const auto field = [&document](const char* name) {
    const auto found = document.find(name);
    return found != document.end() && found->is_string() ? found->get<std::string>() : "";
  };
  if (field("issuer") != issuer.url) {
    return absl::InvalidArgumentError(
        absl::StrCat(url, " names the issuer '", common::CutText(field("issuer"), 200), "'; url must be exactly that"));
  }
  std::vector<const char*> needed = {"jwks_uri"};
  if (!issuer.console_client.empty()) needed.insert(needed.end(), {"authorization_endpoint", "token_endpoint"});
  for (const char* const name : needed) {
    if (OriginOf(field(name)).empty())
      return absl::InvalidArgumentError(absl::StrCat(url, " has no ", name, " that begins with https://"));
  }
  known.authorization_endpoint = field("authorization_endpoint");
  known.token_endpoint = field("token_endpoint");
  return field("jwks_uri");
}

absl::StatusOr<IssuerKeys::Known> FetchKeysOf(const Issuer& issuer, const HttpsGetter& get) {
  IssuerKeys::Known known;
  std::string url = issuer.keys_url;
  if (url.empty() || !issuer.console_client.empty()) {
    FULMAR_ASSIGN_OR_RETURN(const std::string discovered, Discover(issuer, get, known));
    if (url.empty()) url = discovered;
  }
  FULMAR_ASSIGN_OR_RETURN(const std::string text, get(RequestTo(url, issuer)));
  absl::StatusOr<std::shared_ptr<const KeySet>> keys = KeySet::Parse(text);
  if (!keys.ok()) return Annotate(keys.status(), url);
  known.keys = *std::move(keys);
  return known;
}

auto WayToKeys(const Issuer& issuer) {
  return std::tie(issuer.url, issuer.keys_url, issuer.authority, issuer.token_file, issuer.console_client);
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

std::vector<std::string> IssuerKeys::Problems() const {
  absl::MutexLock lock(&mutex_);
  std::vector<std::string> problems;
  for (const auto& [name, state] : states_) {
    const Known& known = state->known;
    if (!known.problem.ok()) {
      problems.push_back(absl::StrCat(name, ": ", known.problem.message()));
    } else if (known.keys != nullptr && known.keys->empty()) {
      problems.push_back(absl::StrCat(name, ": it publishes none"));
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
  state->began = clock_.Steady();
  state->is_fetching = true;
  fetching_.workers->Post([this, state, get = fetching_.get] { OnFetched(state, FetchKeysOf(state->issuer, get)); });
}

void IssuerKeys::OnFetched(const std::shared_ptr<State>& state, absl::StatusOr<Known> fetched) {
  const std::string& name = state->issuer.name;
  metrics_
      .AddCounter("fulmar_security_key_fetches_total", "Times that the keys of an issuer of tokens were asked for",
                  {{"issuer", name}})
      .Add();
  absl::ReleasableMutexLock lock(&mutex_);
  if (const auto current = states_.find(name); current == states_.end() || current->second != state) return;
  Known& known = state->known;
  const bool was_away = !known.problem.ok();
  const bool has_new_keys = fetched.ok() && (known.keys == nullptr || !known.keys->HasSameKeysAs(*fetched->keys));
  if (fetched.ok()) known = *fetched;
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

common::Gauge& IssuerKeys::AwayGauge(const std::string& issuer) {
  return metrics_.AddGauge("fulmar_security_issuer_away", "1 while the keys of an issuer of tokens cannot be fetched",
                           {{"issuer", issuer}});
}

}  // namespace fulmar::security
