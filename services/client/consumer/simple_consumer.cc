#include <algorithm>
#include <map>
#include <memory>
#include <utility>

#include "fulmar/client/consumer.h"
#include "services/client/consumer/channels.h"
#include "services/client/session/session.h"

namespace fulmar::client {

using namespace internal;

class SimpleConsumer::Impl {
 public:
  Impl(std::unique_ptr<Session> session, OnLostChannel on_lost)
      : session_(std::move(session)), channels_(*session_, std::move(on_lost)) {}

  ~Impl() {
    session_->CloseAndWait();
    session_->Stop();
  }

  Session& session() { return *session_; }
  Channels& channels() { return channels_; }
  bool IsOwnThread() { return session_->loop().IsCurrent(); }

  Status IntroduceFilters() {
    return session_->loop().Wait([this](const DoneStatus& done) {
      std::vector<Fetch> sources = Sources();
      std::erase_if(sources, [this](const Fetch& one) {
        return one.filter.expression == Filter().expression || !session_->CanIntroduce(one.from);
      });
      if (sources.empty()) return done({});
      const auto open = std::make_shared<size_t>(sources.size());
      const auto refusal = std::make_shared<Status>();
      for (const Fetch& source : sources) {
        session_->Introduce(source.from, source.filter, [open, refusal, done](const Status& status) {
          if (IsOneFilterTooMany(status)) *refusal = status;
          if (--*open == 0) done(*refusal);
        });
      }
    });
  }

  // Unlike the start, a change insists on an answer from each shard that can give one.
  Status ConfirmFilter(const std::string& topic) {
    return session_->loop().Wait([&](const DoneStatus& done) {
      std::vector<Fetch> sources = Sources();
      std::erase_if(sources,
                    [&](const Fetch& one) { return one.from.topic != topic || !session_->CanIntroduce(one.from); });
      const auto result = std::make_shared<Status>();
      for (const Shard& shard : *session_->routes().Find(topic))
        if (shard.is_away) *result = FilterNotConfirmed({topic, shard.name}, ShardIsAway());
      if (sources.empty()) return done(*result);
      const auto open = std::make_shared<size_t>(sources.size());
      for (const Fetch& source : sources) {
        const auto attempt = [this, source, result](const Place& at, const DoneStatus& tried) {
          session_->Introduce(at, source.filter, [tried, result](const Status& status) {
            if (IsOneFilterTooMany(status)) *result = status;
            tried(IsOneFilterTooMany(status) ? Status() : status);
          });
        };
        session_->Call(source.from, EndOfAcceptance(session_->options()), attempt, [=](const Status& status) {
          if (!status.ok() && !LacksStreams(status))
            *result = status.code() == Code::kClosed ? status : FilterNotConfirmed(source.from, status);
          if (--*open == 0) done(*result);
        });
      }
    });
  }

  Result<std::vector<ReceivedMessage>> Receive(const ReceiveOptions& options) {
    if (options.max_messages == 0) return Invalid("max_messages must be above 0");
    Search search{.options = options, .deadline = After(options.wait)};
    const Status status = session_->loop().Wait([&](DoneStatus done) {
      search.done = std::move(done);
      search.first = turn_++;
      Ask(search);
    });
    return ResultOf(status, std::move(search.found));
  }

  // Calls the shard from which the message has come.
  Status CallAbout(const ReceivedMessage& message, const Session::Attempt& attempt) {
    if (message.receipt.from == nullptr) return Invalid("message '" + message.id + "' is not from Receive()");
    return session_->CallAndWait(*message.receipt.from, attempt);
  }

  Status AckTogether(const std::vector<const ReceivedMessage*>& messages) {
    return CallAbout(*messages[0], [&](const Place& at, const DoneStatus& done) {
      session_->batches().Ack(at, messages, [&, done](const Status& status) {
        if (status.ok()) session_->statistics().acknowledged += messages.size();
        done(status);
      });
    });
  }

 private:
  // One Receive(). It asks the shards of all topics in turn: first without waiting, then for kTurn each.
  // Waiting at all of them together would take messages that nobody has asked for, and their invisible time would run.
  struct Search {
    ReceiveOptions options;
    Instant deadline;
    DoneStatus done;
    size_t first = 0, asked = 0, sources = 0;
    int failures = 0;  // in a row
    bool was_answered = false;
    std::vector<ReceivedMessage> found;
  };
  static constexpr Duration kTurn{200};

  std::vector<Fetch> Sources() {
    std::vector<Fetch> sources;
    for (const auto& [topic, filter] : session_->subscriptions()) {
      for (const Shard& shard : *session_->routes().Find(topic))
        if (shard.readable) sources.push_back({{topic, shard.name, shard.steady_address()}, filter});
    }
    return sources;
  }

