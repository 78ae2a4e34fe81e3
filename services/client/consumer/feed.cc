#include "services/client/consumer/feed.h"

#include <algorithm>
#include <iterator>
#include <memory>

#include "services/client/base/status_fields.h"

namespace fulmar::client::internal {
namespace {

// So long, finished messages wait for the others of their delivery.
constexpr Duration kBetweenLooks(2);
// By default, a server forgets a client after 25 s of silence. So one heartbeat in a row may be lost.
constexpr Duration kKnownFor = std::chrono::seconds(22);
// A message that is parked for longer waits for its shard, and must not keep a thread from the other shards.
constexpr Duration kParkedFillsSlotFor = std::chrono::seconds(5);
constexpr size_t kWidestWindow = 64;  // that a server grants

// None: the server has to be asked.
std::optional<Status> KnownStatusOf(const Delivery& delivery, size_t index) {
  const bool is_sure = delivery.IsSure();
  if (delivery.IsLost(index))
    return Status(Code::kStale, "the consumer no longer holds this message, and another member may have it");
  return is_sure ? std::optional(Status()) : std::nullopt;
}

bool AreSame(const Filter& a, const Filter& b) { return a.kind == b.kind && a.expression == b.expression; }

// The first settlement of a batch lets the next one come. By then, workers have begun all earlier messages. So a feed
// holds at most the window, the rest of that batch, and one older message for each thread.
// None: the limits are too narrow for that. Official calls can ask for exactly what fits.
std::optional<Window> WindowFor(const PushConsumerOptions& options) {
  constexpr size_t kLeastMessages = 8, kLeastBytes = 1 << 20, kLargestBatchBytes = 4 << 20;
  const PrefetchOptions& limits = options.prefetch;
  if (!limits.enabled) return Window{1, 1};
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
      hooks_{std::bind_front(&Feed::Deliver, this), std::bind_front(&Feed::OnBreak, this), [this] { Advance(); },
             std::bind_front(&ShardClock::Set, &shard_clock_),
             [this] { return env_.slots == nullptr || env_.slots->Admit(*this); }},
      settler_(
          env.session, from_, env.giving_up, [this] { Advance(); }, std::bind_front(&Feed::OnRefusedCall, this)) {}

void Feed::MoveTo(const std::string& address) {
  if (std::exchange(from_.address, address) != address) {
    env_.session.Cancel(call_);
    // A stream that is cancelled looks like a crash to its shard, which costs its messages an attempt.
    for (Tap& tap : taps_) address.empty() || address == tap.from().address ? tap.StopReceiving() : tap.Leave();
    last_beat_ = {};
    if (address.empty()) is_introduced_ = false;
    if (refuses_filter()) failure_ = {};
  }
  Advance();
}

void Feed::SetFilter(const Filter& filter) {
  if (AreSame(filter, filter_)) return;
  filter_ = filter;
  if (refuses_filter()) failure_ = {};
  is_introduced_ = false;
  env_.session.Cancel(call_);
  Withdraw();
}

void Feed::SetAway(bool is_away) {
  if (!std::exchange(is_away_, is_away) && is_away) env_.session.logger().Report("cannot receive", status());
}

// The messages of official calls wait, since handing them back would cost an attempt. And a call is left to end by
// itself: nobody else would get what it has taken just before it was cancelled.
void Feed::SetPaused(bool is_paused) {
  if (is_paused_.exchange(is_paused) == is_paused) return;
  if (is_paused) WithdrawFromStreams();
  Advance();
}

void Feed::Withdraw() {
  WithdrawFromStreams();
  for (const Answer& answer : answers_) answer.delivery->Withdraw();
  Advance();
}

// It does not wait for the workers, which may be busy with other topics.
void Feed::WithdrawFromStreams() {
  for (Tap& tap : taps_) tap.StopReceiving();
  for (const DeliveryPtr& delivery : deliveries_) {
    if (!delivery->is_encoded()) continue;
    delivery->Withdraw();
    for (size_t i = delivery->Claim(); i < delivery->size(); i = delivery->Claim()) Finish(*delivery, i, std::nullopt);
  }
}

void Feed::OnBeat(const std::string& address, Instant sent) {
  for (Answer& answer : answers_) {
    if (answer.address != address || answer.is_cut || answer.sure_until <= Now()) continue;
    answer.sure_until = std::max(answer.sure_until, sent + kKnownFor);
    answer.delivery->SetSureUntil(answer.sure_until);
  }
  if (address == from_.address) {
    last_beat_ = sent;
    // A shard that forgets the filter would skip the messages that no other member takes.
    if (!is_receiving() && env_.session.MayStream(from_)) Introduce();
  }
  Advance();
}

void Feed::OnCut(const std::string& address) {
  for (Answer& answer : answers_) answer.is_cut |= answer.address == address;
}

Status Feed::status() const {
  if ((from_.address.empty() && !is_away_) || is_paused_) return {};
  Status why = is_away_ ? ShardIsAway() : failure_;
  if (why.ok()) why = env_.session.presence().StatusAt(from_.address);
  if (why.ok()) return {};
  return Reworded(why, why.code(),
                  "cannot receive topic '" + from_.topic + "' from shard '" + from_.shard + "': " + why.message());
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

// For a feed that is paused or has no room. Without streams, it has to take one message for that.
void Feed::Introduce() {
  if (is_introducing_) return;
  if (!env_.session.MayStream(from_)) return Call(1);
  is_introducing_ = true;
  env_.session.Introduce(from_, filter_, [this, from = from_, filter = filter_](const Status& status) {
    is_introducing_ = false;
    if (status.ok()) {
      failures_ = 0;
      failure_ = {};
      EndIntroduction(filter);
    } else {
      OnFailedStream(from, status);
    }
    Advance();
  });
}

void Feed::EndIntroduction(const Filter& confirmed) {
  if (is_introduced() || !AreSame(confirmed, filter_)) return;
  is_introduced_ = true;
  env_.on_introduction();
}

void Feed::Advance() {
  if (!taps_.empty() && taps_.back().is_connected()) {
    failure_ = {};
    if (taps_.back().is_receiving()) EndIntroduction(filter_);
  }
  ServeWorkers();
  if (env_.slots != nullptr) FollowSlots();
  taps_.remove_if([](const Tap& tap) { return tap.is_over(); });
  const size_t messages = held();
  env_.session.statistics().pending += messages - std::exchange(counted_, messages);
  if (is_idle()) env_.on_idle();
  if (from_.address.empty() || is_receiving() || is_resting_) return;
  if (!is_paused_) Receive();
  if (!is_introduced_ && !is_receiving()) Introduce();
}

void Feed::ServeWorkers() {
  for (Answer& answer : answers_)
    if (answer.sure_until <= Now() && !std::exchange(answer.is_lost, true)) answer.delivery->LoseAll();
  if (std::any_of(deliveries_.begin(), deliveries_.end(), [](const DeliveryPtr& one) { return one->is_parked(); })) {
    for (Tap& tap : taps_) tap.ConfirmNext();
    // Also those behind the first that can go on: by parking again, the workers say when it is their turn.
    const auto first = std::find_if(deliveries_.begin(), deliveries_.end(),
                                    [this](const DeliveryPtr& one) { return one->is_parked() && MayClaim(*one); });
    std::vector<DeliveryPtr> again;
    std::copy_if(first, deliveries_.end(), std::back_inserter(again), [](const auto& one) { return one->Unpark(); });
    if (!again.empty()) env_.deliver_again(*this, again);
  }
  askers_.remove_if([this](const Asker& asker) {
    for (Tap& tap : taps_) tap.Confirm(asker.delivery);
    std::optional<Status> known = KnownStatusOf(*asker.delivery, asker.index);
    if (!known && asker.timer.first <= Now())
      known =
          Status(Code::kTimeout, "shard '" + from_.shard + "' has not said whether the consumer holds this message");
    if (!known) return false;
    env_.session.loop().Cancel(asker.timer);
    asker.done(*known);
    return true;
  });
}

void Feed::Park(Delivery& delivery) {
  if (delivery.has_unclaimed() && delivery.Park()) env_.session.loop().Post([this] { Advance(); });
}

Status Feed::AwaitSure(const DeliveryPtr& delivery, size_t index) {
  if (const std::optional<Status> known = KnownStatusOf(*delivery, index)) return *known;
  Loop& loop = env_.session.loop();
  return loop.Wait([&](const DoneStatus& done) {
    const Loop::Timer timer = loop.At(After(env_.session.options().request_timeout), [this] { Advance(); });
    askers_.push_back({delivery, index, timer, done});
    Advance();
  });
}

void Feed::FollowSlots() {
  size_t filled = working_;
  for (const DeliveryPtr& one : deliveries_)
    if (one->is_parked() && one->has_unclaimed() && one->arrival().at + kParkedFillsSlotFor < Now()) --filled;
  env_.slots->Count(std::exchange(filled_slots_, filled), filled);
  if (!taps_.empty() && env_.slots->RoomFor(*this) > 0) taps_.back().Widen();
  for (Tap& tap : taps_) {
    if (!tap.PrepareHandOver()) continue;
    const auto keeper = std::ranges::find_if(taps_, [&tap](const Tap& one) { return one.CanTakeOverFrom(tap); });
    tap.HandOverTo(keeper != taps_.end() ? *keeper : taps_.emplace_front(env_.session, env_.giving_up, hooks_, 1));
  }
}

void Feed::Receive() {
  Session& session = env_.session;
  if (!window_ || !session.MayStream(from_) || Now() < wary_until_ || session.presence().settings().client_keeps_order)
    return ReceiveByCall();
  Window window = *window_;
  if (env_.slots != nullptr) {
    // Without room, it still listens until a message has come, since only that gives it a place in the line.
    const size_t room = env_.slots->RoomFor(*this);
    if (room == 0 && env_.slots->IsInLine(*this)) return;
    window.batches = std::clamp<size_t>(room, 1, kWidestWindow);
  }
  if (HasRoomFor(window_->batches * window_->batch_messages))
    taps_.emplace_back(session, env_.giving_up, hooks_, window.batch_messages).Open(from_, filter_, window);
}

void Feed::ReceiveByCall() {
  if (!HasRoomFor(1)) return;
  if (env_.slots != nullptr) return env_.slots->RoomFor(*this) > 0 ? Call(1) : void();
  const size_t most = env_.options.prefetch.max_messages;
  const size_t room = most - held(), batch = env_.session.presence().settings().receive_batch;
  // While all threads have work, it waits until a call is worth its cost.
  if (held() >= env_.options.threads && room < std::min(batch, most / 2)) return;
  Call(std::min(room, batch));
}

void Feed::Call(size_t max_messages) {
  // A receive that was given up may still wait at the broker. What it takes comes only with the next call.
  Duration wait = Now() < wary_until_ ? std::chrono::seconds(1) : kLongPoll;
  if (!is_introduced_) wait = Duration(0);  // only an answer shows that the shard knows the filter
  const Fetch fetch{from_, filter_, max_messages, wait, hooks_.on_time};
  call_ = env_.session.batches().Receive(fetch, std::nullopt, attempt_id_, [this, fetch, asked = Now()](auto messages) {
    OnReceived(fetch, asked, std::move(messages));
  });
}

void Feed::OnReceived(const Fetch& fetch, Instant asked, Result<std::vector<ReceivedMessage>> messages) {
  call_ = 0;
  if (!messages.ok()) {
    wary_until_ = After(kLongPoll);
    OnRefusedCall(messages.status());
    Rest(fetch.from, messages.status());
    return Advance();
  }
  EndIntroduction(fetch.filter);
  failures_ = 0;
  failure_ = {};
  if (messages->empty()) return Advance();
  attempt_id_ = NewMessageId();
  const auto delivery = std::make_shared<Delivery>(*std::move(messages));
  answers_.push_back({delivery, fetch.from.address, std::max(asked, last_beat_) + kKnownFor});
  delivery->SetSureUntil(answers_.back().sure_until);
  Deliver(delivery);
}

// Official calls cannot ask whether a message is still ours, and a deletion or a reset takes all of them. A refused
// handle may also concern only its message. So then only what has not begun goes back, and only if that is free.
void Feed::OnRefusedCall(const Status& why) {
  const bool may_be_reset = why.code() == Code::kStale && env_.session.presence().settings().takes_unseen;
  for (Answer& answer : answers_) {
    if (may_be_reset) answer.delivery->Withdraw();
    if (why.code() == Code::kNotFound) answer.delivery->SetSureUntil(answer.sure_until = Instant());
  }
}

void Feed::OnBreak(const Tap& tap, const Status& why) {
  if (tap.was_subscribed()) failures_ = 0;
  OnFailedStream(tap.from(), why);
}

void Feed::OnFailedStream(const Place& from, const Status& why) {
  const bool is_busy = why.code() == Code::kThrottled && !IsOneFilterTooMany(why);
  LacksStreams(why) || is_busy ? env_.session.AvoidStreams(from, why) : Rest(from, why);
}

void Feed::Rest(const Place& from, const Status& why) {
  env_.session.logger().Report("cannot receive", why);
  env_.session.routes().Suspect(from, why);
  if (why.code() != Code::kClosed) {  // the feed has not ended the call itself
    failure_ = why;
    has_ever_failed_ = true;
    env_.on_introduction();
  }
  is_resting_ = true;
  env_.session.loop().At(After(Backoff(++failures_)), [this] {
    is_resting_ = false;
    Advance();
  });
}

void Feed::Deliver(const DeliveryPtr& delivery) {
  delivery->SetArrival({Now(), shard_clock_.Read()});
  for (size_t i = 0; i < delivery->size(); ++i) working_bytes_ += delivery->BytesOf(i);
  working_ += delivery->size();
  env_.session.statistics().received += delivery->size();
  deliveries_.push_back(delivery);
  if (!will_look_.exchange(true)) LookSoon();
  env_.deliver(*this, delivery);
  Advance();
}

void Feed::Finish(Delivery& delivery, size_t index, std::optional<Outcome> outcome) {
  Loop& loop = env_.session.loop();
  // A listener that was told so gives up. The server may still count the message as ours, and must count no attempt.
  if (outcome == Outcome::kRetry && !delivery.is_encoded() && delivery.IsLost(index)) delivery.NoteUnheard(index);
  if (delivery.Finish(index, outcome)) loop.Post([this] { Collect(); });
  if (!will_look_ && !will_look_.exchange(true)) loop.Post([this] { LookSoon(); });
}

void Feed::HandBack(Delivery& delivery, size_t index) {
  delivery.NoteUnheard(index);
  Finish(delivery, index, Outcome::kRetry);
}

void Feed::LookSoon() {
  env_.session.loop().At(After(kBetweenLooks), [this] {
    will_look_ = false;
    env_.on_look();
    Collect();
    // A window of small batches is full long before all threads have work.
    const size_t wanted = 2 * env_.options.threads;
    if (taps_.empty() || working_ >= wanted || env_.slots != nullptr) return;
    const PrefetchOptions& limits = env_.options.prefetch;
    if (working_ + window_->batch_messages <= limits.max_messages && working_bytes_ < limits.max_bytes)
      taps_.back().Widen();
  });
}

void Feed::Collect() {
  for (const DeliveryPtr& delivery : deliveries_) {
    const Delivery::Finished finished = delivery->Collect();
    if (finished.messages == 0) continue;
    working_ -= finished.messages;
    working_bytes_ -= finished.bytes;
    env_.session.statistics().listener_failures += finished.failures;
    env_.session.statistics().dropped += finished.dropped;
    if (!delivery->is_encoded()) {
      settler_.Settle(delivery, finished);
    } else {
      for (Tap& tap : taps_) tap.Settle(delivery, finished);
    }
  }
  std::erase_if(deliveries_, [](const DeliveryPtr& one) { return one->is_collected(); });
  std::erase_if(answers_, [](const Answer& one) { return one.delivery->is_collected(); });
  Advance();
}

}  // namespace fulmar::client::internal
