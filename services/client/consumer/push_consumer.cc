#include <algorithm>
#include <list>
#include <map>
#include <set>
#include <utility>

#include "fulmar/client/consumer.h"
#include "services/client/consumer/feed.h"
#include "services/client/consumer/listening.h"

namespace fulmar::client {

using namespace internal;

namespace {

Status CheckPush(const PushConsumerOptions& options) {
  if (options.threads < 1 || options.threads > 1024) return Invalid("threads must be 1 to 1024");
  if (options.prefetch.max_messages == 0 || options.prefetch.max_bytes == 0)
    return Invalid("prefetch.max_messages and prefetch.max_bytes must be above 0");
  if (options.max_batch_messages < 1 || options.max_batch_messages > kMaxBatch)
    return Invalid("max_batch_messages must be 1 to 1024");
  if (!options.ledger) return {};
  const auto within = [](Duration time, Duration most) { return time >= std::chrono::seconds(1) && time <= most; };
  if (!within(options.ledger->lease, std::chrono::hours(12))) return Invalid("ledger.lease must be 1 s to 12 h");
  if (!within(options.ledger->ttl, std::chrono::days(90))) return Invalid("ledger.ttl must be 1 s to 90 days");
  return {};
}

}  // namespace

class PushConsumer::Impl {
 public:
  Impl(std::unique_ptr<Session> session, PushConsumerOptions options, Listeners listeners)
      : session_(std::move(session)),
        options_(std::move(options)),
        listening_(*session_, channels_, options_, giving_up_, std::move(listeners),
                   [this] { return SetPaused(std::nullopt, true); }) {}

  ~Impl() {
    Close(std::chrono::seconds(10));
    workers_.Stop();
    session_->Stop();
  }

  Session& session() { return *session_; }
  Channels& channels() { return channels_; }
  bool IsOwnThread() { return workers_.IsCurrent() || session_->loop().IsCurrent(); }

  Status Start() {
    if (Status started = session_->Start(); !started.ok()) return started;
    session_->loop().Post([this] {
      session_->on_routes = [this] { FollowRoutes(); };
      session_->presence().on_beat = ForAllFeeds(&Feed::OnBeat);
      session_->presence().on_cut = ForAllFeeds(&Feed::OnCut);
      FollowRoutes();
    });
    return AwaitIntroduction(std::nullopt);
  }

  // Until a shard knows the filter, it skips the messages that the other members do not take.
  // No topic: the start, which waits for all topics and must succeed while a shard is away.
  Status AwaitIntroduction(const std::optional<std::string>& topic) {
    return session_->loop().Wait([&](const DoneStatus& done) {
      const Instant end = topic ? EndOfAcceptance(session_->options()) : After(session_->options().request_timeout);
      waiting_for_introduction_.push_back({topic, session_->loop().At(end, [this] { NoteIfIntroduced(); }), done});
      NoteIfIntroduced();
    });
  }

  // Without a topic: all.
  Status SetPaused(const std::optional<std::string>& topic, bool is_paused) {
    return session_->loop().Wait([&](const DoneStatus& done) {
      if (is_closing_) return done(Closed());
      bool is_found = !topic;
      for (const Subscription& one : session_->subscriptions()) {
        if (topic && one.topic != *topic) continue;
        is_found = true;
        is_paused ? void(paused_.insert(one.topic)) : void(paused_.erase(one.topic));
      }
      FollowRoutes();
      done(is_found ? Status() : NoSubscription(*topic));
    });
  }

  Status ReadStatus() {
    if (!session_->loop().IsCurrent())
      return session_->loop().Wait([this](const DoneStatus& done) { done(ReadStatus()); });
    if (is_closing_) return Closed();
    for (const auto& [name, feed] : feeds_)
      if (Status status = feed.status(); !status.ok()) return status;
    return {};
  }

