#include "services/classic/consume/broadcast_bans.h"

#include <cstddef>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/base/errors.h"
#include "services/common/monitoring/log.h"
#include "services/index/notes/pop_marks.h"

namespace fulmar::classic {
namespace {

constexpr absl::Duration kBanIsKnownFor = absl::Seconds(5);
constexpr size_t kMaxKnownBans = 10'000;  // beyond that, all groups are asked for again

absl::Status MayBroadcast(const std::string& group, bool is_banned) {
  if (!is_banned) return absl::OkStatus();
  const absl::Status refusal = errors::Forbidden(absl::StrCat(
      "group '", group, "' has consumeBroadcastEnable=false: allow broadcast with `mqadmin updateSubGroup -d true`"));
  // Clients repeat the pull, and tell their application nothing.
  FULMAR_LOG_EVERY(absl::Seconds(10), kWarn, "broadcast_refused", {{"error", refusal}});
  return refusal;
}

}  // namespace

void BroadcastBans::Check(const std::string& group, index::DoneStatus done) {
  const auto found = known_.find(group);
  if (found == known_.end()) return Ask(group, std::move(done));
  const Known known = found->second;
  if (core_.clock.Steady() >= known.ask_again_at) {
    found->second.ask_again_at = absl::InfiniteDuration();
    Ask(group, [](const absl::Status&) {});
  }
  std::move(done)(MayBroadcast(group, known.is_banned));
}

void BroadcastBans::Ask(const std::string& group, index::DoneStatus done) {
  using Mark = absl::StatusOr<index::TopicDefinition>;
  auto note = [this, alive = std::weak_ptr<bool>(alive_), group, done = std::move(done)](const Mark& mark) mutable {
    if (alive.expired()) return;
    if (known_.size() >= kMaxKnownBans) known_.clear();
    Known& known = known_[group];
    if (mark.ok() || absl::IsNotFound(mark.status())) known.is_banned = mark.ok();
    known.ask_again_at = core_.clock.Steady() + kBanIsKnownFor;
    std::move(done)(MayBroadcast(group, known.is_banned));
  };
  definitions_.GetTopic(index::BroadcastBanOf(group), OnLoop<Mark>(core_.loop, std::move(note)));
}

}  // namespace fulmar::classic
