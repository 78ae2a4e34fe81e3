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

}  // namespace

void HeldTimers::Add(HeldDue due) {
  if (all_known_ && ahead_.size() < kAhead) {
    known_to_ = std::max(known_to_, due);
  } else if (due > known_to_) {
    if (reading_) unread_.push_back(due);
    all_known_ = false;
    return;
  }
  ahead_.insert(due);
  if (ahead_.size() > 2 * kAhead) {  // the far ones are found again in the index
    while (ahead_.size() > kAhead) ahead_.erase(std::prev(ahead_.end()));
    known_to_ = *ahead_.rbegin();
    all_known_ = false;
  }
  if (*ahead_.begin() == due) PostRun();  // behind the other records of its entry
}

void HeldTimers::Again() {
  ahead_.clear();
  known_to_ = {};
  all_known_ = false;
  PostRun();
}

bool HeldTimers::caught_up() const {
  if (ahead_.empty()) return all_known_;
  return ahead_.begin()->due_ms > absl::ToUnixMillis(context_.env.clock.Now());
}

void HeldTimers::PostRun() {
  if (turn_posted_) return;
  turn_posted_ = true;
  life_.Post([this] {
    turn_posted_ = false;
    Run();
  });
}

void HeldTimers::ReadAhead() {
  if (all_known_ || !ahead_.empty() || std::exchange(reading_, true)) return;
  ReadLine(context_, line_, known_to_, kAhead, life_.Bind([this, after = known_to_](const std::vector<HeldDue>& next) {
    OnRead(after, next);
  }));
}

void HeldTimers::OnRead(HeldDue after, const std::vector<HeldDue>& next) {
  reading_ = false;
  const std::vector<HeldDue> unread = std::exchange(unread_, {});
  if (after == known_to_) {  // else it was set back meanwhile, and a later read finds all of these
    all_known_ = next.size() < kAhead;
    ahead_.insert(next.begin(), next.end());
    if (!next.empty()) known_to_ = next.back();
    for (const HeldDue due : unread) Add(due);
  }
  PostRun();
}

void HeldTimers::Run() {
  if (std::exchange(firing_, true)) return;
  common::NameStep(common::Work::kTimers);
  Slices::Run(context_, life_.watch(), common::Work::kTimers, [this] { return FireSome(); });
}

bool HeldTimers::FireSome() {
  for (size_t fired = 0; under_way_ < max_under_way_ && !refused_; ++fired) {
    if (fired == kLookUpsPerSlice) return false;
    ReadAhead();
    if (ahead_.empty() || ahead_.begin()->due_ms > absl::ToUnixMillis(context_.env.clock.Now())) break;
    const HeldDue due = *ahead_.begin();
    ahead_.erase(ahead_.begin());
    ++under_way_;
    fire_(due, life_.Bind([this, due](bool settled) {
      OnFired(due, settled);
    }));
  }
  firing_ = false;
  CheckCount();
  Arm();
  return true;
}

// A scan that merely ends is no proof that no timer is left. Half messages may stay in their line after their turn, so they cannot be counted here.
void HeldTimers::CheckCount() {
  const int64_t known = std::ssize(ahead_) + under_way_, counted = context_.state.held().counts().timers;
  if (line_ != HeldLine::kTimers || !all_known_ || known >= counted) return;
  context_.state.ReportDamage(absl::DataLossError(absl::StrCat("its line of timers has ", known, " of ", counted, " delayed messages")));
}

void HeldTimers::OnFired(HeldDue due, bool settled) {
  --under_way_;
  if (!settled) {
    ahead_.insert(due);
    if (std::exchange(refused_, true)) return;
    life_.After(kRetryDelay, [this] {
      refused_ = false;
      Run();
    });
    return;
  }
  // The others have their turn when half of the room is free: then many go in one batch of the log.
  if (under_way_ <= max_under_way_ / 2) PostRun();
}

void HeldTimers::Arm() {
  if (ahead_.empty() || under_way_ >= max_under_way_ || refused_) return;
  const int64_t due_ms = ahead_.begin()->due_ms;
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
    : context_(context), ends_(ends), line_(context, HeldLine::kTimers, kMaxUnderWay, [this](HeldDue due, HeldTimers::Fired done) { Fire(due, std::move(done)); }) {}

void Timers::Fire(HeldDue due, HeldTimers::Fired done) {
  ends_.With(due.id, life_.Bind([this, due, done = std::move(done)](absl::StatusOr<HeldEnds::Turn> turn) mutable {
    if (!turn.ok()) return std::move(done)(false);
    const std::optional<HeldState> state = context_.state.held().Find(due.id);
    if (!state || state->stage != HeldStage::kWaiting || state->due_ms != due.due_ms) return std::move(done)(true);  // recalled
    ends_.Release(*std::move(turn), *state, [&context = context_, done = std::move(done)](const absl::Status& status) mutable {
      if (!status.ok() && !absl::IsNotFound(status)) {
        FULMAR_LOG_EVERY(absl::Seconds(10), kWarn, "timer_late", {{"shard", context.options.name}, {"why", status}});
      }
      std::move(done)(status.ok() || absl::IsNotFound(status));
    });
  }));
}

}  // namespace fulmar::broker
