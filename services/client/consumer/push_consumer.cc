#include <algorithm>
#include <atomic>
#include <map>
#include <utility>

#include "fulmar/client/consumer.h"
#include "services/client/consumer/feed.h"
#include "services/client/consumer/ledger_guard.h"

namespace fulmar::client {

using namespace internal;

namespace {

// With so little work for each message, threads that share a delivery mostly wake and disturb each other.
constexpr std::chrono::microseconds kQuickListener(3);

Status CheckPush(const PushConsumerOptions& options) {
  if (options.threads < 1 || options.threads > 1024) return Invalid("threads must be 1 to 1024");
  if (options.prefetch.max_messages == 0 || options.prefetch.max_bytes == 0)
    return Invalid("prefetch.max_messages and prefetch.max_bytes must be above 0");
  if (!options.ledger) return {};
  const auto within = [](Duration time, Duration most) { return time >= std::chrono::seconds(1) && time <= most; };
  if (!within(options.ledger->lease, std::chrono::hours(12))) return Invalid("ledger.lease must be 1 s to 12 h");
  if (!within(options.ledger->ttl, std::chrono::days(90))) return Invalid("ledger.ttl must be 1 s to 90 days");
  return {};
}

}  // namespace

class PushConsumer::Impl {
 public:
  Impl(std::unique_ptr<Session> session, PushConsumerOptions options, Listener listener)
      : session_(std::move(session)), options_(std::move(options)), listener_(std::move(listener)) {}

  ~Impl() {
    Close(std::chrono::seconds(10));
    workers_.Stop();
    session_->Stop();
  }

  Session& session() { return *session_; }
  bool IsOwnThread() { return workers_.IsCurrent() || session_->loop().IsCurrent(); }

  Status Start() {
    if (Status started = session_->Start(); !started.ok()) return started;
    session_->loop().Post([this] {
      session_->on_routes = [this] { FollowRoutes(); };
      FollowRoutes();
    });
    // Until a shard knows the filter, it skips the messages that the other members do not take.
    introduced_.WaitFor(std::min(session_->options().request_timeout, kForever));
    return {};
  }

  void Close(Duration grace) {
    if (grace <= Duration(0)) giving_up_.Set();
    session_->loop().Post([this, grace] {
      is_closing_ = true;
      session_->loop().At(After(grace), [this] { giving_up_.Set(); });
      FollowRoutes();
      EndIfIdle();
    });
    if (!IsOwnThread()) closed_.Wait();
  }

 private:
  // On the loop.

  void FollowRoutes() {
    std::map<Feed*, std::string> addresses;
    for (const auto& [topic, filter] : options_.subscriptions) {
      if (is_closing_) break;
      for (const Shard& shard : *session_->routes().Find(topic)) {
        Feed& feed = feeds_.try_emplace({topic, shard.name}, env_, Place{topic, shard.name}, filter).first->second;
        if (shard.readable) addresses[&feed] = shard.steady_address();
      }
    }
    for (auto& [name, feed] : feeds_) feed.MoveTo(addresses[&feed]);
    NoteIfIntroduced();
  }

  void NoteIfIntroduced() {
    if (std::all_of(feeds_.begin(), feeds_.end(), [](const auto& one) { return one.second.is_introduced(); }))
      introduced_.Set();
  }

  void EndIfIdle() {
    if (is_closing_ && std::all_of(feeds_.begin(), feeds_.end(), [](const auto& one) { return one.second.is_idle(); }))
      session_->Close([this] { closed_.Set(); });
  }

  void Deliver(Feed& feed, const DeliveryPtr& delivery) {
    const Settings& settings = session_->presence().settings();
    ledger_scope_ = settings.is_broadcast ? LedgerGuard::Scope::kClient : LedgerGuard::Scope::kGroup;
    std::vector<Task> tasks;
    if (settings.client_keeps_order && !delivery->is_encoded()) {
      std::map<std::string, std::vector<size_t>> groups;
      for (size_t i = 0; i < delivery->size(); ++i) groups[(*delivery)[i].message_group].push_back(i);
      for (const auto& group : groups)
        tasks.emplace_back([this, &feed, delivery, settings, line = group.second] {
          ProcessInOrder(feed, *delivery, line, settings);
        });
    } else {
      tasks.assign(std::min(options_.threads, delivery->size()),
                   [this, &feed, delivery] { ProcessAll(feed, *delivery); });
    }
    workers_.PostAll(std::move(tasks), pace_);
  }

