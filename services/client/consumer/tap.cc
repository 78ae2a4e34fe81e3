#include "services/client/consumer/tap.h"

#include <algorithm>
#include <optional>

namespace fulmar::client::internal {
namespace {

constexpr Duration kClosingPatience = std::chrono::seconds(1);
// By default, a crash undoes the acknowledgements of 100 ms. The rest is for answers that were read late.
constexpr Duration kMayBeUndone = std::chrono::milliseconds(500);
constexpr size_t kMostConfirmed = 1024;
// Of the shard's 5 s, the rest is for a thread that has checked a message and is slow to begin it.
constexpr Duration kSureFor = std::chrono::seconds(3);

}  // namespace

void Tap::Open(const Place& from, const Filter& filter, Window window) {
  from_ = from;
  filter_ = filter;
  window_ = window;
  has_window_ = is_receiving();
  is_subscribed_ = false;
  silent_since_.reset();
  const auto subscribed = [this, opened = Now()] {
    new_batches_sure_until_ = opened + kSureFor;
    is_subscribed_ = true;
    silent_since_.reset();
    Advance();
    hooks_.on_change();
  };
  const ConsumeHooks hooks{subscribed, std::bind_front(&Tap::OnBatch, this), std::bind_front(&Tap::OnSettled, this),
                           hooks_.on_time};
  call_ = session_.streams().OpenConsume(from_, filter_, window_, hooks, std::bind_front(&Tap::OnEnd, this));
  Advance();
}

void Tap::Settle(const DeliveryPtr& delivery, const Delivery::Finished& finished) {
  const auto batch =
      std::find_if(batches_.begin(), batches_.end(), [&](const Batch& one) { return one.delivery == delivery; });
  if (batch == batches_.end()) return;
  for (const auto& [outcome, ranges] : finished.outcomes) Add(*batch, outcome, ranges);
  for (const auto& [pause, ranges] : finished.handed_back) Add(*batch, Outcome::kRetry, ranges, pause);
  if (delivery->is_collected()) batches_.erase(batch);
  Advance();
}

void Tap::Widen() {
  const auto counts = [](const Batch& batch) { return batch.is_in_window; };
  if (!is_receiving() || std::cmp_less(std::count_if(batches_.begin(), batches_.end(), counts), window_.batches))
    return;
  Keep(*std::find_if(batches_.begin(), batches_.end(), counts));
  Advance();
}

void Tap::ConfirmNext() {
  const auto next = std::find_if(batches_.begin(), batches_.end(), [](const Batch& batch) {
    return batch.delivery->has_unclaimed() && !batch.delivery->is_withdrawn();
  });
  if (next != batches_.end()) Confirm(*next);
}

void Tap::Confirm(const DeliveryPtr& delivery) {
  for (Batch& batch : batches_)
    if (batch.delivery == delivery) Confirm(batch);
}

void Tap::Confirm(Batch& batch) {
  TellWorkers();
  if (call_ == 0 || batch.is_asked_about || Now() < batch.sure_until) return;
  Keep(batch);
  Advance();
}

void Tap::Keep(Batch& batch) {
  batch.is_asked_about = true;
  Add(batch, std::nullopt, batch.delivery->Uncollected());
}

void Tap::Doubt() {
  new_batches_sure_until_ = {};
  for (Batch& batch : batches_) batch.sure_until = {};
  TellWorkers();
}

// No batch may be begun ahead of an older one that waits: the window would let more come than the prefetch allows.
void Tap::TellWorkers() {
  Instant most = Instant::max();
  for (const Batch& batch : batches_) {
    batch.delivery->SetSureUntil(std::min(most, batch.sure_until));
    if (batch.delivery->has_unclaimed() && !batch.delivery->is_withdrawn()) most = std::min(most, batch.sure_until);
  }
}

void Tap::StopReceiving() {
  confirmed_.clear();  // a consumer that closes does not wait for a server because of them
  std::erase_if(requests_, [](const auto& one) { return one.second.is_repeat; });
  window_ = {};
  Advance();
}

void Tap::Leave() {
  window_ = {};
  session_.Cancel(call_);
}

bool Tap::PrepareHandOver() {
  if (call_ == 0 || is_receiving() || !has_window_) return false;
  // A batch that still counts in the window would go back with the untouched ones.
  for (Batch& batch : batches_)
    if (batch.is_in_window) Keep(batch);
  Advance();
  // A KEEP that arrives later than the keeper's would bring its batch back to this stream.
  return call_ != 0 && !batches_.empty() && std::ranges::none_of(batches_, &Batch::is_asked_about);
}

bool Tap::CanTakeOverFrom(const Tap& other) const {
  return call_ != 0 && !has_window_ && !is_closing_ && from_.address == other.from_.address;
}

void Tap::HandOverTo(Tap& keeper) {
  const HandOver hand_over = std::make_shared<bool>();
  handed_over_ = hand_over;
  for (Batch& batch : std::exchange(batches_, {})) {
    batch.hand_over = hand_over;
    keeper.Keep(keeper.batches_.emplace_back(std::move(batch)));
  }
  keeper.call_ == 0 ? keeper.Open(from_, filter_, {}) : keeper.Advance();
}

void Tap::Add(Batch& batch, std::optional<Outcome> outcome, Ranges ranges, std::optional<Duration> pause) {
  batch.is_in_window = false;
  if (outcome) open_ += CountOf(ranges);
  requests_[++last_sequence_] = {.settlement = {batch.handle, outcome, std::move(ranges), pause},
                                 .hand_over = batch.hand_over};
}

void Tap::Advance() {
  if (call_ == 0) return;
  WriteRequests();
  const bool holds_nothing = batches_.empty() && requests_.empty() && handed_over_.expired();
  if (!is_receiving() && holds_nothing && !std::exchange(is_closing_, true)) session_.rpc().EndWrites(call_);
  session_.loop().Cancel(timer_);
  const Instant now = Now();
  Instant next = EndOfPatience();
  if (next <= now) return session_.rpc().Expire(call_, std::chrono::round<Duration>(next - *silent_since_));
  for (const auto& [sequence, request] : requests_)
    if (!request.is_written && request.failures > 0) next = std::min(next, request.due);
  if (next != Instant::max()) timer_ = session_.loop().At(next, [this] { Advance(); });
}

void Tap::WriteRequests() {
  size_t failing = 0;
  for (auto& [sequence, request] : requests_) {
    const bool has_failed = request.failures > 0;
    if (has_failed) failing += CountOf(request.settlement.ranges);
    const bool waits = has_failed ? Now() < request.due : is_receiving() && failing >= most_failing_;
    if (waits || std::exchange(request.is_written, true)) continue;
    request.written = Now();
    session_.streams().Settle(call_, sequence, request.settlement);
  }
}

Instant Tap::EndOfPatience() {
  const auto is_written = [](const auto& one) { return one.second.is_written; };
  if (is_subscribed_ && !is_closing_ && std::none_of(requests_.begin(), requests_.end(), is_written))
    return Instant::max();
  if (!silent_since_) silent_since_ = Now();
  if (is_closing_) return *silent_since_ + kClosingPatience;
  // On a slow line, the answer may wait behind a large batch. That gets as much time as with an official receive.
  return *silent_since_ + session_.options().request_timeout + (is_receiving() ? kLongPoll : Duration(0));
}

void Tap::OnBatch(EncodedBatch batch) {
  silent_since_.reset();
  Advance();
  if (!is_receiving()) return;
  if (!hooks_.admit()) {
    StopReceiving();
    return hooks_.on_change();
  }
  std::string handle = std::move(batch.handle);
  batches_.push_back({std::make_shared<Delivery>(std::move(batch)), std::move(handle), new_batches_sure_until_});
  TellWorkers();
  hooks_.on_batch(batches_.back().delivery);
}

void Tap::OnSettled(uint64_t sequence, const Status& status, const Ranges& refused) {
  const auto found = requests_.find(sequence);
  if (found == requests_.end()) return;
  silent_since_.reset();
  failures_ = 0;
  was_refused_ = false;
  Request& request = found->second;
  if (request.is_repeat) {  // a refusal usually means that nothing was lost
    requests_.erase(found);
    return Advance();
  }
  session_.logger().Report("a message may come again", status);
  if (IsTransient(status) && !giving_up_.is_set()) {
    request.is_written = false;
    request.due = After(Backoff(++request.failures));
    return Advance();
  }
  const size_t count = CountOf(request.settlement.ranges);
  if (request.settlement.outcome == Outcome::kAck && (status.ok() || !refused.empty()))
    session_.statistics().acknowledged += count - std::min(count, CountOf(refused));
  if (status.ok()) new_batches_sure_until_ = std::max(new_batches_sure_until_, request.written + kSureFor);
  if (!request.settlement.outcome) {
    OnKept(request, status, refused);
  } else {
    open_ -= count;
    if (status.code() == Code::kStale) Doubt();  // whatever has taken this message may have taken others
  }
  if (status.ok()) Remember(std::move(request.settlement));
  requests_.erase(found);
  Advance();
  hooks_.on_change();
}

void Tap::OnKept(const Request& request, const Status& status, const Ranges& refused) {
  for (Batch& batch : batches_) {
    if (batch.handle != request.settlement.handle) continue;
    batch.is_asked_about = false;
    batch.hand_over.reset();
    batch.sure_until = std::max(batch.sure_until, request.written + kSureFor);
    status.ok() || !refused.empty() ? batch.delivery->Lose(refused) : batch.delivery->LoseAll();
  }
  TellWorkers();
}

// Every answer shows that older acknowledgements are safe. A later leader could take their repeat for a late listener.
void Tap::Remember(Settlement answered) {
  const Instant now = Now();
  if (answered.outcome == Outcome::kAck) confirmed_.emplace_back(now, std::move(answered));
  while (confirmed_.size() > kMostConfirmed || (!confirmed_.empty() && confirmed_.front().first < now - kMayBeUndone))
    confirmed_.pop_front();
}

void Tap::OnEnd(const Status& why) {
  if (is_closing_) confirmed_.clear();
  call_ = 0;
  Doubt();  // at once: a leader that has crashed may not have told the next one of its last deliveries
  session_.loop().Cancel(timer_);
  if (std::exchange(window_, {}).batches > 0) hooks_.on_break(*this, why);
  std::erase_if(requests_, [](const auto& one) { return !one.second.settlement.outcome; });
  if (!is_over()) {
    session_.logger().Report("a message may come again", why);
    session_.routes().Suspect(from_, why);
  }
  // A server ends the streams of a user who loses any right, so only the refusal of the next one counts.
  const bool is_refused = !IsTransient(why) && why.code() != Code::kClosed;
  if (giving_up_.is_set() || (is_refused && std::exchange(was_refused_, true))) {
    for (const Batch& batch : batches_) batch.delivery->LoseAll();
    batches_.clear();
    requests_.clear();
    confirmed_.clear();
    open_ = 0;
  }
  if (!is_over()) timer_ = session_.loop().At(After(Backoff(++failures_)), [this] { Reopen(); });
  hooks_.on_change();
}

void Tap::Reopen() {
  for (auto& [sequence, request] : requests_) request.is_written = false;
  for (Batch& batch : batches_) Keep(batch);
  // Newest first: the oldest one frees its message group, whose later messages would otherwise be delivered again.
  for (; !confirmed_.empty(); confirmed_.pop_back())
    requests_[++last_sequence_] = {.settlement = std::move(confirmed_.back().second), .is_repeat = true};
  Open(session_.routes().Resolve(from_), filter_, {});
}

}  // namespace fulmar::client::internal
