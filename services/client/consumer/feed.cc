#include "services/client/consumer/feed.h"

#include <algorithm>
#include <memory>

namespace fulmar::client::internal {
namespace {

// So long, finished messages wait for the others of their delivery.
constexpr Duration kBetweenLooks(2);

// The first settlement of a batch lets the next one come. By then, workers have begun all earlier messages. So a feed
// holds at most the window, the rest of that batch, and one older message for each thread.
// None: the limits are too narrow for that. Official calls can ask for exactly what fits.
std::optional<Window> WindowFor(const PushConsumerOptions& options) {
  constexpr size_t kLeastMessages = 8, kLeastBytes = 1 << 20, kLargestBatchBytes = 4 << 20;
  const PrefetchOptions& limits = options.prefetch;
  if (limits.max_messages < std::max(kLeastMessages, 2 * options.threads) || limits.max_bytes < kLeastBytes)
    return std::nullopt;
  const size_t batches =
      std::clamp<size_t>(limits.max_bytes / kLargestBatchBytes, 1, limits.max_messages < kMaxBatch ? 2 : 4);
  return Window{batches, std::min((limits.max_messages - options.threads) / (batches + 1), kMaxBatch)};
}

}  // namespace

Feed::Feed(const Env& env, Place from, Filter filter)
    : env_(env),
      from_(std::move(from)),
      filter_(std::move(filter)),
      window_(WindowFor(env.options)),
      hooks_{std::bind_front(&Feed::Deliver, this, Source::kTap), std::bind_front(&Feed::OnBreak, this),
             [this] { Advance(); }},
      settler_(env.session, from_, env.giving_up, [this] { Advance(); }) {}

void Feed::MoveTo(const std::string& address) {
  if (std::exchange(from_.address, address) != address) {
    env_.session.Cancel(call_);
    for (Tap& tap : taps_) address.empty() ? tap.StopReceiving() : tap.Leave();
  }
  Advance();
}

size_t Feed::held() const {
  size_t messages = working_ + settler_.open();
  for (const Tap& tap : taps_) messages += tap.open();
  return messages;
}

bool Feed::HasRoomFor(size_t messages) const {
  const PrefetchOptions& limits = env_.options.prefetch;
  return held() + messages <= limits.max_messages && working_bytes_ + settler_.open_bytes() < limits.max_bytes;
}

void Feed::EndIntroduction() {
  if (!std::exchange(is_introduced_, true)) env_.on_introduced();
}

void Feed::Advance() {
  if (!taps_.empty() && taps_.back().was_subscribed()) EndIntroduction();
  taps_.remove_if([](const Tap& tap) { return tap.is_over(); });
  const size_t messages = held();
  env_.session.statistics().pending += messages - std::exchange(counted_, messages);
  if (is_idle()) env_.on_idle();
  const bool is_receiving = call_ != 0 || (!taps_.empty() && taps_.back().is_receiving());
  if (!from_.address.empty() && !is_receiving && !is_resting_) Receive();
}

void Feed::Receive() {
  Session& session = env_.session;
  if (!window_ || !session.MayStream(from_) || Now() < wary_until_ || session.presence().settings().client_keeps_order)
    return ReceiveByCall();
  if (HasRoomFor(window_->batches * window_->batch_messages))
    taps_.emplace_back(session, env_.giving_up, hooks_, window_->batch_messages).Open(from_, filter_, *window_);
}

void Feed::ReceiveByCall() {
  if (!HasRoomFor(1)) return;
  const size_t most = env_.options.prefetch.max_messages;
  const size_t room = most - held(), batch = env_.session.presence().settings().receive_batch;
  // While all threads have work, it waits until a call is worth its cost.
  if (held() >= env_.options.threads && room < std::min(batch, most / 2)) return;
  // A receive that was given up may still wait at the broker. What it takes comes only with the next call.
  Duration wait = Now() < wary_until_ ? std::chrono::seconds(1) : kLongPoll;
  if (!is_introduced_) wait = Duration(0);  // only an answer shows that the shard knows the filter
  call_ =
      env_.session.batches().Receive({from_, filter_, std::min(room, batch), wait}, std::nullopt, attempt_id_,
                                     [this, from = from_](auto messages) { OnReceived(from, std::move(messages)); });
}

void Feed::OnReceived(const Place& from, Result<std::vector<ReceivedMessage>> messages) {
  call_ = 0;
  EndIntroduction();
  if (!messages.ok()) {
    wary_until_ = After(kLongPoll);
    Rest(from, messages.status());
    return Advance();
  }
  failures_ = 0;
  if (messages->empty()) return Advance();
  attempt_id_ = NewMessageId();
  Deliver(Source::kCall, std::make_shared<Delivery>(*std::move(messages)));
}

void Feed::OnBreak(const Tap& tap, const Status& why) {
  if (LacksStreams(why) || why.code() == Code::kThrottled) return env_.session.AvoidStreams(tap.from(), why);
  if (tap.was_subscribed()) failures_ = 0;
  Rest(tap.from(), why);
}

void Feed::Rest(const Place& from, const Status& why) {
  env_.session.logger().Report("cannot receive", why);
  env_.session.routes().Suspect(from, why);
  EndIntroduction();
  is_resting_ = true;
  env_.session.loop().At(After(Backoff(++failures_)), [this] {
    is_resting_ = false;
    Advance();
  });
}

void Feed::Deliver(Source source, const DeliveryPtr& delivery) {
  for (size_t i = 0; i < delivery->size(); ++i) working_bytes_ += delivery->BytesOf(i);
  working_ += delivery->size();
  env_.session.statistics().received += delivery->size();
  deliveries_.emplace_back(source, delivery);
  if (!will_look_.exchange(true)) LookSoon();
  env_.deliver(*this, delivery);
  Advance();
}

void Feed::Finish(Delivery& delivery, size_t index, std::optional<Outcome> outcome) {
  Loop& loop = env_.session.loop();
  if (delivery.Finish(index, outcome)) loop.Post([this] { Collect(); });
  if (!will_look_ && !will_look_.exchange(true)) loop.Post([this] { LookSoon(); });
}

void Feed::LookSoon() {
  env_.session.loop().At(After(kBetweenLooks), [this] {
    will_look_ = false;
    env_.on_look();
    Collect();
    // A window of small batches is full long before all threads have work.
    const size_t wanted = 2 * env_.options.threads;
    if (taps_.empty() || working_ >= wanted) return;
    const PrefetchOptions& limits = env_.options.prefetch;
    if (working_ + window_->batch_messages <= limits.max_messages && working_bytes_ < limits.max_bytes)
      taps_.back().Widen();
  });
}

void Feed::Collect() {
  for (const auto& [source, delivery] : deliveries_) {
    const Delivery::Finished finished = delivery->Collect();
    if (finished.messages == 0) continue;
    working_ -= finished.messages;
    working_bytes_ -= finished.bytes;
    for (const auto& [outcome, ranges] : finished.outcomes)
      if (outcome != Outcome::kAck) env_.session.statistics().listener_failures += CountOf(ranges);
    if (source == Source::kCall) {
      settler_.Settle(delivery, finished);
    } else {
      for (Tap& tap : taps_) tap.Settle(delivery, finished);
    }
  }
  std::erase_if(deliveries_, [](const auto& one) { return one.second->is_collected(); });
  Advance();
}

}  // namespace fulmar::client::internal