  void Close(Duration grace) {
    if (grace <= Duration(0)) giving_up_.Set();
    session_->loop().Post([this, grace] {
      is_closing_ = true;
      session_->loop().At(After(grace), [this] { GiveUp(); });
      for (auto& [name, feed] : feeds_)
        if (feed.is_paused()) feed.Abandon();
      FollowRoutes();
      EndIfIdle();
    });
    if (!IsOwnThread()) closed_.Wait();
  }

 private:
  struct Waiter {
    std::optional<std::string> topic;
    Loop::Timer timer;
    DoneStatus done;
  };

  // On the loop.

  template <class... Arguments>
  std::function<void(Arguments...)> ForAllFeeds(void (Feed::*method)(Arguments...)) {
    return [this, method](Arguments... arguments) {
      for (auto& [name, feed] : feeds_) (feed.*method)(arguments...);
    };
  }

  void GiveUp() {
    giving_up_.Set();
    for (auto& [name, feed] : feeds_) feed.Advance();
  }

  void FollowRoutes() {
    std::map<std::string, Filter> filters;
    std::map<Feed*, std::string> addresses;
    std::set<Feed*> away;
    for (const auto& [topic, filter] : session_->subscriptions()) {
      filters[topic] = filter;
      if (is_closing_) continue;
      for (const Shard& shard : *session_->routes().Find(topic)) {
        Feed& feed = feeds_.try_emplace({topic, shard.name}, env_, Place{topic, shard.name}, filter).first->second;
        feed.SetTopicTtl(shard.message_ttl);
        if (shard.readable) addresses[&feed] = shard.steady_address();
        if (shard.is_away) away.insert(&feed);
      }
    }
    std::erase_if(paused_, [&](const std::string& topic) { return !filters.contains(topic); });
    for (auto& [name, feed] : feeds_) {
      const auto filter = filters.find(name.first);
      if (paused_.contains(name.first)) feed.SetPaused(true);
      if (filter != filters.end()) feed.SetFilter(filter->second);
      feed.SetAway(away.contains(&feed));
      feed.MoveTo(addresses[&feed]);
      if (filter == filters.end()) feed.Withdraw();
      if (!paused_.contains(name.first)) feed.SetPaused(false);  // last, or it could receive what is no longer wanted
    }
    NoteIfIntroduced();
  }

  void NoteIfIntroduced() {
    waiting_for_introduction_.remove_if([&](const Waiter& waiter) {
      const Feed *missing = nullptr, *refusing = nullptr;
      for (const auto& [name, feed] : feeds_) {
        if (feed.is_introduced() || (waiter.topic && name.first != *waiter.topic)) continue;
        if (feed.refuses_filter()) refusing = &feed;
        if (missing == nullptr && (waiter.topic || !feed.has_ever_failed())) missing = &feed;
      }
      if (missing != nullptr && refusing == nullptr && Now() < waiter.timer.first) return false;
      session_->loop().Cancel(waiter.timer);
      const Feed* const failed = refusing != nullptr || !waiter.topic ? refusing : missing;
      const Status status = failed != nullptr ? failed->WhyNotIntroduced() : Status();
      waiter.done(is_closing_ && waiter.topic ? Closed() : status);
      return true;
    });
  }

  void EndIfIdle() {
    if (is_closing_ && std::all_of(feeds_.begin(), feeds_.end(), [](const auto& one) { return one.second.is_idle(); }))
      session_->Close([this] { closed_.Set(); });
  }

  void Deliver(Feed& feed, const DeliveryPtr& delivery) {
    workers_.PostAll(listening_.TasksFor(feed, delivery), listening_.pace());
  }

  void DeliverAgain(Feed& feed, const std::vector<DeliveryPtr>& deliveries) {
    std::vector<Task> tasks;
    for (const DeliveryPtr& delivery : deliveries)
      for (Task& task : listening_.TasksFor(feed, delivery)) tasks.push_back(std::move(task));
    workers_.PostFirst(std::move(tasks));
  }

