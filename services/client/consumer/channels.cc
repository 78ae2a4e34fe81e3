#include "services/client/consumer/channels.h"

#include <memory>
#include <utility>

namespace fulmar::client::internal {
namespace {

constexpr Duration kBetweenNamings = std::chrono::seconds(10);
constexpr int kTooManyChannels = 42902;

}  // namespace

Channels::Channels(Session& session, OnLostChannel on_lost) : session_(session), on_lost_(std::move(on_lost)) {
  session_.loop().Post([this] {
    session_.presence().on_lost_channel = std::bind_front(&Channels::OnLost, this);
    session_.Every(kBetweenNamings, [this] { NameAll(); });
  });
}

Status Channels::Subscribe(const std::string& topic, const std::vector<std::string>& names, ChannelStart start) {
  return session_.loop().Wait([&](const DoneStatus& done) {
    if (const Status known = CheckHasTopic(topic); !known.ok()) return done(known);
    Tell(topic, {ChannelChange::Action::kAdd, names, start}, [&, done](const Status& status) {
      if (status.ok() || IsTransient(status)) {
        const std::lock_guard lock(mutex_);
        OfTopic& of_topic = topics_[topic];  // NameAll() undoes what a failed call may have done.
        if (status.ok() && CheckHasTopic(topic).ok()) of_topic.names.insert(names.begin(), names.end());
      }
      done(status);
    });
  });
}

Status Channels::Unsubscribe(const std::string& topic, const std::vector<std::string>& names) {
  return session_.loop().Wait([&](const DoneStatus& done) {
    if (const Status known = CheckHasTopic(topic); !known.ok()) return done(known);
    Tell(topic, {ChannelChange::Action::kRemove, names}, [&, done](const Status& status) {
      if (status.ok() || IsTransient(status))
        for (const std::string& name : names) Forget(topic, name);
      done(status);
    });
  });
}

Status Channels::UnsubscribeTopic(const std::string& topic) {
  if (Status left = session_.Unsubscribe(topic); !left.ok()) return left;
  return session_.loop().Wait([&](const DoneStatus& done) {
    if (!topics_.contains(topic)) return done({});
    Tell(topic, {ChannelChange::Action::kRemoveAll}, [&, done](const Status& status) {
      const std::lock_guard lock(mutex_);
      IsTransient(status) ? topics_[topic].names.clear() : void(topics_.erase(topic));
      done({});
    });
  });
}

// The time keeps a message from going back again and again if the server means the consumer to have it.
bool Channels::HasLeft(const Message& message, Instant arrived) const {
  if (message.channel.empty()) return false;
  const std::lock_guard lock(mutex_);
  const auto found = topics_.find(message.topic);
  return found != topics_.end() && arrived <= found->second.last_left && !found->second.names.contains(message.channel);
}

Status Channels::CheckHasTopic(const std::string& topic) const {
  for (const Subscription& one : session_.subscriptions())
    if (one.topic == topic) return {};
  return NoSubscription(topic);
}

// A full quota has the code of a busy server, but waiting does not help.
void Channels::Tell(const std::string& topic, const ChannelChange& change, const DoneStatus& done) {
  const auto refusal = std::make_shared<Status>();
  const auto attempt = [this, change, refusal](const Place& at, const DoneStatus& tried) {
    session_.control().ChangeChannels(at, change, [refusal, tried](const Status& status) {
      if (status.protocol_code() == kTooManyChannels) *refusal = status;
      tried(refusal->ok() ? status : Status());
    });
  };
  session_.Call({topic}, After(session_.options().retry_timeout), attempt,
                [refusal, done](const Status& status) { done(status.ok() ? *refusal : status); });
}

bool Channels::Forget(const std::string& topic, const std::string& name) {
  const std::lock_guard lock(mutex_);
  const auto found = topics_.find(topic);
  if (found == topics_.end() || found->second.names.erase(name) == 0) return false;
  found->second.last_left = Now();
  return true;
}

void Channels::OnLost(const std::string& topic, const std::string& name) {
  if (Forget(topic, name) && on_lost_)
    session_.logger().Report("a channel is lost", Guarded("on_lost_channel", [&] { on_lost_(topic, name); }));
}

// It is not repeated, because an old list could undo later changes.
void Channels::NameAll() {
  for (const auto& [topic, of_topic] : topics_) {
    const ChannelChange all{ChannelChange::Action::kReplace, {of_topic.names.begin(), of_topic.names.end()}};
    session_.control().ChangeChannels(session_.routes().Resolve({topic}), all, [this](const Status& status) {
      session_.logger().Report("cannot confirm its channels", status);
    });
  }
}

}  // namespace fulmar::client::internal
