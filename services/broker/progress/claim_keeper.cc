#include "services/broker/progress/claim_keeper.h"

#include <memory>
#include <utility>
#include <vector>

#include "services/broker/base/slices.h"
#include "services/broker/state/records.h"
#include "services/index/notes/log_notes.h"

namespace fulmar::broker {
namespace {

constexpr absl::Duration kPeriod = absl::Seconds(2);
constexpr int64_t kUnansweredUntilLost = 2;  // an election takes less
constexpr int64_t kOverdueMs = 3000;         // a period, and a second for the answer
constexpr int64_t kCatchingUpMs = 10'000;    // other shards find the service again and report, and the watch resumes

}  // namespace

void ClaimKeeper::Start() {
  answered_ms_ = context_.NowMs();
  seen_.shards = LoggedShards();
  Remind();
  Renew();
}

bool ClaimKeeper::MayLackNews() const {
  const int64_t now_ms = context_.NowMs();
  return now_ms > answered_ms_ + kOverdueMs || now_ms < catches_up_until_ms_;
}

void ClaimKeeper::Remind() {
  const auto known = std::make_shared<index::Definitions>();
  known->topics.reserve(context_.state.topics().size());  // so that no slice has to move them all
  known->groups.reserve(context_.state.groups().size());
  const auto add_topic = [known](const std::string&, const std::unique_ptr<Topic>& topic) {
    if (!topic->deleting && (!topic->left || topic->definition.deleted)) known->topics.push_back(topic->definition);
  };
  const auto add_group = [known](const std::string&, const std::unique_ptr<Group>& group) {
    if (!group->deleting) known->groups.push_back(group->definition);
  };
  for (const auto& [name, group] : context_.state.deleted_groups()) add_group(name, group);
  Slices::Walk(context_, life_.watch(), common::Work::kGroups, context_.state.topics(), add_topic,
               [this, known, add_group, reminder = reminders_] {
                 Slices::Walk(context_, life_.watch(), common::Work::kGroups, context_.state.groups(), add_group,
                              [this, known, reminder] { RemindOf(std::move(*known), reminder); });
               });
}

void ClaimKeeper::RemindOf(index::Definitions known, uint64_t reminder) {
  const auto answered = [this, reminder](const absl::Status& status) {
    if (status.ok()) return OnReminded(reminder);
    if (absl::IsInvalidArgument(status)) return;  // The reminder would never pass.
    life_.After(kPeriod, [this] { Remind(); });
  };
  context_.env.definitions.Remind(std::move(known), life_.OnShard<absl::Status>(answered));
}

void ClaimKeeper::OnReminded(uint64_t reminder) {
  reactions_.reminded();
  if (reminder != reminders_) return;
  is_reminded_ = true;
  RenewNow();
}

void ClaimKeeper::RemindAgain() {
  ++reminders_;
  is_reminded_ = false;
  Remind();
}

std::vector<uint64_t> ClaimKeeper::UnconfirmedDeletions() const {
  std::vector<uint64_t> versions;
  const auto add = [&versions](const auto& hidden) {
    if (!hidden.deleted->is_confirmed) versions.push_back(hidden.version);
  };
  for (const auto& [id, topic] : context_.state.deleted_topics()) add(topic->definition);
  for (const auto& [name, group] : context_.state.deleted_groups()) add(group->definition);
  return versions;
}

void ClaimKeeper::RenewNow() {
  has_news_ = true;
  if (next_renewal_ == 0 || seen_.leadership == 0) return;
  context_.env.shard.Cancel(next_renewal_);
  Renew();
}

void ClaimKeeper::OnTopics(const std::vector<std::string>& names) {
  for (const std::string& name : names) {
    const Topic* const topic = context_.state.FindTopic(name);
    if (topic == nullptr) continue;
    const index::ClosedShard* const own = index::FindClosed(topic->definition, context_.options.name);
    if (own != nullptr && own->ends.empty()) return RenewNow();
  }
}

void ClaimKeeper::Renew() {
  next_renewal_ = 0;
  seen_.is_reminded = is_reminded_ && seen_.leadership != 0;
  seen_.deletions = UnconfirmedDeletions();
  has_news_ = is_reminded_ && !seen_.is_reminded;
  const auto answered = [this](const absl::StatusOr<index::StoreMark>& mark) { OnRenewed(mark); };
  context_.env.progress.Renew(context_.Self(), context_.term, seen_,
                              life_.OnShard<absl::StatusOr<index::StoreMark>>(answered));
}

void ClaimKeeper::OnRenewed(const absl::StatusOr<index::StoreMark>& mark) {
  const bool has_news = has_news_ && mark.ok() && mark->leadership != 0;
  next_renewal_ = life_.After(has_news ? absl::ZeroDuration() : kPeriod, [this] { Renew(); });
  if (absl::IsAborted(mark.status()) || absl::IsFailedPrecondition(mark.status()))
    return reactions_.refused(mark.status());
  unanswered_ = mark.ok() ? 0 : unanswered_ + 1;
  if (unanswered_ == kUnansweredUntilLost) reactions_.lost();
  if (!mark.ok()) return;
  // Another log may have higher sequences than those that were claimed, and would pass over what this leader writes.
  if (seen_.term != Term() && KinshipOf({mark->history, mark->term}, {seen_.history, seen_.term}) != Kinship::kSame)
    return reactions_.refused(absl::AbortedError("the offset service has another log now, and the shard claims again"));
  const int64_t now_ms = context_.NowMs();
  if (now_ms > std::exchange(answered_ms_, now_ms) + kOverdueMs) catches_up_until_ms_ = now_ms + kCatchingUpMs;
  const bool new_leader = seen_.leadership != 0 && seen_.leadership != mark->leadership;
  seen_ = *mark;
  LogShards();
  LogDrains();
  LogSighting();
  context_.log->JoinCluster(seen_.history.cluster);
  if (!new_leader) return;
  RemindAgain();
  reactions_.new_leader();
}

std::vector<std::string> ClaimKeeper::LoggedShards() const {
  const ShardState::ProgressId id{index::kShardsGroup, {0, 0}, "", 0};
  if (!context_.state.logged_progress().contains(id)) return {};
  const absl::StatusOr<index::QueueProgress> note = context_.state.ReadLoggedProgress(id);
  context_.state.ReportDamage(note.status());
  return note.ok() ? index::ShardsInNote(*note) : std::vector<std::string>();
}

// If the log refuses the note, the next answer brings the list again.
void ClaimKeeper::LogShards() {
  std::vector<std::string> others = seen_.shards;
  std::erase(others, context_.options.name);
  if (others == LoggedShards()) return;
  context_.log->Append(log::RecordType::kProgressBatch, EncodeProgressBatch({index::Encode(index::ShardsNote(others))}),
                       log::Durability::kSync, log::AppendClass::kUser, [](const auto&) {});
}

// The same holds for these.
void ClaimKeeper::LogDrains() {
  index::Drains drains = context_.state.drains();
  index::TakeNewer(seen_.drains, drains);
  if (drains == context_.state.drains()) return;
  context_.log->Append(log::RecordType::kDrains, index::Encode(drains), log::Durability::kSync, log::AppendClass::kUser,
                       [](const auto&) {});
}

void ClaimKeeper::LogSighting() {
  index::Sighting sighting = context_.state.sighting();
  sighting.leadership = seen_.leadership;
  sighting.position = {seen_.position};
  sighting.noted_in = context_.term;
  sighting.See({seen_.history, seen_.term});
  if (seen_.leadership == 0 || sighting == context_.state.sighting()) return;
  context_.log->Append(log::RecordType::kSighting, index::Encode(sighting), log::Durability::kSync,
                       log::AppendClass::kUser, [](const auto&) {});
}

}  // namespace fulmar::broker
