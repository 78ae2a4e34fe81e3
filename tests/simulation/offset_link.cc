#include "tests/simulation/offset_link.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/common/base/status.h"
#include "services/index/rows/queue_index.h"
#include "tests/simulation/call.h"

namespace fulmar::simulation {
namespace {

constexpr absl::Duration kLinkPatience = absl::Seconds(1);
constexpr absl::Duration kLongClaim = absl::Milliseconds(700);  // as with many groups, which are then served one by one
constexpr absl::Duration kPollPause = absl::Milliseconds(500), kLongestPollPause = absl::Seconds(5);

// A call that answers a status only.
index::Done<bool> ToStatus(index::DoneStatus done) {
  return [done = std::move(done)](const absl::StatusOr<bool>& result) mutable { std::move(done)(result.status()); };
}
index::DoneStatus FromStatus(index::Done<bool> done) {
  return [done = std::move(done)](absl::Status status) mutable {
    if (status.ok()) return std::move(done)(true);
    std::move(done)(std::move(status));
  };
}

// The claimant then finds nothing to correct, and the offset service keeps what it has.
void CutAtEndsOf(const Machine* claimant, std::vector<index::QueueProgress>& progress) {
  if (claimant == nullptr) return;
  for (index::QueueProgress& entry : progress) {
    const auto stored = index::QueueIndex(*claimant->kv).ReadCounters({entry.topic_id, entry.queue}).value();
    index::CutAt(stored.has_value() ? stored->counters.next : 0, entry);
  }
}

}  // namespace

struct OffsetLink::Poll {
  absl::AnyInvocable<void(index::DefinitionEvent)> on_event;
  uint64_t known = 0;  // version
};

OffsetLink::OffsetLink(World& world, uint64_t self, common::Executor& executor, std::function<std::vector<uint64_t>()> replicas)
    : world_(world), self_(self), address_(absl::StrCat("machine-", self)), executor_(executor), replicas_(std::move(replicas)) {}

template <class T>
void OffsetLink::Ask(std::function<void(offset::OffsetCore&, index::Done<T>)> run, index::Done<T> done) {
  const size_t target = target_;
  Call<T>(
      world_, executor_, alive_, self_, Target(), kLinkPatience,
      [run = std::move(run)](Machine& machine, index::Done<T> answer) {
        run(static_cast<OffsetMachine&>(machine).core(), std::move(answer));
      },
      [this, target, done = std::move(done)](absl::StatusOr<T> result) mutable {
        // As ReplicasClient does it.
        const bool may_lead_elsewhere = absl::IsUnavailable(result.status()) || absl::IsDataLoss(result.status());
        if (may_lead_elsewhere && target_ == target) ++target_;
        std::move(done)(std::move(result));
      });
}

uint64_t OffsetLink::Target() const {
  const std::vector<uint64_t> replicas = replicas_();
  return replicas[target_ % replicas.size()];
}

void OffsetLink::Complete(index::ShardLog& shard) const {
  shard.address = address_;
  if (const Machine* const self = world_.Find(self_); self != nullptr && self->is_older) shard.newest_format_version = kOldestRunningFormat;
}

void OffsetLink::Claim(index::ShardLog shard, Term term, index::Done<std::vector<index::QueueProgress>> done) {
  Complete(shard);
  using Progress = std::vector<index::QueueProgress>;
  const absl::Duration takes = world_.random.Next() % 2 == 0 ? kLongClaim : absl::ZeroDuration();
  Ask<Progress>(
      [&world = world_, self = self_, shard, term](offset::OffsetCore& core, index::Done<Progress> answer) {
        core.Claim(shard, term, [&world, self, shard, answer = std::move(answer)](absl::StatusOr<Progress> progress) mutable {
          if (progress.ok()) {
            world.history.Claimed(shard.name, *progress);
            if (world.mistakes.claims_give_nothing) progress->clear();
            if (world.mistakes.progress_is_cut_only_in_memory) CutAtEndsOf(world.Find(self), *progress);
          }
          std::move(answer)(std::move(progress));
        });
      },
      [this, takes, done = std::move(done)](absl::StatusOr<Progress> progress) mutable {
        if (!progress.ok() || takes == absl::ZeroDuration()) return std::move(done)(std::move(progress));
        executor_.After(takes, [alive = std::weak_ptr(alive_), progress = std::move(progress), done = std::move(done)]() mutable {
          if (!alive.expired()) std::move(done)(std::move(progress));
        });
      });
}

void OffsetLink::ReadAll(index::ShardLog shard, Term term, index::Done<std::vector<index::QueueProgress>> done) {
  Complete(shard);
  Ask<std::vector<index::QueueProgress>>([shard, term](offset::OffsetCore& core, auto answer) { core.ReadAll(shard, term, std::move(answer)); }, std::move(done));
}

void OffsetLink::ReadGroup(index::ShardLog shard, Term term, std::string group, index::Done<std::vector<index::QueueProgress>> done) {
  Complete(shard);
  Ask<std::vector<index::QueueProgress>>([=](offset::OffsetCore& core, auto answer) { core.ReadGroup(shard, term, group, std::move(answer)); }, std::move(done));
}

void OffsetLink::Write(index::ShardLog shard, Term term, std::vector<index::QueueProgress> entries, index::DoneStatus done) {
  Complete(shard);
  if (world_.mistakes.progress_is_dropped) entries.clear();
  Ask<bool>(
      [&history = world_.history, shard, term, entries](offset::OffsetCore& core, index::Done<bool> answer) {
        core.Write(shard, term, entries, [&history, shard, entries, answer = FromStatus(std::move(answer))](absl::Status status) mutable {
          if (status.ok())
            for (const index::QueueProgress& entry : entries) history.Kept(shard.name, entry);
          std::move(answer)(std::move(status));
        });
      },
      ToStatus(std::move(done)));
}

void OffsetLink::Renew(index::ShardLog shard, Term term, index::StoreMark seen, index::Done<index::StoreMark> done) {
  Complete(shard);
  Ask<index::StoreMark>([=](offset::OffsetCore& core, auto answer) { core.Renew(shard, term, seen, std::move(answer)); }, std::move(done));
}

void OffsetLink::HasCaughtUp(std::string shard, uint32_t topic_id, std::string group, std::string instance, index::Done<bool> done) {
  if (world_.mistakes.new_homes_do_not_wait) return executor_.Post([done = std::move(done)]() mutable { std::move(done)(true); });
  Ask<bool>([=](offset::OffsetCore& core, auto answer) { core.HasCaughtUp(shard, topic_id, group, instance, std::move(answer)); }, std::move(done));
}

void OffsetLink::EnsureTopic(index::TopicDefinition topic, index::Done<index::TopicDefinition> done) {
  Ask<index::TopicDefinition>([topic](offset::OffsetCore& core, auto answer) { core.EnsureTopic(topic, std::move(answer)); }, std::move(done));
}
void OffsetLink::UpdateTopic(index::TopicDefinition topic, index::Done<index::TopicDefinition> done) {
  Ask<index::TopicDefinition>([topic](offset::OffsetCore& core, auto answer) { core.UpdateTopic(topic, std::move(answer)); }, std::move(done));
}
void OffsetLink::ReportHolder(index::HolderReport report, index::Done<index::TopicDefinition> done) {
  Ask<index::TopicDefinition>([report](offset::OffsetCore& core, auto answer) { core.ReportHolder(report, std::move(answer)); }, std::move(done));
}
void OffsetLink::DrainShard(std::string shard, bool drain, index::DoneStatus done) {
  Ask<bool>([shard, drain](offset::OffsetCore& core, auto answer) { core.DrainShard(shard, drain, FromStatus(std::move(answer))); }, ToStatus(std::move(done)));
}
void OffsetLink::DeleteTopic(std::string name, index::DoneStatus done) {
  Ask<bool>([name](offset::OffsetCore& core, auto answer) { core.DeleteTopic(name, FromStatus(std::move(answer))); }, ToStatus(std::move(done)));
}
void OffsetLink::GetTopic(std::string name, index::Done<index::TopicDefinition> done) {
  Ask<index::TopicDefinition>([name](offset::OffsetCore& core, auto answer) { core.GetTopic(name, std::move(answer)); }, std::move(done));
}
void OffsetLink::ListTopics(index::Done<std::vector<index::TopicDefinition>> done) {
  Ask<std::vector<index::TopicDefinition>>([](offset::OffsetCore& core, auto answer) { core.ListTopics(std::move(answer)); }, std::move(done));
}
void OffsetLink::EnsureGroup(index::GroupDefinition group, index::Done<index::GroupDefinition> done) {
  Ask<index::GroupDefinition>([group](offset::OffsetCore& core, auto answer) { core.EnsureGroup(group, std::move(answer)); }, std::move(done));
}
void OffsetLink::UpdateGroup(index::GroupDefinition group, index::Done<index::GroupDefinition> done) {
  Ask<index::GroupDefinition>([group](offset::OffsetCore& core, auto answer) { core.UpdateGroup(group, std::move(answer)); }, std::move(done));
}
void OffsetLink::DeleteGroup(std::string name, index::DoneStatus done) {
  Ask<bool>([name](offset::OffsetCore& core, auto answer) { core.DeleteGroup(name, FromStatus(std::move(answer))); }, ToStatus(std::move(done)));
}
void OffsetLink::GetGroup(std::string name, index::Done<index::GroupDefinition> done) {
  Ask<index::GroupDefinition>([name](offset::OffsetCore& core, auto answer) { core.GetGroup(name, std::move(answer)); }, std::move(done));
}
void OffsetLink::ListGroups(index::Done<std::vector<index::GroupDefinition>> done) {
  Ask<std::vector<index::GroupDefinition>>([](offset::OffsetCore& core, auto answer) { core.ListGroups(std::move(answer)); }, std::move(done));
}

void OffsetLink::Remind(index::Definitions known, index::DoneStatus done) {
  Ask<bool>([known](offset::OffsetCore& core, auto answer) { core.Remind(known, FromStatus(std::move(answer))); }, ToStatus(std::move(done)));
}

void OffsetLink::PutSubscription(index::SubscriptionDefinition wanted, index::Done<index::SubscriptionDefinition> done) {
  Ask<index::SubscriptionDefinition>([wanted](offset::OffsetCore& core, auto answer) { core.PutSubscription(wanted, std::move(answer)); }, std::move(done));
}

void OffsetLink::ListSubscriptions(index::SubscriptionPage page, index::Done<std::vector<index::SubscriptionDefinition>> done) {
  Ask<std::vector<index::SubscriptionDefinition>>([page](offset::OffsetCore& core, auto answer) { core.ListSubscriptions(page, std::move(answer)); }, std::move(done));
}

void OffsetLink::RaiseFormat(uint32_t version, index::DoneStatus done) {
  Ask<bool>([version](offset::OffsetCore& core, auto answer) { core.RaiseFormat(version, FromStatus(std::move(answer))); }, ToStatus(std::move(done)));
}

std::unique_ptr<index::DefinitionStore::Watch> OffsetLink::WatchDefinitions(uint64_t since_version,
                                                                            absl::AnyInvocable<void(index::DefinitionEvent)> on_event) {
  struct PollWatch : Watch {
    std::shared_ptr<Poll> poll;
  };
  auto watch = std::make_unique<PollWatch>();
  watch->poll = std::make_shared<Poll>(Poll{std::move(on_event), since_version});
  RunPoll(watch->poll);
  return watch;
}

void OffsetLink::PollSubscriptions(const std::weak_ptr<Poll>& poll) {
  struct Stored {
    uint32_t format_version = 0;
    std::vector<index::SubscriptionDefinition> subscriptions;  // a storm has fewer than one page
  };
  const auto read = [](offset::OffsetCore& core, index::Done<Stored> answer) {
    core.ListSubscriptions({}, [&core, answer = std::move(answer)](const absl::StatusOr<std::vector<index::SubscriptionDefinition>>& page) mutable {
      if (!page.ok()) return std::move(answer)(page.status());
      std::move(answer)(Stored{std::max(core.format_version(), kOldestRunningFormat), *page});
    });
  };
  Ask<Stored>(read, [poll](const absl::StatusOr<Stored>& stored) {
    const std::shared_ptr<Poll> still = poll.lock();
    if (still == nullptr || !stored.ok()) return;
    still->on_event({.kind = index::DefinitionEvent::kFormat, .format_version = stored->format_version});
    still->on_event({.kind = index::DefinitionEvent::kAllNamed});
    for (const index::SubscriptionDefinition& one : stored->subscriptions) still->on_event({.kind = index::DefinitionEvent::kSubscription, .subscription = one});
  });
}

void OffsetLink::RunPoll(const std::shared_ptr<Poll>& poll) {
  ListTopics([this, weak = std::weak_ptr(poll)](const absl::StatusOr<std::vector<index::TopicDefinition>>& topics) {
    ListGroups([this, weak, topics](const absl::StatusOr<std::vector<index::GroupDefinition>>& groups) {
      const std::shared_ptr<Poll> still = weak.lock();
      if (still == nullptr) return;
      uint64_t newest = still->known;
      if (topics.ok() && groups.ok()) {
        for (const index::TopicDefinition& topic : *topics) {
          if (topic.version > still->known) still->on_event({.kind = index::DefinitionEvent::kTopic, .topic = topic, .group = {}});
          newest = std::max(newest, topic.version);
        }
        for (const index::GroupDefinition& group : *groups) {
          if (group.version > still->known) still->on_event({.kind = index::DefinitionEvent::kGroup, .topic = {}, .group = group});
          newest = std::max(newest, group.version);
        }
        still->known = newest;
        PollSubscriptions(weak);
      }
      executor_.After(std::min(world_.pace * kPollPause, kLongestPollPause), [this, weak] {
        if (const std::shared_ptr<Poll> again = weak.lock()) RunPoll(again);
      });
    });
  });
}

}  // namespace fulmar::simulation