  const std::unique_ptr<Session> session_;
  const PushConsumerOptions options_;  // the session has the present subscriptions
  Event giving_up_, closed_;
  Channels channels_{*session_, options_.on_lost_channel};
  Listening listening_;
  Slots slots_{session_->loop(), options_.threads, ForAllFeeds(&Feed::Advance)};
  const Feed::Env env_{*session_,
                       options_,
                       giving_up_,
                       options_.prefetch.enabled ? nullptr : &slots_,
                       std::bind_front(&Impl::Deliver, this),
                       std::bind_front(&Impl::DeliverAgain, this),
                       [this] { workers_.Hurry(); },
                       [this] { EndIfIdle(); },
                       [this] { NoteIfIntroduced(); }};
  std::map<std::pair<std::string, std::string>, Feed> feeds_;  // by topic and shard, also of earlier ones
  std::set<std::string> paused_;                               // topics
  std::list<Waiter> waiting_for_introduction_;
  bool is_closing_ = false;
  Workers workers_{options_.threads};
};

void PushConsumer::Deleter::operator()(Impl* impl) const { Destroy(impl); }

Result<PushConsumer> PushConsumer::Start(ConnectionOptions connection, PushConsumerOptions options, Listener single,
                                         BatchListener batch) {
  if (!single && !batch) return Invalid("the consumer needs a listener");
  if (Status checked = CheckPush(options); !checked.ok()) return checked;
  auto session = Session::Create(std::move(connection), {Role::kPush, options.group, options.subscriptions});
  if (!session.ok()) return session.status();
  PushConsumer consumer(new Impl(*std::move(session), std::move(options), {std::move(single), std::move(batch)}));
  if (Status started = consumer.impl_->Start(); !started.ok()) return started;
  return consumer;
}

Result<PushConsumer> PushConsumer::Create(ConnectionOptions connection, PushConsumerOptions options,
                                          Listener listener) {
  return Start(std::move(connection), std::move(options), std::move(listener), nullptr);
}

Result<PushConsumer> PushConsumer::CreateForBatches(ConnectionOptions connection, PushConsumerOptions options,
                                                    BatchListener listener) {
  return Start(std::move(connection), std::move(options), nullptr, std::move(listener));
}

Status PushConsumer::Subscribe(Subscription subscription) {
  return impl_->session().Subscribe(subscription, [&] { return impl_->AwaitIntroduction(subscription.topic); });
}

Status PushConsumer::SubscribeChannels(const std::string& topic, const std::vector<std::string>& channels,
                                       ChannelStart start) {
  return impl_->channels().Subscribe(topic, channels, start);
}

Status PushConsumer::UnsubscribeChannels(const std::string& topic, const std::vector<std::string>& channels) {
  return impl_->channels().Unsubscribe(topic, channels);
}

Outcome PushConsumer::PauseChannel(const ReceivedMessage& message, Duration time) {
  Listening::PauseChannel(message, time);
  return Outcome::kRetry;
}

Status PushConsumer::Unsubscribe(const std::string& topic) { return impl_->channels().UnsubscribeTopic(topic); }
Status PushConsumer::CheckHeld(const ReceivedMessage& message) { return Listening::CheckHeld(message); }
bool PushConsumer::IsLastAttempt(const ReceivedMessage& message) { return Listening::IsLastAttempt(message); }
Status PushConsumer::Pause() { return impl_->SetPaused(std::nullopt, true); }
Status PushConsumer::Pause(const std::string& topic) { return impl_->SetPaused(topic, true); }
Status PushConsumer::Resume() { return impl_->SetPaused(std::nullopt, false); }
Status PushConsumer::Resume(const std::string& topic) { return impl_->SetPaused(topic, false); }
Status PushConsumer::PauseFromListener() { return Listening::PauseFromListener(); }
Status PushConsumer::status() const { return impl_->ReadStatus(); }
Statistics PushConsumer::statistics() const { return impl_->session().ReadStatistics(); }
void PushConsumer::Close(Duration grace) { impl_->Close(grace); }

}  // namespace fulmar::client