  void Ask(Search& search) {
    if (session_->is_closed()) return search.done(Closed());
    const std::vector<Fetch> sources = Sources();
    search.sources = sources.size();
    if (sources.empty()) return GoOn(search, {Code::kUnavailable, "no shard of the consumer's topics can be read now"});
    Fetch fetch = sources[(search.first + search.asked) % sources.size()];
    fetch.max_messages = search.options.max_messages;
    const Duration turn = search.asked++ < sources.size() ? Duration(0) : kTurn;
    fetch.wait = std::min(sources.size() == 1 ? kLongPoll : turn, Until(search.deadline));
    const auto lost = lost_attempts_.extract({fetch.from.topic, fetch.from.shard});
    const std::string id = lost ? lost.mapped() : NewMessageId();
    const auto answered = [this, &search, from = fetch.from, id](const Status& status) {
      if (!status.ok()) lost_attempts_[{from.topic, from.shard}] = id;
      session_->routes().Suspect(from, status);
      GoOn(search, status);
    };
    session_->batches().Receive(fetch, search.options.invisible, id, Into(search.found, answered));
  }

  void GoOn(Search& search, const Status& status) {
    session_->statistics().received += search.found.size();
    if (status.ok() ? !search.found.empty() : !IsTransient(status)) return search.done(status);
    session_->logger().Report("cannot receive", status);
    search.was_answered |= status.ok();
    search.failures = status.ok() ? 0 : search.failures + 1;
    if (Now() >= search.deadline && search.asked >= search.sources)
      return search.done(search.was_answered ? Status() : status);
    const Instant next = status.ok() ? Now() : std::min(After(Backoff(search.failures)), search.deadline);
    session_->loop().At(next, [this, &search] { Ask(search); });
  }

  const std::unique_ptr<Session> session_;
  Channels channels_;
  size_t turn_ = Random() % kMaxBatch;
  std::map<std::pair<std::string, std::string>, std::string> lost_attempts_;  // by topic and shard
};

void SimpleConsumer::Deleter::operator()(Impl* impl) const { Destroy(impl); }

Result<SimpleConsumer> SimpleConsumer::Create(ConnectionOptions connection, SimpleConsumerOptions options) {
  auto session = Session::Create(std::move(connection), {Role::kSimple, options.group, options.subscriptions});
  if (!session.ok()) return session.status();
  SimpleConsumer consumer(new Impl(*std::move(session), std::move(options.on_lost_channel)));
  if (Status started = consumer.impl_->session().Start(); !started.ok()) return started;
  if (Status introduced = consumer.impl_->IntroduceFilters(); !introduced.ok()) return introduced;
  return consumer;
}

Result<std::vector<ReceivedMessage>> SimpleConsumer::Receive(const ReceiveOptions& options) {
  return impl_->Receive(options);
}

Status SimpleConsumer::Ack(const ReceivedMessage& message) { return impl_->AckTogether({&message}); }

// Only the messages of one answer are surely of one shard: a gateway may answer from another than was asked.
Status SimpleConsumer::Ack(std::span<const ReceivedMessage> messages) {
  Status first_error;
  std::vector<const ReceivedMessage*> run;
  for (size_t i = 0; i < messages.size(); ++i) {
    run.push_back(&messages[i]);
    if (i + 1 < messages.size() && messages[i + 1].receipt.from == messages[i].receipt.from) continue;
    const Status status = impl_->AckTogether(std::exchange(run, {}));
    if (first_error.ok()) first_error = status;
  }
  return first_error;
}

Status SimpleConsumer::ChangeInvisible(ReceivedMessage& message, Duration invisible) {
  return impl_->CallAbout(message, [&](const Place& at, const DoneStatus& done) {
    impl_->session().control().ChangeInvisible(at, message, invisible, Into(message.receipt.handle, done));
  });
}

Status SimpleConsumer::DeadLetter(const ReceivedMessage& message) {
  return impl_->CallAbout(message, [&](const Place& at, const DoneStatus& done) {
    impl_->session().control().DeadLetter(at, message, done);
  });
}

Status SimpleConsumer::Subscribe(Subscription subscription) {
  return impl_->session().Subscribe(subscription, [&] { return impl_->ConfirmFilter(subscription.topic); });
}

Status SimpleConsumer::SubscribeChannels(const std::string& topic, const std::vector<std::string>& channels,
                                         ChannelStart start) {
  return impl_->channels().Subscribe(topic, channels, start);
}

Status SimpleConsumer::UnsubscribeChannels(const std::string& topic, const std::vector<std::string>& channels) {
  return impl_->channels().Unsubscribe(topic, channels);
}

Status SimpleConsumer::PauseChannel(const ReceivedMessage& message, Duration time) {
  return impl_->CallAbout(message, [&](const Place& at, const DoneStatus& done) {
    impl_->session().control().PauseChannel(at, message, time, done);
  });
}

Status SimpleConsumer::Unsubscribe(const std::string& topic) { return impl_->channels().UnsubscribeTopic(topic); }
Statistics SimpleConsumer::statistics() const { return impl_->session().ReadStatistics(); }
void SimpleConsumer::Close() { impl_->session().CloseAndWait(); }

}  // namespace fulmar::client
