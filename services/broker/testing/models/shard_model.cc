#include "services/broker/testing/models/shard_model.h"

#include <algorithm>
#include <tuple>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"

namespace fulmar::broker {
namespace {

using Fate = QueueModel::Fate;
using Handle = GroupQueue::Handle;

bool HasGoneOnAfter(const QueueModel& model, size_t i) {
  for (size_t j = i + 1; j < model.size(); ++j) {
    if (model.SameGroup(i, j) && model.messages[j].fate != Fate::kOpen) return true;
  }
  return false;
}

}  // namespace

GroupModel::GroupModel(const std::vector<QueueContents>& topic, const Options& options) : topic_(topic), options_(options), queues_(topic.size()) {
  for (size_t queue = 0; queue < queues_.size(); ++queue) {
    State state;
    if (options_.in_order) state.model.groups = &topic_[queue].groups;
    queues_[queue].possible.push_back(std::move(state));
  }
}

void GroupModel::Keep(size_t queue, absl::FunctionRef<bool(State&)> fits, absl::FunctionRef<std::string()> what) {
  Queue& its = queues_[queue];
  const size_t messages = topic_[queue].messages.size();
  std::vector<State> left;
  for (State& state : its.possible) {
    state.model.messages.resize(messages);
    State before;
    if (remembers_) before = state;
    if (!fits(state)) continue;
    if (remembers_ && !(state == before)) its.past.push_back({std::move(before), time_.steady});
    if (std::find(left.begin(), left.end(), state) == left.end()) left.push_back(std::move(state));
  }
  if (left.empty()) return Problem(absl::StrCat("queue ", queue, ": ", what()));
  its.possible = std::move(left);
}

std::string GroupModel::Name(const Ticket& ticket) {
  return absl::StrCat("handle of queue ", ticket.queue, " offset ", ticket.offset, " attempt ", ticket.attempt);
}

uint32_t GroupModel::AddTicket(Ticket ticket) {
  ticket.life = life_;
  tickets_.push_back(std::move(ticket));
  return tickets() - 1;
}

// ---- time

bool GroupModel::Expired(size_t queue, const State& state, size_t i) const {
  const int64_t wall = time_.wall - (time_.steady - state.model.now);  // the state may be on its way to the present
  return wall >= topic_[queue].messages[i].expires_ms && (state.model.messages[i].fate == Fate::kOpen || state.model.Due(i));
}

void GroupModel::Bury(size_t queue, State& state) const {
  QueueModel& model = state.model;
  for (bool changed = true; changed;) {
    changed = false;
    for (size_t i = model.cursor(); i < model.size(); ++i) {
      if (model.messages[i].attempt < options_.max_attempts || !model.Due(i) || !model.IsHead(i)) continue;
      if (!model.messages[i].noted) {  // else it was acknowledged, though too early to count
        if (!Expired(queue, state, i)) state.letters.push_back(static_cast<int64_t>(i));
        model.Hold(i);
      }
      model.End(i);
      changed = true;
    }
  }
}

void GroupModel::PassTime(size_t queue, State& state, int64_t to, std::vector<Past>* past) const {
  QueueModel& model = state.model;
  while (true) {
    int64_t next = INT64_MAX;
    for (size_t i = model.cursor(); i < model.size(); ++i) {
      const QueueModel::Message& m = model.messages[i];
      if ((m.fate == Fate::kOut || m.fate == Fate::kWaiting) && m.until > model.now) next = std::min(next, m.until);
    }
    if (next > to) break;
    State before;
    if (past != nullptr) before = state;
    model.PassTo(next);
    Bury(queue, state);
    if (past != nullptr && !(state == before)) past->push_back({std::move(before), next});
  }
  model.now = to;
}

void GroupModel::Passed(ModelTime time) {
  time_ = time;
  for (size_t queue = 0; queue < queues_.size(); ++queue) {
    const auto pass = [&](State& state) {
      PassTime(queue, state, time.steady, remembers_ ? &queues_[queue].past : nullptr);
      return true;
    };
    Keep(queue, pass, [] { return std::string(); });
  }
}

// ---- receiving

// What has expired is over as soon as a receive comes by it. That may free one whose last attempt is over: it is on its way to the dead letters then,
// and holds up its message group until the receive has its answer.
void GroupModel::SkipExpired(size_t queue, State& state, const std::vector<int64_t>& taken, std::vector<size_t>& dying) const {
  QueueModel& model = state.model;
  for (size_t i = model.cursor(); i < model.size(); ++i) {
    const bool spent = model.messages[i].attempt >= options_.max_attempts;
    const bool last = spent && model.Due(i) && model.IsHead(i);
    if (last && model.messages[i].noted) {
      model.End(i);
    } else if (Expired(queue, state, i) && (last || !spent) && model.MayTake(i, taken)) {
      model.Hold(i);
      model.End(i);
    } else if (last) {
      state.letters.push_back(static_cast<int64_t>(i));
      model.Hold(i);
      dying.push_back(i);
    }
  }
}

bool GroupModel::Take(size_t queue, State& state, absl::Span<const Delivered* const> got, bool all_came) const {
  QueueModel& model = state.model;
  std::vector<int64_t> taken;
  bool several = false;  // of one message group
  // What was delivered before comes first, then what is new, each in the order of the log.
  const bool in_line = !options_.in_order && !options_.priority;
  const auto place = [&model](size_t i) { return std::pair(model.messages[i].fate == Fate::kOpen, i); };
  // It becomes a dead letter as soon as those before it are done.
  const auto spent = [&](size_t i) { return model.messages[i].attempt >= options_.max_attempts; };
  std::pair<bool, size_t> last;
  std::vector<size_t> dying;
  SkipExpired(queue, state, taken, dying);
  for (const Delivered* message : got) {
    const auto i = static_cast<size_t>(message->offset);
    if (i >= model.size() || !model.MayTake(i, taken) || spent(i) || model.messages[i].attempt + 1 != message->attempt) return false;
    several = several || !model.IsHead(i);
    if (in_line && !taken.empty() && place(i) < last) return false;
    last = place(i);
    taken.push_back(message->offset);
    model.Hold(i);
    SkipExpired(queue, state, taken, dying);
  }
  for (size_t i = model.cursor(); i < model.size(); ++i) {
    if (!model.MayTake(i, taken) || spent(i)) continue;
    // Nothing is withheld, or passed over; and no second message of a group comes before the first of another.
    if (all_came || (in_line && !taken.empty() && place(i) < last) || (several && model.IsHead(i))) return false;
  }
  for (const size_t i : dying) model.End(i);
  if (!dying.empty()) Bury(queue, state);
  return true;
}

std::vector<uint32_t> GroupModel::Received(absl::Span<const Delivered> messages, int32_t max, int64_t invisible_ms, const std::string& attempt_id) {
  const bool remembered = options_.in_order && !attempt_id.empty() && !suspended_;
  Batch* const batch = remembered ? &batches_.try_emplace(attempt_id, Batch{.number = static_cast<uint32_t>(batches_.size() + 1)}).first->second : nullptr;
  const std::vector<Place> again = remembered ? Again(*batch) : std::vector<Place>();
  std::vector<Place> wanted = again;
  if (options_.priority && Sure() && !suspended_) wanted = ByPriority(max);
  std::vector<Place> came;
  std::vector<std::vector<const Delivered*>> of_queue(queues_.size());
  for (const Delivered& message : messages) {
    came.emplace_back(message.queue, message.offset);
    of_queue[static_cast<size_t>(message.queue)].push_back(&message);
  }
  const auto named = [](const std::vector<Place>& places) {
    std::string names;
    for (const auto& [queue, offset] : places) absl::StrAppend(&names, " ", queue, "/", offset);
    return names;
  };
  if (suspended_ && !came.empty()) Problem(absl::StrCat("a suspended group got", named(came)));
  if (!wanted.empty() && wanted != came) Problem(absl::StrCat("got", named(came), " instead of", named(wanted)));
  if (suspended_ || !problem_.empty()) return {};

  std::vector<uint32_t> tickets;
  for (const Delivered& message : messages) {
    tickets.push_back(AddTicket({.queue = message.queue, .offset = message.offset, .attempt = message.attempt, .handle = message.receipt_handle}));
  }
  const bool all_came = static_cast<int32_t>(messages.size()) < max;
  for (size_t queue = 0; queue < queues_.size(); ++queue) {
    const auto fits = [&](State& state) {
      if (again.empty() && !Take(queue, state, of_queue[queue], all_came)) return false;
      for (size_t i = 0; i < messages.size(); ++i) {
        if (static_cast<size_t>(messages[i].queue) != queue) continue;
        const auto offset = static_cast<size_t>(messages[i].offset);
        state.model.Deliver(offset, time_.steady + invisible_ms, tickets[i], !again.empty(), remembered ? batch->number : 0);
        if (state.model.messages[offset].attempt != messages[i].attempt) return false;
      }
      return true;
    };
    Keep(queue, fits, [&] { return absl::StrCat("a receive of ", max, " got", named(came), ", which is too much, too little or out of its turn"); });
  }
  if (remembered) batch->last = std::move(came);
  return tickets;
}

// What a receive with the id of an earlier one must get: what is still out of it, as far as nothing else that is open lies before.
std::vector<GroupModel::Place> GroupModel::Again(const Batch& batch) const {
  const auto model = [this](int32_t queue) -> const QueueModel& { return queues_[static_cast<size_t>(queue)].possible.front().model; };
  std::vector<Place> places;
  if (batch.last) {
    places = *batch.last;
  } else {
    for (int32_t queue = 0; queue < std::ssize(queues_); ++queue) {
      for (size_t i = model(queue).cursor(); i < model(queue).size(); ++i) places.emplace_back(queue, static_cast<int64_t>(i));
    }
  }
  std::vector<Place> again;
  for (const auto& [queue, offset] : places) {
    const QueueModel& its = model(queue);
    const auto i = static_cast<size_t>(offset);
    const auto over = [&its](size_t j) { return its.messages[j].fate == Fate::kDone || (its.messages[j].noted && !its.Due(j)); };
    if (its.messages[i].fate != Fate::kOut || its.messages[i].batch != batch.number || over(i)) continue;
    bool next = true;
    for (size_t j = its.cursor(); j < i && next; ++j) {
      next = !its.SameGroup(i, j) || over(j) || std::find(again.begin(), again.end(), Place(queue, j)) != again.end();
    }
    if (next) again.emplace_back(queue, offset);
  }
  return again;
}

// The highest first; waiting raises a message by one level for each step, and at equal height the higher level goes first.
std::vector<GroupModel::Place> GroupModel::ByPriority(int32_t max) const {
  std::vector<std::tuple<int64_t, int32_t, int64_t>> ready;  // -height, -level, offset
  for (size_t queue = 0; queue < queues_.size(); ++queue) {
    State state = queues_[queue].possible.front();
    state.model.messages.resize(topic_[queue].messages.size());
    std::vector<size_t> none;
    SkipExpired(queue, state, {}, none);
    const auto level = static_cast<int32_t>(queue);
    for (size_t i = state.model.cursor(); i < state.model.size(); ++i) {
      if (!state.model.MayTake(i, {})) continue;
      const int64_t age = options_.age_step_ms > 0 ? (time_.wall - topic_[queue].messages[i].store_ms) / options_.age_step_ms : 0;
      ready.emplace_back(-(level + age), -level, static_cast<int64_t>(i));
    }
  }
  std::sort(ready.begin(), ready.end());
  std::vector<Place> wanted;
  for (const auto& [height, level, offset] : ready) {
    if (static_cast<int32_t>(wanted.size()) < max) wanted.emplace_back(-level, offset);
  }
  return wanted;
}

// ---- handles

std::optional<Handle> GroupModel::Worth(const State& state, uint32_t number) const {
  const Ticket& ticket = tickets_[number];
  const auto i = static_cast<size_t>(ticket.offset);
  const QueueModel::Message& m = state.model.messages[i];
  const Handle newest = state.model.Check(i);
  if (newest == Handle::kDone) return newest;
  const bool given_since = m.serial != 0 && tickets_[m.serial].life == life_;
  if (ticket.life == life_ || given_since) return number == m.serial ? newest : Handle::kStale;
  if (state.model.Due(i) && !state.model.IsHead(i)) return Handle::kStale;
  if (options_.in_order && m.fate == Fate::kOpen) return std::nullopt;  // an earlier message may have overtaken it
  // Handles of before a restart stay good, also when the delivery was forgotten. Of two, the older one may be taken for the newer.
  if (number == m.serial && m.fate != Fate::kWaiting) return Handle::kCurrent;
  return std::nullopt;
}

void GroupModel::Acknowledged(uint32_t number, bool ok) {
  const Ticket& ticket = tickets_[number];
  const auto queue = static_cast<size_t>(ticket.queue);
  const auto fits = [&](State& state) {
    const std::optional<Handle> worth = Worth(state, number);
    if (worth ? *worth != Handle::kCurrent : !ok) return !ok;
    if (state.model.Acknowledge(static_cast<size_t>(ticket.offset)) != ok) return false;
    Bury(queue, state);
    return true;
  };
  Keep(queue, fits, [&] { return absl::StrCat("the ", Name(ticket), ok ? " was accepted" : " was refused"); });
  const auto is_done = [&](const State& state) { return state.model.messages[static_cast<size_t>(ticket.offset)].fate == Fate::kDone; };
  if (ok) tickets_[number].has_ended_it = std::ranges::all_of(queues_[queue].possible, is_done);
}

std::optional<uint32_t> GroupModel::Changed(uint32_t number, int64_t invisible_ms, const absl::StatusOr<std::string>& handle) {
  const Ticket ticket = tickets_[number];
  const auto queue = static_cast<size_t>(ticket.queue);
  std::optional<uint32_t> made;
  if (handle.ok()) made = AddTicket({.queue = ticket.queue, .offset = ticket.offset, .attempt = ticket.attempt, .handle = *handle});
  const auto fits = [&](State& state) {
    const std::optional<Handle> worth = Worth(state, number);
    if (worth && (*worth == Handle::kCurrent) != handle.ok()) return false;
    if (!handle.ok()) return true;
    const auto i = static_cast<size_t>(ticket.offset);
    state.model.messages[i].attempt = std::max(state.model.messages[i].attempt, ticket.attempt);
    state.model.Reschedule(i, time_.steady + std::max(invisible_ms, options_.min_retry_ms), *made);
    return true;
  };
  Keep(queue, fits, [&] { return absl::StrCat("a change of invisible time: the ", Name(ticket), handle.ok() ? " was accepted" : " was refused"); });
  return made;
}

void GroupModel::Forwarded(uint32_t number, bool ok) {
  const Ticket& ticket = tickets_[number];
  const auto queue = static_cast<size_t>(ticket.queue);
  const auto fits = [&](State& state) {
    const std::optional<Handle> worth = Worth(state, number);
    if (worth == Handle::kDone) return ok;
    if (worth && (*worth == Handle::kCurrent) != ok) return false;
    if (!ok) return true;
    const auto i = static_cast<size_t>(ticket.offset);
    state.model.Hold(i);
    if (time_.wall < topic_[queue].messages[i].expires_ms) state.letters.push_back(ticket.offset);
    state.model.End(i);
    Bury(queue, state);
    return true;
  };
  Keep(queue, fits, [&] { return absl::StrCat("a forward to the dead letters: the ", Name(ticket), ok ? " was accepted" : " was refused"); });
}

void GroupModel::Returned(uint32_t number) {
  const Ticket& ticket = tickets_[number];
  const auto fits = [&](State& state) {
    const auto i = static_cast<size_t>(ticket.offset);
    const QueueModel::Message& m = state.model.messages[i];
    if (ticket.life == life_ && number == m.serial && m.fate == Fate::kOut && state.model.Check(i) == Handle::kCurrent) state.model.Return(i);
    return true;
  };
  Keep(static_cast<size_t>(ticket.queue), fits, [] { return std::string(); });
}

// ---- moving

void GroupModel::Reset(absl::Span<const int64_t> offsets) {
  first_after_reset_ = tickets();
  for (size_t queue = 0; queue < queues_.size(); ++queue) {
    State state;
    state.model.groups = queues_[queue].possible.front().model.groups;
    state.model.now = time_.steady;
    state.model.messages.resize(topic_[queue].messages.size());
    for (int64_t i = 0; i < offsets[queue]; ++i) state.model.messages[static_cast<size_t>(i)].fate = Fate::kDone;
    queues_[queue].possible = {std::move(state)};
    queues_[queue].past.clear();  // it is answered when it is kept
  }
}

void GroupModel::Trimmed() {
  for (size_t queue = 0; queue < queues_.size(); ++queue) {
    const auto min = static_cast<size_t>(topic_[queue].min);
    const auto trim = [&](State& state) {
      QueueModel& model = state.model;
      if (model.cursor() >= min) return true;
      for (size_t i = 0; i < min; ++i) model.messages[i].fate = Fate::kDone;
      // What was acknowledged behind them counts now.
      for (size_t i = min; i < model.size(); ++i) {
        if (model.messages[i].fate != Fate::kDone && model.messages[i].noted && !model.Due(i) && model.IsHead(i)) model.End(i);
      }
      Bury(queue, state);
      return true;
    };
    Keep(queue, trim, [] { return std::string(); });
    for (Past& past : queues_[queue].past) trim(past.state);
  }
}

void GroupModel::DeadLetters(const std::vector<std::pair<int32_t, int64_t>>& came) {
  for (size_t queue = 0; queue < queues_.size(); ++queue) {
    std::vector<int64_t> here;
    for (const auto& [its_queue, offset] : came) {
      if (static_cast<size_t>(its_queue) == queue) here.push_back(offset);
    }
    const std::vector<State>& possible = queues_[queue].possible;
    if (here.empty() && std::all_of(possible.begin(), possible.end(), [](const State& state) { return state.letters.empty(); })) continue;
    std::sort(here.begin(), here.end());
    const auto fits = [&](State& state) {
      std::vector<int64_t> expected_here = std::exchange(state.letters, {});
      // Retention may have been there in the same moment.
      std::erase_if(expected_here, [&](int64_t offset) { return offset < topic_[queue].min && std::find(here.begin(), here.end(), offset) == here.end(); });
      std::sort(expected_here.begin(), expected_here.end());
      return expected_here == here;
    };
    const std::vector<int64_t> expected = possible.front().letters;
    Keep(queue, fits, [&] { return absl::StrCat("dead letters came of offsets ", absl::StrJoin(here, " "), ", not of ", absl::StrJoin(expected, " ")); });
  }
}

void GroupModel::Described(int32_t queue, int64_t cursor, int64_t lag) {
  const auto fits = [&](State& state) { return static_cast<int64_t>(state.model.cursor()) == cursor && state.model.Lag() == lag; };
  Keep(static_cast<size_t>(queue), fits, [&] { return absl::StrCat("it says cursor ", cursor, ", lag ", lag); });
}

void GroupModel::Remember() {
  remembers_ = options_.may_forget_ms > 0;
  for (Queue& queue : queues_) queue.past.clear();
}

void GroupModel::Restarted(ModelTime time) {
  ++life_;
  remembers_ = false;
  for (auto& [id, batch] : batches_) batch.last.reset();
  const int64_t crash_ms = time_.steady;
  time_ = time;
  for (size_t queue = 0; queue < queues_.size(); ++queue) {
    Queue& its = queues_[queue];
    const std::vector<State> last = its.possible;
    std::vector<State> possible;
    const auto add = [&](const State& kept, int64_t kept_at) {
      State state = kept;
      state.letters.clear();
      state.model.messages.resize(topic_[queue].messages.size());
      state.model.now = kept_at;
      state.model.Restart(time.steady);
      // The newest handle is known to its client, whatever was forgotten here.
      for (size_t i = 0; i < last.front().model.size(); ++i) state.model.messages[i].serial = last.front().model.messages[i].serial;
      Bury(queue, state);
      if (std::find(possible.begin(), possible.end(), state) == possible.end()) possible.push_back(std::move(state));
    };
    // It was written at some moment of the last interval: notes whose time ended before that are gone, the others are not.
    const auto add_all = [&](const State& state) {
      add(state, crash_ms);
      for (const QueueModel::Message& m : state.model.messages) {
        if (m.noted && !m.for_good && m.until <= crash_ms && m.until > crash_ms - options_.may_forget_ms) add(state, m.until - 1);
      }
    };
    for (const State& state : last) add_all(state);
    for (const Past& past : its.past) {
      if (past.replaced_ms >= crash_ms - options_.may_forget_ms) add_all(past.state);
    }
    its.past.clear();
    its.possible = std::move(possible);
  }
}

// ---- looking

bool GroupModel::MayBeLate(uint32_t number) const {
  const Ticket& ticket = tickets_[number];
  if (!options_.in_order || (ticket.life == life_ && number >= first_after_reset_)) return false;
  const auto i = static_cast<size_t>(ticket.offset);
  return std::ranges::any_of(queues_[static_cast<size_t>(ticket.queue)].possible, [&](const State& state) {
    const QueueModel& model = state.model;
    if (i >= model.size() || (ticket.life == life_ - 1 && Worth(state, number) == Handle::kCurrent)) return false;
    return HasGoneOnAfter(model, i) || model.messages[i].repeats;
  });
}

bool GroupModel::MayBeOvertaken(uint32_t number) const {
  const Ticket& ticket = tickets_[number];
  const auto is_of_its_message = [&](const Ticket& other) { return other.queue == ticket.queue && other.offset == ticket.offset; };
  if (!options_.in_order || ticket.life != life_) return false;
  if (ticket.has_ended_it && std::none_of(tickets_.begin() + number + 1, tickets_.end(), is_of_its_message)) return false;
  const auto i = static_cast<size_t>(ticket.offset);
  return std::ranges::any_of(queues_[static_cast<size_t>(ticket.queue)].possible, [&](const State& state) {
    return i < state.model.size() && Worth(state, number) != Handle::kCurrent && HasGoneOnAfter(state.model, i);
  });
}

bool GroupModel::Sure() const {
  return std::all_of(queues_.begin(), queues_.end(), [](const Queue& queue) { return queue.possible.size() == 1; });
}

int64_t GroupModel::Backlog() const {
  int64_t backlog = 0;
  for (size_t queue = 0; queue < queues_.size(); ++queue) {
    int64_t most = 0;
    for (const State& state : queues_[queue].possible) {
      most = std::max(most, state.model.Lag() + static_cast<int64_t>(topic_[queue].messages.size() - state.model.size()));
    }
    backlog += most;
  }
  return backlog;
}

}  // namespace fulmar::broker
