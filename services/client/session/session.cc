#include "services/client/session/session.h"

#include <algorithm>
#include <charconv>
#include <set>
#include <utility>

#include "services/client/base/chance.h"
#include "services/client/base/status_fields.h"

namespace fulmar::client::internal {
namespace {

// A topic that moves counts on push consumers hearing of it within 5 s.
constexpr Duration kRoutePeriod = std::chrono::seconds(5);
constexpr Duration kHeartbeatPeriod = std::chrono::seconds(10);
constexpr Duration kStreamsBusyFor = std::chrono::seconds(2);

bool IsHostAndPort(const std::string& text) {
  const size_t colon = text.rfind(':');
  if (colon == std::string::npos || colon == 0 || text.find_first_of(",; ") != std::string::npos) return false;
  if (text.starts_with("http://") || text.starts_with("https://")) return false;
  uint16_t port = 0;
  const char* const end = text.data() + text.size();
  return std::from_chars(text.data() + colon + 1, end, port).ptr == end && port != 0;
}

Status CheckConnection(const ConnectionOptions& options) {
  if (options.endpoints.empty()) return Invalid("endpoints names no server");
  for (const std::string& endpoint : options.endpoints)
    if (!IsHostAndPort(endpoint)) return Invalid("endpoint '" + endpoint + "': expected one HOST:PORT");
  if (options.credentials.access_key.empty() != options.credentials.secret.empty())
    return Invalid("credentials.access_key and credentials.secret belong together: set both or none");
  if (options.credentials_provider && !(options.credentials.access_key + options.credentials.token).empty())
    return Invalid("credentials and credentials_provider exclude each other");
  if (options.request_timeout <= Duration(0) || options.statistics_interval <= Duration(0))
    return Invalid("request_timeout and statistics_interval must be above 0");
  if (options.streams.ask_again_after < std::chrono::seconds(1))
    return Invalid("streams.ask_again_after must be at least 1 s");
  return {};
}

Status CheckProfile(const Profile& profile) {
  if (profile.role == Role::kProducer) return {};
  if (profile.group.empty() && profile.role != Role::kPull) return Invalid("the consumer needs a group");
  if (profile.subscriptions.empty()) return Invalid("the consumer needs a subscription");
  std::set<std::string> topics;
  for (const Subscription& one : profile.subscriptions)
    if (!topics.insert(one.topic).second)
      return Invalid("topic '" + one.topic + "' has two subscriptions; join their filters");
  return {};
}

}  // namespace

Instant EndOfAcceptance(const ConnectionOptions& options) {
  return After(std::max(options.request_timeout, options.retry_timeout));
}

Result<std::unique_ptr<Session>> Session::Create(ConnectionOptions options, Profile profile) {
  if (Status checked = CheckConnection(options); !checked.ok()) return checked;
  if (Status checked = CheckProfile(profile); !checked.ok()) return checked;
  // A shard would take two clients with one id for one: the end of either would free the messages of both, and either
  // could roll back the transactions of the other.
  const bool may_have_namesake = !options.client_id.empty();
  Result<Dialer> dialer = Dialer::Create(std::move(options));
  if (!dialer.ok()) return dialer.status();
  const bool is_sender = may_have_namesake && profile.role == Role::kProducer && profile.is_present;
  auto sender_nonce = is_sender ? TakeSenderNonce(dialer->options().client_id) : nullptr;
  if (may_have_namesake) dialer->SetNonce(is_sender ? *sender_nonce : std::hash<std::string>()(NewClientId()));
  auto session = std::make_unique<Session>(*std::move(dialer), std::move(profile));
  session->sender_nonce_ = std::move(sender_nonce);
  return session;
}

Status NoSubscription(const std::string& topic) {
  return {Code::kNotFound, "the consumer has no subscription to topic '" + topic + "'"};
}

Status ShardIsAway() { return {Code::kUnavailable, "it has no leader; see `fulmarctl cluster status`"}; }

// It has the code of a busy server.
bool IsOneFilterTooMany(const Status& refusal) {
  return refusal.code() == Code::kThrottled && StatusFields::Of(refusal).reason == Reason::kTooManyFilters;
}

Status FilterNotConfirmed(const Place& at, const Status& why) {
  if (IsOneFilterTooMany(why)) return why;
  return Reworded(why, Code::kTimeout,
                  "the subscription is changed, but shard '" + at.shard + "' has not confirmed the filter of topic '" +
                      at.topic + "', and may still skip its messages; call Subscribe again" +
                      (why.ok() ? "" : ". The cause: " + why.message()));
}

Session::Session(Dialer dialer, Profile profile) : profile_(std::move(profile)), rpc_(std::move(dialer)) {}

Status Session::Start() {
  for (const Subscription& one : profile_.subscriptions)
    if (const Result<Route> route = WaitForRoute(one.topic); !route.ok()) return route.status();
  return loop().Wait([this](DoneStatus done) {
    is_started_ = true;
    StartTimers();
    FollowRoutes();
    presence_.WhenAccepted(EndOfAcceptance(options()), std::move(done));
  });
}

Status Session::Subscribe(const Subscription& subscription, const std::function<Status()>& confirm) {
  if (loop().IsCurrent()) return Invalid("hooks must not call their client");
  const std::lock_guard lock(changing_subscriptions_);
  const std::vector<Subscription> before = subscriptions_;  // they change only under this lock
  Status status = Propose(subscription);
  if (status.ok()) {
    status = confirm();
    if (status.ok() || status.code() == Code::kTimeout || status.code() == Code::kClosed) return status;
    (void)Change(before);
  }
  if (!IsTransient(status)) return status;
  return Reworded(status, status.code() == Code::kTimeout ? Code::kUnavailable : status.code(),
                  "the subscription is not changed: " + status.message());
}

Status Session::Propose(const Subscription& subscription) {
  if (const Result<Route> route = WaitForRoute(subscription.topic); !route.ok()) return route.status();
  return loop().Wait([&](const DoneStatus& done) {
    if (is_closed_) return done(Closed());
    std::erase_if(profile_.subscriptions, [&](const Subscription& one) { return one.topic == subscription.topic; });
    profile_.subscriptions.push_back(subscription);
    TellSubscriptions([this, done](const Status& status) {
      if (status.ok()) {
        subscriptions_ = profile_.subscriptions;
      } else if (status.code() != Code::kClosed) {
        profile_.subscriptions = subscriptions_;
        presence_.Follow({});  // a refusal ends the streams, and their ends must not count for the next change
      }
      FollowRoutes();
      done(status);
    });
  });
}

Status Session::Unsubscribe(const std::string& topic) {
  if (loop().IsCurrent()) return Invalid("hooks must not call their client");
  const std::lock_guard lock(changing_subscriptions_);
  std::vector<Subscription> rest = subscriptions_;
  if (std::erase_if(rest, [&](const Subscription& one) { return one.topic == topic; }) == 0)
    return NoSubscription(topic);
  return Change(rest);
}

Status Session::Change(const std::vector<Subscription>& subscriptions) {
  return loop().Wait([&](const DoneStatus& done) {
    if (is_closed_) return done(Closed());
    profile_.subscriptions = subscriptions_ = subscriptions;
    // It waits, because a late answer would pass for the consent to the next change.
    TellSubscriptions([done](const Status&) { done({}); });
  });
}

void Session::TellSubscriptions(DoneStatus done) {
  presence_.SendSettings();
  FollowRoutes();
  presence_.WhenAccepted(EndOfAcceptance(options()), std::move(done));
}

void Session::IntroduceByCall(const Place& from, const Filter& filter, const DoneStatus& done) {
  constexpr Duration kInvisible = std::chrono::seconds(30);
  const auto received = [this, from, done, kInvisible](const Result<std::vector<ReceivedMessage>>& messages) {
    if (!messages.ok() || messages->empty()) return done(messages.status());
    const auto hand_back = [this, message = messages->front(), kInvisible](const Place& at, const DoneStatus& tried) {
      control_.ReturnUnseen(at, message, kInvisible, tried);
    };
    Call(from, After(kInvisible), hand_back, [done](const Status&) { done({}); });
  };
  batches_.Receive({from, filter, 1, Duration(0)}, kInvisible, NewMessageId(), received);
}

// A shard learns a filter only from a request for messages. A stream that is closed gives its untouched batch back for
// free.
void Session::Introduce(const Place& from, const Filter& filter, DoneStatus done) {
  if (!MayStream(from)) return IntroduceByCall(from, filter, done);
  struct Stream {
    CallId call = 0;
    bool is_subscribed = false;
  };
  const auto stream = std::make_shared<Stream>();
  const auto subscribed = [this, stream] {
    stream->is_subscribed = true;
    rpc_.EndWrites(stream->call);
  };
  const auto ended = [stream, done = std::move(done)](const Status& why) {
    done(stream->is_subscribed ? Status() : why);
  };
  const ConsumeHooks hooks{subscribed, [](const EncodedBatch&) {}, [](uint64_t, const Status&, const Ranges&) {}};
  stream->call = streams_.OpenConsume(from, filter, {1, 1}, hooks, ended);
  const Duration timeout = options().request_timeout;
  loop().At(After(timeout), [this, stream, timeout] { rpc_.Expire(stream->call, timeout); });
}

void Session::StartTimers() {
  Every(kRoutePeriod, [this] {
    for (const Subscription& one : profile_.subscriptions) routes_.Refresh(one.topic);  // so they are never forgotten
    routes_.RefreshAll();
  });
  Every(kHeartbeatPeriod, [this] { presence_.Beat(); });
  if (!options().on_statistics) return;
  Every(options().statistics_interval, [this] {
    logger_.Report("statistics are lost", Guarded("on_statistics", [this] { options().on_statistics(statistics_); }));
  });
}

void Session::Every(Duration period, const Task& task) {
  loop().At(After(period), [this, period, task] {
    if (is_closed_) return;
    task();
    Every(period, task);
  });
}

void Session::FollowRoutes() {
  if (!is_started_ || is_closed_) return;
  std::set<std::string> addresses;
  for (const Subscription& one : profile_.subscriptions) {
    if (const auto route = routes_.Find(one.topic))
      for (const Shard& shard : *route) addresses.insert(shard.steady_address());
  }
  if (profile_.is_present) presence_.Follow(addresses);
  if (on_routes) on_routes();
}

bool Session::MayStream(const Place& place) const {
  if (!options().streams.enabled) return false;
  const auto is_avoided = [&](const std::string& topic) {
    const auto found = no_streams_until_.find({place.address, place.shard, topic});
    return found != no_streams_until_.end() && Now() < found->second;
  };
  return no_streams_until_.empty() || (!is_avoided("") && !is_avoided(place.topic));
}

void Session::AvoidStreams(const Place& place, const Status& why) {
  std::erase_if(no_streams_until_, [now = Now()](const auto& one) { return one.second <= now; });
  // The server has streams, but too many of them, or it has refused a message.
  const bool is_busy = !LacksStreams(why);
  no_streams_until_[{place.address, place.shard, is_busy ? place.topic : ""}] =
      After(is_busy ? kStreamsBusyFor : options().streams.ask_again_after);
  logger_.Write(LogLevel::kDebug, "the official protocol is used for now: " + why.message());
}

void Session::Declare(const std::string& topic) {
  for (const Subscription& one : profile_.subscriptions)
    if (one.topic == topic) return;
  profile_.subscriptions.push_back({topic});
  presence_.SendSettings();
  FollowRoutes();
}

Result<Route> Session::WaitForRoute(const std::string& topic) {
  Route route;
  const Status status = CallAndWait({}, [&](const Place&, const DoneStatus& done) {
    const auto take = [&, done](const Status& found) {
      if (found.ok()) route = *routes_.Find(topic);
      done(found);
    };
    routes_.Find(topic) != nullptr ? take({}) : routes_.Refresh(topic, take);
  });
  return ResultOf(status, std::move(route));
}

void Session::Call(const Place& place, Instant deadline, const Attempt& attempt, const DoneStatus& done, int failures) {
  if (is_closed_) return done(Closed());
  const Place at = routes_.Resolve(place);
  attempt(at, [=, this](const Status& status) {
    if (!IsTransient(status)) return done(status);
    routes_.Suspect(at, status);
    const Instant next = After(Backoff(failures + 1));
    if (next >= deadline) return done(status);
    loop().At(next, [=, this] { Call(at, deadline, attempt, done, failures + 1); });
  });
}

Status Session::CallAndWait(const Place& place, const Attempt& attempt) {
  return loop().Wait([&](const DoneStatus& done) { Call(place, After(options().retry_timeout), attempt, done); });
}

Statistics Session::ReadStatistics() {
  if (loop().IsCurrent()) return statistics_;
  Statistics copy;
  (void)loop().Wait([&](const DoneStatus& done) {
    copy = statistics_;
    done({});
  });
  return copy;
}

void Session::Close(const Task& done) {
  if (std::exchange(is_closed_, true)) return;
  presence_.Leave([this, done] {
    sender_nonce_.reset();
    rpc_.Close();
    closed_.Set();
    done();
  });
}

void Session::CloseAndWait() {
  loop().Post([this] { Close([] {}); });
  if (!loop().IsCurrent()) closed_.Wait();
}

}  // namespace fulmar::client::internal
