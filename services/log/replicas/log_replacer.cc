#include "services/log/replicas/log_replacer.h"

#include <utility>

#include "services/common/base/shortage.h"
#include "services/log/format/coding.h"
#include "services/log/storage/recovery.h"

namespace fulmar::log {
namespace {

// Position, time, and the change of members; 8 bytes each. The roster follows.
constexpr size_t kOfferBytes = 24;

}  // namespace

std::vector<SegmentHeader> BeginOffer::Segments(const LogOptions& options) const {
  if (far.empty()) return {FirstSegmentOf(options, start)};
  std::vector<SegmentHeader> segments = far;
  segments.back().file_bytes = MinSpareBytes(options);
  return segments;
}

std::string BeginOffer::Encode() const {
  std::string bytes(kOfferBytes, '\0');
  Put<int64_t>(bytes.data(), start.position.value);
  Put<int64_t>(bytes.data() + 8, start.time_ms);
  Put<int64_t>(bytes.data() + 16, members_index.value);
  return bytes + EncodeRoster(roster);
}

std::optional<BeginOffer> BeginOffer::Parse(const RaftSnapshot& snapshot) {
  if (snapshot.data.size() < kOfferBytes) return std::nullopt;
  std::optional<Roster> roster = ParseRoster(std::string_view(snapshot.data).substr(kOfferBytes));
  if (!roster.has_value()) return std::nullopt;
  const char* const data = snapshot.data.data();
  return BeginOffer{.start = {.index = snapshot.index,
                              .term = snapshot.term,
                              .position = {Get<int64_t>(data)},
                              .time_ms = Get<int64_t>(data + 8)},
                    .members_index = {Get<int64_t>(data + 16)},
                    .roster = *std::move(roster)};
}

LogReplacer::LogReplacer(const LogOptions& options, const LogEnv& env, StateMachine& machine,
                         std::shared_ptr<SegmentWriter> writer, std::shared_ptr<ColdReader> cold,
                         absl::AnyInvocable<void()> on_no_space)
    : OwnedTasks(env.shard),
      options_(options),
      env_(env),
      machine_(machine),
      writer_(std::move(writer)),
      cold_(std::move(cold)),
      on_no_space_(std::move(on_no_space)) {}

void LogReplacer::Replace(RaftState state, const BeginOffer& offer, absl::AnyInvocable<void(absl::Status)> done) {
  state_ = std::move(state);
  state_.replaced_by = offer.start;
  state_.committed = offer.start.index;
  state_.committed_end = offer.start.position;
  segments_ = offer.Segments(options_);
  done_ = std::move(done);
  // First the state machine: what a crash leaves then is an old log that is applied again, or the new one.
  machine_.Forget(Guarded([this] { Write(); }));
}

void LogReplacer::Write() {
  RunOn(
      env_.writer,
      [writer = writer_, cold = cold_, state = state_, segments = segments_] {
        cold->ForgetAll();
        return writer->Replace(state, segments);
      },
      [this](absl::Status status) { OnWritten(std::move(status)); });
}

void LogReplacer::OnWritten(absl::Status status) {
  if (IsFullOrShort(status) && !stopped_) {
    if (!IsShortage(status)) on_no_space_();
    env_.shard.After(options_.space_retry_interval, Guarded([this] { Write(); }));
    return;
  }
  std::exchange(done_, nullptr)(std::move(status));
}

}  // namespace fulmar::log
