#include "services/client/session/presence.h"

#include <utility>

namespace fulmar::client::internal {
namespace {

// Not sooner: for half a second after the end of a stream, a broker watches whether receives were lost with it.
constexpr Duration kReopenAfter = std::chrono::seconds(1);

}  // namespace

void Presence::Follow(const std::set<std::string>& addresses) {
  for (const auto& [address, link] : links_) {
    link->is_wanted = addresses.contains(address);
    if (!link->is_wanted) rpc_.Cancel(link->call);
  }
  std::erase_if(links_, [](const auto& one) { return !one.second->is_wanted; });
  for (const std::string& address : addresses)
    if (!links_.contains(address)) Open(links_[address] = std::make_shared<Link>(Link{.address = address}));
}

void Presence::Open(const std::shared_ptr<Link>& link) {
  if (!link->is_wanted) return;
  TelemetryHooks hooks{.on_lost_channel = on_lost_channel};
  hooks.on_settings = [this, link](Settings settings) {
    settings_ = std::move(settings);
    link->state = link->beat = Status();
    link->has_answered = true;
    AnswerWaiter();
  };
  if (on_check) hooks.on_check = std::bind_front(on_check, link->address);
  link->call = control_.OpenTelemetry(link->address, std::move(hooks), [this, link](const Status& why) {
    link->call = 0;
    if (on_cut) on_cut(link->address);
    if (!link->is_wanted) return;
    if (!waiter_) logger_.Report("the telemetry stream has ended", why);
    link->state = why;
    AnswerWaiter();
    rpc_.loop().At(After(kReopenAfter), [this, link] { Open(link); });
  });
}

void Presence::Beat() {
  for (const auto& one : links_) {
    control_.Heartbeat(one.first, [this, link = one.second, sent = Now()](const Status& status) {
      link->beat = status;
      logger_.Report("a heartbeat has failed", status);
      if (status.ok() && on_beat) on_beat(link->address, sent);
    });
  }
}

void Presence::SendSettings() {
  for (const auto& [address, link] : links_) {
    link->state.reset();
    if (link->call != 0) control_.SendSettings(link->call, address);
  }
}

Status Presence::StatusAt(const std::string& address) const {
  const auto found = links_.find(address);
  if (found == links_.end()) return {};
  const Link& link = *found->second;
  if (!link.has_answered && !link.state) return {Code::kUnavailable, "no answer yet from " + address};
  return link.state && !link.state->ok() ? *link.state : link.beat;
}

void Presence::WhenAccepted(Instant deadline, DoneStatus done) {
  waiter_ = std::move(done);
  waiter_deadline_ = deadline;
  rpc_.loop().At(deadline, [this] { AnswerWaiter(); });
  AnswerWaiter();
}

void Presence::AnswerWaiter() {
  if (!waiter_) return;
  bool all_heard = true, accepted = links_.empty();
  Status error;
  for (const auto& [address, link] : links_) {
    const Status state = link->state.value_or(
        Status(Code::kTimeout, "no answer from " + address + " to the client's settings; see `fulmarctl doctor`"));
    if (!state.ok() && !IsTransient(state)) return std::exchange(waiter_, nullptr)(state);
    all_heard &= link->state.has_value();
    accepted |= state.ok();
    if (!state.ok()) error = state;
  }
  if ((accepted && all_heard) || Now() >= waiter_deadline_)
    std::exchange(waiter_, nullptr)(accepted ? Status() : error);
}

void Presence::Leave(const Task& done) {
  if (waiter_) std::exchange(waiter_, nullptr)(Closed());
  if (links_.empty()) return done();
  const auto open = std::make_shared<size_t>(links_.size());
  for (const auto& [address, link] : std::exchange(links_, {})) {
    link->is_wanted = false;
    control_.SayGoodbye(address, [open, done](const Status&) {
      if (--*open == 0) done();
    });
  }
}

}  // namespace fulmar::client::internal