  // On the workers.

  std::optional<Outcome> Process(ReceivedMessage& message) {
    if (giving_up_.is_set()) return std::nullopt;
    const auto listen = [this](const ReceivedMessage& one) {
      Outcome outcome = Outcome::kRetry;
      session_->logger().Report("a message has failed", Guarded("the listener", [&] { outcome = listener_(one); }));
      return outcome;
    };
    if (!options_.ledger) return listen(message);
    return LedgerGuard(*session_, *options_.ledger, giving_up_).Run(message, ledger_scope_, listen);
  }

  // Together with the other workers.
  void ProcessAll(Feed& feed, Delivery& delivery) {
    const Instant begun = Now();
    int count = 0;
    ReceivedMessage scratch;
    for (size_t i = delivery.Claim(); i < delivery.size(); i = delivery.Claim(), ++count) {
      ReceivedMessage* const message = delivery.Read(i, scratch);
      if (message == nullptr) session_->logger().Report("a message has failed", {Code::kInternal, "it cannot be read"});
      feed.Finish(delivery, i, message == nullptr ? Outcome::kRetry : Process(*message));
    }
    if (count > 0)
      pace_ = Now() - begun < count * kQuickListener ? Workers::Pace::kOneThread : Workers::Pace::kAllThreads;
  }

  // A message that fails is repeated on the spot, because its successors are here already.
  void ProcessInOrder(Feed& feed, Delivery& delivery, const std::vector<size_t>& line, const Settings& settings) {
    for (const size_t index : line) {
      ReceivedMessage& message = delivery[index];
      std::optional<Outcome> outcome = Process(message);
      while (outcome == Outcome::kRetry && message.attempt < settings.max_attempts) {
        giving_up_.WaitFor(RetryDelay(settings, message.attempt++));
        outcome = Process(message);
      }
      feed.Finish(delivery, index, outcome == Outcome::kRetry ? Outcome::kDeadLetter : outcome);
    }
  }

  const std::unique_ptr<Session> session_;
  const PushConsumerOptions options_;
  const Listener listener_;
  Event introduced_, giving_up_, closed_;
  const Feed::Env env_{*session_,
                       options_,
                       giving_up_,
                       std::bind_front(&Impl::Deliver, this),
                       [this] { workers_.Hurry(); },
                       [this] { EndIfIdle(); },
                       [this] { NoteIfIntroduced(); }};
  std::map<std::pair<std::string, std::string>, Feed> feeds_;  // by topic and shard
  bool is_closing_ = false;
  std::atomic<Workers::Pace> pace_ = Workers::Pace::kAllThreads;
  std::atomic<LedgerGuard::Scope> ledger_scope_ = LedgerGuard::Scope::kGroup;
  Workers workers_{options_.threads};
};

void PushConsumer::Deleter::operator()(Impl* impl) const { Destroy(impl); }

Result<PushConsumer> PushConsumer::Create(ConnectionOptions connection, PushConsumerOptions options,
                                          Listener listener) {
  if (!listener) return Invalid("the consumer needs a listener");
  if (Status checked = CheckPush(options); !checked.ok()) return checked;
  auto session = Session::Create(std::move(connection), {Role::kPush, options.group, options.subscriptions});
  if (!session.ok()) return session.status();
  PushConsumer consumer(new Impl(*std::move(session), std::move(options), std::move(listener)));
  if (Status started = consumer.impl_->Start(); !started.ok()) return started;
  return consumer;
}

Statistics PushConsumer::statistics() const { return impl_->session().ReadStatistics(); }
void PushConsumer::Close(Duration grace) { impl_->Close(grace); }

}  // namespace fulmar::client
