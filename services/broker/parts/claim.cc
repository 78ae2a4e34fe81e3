#include "services/broker/parts/claim.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/broker/state/records.h"
#include "services/common/base/errors.h"
#include "services/common/base/format_version.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"

namespace fulmar::broker {
namespace {

constexpr absl::Duration kFirstClaimBackoff = absl::Milliseconds(50);
constexpr absl::Duration kMaxClaimBackoff = absl::Seconds(1);
// A shard with 100,000 groups needs two seconds for its longest step.
constexpr absl::Duration kTimeForStep = absl::Seconds(5);

}  // namespace

void Claim::Start() {
  phase_.Enter(Phase::kClaiming);
  backoff_ = kFirstClaimBackoff;
  claims_again_ = false;
  with_.adoption.Start();
  with_.calls.RunReady();
  if (context_.state.newest_key() == nullptr) {
    MakeHandleKey();
  } else {
    Ask();
  }
}

void Claim::BeginStep(Step step) {
  context_.After(kTimeForStep, [this, step, term = context_.term, number = ++steps_] {
    if (phase_.Claims(term) && number == steps_) OnLateStep(step);
  });
}

// A call to the offset service fails when its own time is over, and an append when the majority is gone. The claim then
// begins again. Only the names come without any call that could fail.
void Claim::OnLateStep(Step step) {
  static constexpr const char* kWaitsFor[] = {
      "its replicas to store its key",
      "the offset service to send the progress of its groups",
      "the offset service to name all topics and groups, because this log was restored or migrated",
      "its replicas and the offset service to store where its groups go on",
      "its own thread to take up the progress of its groups",
  };
  const char* const awaited = kWaitsFor[static_cast<size_t>(step)];
  FULMAR_LOG_EVERY(absl::Seconds(10), kWarn, "claim_waits", {{"shard", context_.options.name}, {"for", awaited}});
  if (phase_ == Phase::kClaiming && (phase_.health().ok() || absl::IsUnavailable(phase_.health())))
    phase_.SetHealth(
        errors::HaNotAvailable(absl::StrCat("the leader of shard '", context_.options.name, "' waits for ", awaited)));
  if (step == Step::kNames) with_.names.RepeatCatchUp();
  BeginStep(step);
}

void Claim::MakeHandleKey() {
  BeginStep(Step::kKey);
  HandleKey key;
  key.id = 1;
  context_.env.random.Fill(key.secret.data(), key.secret.size());
  context_.log->Append(
      log::RecordType::kHandleKey, EncodeHandleKey(key), log::Durability::kSync, log::AppendClass::kInternal,
      [this, term = context_.term](const absl::StatusOr<log::RecordPlace>& place) {
        if (phase_ != Phase::kClaiming || context_.term != term) return;
        if (place.ok()) return Ask();
        FULMAR_LOG(kError, "handle_key_not_logged", {{"shard", context_.options.name}, {"error", place.status()}});
        context_.After(kMaxClaimBackoff, [this, term] {
          if (phase_ == Phase::kClaiming && context_.term == term) MakeHandleKey();
        });
      });
}

void Claim::Ask() {
  FULMAR_CHECK(context_.state.format_version() >= kOldestRunningFormat, "a log claims before its migration");
  BeginStep(Step::kProgress);
  context_.env.progress.Claim(
      context_.Self(), context_.term,
      context_.OnShard<absl::StatusOr<std::vector<index::QueueProgress>>>(
          [this, term = context_.term](absl::StatusOr<std::vector<index::QueueProgress>> progress) {
            if (!phase_.Claims(term) || !progress.ok()) return OnClaimed(term, std::move(progress));
            if (phase_.lacks_names()) return CatchUpAndAsk();
            BeginStep(Step::kCheck);
            with_.history.Check(*std::move(progress),
                                [this, term](auto checked) { OnClaimed(term, std::move(checked)); });
          }));
}

// The first claim has given an empty service the format version. Its progress may belong to other groups than those
// that have their names here.
void Claim::CatchUpAndAsk() {
  BeginStep(Step::kNames);
  with_.names.CatchUp([this] {
    phase_.SetLacksNames(false);
    Ask();
  });
}

void Claim::OnClaimed(Term term, absl::StatusOr<std::vector<index::QueueProgress>> progress) {
  if (!phase_.Claims(term)) return;
  if (absl::IsFailedPrecondition(progress.status())) {
    if (phase_ != Phase::kFenced || phase_.health() != progress.status()) step_down_(Phase::kFenced, progress.status());
    return AskLater(term);
  }
  if (!progress.ok()) {
    phase_.SetHealth(errors::HaNotAvailable(absl::StrCat("progress cannot be claimed: ", progress.status().message())));
    FULMAR_LOG_EVERY(absl::Seconds(10), kWarn, "progress_not_claimed",
                     {{"shard", context_.options.name}, {"error", progress.status()}});
    // Groups must not go on for long without the leader's duties.
    if (phase_.serves_adopted()) with_.adoption.ServeNoMore();
    return AskLater(term);
  }
  BeginStep(Step::kAdoption);
  with_.adoption.AdoptAll(*std::move(progress));
}

// Whoever is refused asks again: the mistake may be corrected, or the other one gone for good.
void Claim::AskLater(Term term) {
  context_.After(backoff_, [this, term] {
    if (phase_.Claims(term)) Ask();
  });
  backoff_ = std::min(backoff_ * 2, kMaxClaimBackoff);
}

void Claim::PauseUntilClaimed(Phase phase, const absl::Status& why) {
  with_.progress.CopyAll([this, phase, why] {
    if (phase_ != Phase::kServing) return;
    ++steps_;  // The last step of the former claim is over.
    with_.departures.NoteReceived();
    with_.adoption.KeepOwnProgress(with_.progress.TakeCopies());
    step_down_(phase, why);
    phase == Phase::kFenced ? AskLater(context_.term) : Ask();
  });
}

void Claim::OnRefused(const absl::Status& why) {
  with_.adoption.ServeNoMore();
  if (phase_ != Phase::kServing) return;
  if (!absl::IsAborted(why)) return PauseUntilClaimed(Phase::kFenced, why);
  if (std::exchange(claims_again_, true)) return;
  FULMAR_LOG(kWarn, "offset_service_has_older_data",
             {{"shard", context_.options.name},
              {"effect", "the shard claims its progress again, and gives back what the service lacks"}});
  with_.progress.LogAll(why, [this, why, term = context_.term](const absl::Status& logged) {
    if (phase_ != Phase::kServing || context_.term != term) return;
    if (!logged.ok()) {
      claims_again_ = false;  // the next refusal tries it again
      return;
    }
    // Not inside the flusher, which begins anew.
    context_.Post([this, why, term] {
      if (phase_ != Phase::kServing || context_.term != term) return;
      PauseUntilClaimed(Phase::kClaiming, why);
    });
  });
}

void Claim::IntroduceIfChanged() {
  const index::Sighting& seen = context_.state.sighting();
  // This runs for each entry, so it compares the key and not the identity, which is a hash of it.
  const HandleKey* const key = context_.state.newest_key();
  const std::tuple now(key == nullptr ? Secret() : key->secret, context_.log->history(), seen.history, seen.noted_in);
  if (std::exchange(introduced_, now) != now)
    context_.env.progress.Introduce(context_.Self(), context_.log->Replicas().term);
}

}  // namespace fulmar::broker
