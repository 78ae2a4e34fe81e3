#include "services/client/producer/topic_sender.h"

#include <algorithm>
#include <utility>

#include "services/client/base/chance.h"
#include "services/client/base/pages.h"
#include "services/client/base/status_fields.h"
#include "services/client/producer/balancers.h"
#include "services/client/protocol/decoding.h"

namespace fulmar::client::internal {
namespace {

constexpr int kPreconditionFailed = 42800;

std::optional<Duration> AdvisedPause(const Status& refusal) {
  const auto ms = static_cast<uint32_t>(StatusFields::Of(refusal).NumberOf(Reason::kOverQuota));
  return ms > 0 ? std::optional(Duration(ms)) : std::nullopt;
}

Status ServerTooOld(const Status& refusal) {
  return Reworded(refusal, Code::kUnsupported,
                  "the server is too old for this library, which needs Fulmar 0.4.0 or later; upgrade the servers. "
                  "It has refused an ordered send without a field for its epoch: " +
                      refusal.message());
}

// The silence of a gateway may be that of the shard behind it.
Status NamingShard(const Status& why, const std::string& shard) {
  if (shard.empty() || why.code() != Code::kTimeout) return why;
  return Reworded(why, why.code(), why.message() + "; the send was for shard '" + shard + "'");
}

// After a send has waited in a full topic. Another attempt would outlast its timeout, and leave all of its batch in
// doubt. Servers keep a tenth of `request_timeout` for their answer, so that is about what is left after the last wait.
bool IsTooLateToWaitAgain(const PendingSend& send, Instant begun) {
  const Duration left = Until(send.deadline);
  return left < Duration(600) && left < Now() - begun;
}
constexpr Duration kUntilExpiryIsSeen(50);

void Stay(PendingSend& send, Duration time) {
  if (send.stays_until || send.line != nullptr) return;
  send.stays_until = After(time >= kForever ? time : std::min(time, Until(send.deadline) / 2));
}

}  // namespace

TopicSender::TopicSender(std::string topic, Session& session, Outlets& outlets, const ProducerOptions& options,
                         Answer answer)
    : topic_(std::move(topic)),
      session_(session),
      outlets_(outlets),
      options_(options),
      answer_(std::move(answer)),
      balancer_(options.balancer ? options.balancer : RoundRobin()),
      balancer_reads_(ReadsMessages(balancer_)),
      fence_{.producer = Random()} {
  restored_.topic = topic_;
}

void TopicSender::Add(SendPtr send) {
  unplaced_.push_back(std::move(send));
  if (std::exchange(is_scheduled_, true)) return;
  session_.loop().At(Now(), [this] {
    is_scheduled_ = false;
    Advance();
  });
}

void TopicSender::AddAt(SendPtr send, Instant time) {
  if (time == Instant()) return Add(std::move(send));
  session_.loop().At(time, [this, send = std::move(send)] { Add(send); });
}

Status TopicSender::Obstacle(const PendingSend& send) {
  if (send.last_error != nullptr) return *send.last_error;
  // What holds up the first of a message group holds up all.
  const PendingSend& first = send.line == nullptr ? send : *send.line->first;
  if (first.last_error != nullptr) return *first.last_error;
  const Lane* const lane = send.line == nullptr || writable_.empty() ? send.lane : HomeOf(send.message_group);
  if (lane != nullptr && !lane->throttling().ok()) return lane->throttling();
  const bool has_mostly_waited = !send.was_launched || send.launched - send.opened > Now() - send.launched;
  if (lane != nullptr && has_mostly_waited && lane->HasWorkedSince(send.opened)) {
    return {Code::kTimeout, std::string("it has waited in the producer's buffer for earlier messages") +
                                (send.line == nullptr ? "" : " of its message group") +
                                ", which were sent faster than they are stored; lower buffer.max_messages, or raise "
                                "the timeout"};
  }
  if (lane != nullptr && (send.lane != nullptr || (send.line != nullptr && send.line->under_way > 0)))
    return NamingShard({Code::kTimeout, "no answer from " + lane->address()},
                       options_.balancer && send.message_group.empty() ? lane->name : "");
  if (route_ != nullptr && !is_asking_) return {Code::kTimeout, "its time was over before the first attempt"};
  return {Code::kTimeout, "no route from " + session_.routes().Resolve({}).address};
}

void TopicSender::Advance() {
  if (std::shared_ptr<const Route> route = session_.routes().Find(topic_)) {
    if (route != route_) Follow(std::move(route));
    PlaceAll();
  } else {
    AskForRoute();
  }
  for (auto& [name, lane] : lanes_) {
    for (const Lane::Track track : {Lane::kSuspect, Lane::kShared, Lane::kGrouped, Lane::kAlone})
      while (Launch(lane, track)) continue;
  }
}

void TopicSender::AskForRoute() {
  if (unplaced_.empty() || std::exchange(is_asking_, true)) return;
  session_.routes().Refresh(topic_, [this](const Status& status) {
    is_asking_ = false;
    status.ok() ? Advance() : Fail(std::exchange(unplaced_, {}), status);
  });
}

void TopicSender::Follow(std::shared_ptr<const Route> route) {
  route_ = std::move(route);
  writable_.clear();
  for (auto& [name, lane] : lanes_) lane.shard.writable = false;
  for (const Shard& shard : *route_) {
    Lane& lane = lanes_.try_emplace(shard.name, shard.name).first->second;
    lane.shard = shard;
    if (shard.writable) writable_.push_back(&lane);
  }
}

void TopicSender::PlaceAll() {
  Sends sends = std::exchange(unplaced_, {});
  if (writable_.empty() && !sends.empty()) {
    const Status why(Code::kUnavailable, "no shard takes messages of topic '" + topic_ + "' now");
    session_.routes().Suspect({.topic = topic_}, why);
    return Fail(sends, why);
  }
  const Instant now = Now();
  for (SendPtr& send : sends) {
    if (send->is_answered) continue;
    const Result<Lane*> lane = Choose(*send, now);
    const Lane::Track track = TrackOf(*send);
    lane.ok() ? (*lane)->Add(track, std::move(send)) : answer_(send, Verdict::Of({lane.status()}));
  }
}

Lane* TopicSender::HomeOf(std::string_view message_group) const {
  return *std::max_element(writable_.begin(), writable_.end(), [message_group](const Lane* a, const Lane* b) {
    return Score(message_group, a->shard.name) < Score(message_group, b->shard.name);
  });
}

Result<Lane*> TopicSender::Choose(const PendingSend& send, Instant now) {
  if (!send.message_group.empty()) return HomeOf(send.message_group);
  return send.stays_until > now ? send.lane : Balance(send, now);
}

Result<Lane*> TopicSender::Balance(const PendingSend& send, Instant now) {
  if (writable_.size() == 1) return writable_[0];
  candidates_ = writable_;
  std::erase_if(candidates_, [now](const Lane* lane) { return lane->IsAvoided(now); });
  if (candidates_.empty()) candidates_ = writable_;
  if (candidates_.size() == 1) return candidates_[0];
  loads_.clear();
  for (const Lane* lane : candidates_) loads_.push_back(lane->Load(now));
  if (balancer_reads_) Restore(send, restored_);
  size_t index = 0;
  if (Status chosen = Guarded("the balancer", [&] { index = balancer_(restored_, loads_); }); !chosen.ok())
    return chosen;
  if (index < candidates_.size()) return candidates_[index];
  return Invalid("the balancer has chosen index " + std::to_string(index) + " of " + std::to_string(loads_.size()));
}

Lane::Track TopicSender::TrackOf(const PendingSend& send) {
  if (!send.message_group.empty()) return Lane::kGrouped;
  return send.is_normal ? Lane::kShared : Lane::kAlone;
}

// A silent shard must not use up the time that the send needs for another one.
Instant TopicSender::EndOfAttempt(const PendingSend& send, Instant now) const {
  const RetryOptions& retry = options_.retry;
  if (writable_.size() < 2 || !send.message_group.empty() || retry.failover_after >= kForever) return send.deadline;
  if (send.stays_until > now) return std::min(*send.stays_until, send.deadline);
  const auto is_usable = [now](const Lane* lane) { return !lane->IsAvoided(now); };
  const bool has_another = send.failures == 0 || std::count_if(writable_.begin(), writable_.end(), is_usable) > 1;
  return has_another && send.failures + 1 != retry.max_attempts ? now + (send.deadline - now) / 2 : send.deadline;
}

Sends TopicSender::NextBatch(Lane& lane, Lane::Track track, const Place& to) {
  if (track != Lane::kGrouped) return lane.Begin(track, options_.batch, outlets_.WayTo(to));
  // A gateway refuses a batch whose message groups have different homes.
  return lane.BeginGrouped(groups_, options_.batch, writable_.size() == 1 ? outlets_.StreamTo(to) : 0);
}

bool TopicSender::Launch(Lane& lane, Lane::Track track) {
  if (!lane.HasWaiting(track)) return false;
  SendBatch batch{.to = {.topic = topic_, .address = lane.address()}};
  // Only a registry knows the home of a message group while its topic moves.
  if (options_.balancer && track != Lane::kGrouped) batch.to.shard = lane.shard.name;
  Sends sends = NextBatch(lane, track, batch.to);
  if (sends.empty()) return false;
  const Instant now = Now();
  Instant latest;
  batch.can_move = true;
  batch.messages.reserve(sends.size());
  for (const SendPtr& send : sends) {
    batch.messages.push_back(send.get());
    send->was_launched = true;
    send->launched = now;
    if (send->stays_until > now) batch.to.shard = lane.shard.name;
    if (send->open_attempts++ > 0)
      batch.first_sent_ago = std::max(batch.first_sent_ago, std::chrono::ceil<Duration>(now - send->opened));
    const Instant end = EndOfAttempt(*send, now);
    latest = std::max(latest, end);
    batch.can_move &= end < send->deadline;
  }
  // The next send of a message group must not leave while the server may still work on this one.
  batch.timeout = std::min(session_.options().request_timeout, track == Lane::kGrouped ? kForever : Until(latest));
  batch.useful_for = std::min(batch.timeout, Until(latest));
  if (track == Lane::kGrouped) batch.fence = {fence_.producer, fence_.generation, lane.epoch};
  ++session_.statistics().batches;
  // A shard that the topic has left may have some messages of a repeat, and must say which.
  const bool has_left_route = track != Lane::kGrouped && !lane.shard.writable;
  Flight begun{lane, track, batch.to, now, fence_.generation, has_left_route, std::move(sends)};
  auto land = [this, flight = std::move(begun)](auto results) {
    Land(flight, std::move(results));
    if (flight.track == Lane::kGrouped) groups_.Land(flight.sends);
    Advance();
  };
  has_left_route ? outlets_.SendByCall(batch, std::move(land)) : outlets_.Send(batch, std::move(land));
  return true;
}

bool TopicSender::KnowsShardOf(const Flight& flight) const {
  return !flight.to.shard.empty() || std::none_of(writable_.begin(), writable_.end(), [&](const Lane* other) {
    return other != &flight.lane &&
           (other->shard.address == flight.to.address || other->shard.detour == flight.to.address);
  });
}

// The shard has another epoch, or a request of a later generation has overtaken this one, for another message group.
// Neither counts as an attempt.
bool TopicSender::TakeRefusalOfFence(const Flight& flight, const Status& why) const {
  constexpr int kManyEpochs = 3;
  if (why.protocol_code() != kPreconditionFailed) return false;
  const uint64_t epoch = StatusFields::Of(why).NumberOf(Reason::kOtherEpoch);
  if (epoch != 0 && std::exchange(flight.lane.epoch, epoch) != epoch && ++flight.lane.new_epochs >= kManyEpochs) {
    const Status overtaken(Code::kUnavailable,
                           "new producers with this client id keep beginning to send to topic '" + topic_ +
                               "', and each makes this one repeat its send; give them ids of their own");
    session_.logger().Report("an attempt to send has failed", overtaken);
    for (const SendPtr& send : flight.sends) send->last_error = std::make_unique<Status>(overtaken);
  }
  return epoch != 0 || flight.generation < fence_.generation;
}

void TopicSender::Land(const Flight& flight, std::optional<Result<Receipts>> answer) {
  flight.lane.End(flight.track, flight.sends);
  if (!answer || TakeRefusalOfFence(flight, answer->status())) {
    --session_.statistics().batches;
    for (const SendPtr& send : flight.sends) {
      --send->open_attempts;
      if (flight.track != Lane::kGrouped) flight.lane.Add(flight.track, send);
    }
    return;
  }
  Result<Receipts>& results = *answer;
  // A shard names its epoch before it checks any other precondition.
  if (flight.track == Lane::kGrouped && flight.lane.epoch == 0 &&
      results.status().protocol_code() == kPreconditionFailed)
    return Refused(flight, flight.sends, ServerTooOld(results.status()));
  if (!results.ok()) return Refused(flight, flight.sends, NamingShard(results.status(), flight.to.shard));
  flight.lane.Succeeded(flight.begun);
  const bool knows_shard = KnowsShardOf(flight);
  for (size_t i = 0; i < flight.sends.size(); ++i) {
    const SendPtr& send = flight.sends[i];
    if (i + kLookAhead < flight.sends.size()) Prefetch(flight.sends[i + kLookAhead].get(), sizeof(PendingSend));
    send->lane_has_stored = knows_shard;
    Verdict& verdict = (*results)[i];
    verdict.ok() ? answer_(send, std::move(verdict)) : Refused(flight, {send}, verdict.details->status);
  }
}

void TopicSender::Refused(const Flight& flight, const Sends& sends, const Status& why) {
  // Whatever the error says: a gateway may have given up a batch that is still on its way to the shard.
  if (flight.track == Lane::kGrouped && flight.generation == fence_.generation && IsTransient(why)) ++fence_.generation;
  if (IsTransient(why) ? !MayHaveHappened(why) : why.code() != Code::kClosed)
    for (const SendPtr& send : sends) --send->open_attempts;
  // Servers refuse a whole batch for one bad message, and for being more than a limited topic may ever hold.
  const bool is_bad = why.code() == Code::kInvalidArgument;
  if (sends.size() > 1 && (is_bad || (why.code() == Code::kThrottled && !AdvisedPause(why)))) {
    for (const SendPtr& send : sends) {
      send->batch_limit = static_cast<uint16_t>((sends.size() + 1) / 2);
      if (is_bad && flight.track != Lane::kGrouped)
        flight.lane.Add(flight.track == Lane::kShared ? Lane::kSuspect : flight.track, send);
    }
    if (is_bad) return;
  }
  if (why.code() == Code::kThrottled) {
    Instant until =
        After(std::min(AdvisedPause(why).value_or(options_.retry.first_backoff), options_.retry.max_backoff));
    if (flight.track == Lane::kGrouped && IsTooLateToWaitAgain(*sends.front(), flight.begun))
      until = std::max(until, sends.front()->deadline + kUntilExpiryIsSeen);
    flight.lane.Throttle(until, why);
    session_.loop().At(until, [this] { Advance(); });
  }
  if (IsTransient(why)) {
    session_.logger().Report("an attempt to send has failed", why);
    session_.routes().Suspect(flight.to, why);
    if (MayHaveHappened(why)) {
      for (const SendPtr& send : sends) Stay(*send, options_.retry.failover_after);
    } else if (flight.has_left_route && StatusFields::Of(why).reason == Reason::kTopicOnOtherShards) {
      for (const SendPtr& send : sends) send->stays_until.reset();  // The shard has looked for them in vain.
    }
    const bool is_news = !flight.lane.IsAvoided(Now());
    flight.lane.Failed(flight.to.address, why, options_.retry.avoid_for);
    if (is_news)
      for (SendPtr& send : flight.lane.TakeWaiting()) Add(std::move(send));
  }
  if (!IsTransient(why) || CanRepeat(flight, why)) return Fail(sends, why);
  const Status unknown = Reworded(why, why.code(), why.message() + "; a shard that a gateway has chosen may have it");
  for (const SendPtr& send : sends) answer_(send, Verdict::Of({unknown}));
}

// Without a balancer, only the gateway knows which of several shards may have stored the sends.
bool TopicSender::CanRepeat(const Flight& flight, const Status& why) const {
  return !MayHaveHappened(why) || flight.track == Lane::kGrouped || KnowsShardOf(flight) ||
         options_.retry.failover_after < kForever;
}

void TopicSender::Fail(const Sends& sends, const Status& why) {
  const RetryOptions& retry = options_.retry;
  std::map<int, Sends> by_failures;
  for (const SendPtr& send : sends) {
    if (send->is_answered) continue;
    if (!IsTransient(why) || ++send->failures == retry.max_attempts) {
      answer_(send, Verdict::Of({why}));
      continue;
    }
    ++session_.statistics().send_retries;
    send->last_error = std::make_unique<Status>(why);
    if (send->line != nullptr) {
      groups_.Rest(*send, Backoff(send->failures, retry.first_backoff, retry.max_backoff));
    } else {
      CanGoElsewhere(*send) ? Add(send) : by_failures[send->failures].push_back(send);
    }
  }
  for (auto& [failures, some] : by_failures) {
    const Duration pause = Backoff(failures, retry.first_backoff, retry.max_backoff);
    session_.loop().At(After(pause), [this, resting = std::move(some)] {
      for (const SendPtr& send : resting)
        if (!send->is_answered) Add(send);
    });
  }
}

bool TopicSender::CanGoElsewhere(const PendingSend& send) const {
  if (send.stays_until > Now()) return false;
  return send.failures < std::ssize(writable_) &&
         std::any_of(writable_.begin(), writable_.end(), [](const Lane* lane) { return !lane->IsAvoided(Now()); });
}

}  // namespace fulmar::client::internal
