#include "services/broker/groups/claim_keeper.h"

#include <memory>
#include <utility>
#include <vector>

#include "services/broker/base/slices.h"
#include "services/common/monitoring/log.h"

namespace fulmar::broker {
namespace {

constexpr absl::Duration kPeriod = absl::Seconds(2);
constexpr int64_t kUnansweredUntilLost = 2;  // an election takes less
constexpr int64_t kOverdueMs = 3000;         // a period, and a second for the answer
constexpr int64_t kCatchingUpMs = 10'000;    // other shards find the service again and report, and the watch resumes

}  // namespace

void ClaimKeeper::Start() {
  answered_ms_ = context_.NowMs();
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
    if (!topic->deleting && !topic->left) known->topics.push_back(topic->definition);
  };
  const auto add_group = [known](const std::string&, const std::unique_ptr<Group>& group) {
    if (!group->deleting) known->groups.push_back(group->definition);
  };
  Slices::Walk(context_, life_.watch(), common::Work::kGroups, context_.state.topics(), add_topic,
               [this, known, add_group] {
                 Slices::Walk(context_, life_.watch(), common::Work::kGroups, context_.state.groups(), add_group,
                              [this, known] { RemindOf(std::move(*known)); });
               });
}

void ClaimKeeper::RemindOf(index::Definitions known) {
  context_.env.definitions.Remind(
      std::move(known),
      life_.OnShard<absl::StatusOr<std::vector<index::Conflict>>>(
          [this](const absl::StatusOr<std::vector<index::Conflict>>& conflicts) {
            if (absl::IsUnavailable(conflicts.status()) || absl::IsDeadlineExceeded(conflicts.status())) {
              life_.After(kPeriod, [this] { Remind(); });
            }
            if (!conflicts.ok()) return;
            for (const index::Conflict& conflict : *conflicts) {
              const Topic* const topic = context_.state.FindTopic(conflict.topic);
              if (topic != nullptr && !topic->deleting)
                context_.AddConflict(conflict.topic, absl::FailedPreconditionError(conflict.why));
            }
            reactions_.reminded();
          }));
}

void ClaimKeeper::Renew() {
  context_.env.progress.Renew(context_.Self(), context_.term, seen_,
                              life_.OnShard<absl::StatusOr<index::StoreMark>>(
                                  [this](const absl::StatusOr<index::StoreMark>& mark) { OnRenewed(mark); }));
}

void ClaimKeeper::OnRenewed(const absl::StatusOr<index::StoreMark>& mark) {
  life_.After(kPeriod, [this] { Renew(); });
  if (absl::IsAborted(mark.status()) || absl::IsFailedPrecondition(mark.status()))
    return reactions_.refused(mark.status());
  unanswered_ = mark.ok() ? 0 : unanswered_ + 1;
  if (unanswered_ == kUnansweredUntilLost) reactions_.lost();
  if (!mark.ok()) return;
  const int64_t now_ms = context_.NowMs();
  if (now_ms > std::exchange(answered_ms_, now_ms) + kOverdueMs) catches_up_until_ms_ = now_ms + kCatchingUpMs;
  const bool new_leader = seen_.leadership != 0 && seen_.leadership != mark->leadership;
  seen_ = *mark;
  if (!new_leader) return;
  Remind();
  reactions_.new_leader();
}

}  // namespace fulmar::broker
