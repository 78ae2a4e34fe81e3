#include "services/broker/queue/group_queue.h"

#include <algorithm>

#include "services/broker/api/client_times.h"
#include "services/broker/queue/delivered_batches.h"
#include "services/common/base/status.h"

namespace fulmar::broker {

template <class Visit>
void GroupQueue::ForEachActive(Visit visit) const {
  const auto is_active = [](const Flight& flight) {
    if (flight.suspicion.is_suspect()) return true;
    if (flight.state == Flight::State::kWaiting) return flight.attempt == 0;
    return flight.state == Flight::State::kHeld || !flight.nacked || flight.auto_renew || flight.excused;
  };
  flights_.ForEachActive(is_active, visit);
}

inline Flight& GroupQueue::Held(int64_t offset) {
  Flight* const flight = flights_.Find(offset);
  FULMAR_CHECK(flight != nullptr && flight->state == Flight::State::kHeld, "a message is delivered or released by somebody who does not hold it");
  return *flight;
}

bool GroupQueue::SeekNew(int64_t end) {
  if (next_new_ < cursor_.cursor()) next_new_ = cursor_.cursor();
  while (next_new_ < end) {
    if (next_new_ < cursor_.done_end()) {
      const int64_t open = cursor_.NextOpen(next_new_);
      if (open != next_new_) {
        next_new_ = open;
        continue;
      }
    }
    // Only after a restore or an acknowledgement of an earlier leader's delivery does a flight lie above next_new_.
    if (Find(next_new_) != nullptr) {
      ++next_new_;
      continue;
    }
    return true;
  }
  return false;
}

std::optional<int64_t> GroupQueue::NextReady() const {
  if (ready_.empty()) return std::nullopt;
  return *ready_.begin();
}

[[gnu::flatten]] uint32_t GroupQueue::Hold(int64_t offset) {
  if (++last_hold_ == 0) ++last_hold_;
  Flight& flight = flights_[offset];
  const bool was_left = flight.left;
  ClearTime(offset, flight);
  if (was_left) flight.until_ms -= flight.given_ms;  // A copy that is saved meanwhile must not hide it from the next leader.
  flight.state = Flight::State::kHeld;
  flight.hold = last_hold_;
  if (flight.was_delivered()) NoteFlightUnsaved(offset);
  if (offset == next_new_) ++next_new_;
  return last_hold_;
}

bool GroupQueue::IsWaiting(int64_t offset, uint32_t hold) const {
  const Flight* flight = Find(offset);
  return flight != nullptr && flight->hold == hold && flight->state != Flight::State::kHeld && flight->nacked;
}

void GroupQueue::CountEarlier(int64_t offset, int32_t attempts) {
  Flight& flight = Held(offset);
  flight.attempt = std::max(flight.attempt, attempts);
  NoteFlightUnsaved(offset);
}

[[gnu::flatten]] const Flight& GroupQueue::Deliver(int64_t offset, const Delivery& delivery) {
  Flight& flight = Held(offset);
  flight.state = Flight::State::kOut;
  flight.auto_renew = delivery.auto_renew;
  flight.excused = delivery.excused;
  flight.in_doubt = false;
  flight.nacked = false;
  flight.client = delivery.client;
  flight.serial = delivery.serial;
  flight.since_ms = delivery.now_ms;
  flight.kept_s = 0;
  flight.batch = delivery.batch;
  if (!delivery.again || flight.untried) ++flight.attempt;
  flight.untried = flight.passed_over = flight.repeats = false;
  ++out_;
  Changed(offset);
  SetTime(offset, flight, delivery.now_ms, delivery.until_ms);
  if (flight.group != 0 && !delivery.again) OnAttempt(offset, flight.group, delivery.now_ms);
  return flight;
}

uint32_t GroupQueue::ContinueRun(int64_t first, absl::FunctionRef<bool(uint32_t distance)> belongs) {
  const Flight same = *Find(first);
  if (!CountsAsOut(same) || same.key != 0) return 0;
  uint32_t added = 0;
  const int64_t end = flights_.VisitRun(first + 1, first + 1 + (UINT32_MAX - same.serial), [&](Flight& flight) {
    if (flight.state != Flight::State::kHeld || flight.hold != same.hold + added + 1 || !belongs(added + 1)) return false;
    flight = same;
    flight.hold += ++added;
    flight.serial += added;
    return true;
  });
  out_ += added;
  times_.AddRun(same.until_ms, first + 1, end);
  RunChanged(first + 1, end);
  return added;
}

void GroupQueue::Release(int64_t offset, int64_t now_ms, int64_t at_ms, OldHandle old_handle) {
  Flight& flight = Held(offset);
  const bool keep = old_handle == OldHandle::kKeep && flight.attempt > 0;
  flight.state = keep ? Flight::State::kOut : Flight::State::kWaiting;
  flight.auto_renew = false;
  flight.nacked = true;
  Changed(offset);
  SetTime(offset, flight, now_ms, at_ms);
}

void GroupQueue::Leave(int64_t offset, int64_t now_ms, int64_t until_ms) {
  Release(offset, now_ms, until_ms, OldHandle::kKeep);
  flights_.Find(offset)->left = true;
}

void GroupQueue::Fail(int64_t offset, int64_t now_ms, int64_t at_ms) {
  ++Held(offset).attempt;
  Release(offset, now_ms, at_ms);
}

bool GroupQueue::MarkDone(int64_t offset, index::Outcome how) {
  index::Outcomes& ended = tally().counts.ended;
  if (!cursor_.MarkDone(offset)) return false;
  ++ended[how];
  Changed(offset);
  if (Flight* const flight = flights_.Find(offset)) {
    ClearTime(offset, *flight);
    flights_.Erase(offset);
  }
  return true;
}

bool GroupQueue::Acknowledge(int64_t offset, int64_t now_ms) {
  if (const Flight* const flight = ordered() == nullptr ? nullptr : Find(offset); flight != nullptr && flight->repeats) {
    Return(offset, flight->serial, now_ms);
    return false;
  }
  MarkDone(offset);
  return true;
}

uint32_t GroupQueue::AcknowledgeRun(int64_t offset, uint32_t serial, uint32_t count) {
  uint32_t ended = 0;
  if (in_lines() != nullptr) {  // the end of one message may change the others
    for (; ended < count; ++ended) {
      if (Check(offset + ended, /*attempt=*/0, serial + ended, /*own_term=*/true) != Handle::kCurrent || Find(offset + ended)->repeats) break;
      MarkDone(offset + ended);
    }
    return ended;
  }
  const Flight* const first = Find(offset);
  flights_.VisitRun(offset, offset + count, [&](const Flight& flight) {
    if (flight.serial == 0 || flight.serial != serial + ended || !CountsAsOut(flight) || flight.until_ms != first->until_ms) return false;
    ++ended;
    return true;
  });
  if (ended == 0) return 0;
  RunChanged(offset, offset + ended);
  tally().counts.ended[index::Outcome::kAcknowledged] += ended;
  out_ -= ended;
  times_.EraseRun(first->until_ms, offset, offset + ended);
  flights_.EraseRun(offset, offset + ended);
  if (offset == cursor_.cursor()) cursor_.MoveUp(offset + ended);
  else cursor_.MarkRunDone(offset, offset + ended);
  return ended;
}

void GroupQueue::SkipGap(int64_t begin, int64_t end) { MarkRunDone(begin, end, index::Outcome::kCompacted); }

void GroupQueue::MarkAllDone(index::OffsetRange range) {
  for (int64_t at = cursor_.NextOpen(range.begin); at < range.end; at = cursor_.NextOpen(at))
    MarkRunDone(at, range.end, index::Outcome::kAcknowledged);
}

void GroupQueue::MarkRunDone(int64_t begin, int64_t end, index::Outcome how) {
  MarkDone(begin++, how);
  end = std::min(end, flights_.FirstFrom(begin).value_or(end));
  if (begin >= end || cursor_.Done(begin)) return;
  const int64_t before = DoneInAll();
  cursor_.MarkRunDone(begin, end);
  tally().counts.ended[how] += DoneInAll() - before;
  NoteDone({begin, cursor_.NextOpen(begin)});
}

bool GroupQueue::Return(int64_t offset, uint32_t serial, int64_t now_ms) {
  Flight* const found = flights_.Find(offset);
  if (found == nullptr || found->state != Flight::State::kOut || found->serial != serial) return false;
  TakeBack(offset, *found, now_ms);
  return true;
}

void GroupQueue::TakeBack(int64_t offset, Flight& flight, int64_t now_ms) {
  ClearTime(offset, flight);
  flights_[offset].state = Flight::State::kWaiting;  // It may be active again.
  flight.auto_renew = flight.acked = flight.paused = false;
  if (!flight.untried && flight.attempt > 0) --flight.attempt;
  flight.until_ms = now_ms;
  Changed(offset);
  SetReady(offset, flight);
}

void GroupQueue::EndWait(int64_t offset, int64_t now_ms) {
  Flight& flight = *flights_.Find(offset);
  ClearTime(offset, flight);
  flight.until_ms = now_ms;
  Changed(offset);
  SetReady(offset, flight);
}

GroupQueue::Handle GroupQueue::Check(int64_t offset, int32_t attempt, uint32_t serial, bool own_term) {
  if (Done(offset)) return Handle::kDone;
  const Flight* flight = Find(offset);
  // Delivered by an earlier leader whose progress had not been written yet: honoured.
  if (flight == nullptr) return own_term ? Handle::kStale : Handle::kCurrent;
  if (flight->serial != 0) {
    if (!own_term || flight->state == Flight::State::kWaiting) return Handle::kStale;
    return flight->serial == serial ? Handle::kCurrent : Handle::kStale;
  }
  if (own_term) return Handle::kStale;
  // Restored: the earlier leader may have delivered it once more after it last wrote.
  if (flight->state == Flight::State::kWaiting && attempt == flight->attempt) return Handle::kStale;
  return attempt >= flight->attempt ? Handle::kCurrent : Handle::kStale;
}

void GroupQueue::Reschedule(int64_t offset, int32_t attempt, int64_t now_ms, int64_t until_ms, uint32_t serial) {
  Flight& flight = flights_[offset];  // made here when an earlier leader delivered it
  ClearTime(offset, flight);
  flight.state = Flight::State::kOut;
  flight.nacked = flight.auto_renew;
  if (flight.nacked) flight.suspicion = {};
  flight.auto_renew = false;
  flight.attempt = std::max(flight.attempt, attempt);
  flight.untried = flight.passed_over = false;
  flight.serial = serial;
  flight.batch = 0;  // its client has got it, evidently
  if (!flight.nacked) ++out_;
  Changed(offset);
  SetTime(offset, flight, now_ms, until_ms);
}

void GroupQueue::NoteFailure(int64_t offset) {
  Flight* const flight = flights_.Find(offset);
  if (flight == nullptr) return;
  if (CountsAsOut(*flight)) --out_;
  flight->nacked = true;
  flight->suspicion = {};
  Changed(offset);
}

void GroupQueue::NotePause(int64_t offset) {
  if (Flight* const flight = flights_.Find(offset)) flight->paused = true;
}

void GroupQueue::Keep(int64_t offset, int32_t attempt, const Delivery& to) {
  Flight* found = flights_.Find(offset);
  // Our client also asks so whether it still holds a message. That must not hide a listener that hangs.
  const int64_t since_ms = found != nullptr && found->auto_renew && found->client == to.client ? found->since_ms : to.now_ms;
  if (found != nullptr && found->client == 0 && !found->auto_renew) found->suspicion = {};  // Only its stream has broken.
  if (found != nullptr) found->auto_renew = false;  // else Reschedule() takes it for a failure
  Reschedule(offset, attempt, to.now_ms, to.until_ms, found == nullptr ? 0 : found->serial);
  found = flights_.Find(offset);
  if (found == nullptr) return;
  Flight& flight = *found;
  flight.auto_renew = to.auto_renew;
  flight.in_doubt = false;
  flight.client = to.client;
  flight.since_ms = since_ms;
  flight.kept_s = static_cast<int32_t>((to.now_ms - since_ms + 999) / 1000);
  flight.batch = to.batch;
}

void GroupQueue::OnTime(int64_t now_ms,
                        absl::FunctionRef<std::optional<int64_t>(int64_t offset, Flight&)> decide) {
  for (int left = kMostDueAtOnce; left > 0 && !times_.empty() && times_.first_ms() <= now_ms; --left) {
    const int64_t offset = times_.first_offset();
    times_.Erase(times_.first_ms(), offset);
    Flight& flight = *flights_.Find(offset);
    const std::optional<int64_t> later = decide(offset, flight);
    if (later && *later > now_ms) {
      flight.until_ms = *later;
      flight.given_ms = *later - now_ms;
      Changed(offset);
      times_.Add(*later, offset);
    } else {
      if (CountsAsOut(flight) || flight.paused || flight.acked) NoteFlightUnsaved(offset);
      if (CountsAsOut(flight) || flight.paused) {
        if (CountsAsOut(flight)) --out_;
        flight.untried = !flight.acked && (std::exchange(flight.paused, false) || flight.passed_over || flight.excused || !IsNext(offset));
        if (flight.untried && flight.attempt > 0) --flight.attempt;
      }
      SetReady(offset, flight);
    }
  }
}

std::optional<int64_t> GroupQueue::next_time_ms() const {
  if (times_.empty()) return std::nullopt;
  return times_.first_ms();
}

int64_t GroupQueue::GiveBack(absl::FunctionRef<bool(uint64_t client)> gone, int64_t now_ms, absl::FunctionRef<int64_t(Flight&)> end_ms) {
  return GiveBackIf([gone](const Flight& flight) { return gone(flight.client); }, now_ms, end_ms);
}

int64_t GroupQueue::GiveBackIf(absl::FunctionRef<bool(const Flight&)> ends, int64_t now_ms, absl::FunctionRef<int64_t(Flight&)> end_ms) {
  int64_t given = 0;
  ForEachActive([&](int64_t offset, Flight& flight) {
    if (flight.state != Flight::State::kOut || !(flight.auto_renew || flight.excused) || !ends(flight)) return;
    flight.auto_renew = false;
    ++given;
    Changed(offset);
    const int64_t at_ms = end_ms(flight);
    flight.client = 0;
    if (flight.ready) return;
    times_.Erase(flight.until_ms, offset);
    flight.until_ms = std::max(at_ms, now_ms);
    times_.Add(flight.until_ms, offset);
  });
  return given;
}

int64_t GroupQueue::ReturnIf(absl::FunctionRef<bool(const Flight&)> ends, int64_t now_ms) {
  int64_t returned = 0;
  ForEachActive([&](int64_t offset, const Flight& flight) {
    if ((flight.auto_renew || flight.excused) && !flight.ready && ends(flight)) returned += Return(offset, flight.serial, now_ms);
  });
  return returned;
}

void GroupQueue::ForEachOut(absl::FunctionRef<void(const Flight&)> visit) const {
  ForEachActive([&](int64_t, const Flight& flight) {
    if (CountsAsOut(flight)) visit(flight);
  });
}

int64_t GroupQueue::CountLeftUntried() const {
  int64_t count = 0;
  ForEachActive([&count](int64_t, const Flight& flight) { count += flight.attempt == 0 && flight.state == Flight::State::kWaiting ? 1 : 0; });
  return count;
}

bool GroupQueue::Doubt(absl::FunctionRef<bool(const Flight&)> in_doubt) {
  bool any = false;
  ForEachActive([&](int64_t offset, Flight& flight) {
    if (flight.in_doubt || flight.state != Flight::State::kOut || !in_doubt(flight)) return;
    flight.in_doubt = true;
    if (!DeliveredBatches::IsReceived(flight.batch)) return;
    flight.batch = 0;
    Changed(offset);
    any = true;
  });
  return any;
}

bool GroupQueue::NoteReceived(absl::FunctionRef<bool(const Flight&)> received) {
  bool any = false;
  ForEachActive([&](int64_t offset, Flight& flight) {
    if (!flight.auto_renew || flight.in_doubt || flight.state != Flight::State::kOut) return;
    if (flight.batch == 0 || DeliveredBatches::IsReceived(flight.batch) || !received(flight)) return;
    flight.batch = DeliveredBatches::Received(flight.batch);
    Changed(offset);
    any = true;
  });
  return any;
}

void GroupQueue::ResetTo(int64_t cursor) {
  ++resets_;
  chains_ = nullptr;
  cursor_.Reset(cursor);
  flights_.Clear();
  times_.Clear();
  ready_.clear();
  out_ = 0;
  next_new_ = cursor;
}

int64_t GroupQueue::MoveUp(int64_t to, index::Outcome how) {
  if (to <= cursor_.cursor()) return 0;
  index::Outcomes& ended = tally().counts.ended;
  const int64_t lost = cursor_.MoveUp(to);
  ended[how] += lost;
  for (auto first = flights_.FirstFrom(0); first && *first < cursor_.cursor(); first = flights_.FirstFrom(*first)) {
    ClearTime(*first, *flights_.Find(*first));
    flights_.Erase(*first);
  }
  return lost;
}

[[gnu::flatten]] void GroupQueue::Save(absl::Duration wall_minus_steady, index::QueueProgress& out) const {
  out.cursor = cursor_.cursor();
  out.acked = cursor_.RangesAbove();
  out.in_flight.clear();
  out.in_flight.reserve(flights_.size());
  flights_.ForEach([&](int64_t offset, const Flight& flight) {
    // One that was never delivered is the same as open.
    if (WasDelivered(flight) || flight.acked) out.in_flight.push_back(Saved(offset, flight, wall_minus_steady));
  });
}

index::InFlight GroupQueue::Saved(int64_t offset, const Flight& flight, absl::Duration wall_minus_steady) {
  const bool waiting = flight.state == Flight::State::kWaiting || flight.repeats;  // the next leader must not honour its handle either
  const int64_t until_ms = flight.left ? flight.until_ms - flight.given_ms : flight.until_ms;
  return {.offset = offset,
          .attempt = flight.attempt - (flight.paused || (flight.excused && CountsAsOut(flight)) ? 1 : 0),  // a report of its failure brings the number
          .invisible_until = absl::FromUnixMillis(until_ms) + wall_minus_steady,
          .given = absl::Milliseconds(flight.given_ms),
          .auto_renew = flight.auto_renew,
          .waiting_retry = waiting,
          .acknowledged = false,
          .batch = waiting ? 0 : flight.batch,
          .failed = !waiting && flight.state == Flight::State::kOut && flight.nacked,
          .suspicion = flight.suspicion.stored()};
}

void GroupQueue::Changed(int64_t offset) {
  if (follows_flights_) return OnFlightChanged(offset);
  NoteFlightUnsaved(offset);
}

void GroupQueue::RunChanged(int64_t begin, int64_t end) {
  for (; begin < end && chains_ != nullptr; ++begin) NoteInChains(begin);
}

void GroupQueue::AddRestored(const index::InFlight& saved, const RestoreTimes& times, Flight& flight) {
  flight.state = saved.waiting_retry ? Flight::State::kWaiting : Flight::State::kOut;
  flight.attempt = saved.attempt;
  flight.batch = saved.batch;
  flight.suspicion = Suspicion(saved.suspicion);
  flight.auto_renew = saved.auto_renew;
  flight.since_ms = times.now_ms;
  flight.given_ms = saved.given > absl::ZeroDuration() ? absl::ToInt64Milliseconds(saved.given) : times.max_ms;
  const int64_t left_ms = absl::ToInt64Milliseconds(saved.invisible_until - absl::UnixEpoch() - times.wall_minus_steady -
                                                    absl::Milliseconds(times.now_ms));
  flight.until_ms = saved.auto_renew ? times.renew_until_ms : times.now_ms + std::clamp<int64_t>(left_ms, 0, flight.given_ms);
  // A server that stops ends its streams. The time in which their clients can open new ones must not pass while it is away.
  if (DeliveredBatches::IsOfStream(saved.batch) && !saved.failed)
    flight.until_ms = std::max(flight.until_ms, std::min(times.renew_until_ms, times.now_ms + broker::times::kReturnsMs));
  flight.nacked = saved.failed || flight.until_ms <= times.now_ms;  // if its time was over before, nobody has it either
  if (CountsAsOut(flight)) ++out_;
  times_.Add(flight.until_ms, saved.offset);
}

void GroupQueue::AddFrom(const Flight& other, int64_t offset, Flight& flight) {
  const uint64_t group = flight.group, key = flight.key;
  flight = other;
  flight.group = group;
  flight.key = key;
  flight.at_work = false;
  last_hold_ = std::max(last_hold_, flight.hold);
  if (CountsAsOut(flight)) ++out_;
  if (flight.ready) ready_.insert(offset);
  else if (flight.state != Flight::State::kHeld) times_.Add(flight.until_ms, offset);
}

void GroupQueue::ForEachSuspect(absl::FunctionRef<void(Suspicion)> visit) const {
  ForEachActive([&](int64_t, const Flight& flight) {
    if (flight.suspicion.is_suspect()) visit(flight.suspicion);
  });
}

bool GroupQueue::HasHeld() const {
  bool has = false;
  if (busy() > out_) ForEachActive([&](int64_t, const Flight& flight) { has = has || (flight.state == Flight::State::kHeld && !flight.acked); });
  return has;
}

// `flight` is kOut (already counted as out) or kWaiting and in neither set.
void GroupQueue::SetTime(int64_t offset, Flight& flight, int64_t now_ms, int64_t until_ms) {
  flight.until_ms = until_ms;
  flight.given_ms = std::max<int64_t>(1, until_ms - now_ms);  // 0 is for unknown
  if (until_ms > now_ms) {
    times_.Add(until_ms, offset);
    return;
  }
  if (CountsAsOut(flight)) --out_;
  SetReady(offset, flight);
}

[[gnu::noinline]] void GroupQueue::SetReady(int64_t offset, Flight& flight) {
  flight.ready = true;
  ready_.insert(offset);
  OnReady(offset, true);
}

// Takes the flight out of both sets and of the count; its state is to be set next.
[[gnu::noinline]] void GroupQueue::ClearTime(int64_t offset, Flight& flight) {
  if (CountsAsOut(flight)) --out_;
  flight.left = flight.excused = flight.paused = false;
  if (flight.ready) {
    ready_.erase(offset);
    flight.ready = false;
    OnReady(offset, false);
  } else if (flight.state != Flight::State::kHeld) {
    times_.Erase(flight.until_ms, offset);
  }
}

}  // namespace fulmar::broker
