#include "services/broker/parts/rules.h"

#include <string>
#include <utility>
#include <vector>

#include "services/broker/state/records.h"
#include "services/common/base/status.h"

namespace fulmar::broker {
namespace {

// The rules get this before `delivery` is constructed, and call it only afterwards.
auto Waking(Delivery& delivery) {
  return [&delivery](Subscription& subscription) { delivery.Wake(subscription); };
}

}  // namespace

ShardRules::ShardRules(ShardContext& context, const ShardPhase& phase, Reactions reactions)
    : context_(context),
      phase_(phase),
      refused_(std::move(reactions.refused)),
      queue_changes(progress, retry, delivery),
      clients({.silence = context.options.client_silence,
               .slow_silence = context.options.slow_client_silence,
               .max_bytes = context.options.max_client_bytes}),
      producers(clients),
      consumers(context_, clients, [this](SubscribedQueue& queue) { retry.Watch(queue); }),
      definitions(context_),
      progress(
          context_, consumers, [this](const absl::Status& why) { refused_(why); },
          [this](const SubscribedQueue& queue) {
            if (duties_ != nullptr) duties_->progress_copies.OnFirstWrite(queue);
          }),
      history(context_, std::move(reactions.calls)),
      retry(context_, consumers, clients, queue_changes,
            {.ready = Waking(delivery),
             .exhausted = [this](SubscribedQueue& queue,
                                 int64_t offset) { dead_letters.Move(queue, offset, [](const absl::Status&) {}); }}),
      dead_letters(context_, consumers, definitions, queue_changes),
      members(context_, consumers, clients),
      moves(context_, consumers, definitions, queue_changes, members, Waking(delivery)),
      hold_backs(context_, consumers, moves),
      filters(context_, consumers, clients, members, queue_changes, Waking(delivery),
              [this](Subscription& subscription) { subscriptions.Report(subscription); },
              {.is_serving = [this] { return phase_ == Phase::kServing; },
               .is_in_order =
                   [this](const SubscribedQueue& queue) {
                     // A listener that has only just started holds no lock yet.
                     const Subscription& of = queue.subscription;
                     if (of.instance != nullptr) return members.Find(of.group_name(), of.client_id()) != nullptr;
                     return member_queues.MayNeedOrder(queue) ||
                            (of.topic->definition.has_ordered_listeners && members.Has(of.group_name()));
                   },
               .reset = [this](SubscribedQueue& queue, int64_t offset) { pulls.MoveTo(queue, offset); },
               .went_back = [this](SubscribedQueue& queue) { pulls.WentBack(queue); }}),
      subscriptions(context_, definitions, consumers, filters, queue_changes,
                    {.go_back = [this](SubscribedQueue& queue, int64_t offset) { pulls.MoveTo(queue, offset); },
                     .ready = Waking(delivery)}),
      channels(context_, {consumers, definitions, clients, queue_changes}, Waking(delivery)),
      delivery(context_, consumers, definitions, clients, queue_changes, hold_backs, filters, channels),
      acknowledgements(context_, consumers, progress, queue_changes, dead_letters, clients),
      member_queues(context_, consumers, queue_changes, delivery, clients, members, locks),
      pulls(context_, consumers, definitions, progress, queue_changes, delivery, clients, moves, hold_backs,
            member_queues, filters),
      failed_messages(context_, definitions, consumers, sender),
      remedies(context_,
               {consumers, clients, queue_changes, progress, member_queues, pulls, dead_letters, failed_messages}),
      dead_letter_retries(context_, consumers, definitions, progress, queue_changes, sender, held_ends),
      dedup(context_),
      removals(context_, consumers),
      capacity(context_, consumers, removals),
      sender(context_, definitions, clients, producers, dedup, capacity),
      held_ends(context_),
      recalls(context_, held_ends, definitions),
      transactions(context_, held_ends, definitions, producers),
      transaction_lists(context_),
      lookups(context_) {
  definitions.OnGivenBack([this] {
    if (phase_ != Phase::kServing) return;
    progress.WriteAll();
    subscriptions.Compare();
  });
  consumers.OnChanged([this](SubscribedQueue& queue, ProgressWrite write) {
    write == ProgressWrite::kSoon ? queue_changes.Changed(queue) : queue_changes.ChangedInBackground(queue);
  });
  consumers.OnEnded([this](Consumers::Ended ended) {
    delivery.Forget(ended.subscriptions);
    StoreEnd(ended);
    for (const auto& [group, flights] : ended.freed) delivery.WakeGroup(group);
  });
  consumers.CopyProgressBy([this](SubscribedQueue& queue) { return progress.WholeCopyOf(queue); });
  definitions.names().OnNews([this](NameChanges::News news) {
    if (duties_ == nullptr) return;  // their start says everything
    news == NameChanges::News::kSetAside ? duties_->claim_keeper.RemindAgain() : duties_->claim_keeper.RenewNow();
  });
  consumers.OnStartChosen([this](Subscription& subscription) { subscriptions.Report(subscription); });
  consumers.OnUsed([this](Subscription& subscription) { subscriptions.OnUsed(subscription); });
  consumers.OnAdded([this](Subscription& subscription) {
    subscriptions.OnAdded(subscription);
    if (duties_ != nullptr) duties_->retention.OnSubscribed(subscription);
  });
}

void ShardRules::MakeDuties(const TopicReaders::Claimed& claimed) {
  FULMAR_CHECK(duties_ == nullptr, "a shard begins to serve while its former duties go on");
  clients.ExpectAll(context_.NowMs());  // from now on, they have their time to come
  // A refusal ends the duties, so it is handled in a task of its own.
  ClaimKeeper::Reactions reactions{
      .refused = [this](const absl::Status& why) { context_.Post([this, why] { refused_(why); }); },
      .reminded = [this] { progress.WriteAgain(); },
      .new_leader =
          [this] {
            definitions.Watch();
            progress.WriteAll();
            subscriptions.Compare();
          },
      .lost = [this] { progress.WriteAll(); }};  // into the own log, since the service does not take it
  const LeaderDuties::Borrowed rules{definitions,     consumers, members,   progress,     removals,
                                     retention_pause, held_ends, producers, ask_producer, queue_changes};
  duties_ = std::make_unique<LeaderDuties>(context_, rules, std::move(reactions));
  duties_->readers.Start(claimed);
}

void ShardRules::Start() {
  FULMAR_CHECK(phase_ == Phase::kServing && duties_ != nullptr, "the rules start in a shard that does not serve");
  definitions.Start();
  members.Start();  // again, for the groups that have waited until now
  member_queues.RestoreAll();
  // Members that read by offset are ahead of what they saved, so they may be in the lost part of any queue.
  if (history.TakeShortened()) {
    consumers.ForEach([this](Subscription& subscription) {
      for (auto& queue : consumers.AllQueuesOf(subscription)) member_queues.Moved(*queue);
    });
  }
  subscriptions.Start();
  moves.Start();
  capacity.Start();
  duties_->Start();
}

void ShardRules::Stop(const absl::Status& why, const absl::Status& to_polls) {
  duties_.reset();
  producers.answers().Clear();
  history.Stop();
  subscriptions.Stop();
  channels.Stop(why);
  sender.Stop(why);
  capacity.Stop(why);
  moves.Stop();
  held_ends.Clear(why);
  dead_letters.Clear(why);
  dead_letter_retries.Stop();
  delivery.EndAll(to_polls);
  pulls.EndAll(to_polls);
  lookups.EndAll(why);
  transaction_lists.EndAll(why);
  definitions.Stop(why);
  retry.Clear();  // after what gives messages back
}

// If the log refuses the copies, the offset service still has all but the last acknowledgements.
void ShardRules::StoreEnd(Consumers::Ended& ended) {
  constexpr size_t kRecordBytes = 256 << 10;
  if (!phase_.ServesGroups()) return;
  progress.Forget(std::move(ended.forget));
  for (auto copy = ended.kept.begin(); copy != ended.kept.end();) {
    std::vector<std::string> entries;
    for (size_t bytes = 0; copy != ended.kept.end() && bytes < kRecordBytes; ++copy)
      bytes += entries.emplace_back(index::Encode(*copy)).size();
    context_.log->Append(log::RecordType::kProgressBatch, EncodeProgressBatch(entries), log::Durability::kSync,
                         log::AppendClass::kInternal, [](const auto&) {});
  }
}

}  // namespace fulmar::broker
