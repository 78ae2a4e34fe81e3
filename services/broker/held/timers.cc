#include "services/broker/held/timers.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "services/broker/base/slices.h"
#include "services/broker/held/line_reads.h"
#include "services/common/monitoring/log.h"

namespace fulmar::broker {
namespace {

// How long a step of the wall clock may stay unnoticed.
constexpr absl::Duration kLook = absl::Seconds(1);
constexpr absl::Duration kRetryDelay = absl::Seconds(1);
constexpr absl::Duration kShortest = absl::Microseconds(100);

// A new leader reads every lane, and must not fill the reader threads with that.
constexpr size_t kMostLaneReads = 16;
// Messages that are handed out together share their look-ups, so this many of them cost as much as a single one.
constexpr size_t kFiredPerLookUp = 4;
// A turn or a read costs some microseconds however small it is, so none is made smaller than this.
constexpr size_t kFewestOfLane = 16;

// Returns how many messages a lane reads ahead, if so many lanes share the memory for 65,536 of them.
size_t AheadOfEach(size_t lanes) { return std::clamp<size_t>(65536 / lanes, kFewestOfLane, 2048); }

HeldDue LastOfMillisecond(int64_t ms) { return {ms, INT64_MAX}; }

}  // namespace

void HeldTimers::Start() {
  for (const auto& [id, counts] : context_.state.held().lanes()) {
    if (counts.Of(line_) == 0) continue;
    Lane& lane = LaneOf(id);
    lane.ahead.clear();
    lane.known_to = {};
    lane.all_known = false;
    Place(lane);
  }
  PostRun();
}

void HeldTimers::Add(HeldDue due) {
  const std::optional<HeldState> state = context_.state.held().Find(due.id);
  if (!state) return;
  Lane& lane = LaneOf(state->lane());
  const bool was_idle = lane.ahead.empty();
  Put(lane, due);
  if (!was_idle && *lane.ahead.begin() != due) return;
  Place(lane);
  PostRun();  // after the other records of its entry
}

bool HeldTimers::caught_up() const {
  return fronts_.empty() || fronts_.begin()->first.due_ms > absl::ToUnixMillis(context_.env.clock.Now());
}

HeldTimers::Lane& HeldTimers::LaneOf(uint32_t id) {
  Lane& lane = lanes_[id];
  lane.id = id;
  return lane;
}

void HeldTimers::Put(Lane& lane, HeldDue due) {
  const size_t room = AheadOfEach(lanes_.size());
  if (lane.all_known && lane.ahead.size() < room) {
    lane.known_to = std::max(lane.known_to, due);
  } else if (due > lane.known_to) {
    if (lane.reading) lane.unread.push_back(due);
    lane.all_known = false;
    return;
  }
  lane.ahead.insert(due);
  if (lane.ahead.size() <= 2 * room) return;
  lane.ahead.erase(std::next(lane.ahead.begin(), static_cast<ptrdiff_t>(room)), lane.ahead.end());
  lane.known_to = *lane.ahead.rbegin();  // The far ones are found again in the index.
  lane.all_known = false;
}

void HeldTimers::Place(Lane& lane) {
  fronts_.erase({lane.front, lane.id});
  if (!lane.ahead.empty() || !lane.all_known) {
    lane.front = lane.ahead.empty() ? lane.known_to : *lane.ahead.begin();
    fronts_.emplace(lane.front, lane.id);
  } else if (lane.under_way == 0 && !lane.reading && !lane.waits_for_turn) {
    CheckCount(lane);
    lanes_.erase(uint32_t{lane.id});
  }
}

void HeldTimers::PostRun() {
  if (std::exchange(turn_posted_, true)) return;
  life_.Post([this] {
    turn_posted_ = false;
    Run();
  });
}

void HeldTimers::Run() {
  if (std::exchange(firing_, true)) return;
  common::NameStep(common::Work::kTimers);
  Slices::Run(context_, life_.watch(), common::Work::kTimers, [this] { return FireSome(); });
}

bool HeldTimers::FireSome() {
  const int64_t now_ms = absl::ToUnixMillis(context_.env.clock.Now());
  for (size_t look_ups = 0; under_way_ < bounds_.under_way && reads_ < kMostLaneReads && !refused_; ++look_ups) {
    if (round_.empty() && !BeginRound(now_ms)) break;
    if (look_ups >= kLookUpsPerSlice) return false;
    const auto lane = lanes_.find(round_.front());
    round_.pop_front();
    if (lane != lanes_.end()) look_ups += TakeTurn(lane->second, now_ms) / kFiredPerLookUp;
  }
  firing_ = false;
  Arm(now_ms);
  return true;
}

bool HeldTimers::BeginRound(int64_t now_ms) {
  for (const auto& [front, id] : fronts_) {
    if (front.due_ms > now_ms) break;
    const Lane& lane = lanes_.find(id)->second;
    if (!lane.reading && !lane.waits_for_turn && front <= LimitOf(lane, now_ms)) round_.push_back(id);
    if (id == kSharedLane) break;
  }
  lanes_in_round_ = std::max<size_t>(round_.size(), 1);
  return !round_.empty();
}

HeldDue HeldTimers::LimitOf(const Lane& lane, int64_t now_ms) const {
  const HeldDue now = LastOfMillisecond(now_ms);
  if (lane.id == kSharedLane) {
    const auto other = std::ranges::find_if(fronts_, [](const auto& front) { return front.second != kSharedLane; });
    return other == fronts_.end() ? now : std::min(now, other->first);
  }
  const auto shared = lanes_.find(kSharedLane);
  const bool has_more = shared != lanes_.end() && fronts_.contains({shared->second.front, kSharedLane});
  return has_more ? std::min(now, shared->second.front) : now;
}

size_t HeldTimers::TakeTurn(Lane& lane, int64_t now_ms) {
  if (lane.ahead.empty()) ReadAhead(lane);
  // A round hands out about as many as may be under way, however many lanes it has.
  const size_t share = std::min(std::max(bounds_.under_way / lanes_in_round_, kFewestOfLane), bounds_.at_once);
  const HeldDue limit = LimitOf(lane, now_ms);
  std::vector<Due> due;
  due.reserve(std::min(share, lane.ahead.size()));
  auto next = lane.ahead.begin();
  for (; next != lane.ahead.end() && *next <= limit && due.size() < share && !lane.waits_for_turn; ++next) {
    if (std::optional<HeldEnds::Turn> turn = ends_.TryTake(next->id)) {
      due.push_back({next->due_ms, *std::move(turn)});
      continue;
    }
    // A recall or the retention has the message, and the later ones must not overtake it.
    lane.waits_for_turn = true;
    ends_.With(next->id, life_.Bind([this, &lane](const absl::StatusOr<HeldEnds::Turn>&) {
      lane.waits_for_turn = false;
      Place(lane);
      PostRun();
    }));
    break;
  }
  if (due.empty()) return 0;
  std::vector<HeldDue> fired(lane.ahead.begin(), next);
  const size_t count = fired.size();
  lane.ahead.erase(lane.ahead.begin(), next);
  lane.under_way += count;
  under_way_ += count;
  if (lane.ahead.empty()) ReadAhead(lane);
  Place(lane);
  fire_(std::move(due),
        life_.Bind([this, &lane, fired = std::move(fired)](bool settled) { OnFired(lane, fired, settled); }));
  return count;
}

void HeldTimers::OnFired(Lane& lane, const std::vector<HeldDue>& fired, bool settled) {
  lane.under_way -= fired.size();
  under_way_ -= fired.size();
  if (!settled) {
    for (const HeldDue due : fired) Put(lane, due);
  }
  Place(lane);
  if (!settled && !std::exchange(refused_, true)) {
    life_.After(kRetryDelay, [this] {
      refused_ = false;
      Run();
    });
  }
  // The others have their turn when half of the room is free: then many share one sync of the log.
  if (under_way_ <= bounds_.under_way / 2) PostRun();
}

void HeldTimers::ReadAhead(Lane& lane) {
  if (lane.all_known || std::exchange(lane.reading, true)) return;
  const size_t asked = AheadOfEach(lanes_in_round_ + reads_++);
  ReadLane(context_, line_, lane.id, lane.known_to, asked,
           life_.Bind([this, &lane, after = lane.known_to, asked](const std::vector<HeldDue>& next) {
             OnRead(lane, after, asked, next);
           }));
}

void HeldTimers::OnRead(Lane& lane, HeldDue after, size_t asked, const std::vector<HeldDue>& next) {
  --reads_;
  lane.reading = false;
  const std::vector<HeldDue> unread = std::exchange(lane.unread, {});
  if (after == lane.known_to) {  // Otherwise it was set back meanwhile, and a later read finds all of these.
    lane.all_known = next.size() < asked;
    lane.ahead.insert(next.begin(), next.end());
    if (!next.empty()) lane.known_to = next.back();
    for (const HeldDue due : unread) Put(lane, due);
    CheckCount(lane);
  }
  Place(lane);
  PostRun();
}

// A scan that merely ends is no proof that no timer is left. Half messages may stay in their line after their turn, so
// they cannot be counted here.
void HeldTimers::CheckCount(const Lane& lane) {
  if (line_ != HeldLine::kTimers || !lane.all_known) return;
  const auto known = static_cast<int64_t>(lane.ahead.size() + lane.under_way);
  const int64_t counted = context_.state.held().CountsOf(lane.id).timers;
  if (known >= counted) return;
  context_.state.ReportDamage(absl::DataLossError(
      absl::StrCat("lane ", lane.id, " of its timers has ", known, " of ", counted, " delayed messages")));
}

// What is due already waits for a read, a turn or the log, whose end runs the line again.
void HeldTimers::Arm(int64_t now_ms) {
  const auto first = fronts_.lower_bound({LastOfMillisecond(now_ms), 0});
  if (first == fronts_.end()) return;
  const int64_t due_ms = first->first.due_ms;
  if (timer_ != 0 && armed_ms_ <= due_ms) return;
  if (timer_ != 0) context_.env.shard.Cancel(std::exchange(timer_, 0));
  armed_ms_ = due_ms;
  const absl::Duration wait = absl::FromUnixMillis(due_ms) - context_.env.clock.Now();
  timer_ = life_.After(std::clamp(wait, kShortest, kLook), [this] {
    timer_ = 0;
    armed_ms_ = INT64_MAX;
    Run();
  });
}

Timers::Timers(ShardContext& context, HeldEnds& ends)
    : context_(context),
      ends_(ends),
      line_(context, ends, HeldLine::kTimers, kBounds,
            [this](std::vector<HeldTimers::Due> due, HeldTimers::Fired done) { Fire(std::move(due), std::move(done)); }) {}

void Timers::Fire(std::vector<HeldTimers::Due> due, HeldTimers::Fired done) {
  const HeldMessages& held = context_.state.held();
  std::vector<int64_t> ids;
  ids.reserve(due.size());
  for (const HeldTimers::Due& one : due) ids.push_back(one.turn.id());
  held.PrefetchWithChoices(ids);
  std::vector<HeldEnds::Waiting> waiting;
  waiting.reserve(due.size());
  for (HeldTimers::Due& one : due) {
    const std::optional<HeldState> state = held.Find(one.turn.id());
    if (state && state->stage == HeldStage::kWaiting && state->due_ms == one.due_ms)  // Otherwise it was recalled.
      waiting.push_back({std::move(one.turn), *state});
  }
  ends_.ReleaseAll(std::move(waiting), [&context = context_, done = std::move(done)](const absl::Status& status) mutable {
    if (!status.ok()) {
      FULMAR_LOG_EVERY(absl::Seconds(10), kWarn, "timer_late", {{"shard", context.options.name}, {"why", status}});
    }
    std::move(done)(status.ok());
  });
}

}  // namespace fulmar::broker
