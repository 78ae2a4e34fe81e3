#include "services/broker/delivery/member_queues.h"

#include <algorithm>
#include <iterator>

#include "absl/container/btree_set.h"
#include "absl/strings/str_cat.h"
#include "services/broker/api/unnamed_client.h"
#include "services/broker/groups/backlog.h"
#include "services/broker/groups/starts/group_start.h"
#include "services/broker/queue/ordered_queue.h"
#include "services/common/base/error_fields.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"

namespace fulmar::broker {
namespace {

std::string PlaceText(const SubscribedQueue& queue) {
  return absl::StrCat("queue ", queue.queue.id.queue, " of topic '", queue.subscription.topic_name(), "'");
}

absl::Status NoOffset(const std::string& group, const QueueName& name) {
  return errors::OffsetNotFound(
      absl::StrCat("group '", group, "' has no offset in queue ", name.queue, " of topic '", name.topic, "'"));
}

// Makes a member ask again. The wait ends by itself, so it does not count as a refusal.
absl::Status NotYet(std::string_view why) {
  absl::Status busy = errors::TooManyRequests(why);
  busy.SetPayload(kReasonFieldOfClassic, absl::Cord("routine"));
  return busy;
}

// Before its first heartbeat a connection has no name, and so no progress of its own.
absl::Status NotAnnounced(const std::string& group) {
  return NotYet(absl::StrCat("the broadcast group '", group, "' knows this client after its next heartbeat"));
}

bool EachGetsAll(const Group& group) { return group.definition.mode == index::ConsumeMode::kBroadcast; }

// The last leader may have ended before it stored what it had skipped last, while the member has gone on to `offset`.
void SkipWhatWasPulledElsewhere(ShardContext& context, SubscribedQueue& queue, int64_t offset) {
  constexpr size_t kMostEntries = 4096;
  const int64_t cursor = queue.progress.cursor();
  if (offset <= cursor || cursor != queue.skipped.last_run().end) return;
  const auto entries = context.state.index().Read(queue.queue.id, cursor, offset, kMostEntries);
  for (const index::QueueEntry& entry : entries.value_or(std::vector<index::QueueEntry>())) {
    common::CountVisits(1);
    if (!queue.subscription.takers.AllRefuse({.tag_hash = entry.tag_hash})) return;
    queue.progress.NotePassedOver(entry.offset, index::Outcome::kFiltered);
    queue.NoteSkipped(entry.offset, {.tag_hash = entry.tag_hash}, /*reader=*/nullptr, context.env.clock.Now());
  }
}

LentQueue LentTo(const Group& group, const QueueName& name, const ClientRef& client) {
  return {group.definition.name, name.topic, name.queue,
          EachGetsAll(group) ? BroadcastInstances::IdOf(client.client_id) : 0};
}

}  // namespace

absl::StatusOr<Queue*> FindQueue(ShardContext& context, const std::string& topic, int32_t queue) {
  Topic* const found = context.state.FindTopic(topic);
  if (found == nullptr || found->deleting)
    return errors::TopicNotFound(absl::StrCat("topic '", topic, "' does not exist"));
  if (queue < 0 || static_cast<size_t>(queue) >= found->queues.size()) {
    return errors::BadRequest(
        absl::StrCat("topic '", topic, "' has queues 0 to ", found->queues.size() - 1, ", not ", queue));
  }
  return found->queues[static_cast<size_t>(queue)];
}

// ---- the group's place

SubscribedQueue* MemberQueues::Find(const Group& group, const Queue& queue, const ClientRef& client) {
  const uint64_t instance = EachGetsAll(group) ? BroadcastInstances::IdOf(client.client_id) : 0;
  Subscription* const subscription = consumers_.Find(group.definition.name, queue.id.topic_id, instance);
  if (subscription == nullptr || subscription->channels() != nullptr) return nullptr;
  return &consumers_.QueueOf(*subscription, queue.id.queue);
}

absl::StatusOr<SubscribedQueue*> MemberQueues::Enter(Group& group, const QueueName& name, const ClientRef& client) {
  FULMAR_ASSIGN_OR_RETURN(SubscribedQueue* const queue, FindOrSubscribe(group, name, client));
  const auto outdated = outdated_.empty() ? outdated_.end() : outdated_.find(LentTo(group, name, client));
  if (outdated == outdated_.end()) {
    if (queue->subscription.start_choice.is_open()) ChooseAsAnnounced(queue->subscription, client);
    return queue;
  }
  const bool offsets_are_true = outdated->second.topic_id == queue->queue.id.topic_id && !HasChosenStart(*queue);
  const ResetFence::Old old = outdated->second.offsets;
  outdated_.erase(outdated);
  Loan& loan = loans_[KeyOf(*queue)];
  if (offsets_are_true) {
    loan.given_to = queue->queue.counters.next;
    return queue;
  }
  // The client is older than all messages of a new topic. In one that has come back, it has its progress. Ids do
  // not tell the two apart: a deleted subscription leaves them as they were, and `undelete --replace` changes them.
  if (EachGetsAll(group) && queue->progress.counts().ended[index::Outcome::kAcknowledged] == 0) {
    queue->ResetTo(context_, queue->queue.counters.min);
    changes_.Changed(*queue);
  }
  Moved(*queue, old);
  return queue;
}

// A member that connects again has no name until its heartbeat, and its old one from then on. Both times, it is known
// by going on exactly where a client that is no longer here has stopped.
bool MemberQueues::WasGiven(const Loan& loan, const std::string& group, const ClientRef& client, int64_t offset) const {
  return offset <= loan.given_to || std::ranges::any_of(loan.given_to_member, [&](const auto& given) {
           const auto& [to, last] = given;
           if (to == client.client_id && offset <= last.next) return true;
           return (IsUnnamed(to) || IsUnnamed(client.client_id)) && (offset == last.asked || offset == last.next) &&
                  members_.Find(group, to) == nullptr;
         });
}

// A library that remembers its offsets asks for the first one. One that the member has not lately been given
// comes from before a deletion or a reset, or from another cluster. To distrust it repeats messages at worst.
bool MemberQueues::IsFromElsewhere(const SubscribedQueue& queue, const ClientRef& client, int64_t offset) const {
  if (!client.remembers_offset || offset <= std::max(queue.progress.cursor(), queue.queue.counters.min)) return false;
  if (queue.subscription.instance != nullptr) return false;
  const auto loan = loans_.find(KeyOf(queue));
  if (loan != loans_.end() && WasGiven(loan->second, queue.subscription.group_name(), client, offset)) return false;
  const auto early = given_without_place_.find({queue.subscription.group->number, queue.queue.id});
  return early == given_without_place_.end() || offset > early->second.to;
}

absl::StatusOr<SubscribedQueue*> MemberQueues::FindOrSubscribe(Group& group, const QueueName& name,
                                                               const ClientRef& client) {
  FULMAR_ASSIGN_OR_RETURN(const Queue* const queue, FindQueue(context_, name.topic, name.queue));
  Topic& topic = *context_.state.FindTopic(name.topic);
  FULMAR_RETURN_IF_ERROR(NeedsAllChannels(group.definition, topic.definition, "reading by offset"));
  if (SubscribedQueue* const known = Find(group, *queue, client); known != nullptr) return known;
  if (EachGetsAll(group) && members_.Find(group.definition.name, client.client_id) == nullptr)
    return NotAnnounced(group.definition.name);
  FULMAR_ASSIGN_OR_RETURN(Subscription* const subscription, delivery_.Enter(group, topic, client));
  // A new client of a broadcast group may want older messages. Only its first offset tells.
  const GroupMember* const member = members_.Find(group.definition.name, client.client_id);
  if (EachGetsAll(group) && member->begins != GroupMember::Begins::kAtNewest) {
    for (const auto& own : subscription->queues()) {
      Loan& loan = loans_[KeyOf(*own)];
      loan.chooses = own->queue.counters.next;
      loan.until_ms = context_.NowMs();
    }
  }
  consumers_.OfferStart(*subscription, AskedBy(group.definition.name, client));
  return &consumers_.QueueOf(*subscription, name.queue);
}

bool MemberQueues::HasChosenStart(const SubscribedQueue& queue) const {
  const index::GroupDefinition& group = queue.subscription.group->definition;
  if (group.mode == index::ConsumeMode::kBroadcast) return false;
  const auto* const stored = context_.state.subscriptions().FindLive(group, queue.queue.id.topic_id);
  return group.earliest_was_chosen || (stored != nullptr && stored->origin == index::SubscriptionOrigin::kOperator);
}

void MemberQueues::SetStartsOf(const GroupMember& member) {
  Group* const group = context_.state.FindGroup(member.group);
  if (member.begins != GroupMember::Begins::kAtNewest || member.is_broadcast || member.group == kToolsGroup) return;
  if (group == nullptr || group->deleting) return;
  for (const GroupMember::Topic& named : member.topics) {
    const Topic* const topic = context_.state.FindTopic(named.name);
    if (topic == nullptr || topic->left || consumers_.Find(member.group, topic->definition.topic_id) != nullptr)
      continue;
    if (ClientMayChooseStart(context_, *group, *topic)) Enter(*group, {named.name, 0}, member.client).IgnoreError();
  }
}

// The heartbeat may have come before the shard served.
void MemberQueues::ChooseAsAnnounced(Subscription& place, const ClientRef& client) {
  const GroupMember* const member = members_.Find(place.group_name(), client.client_id);
  if (member == nullptr) return;
  if (member->begins == GroupMember::Begins::kAtOldest) consumers_.KeepStart(place);
  if (member->begins != GroupMember::Begins::kAtNewest) return;
  const absl::Time announced = members_.SubscribesSince(place.group_name(), place.topic_name());
  const absl::Time start = std::min(announced, place.start_choice.opened());
  consumers_.ChooseStart(place, BoundedStart(*place.group, AskedStart::kMayBeDefault, start));
}

AskedStart MemberQueues::AskedBy(const std::string& group, const ClientRef& client) const {
  const GroupMember* const member = members_.Find(group, client.client_id);
  const bool names_time = member != nullptr && member->begins == GroupMember::Begins::kAtTime;
  return names_time ? AskedStart::kTime : AskedStart::kMayBeDefault;
}

bool MemberQueues::SkipsByDefault(const PullCommand& pull, const Group& group, const Queue& queue) {
  const auto given = given_without_place_.find({group.number, queue.id});
  if (given == given_without_place_.end()) return false;
  const std::optional<int64_t> end = std::exchange(given->second.chooses, std::nullopt);
  if (!end || pull.offset < *end) return false;
  const absl::Time start = BoundedStart(group, AskedBy(pull.group, pull.client), context_.env.clock.Now());
  return StartOf(context_, start, queue) < *end;
}

void MemberQueues::BeginAt(SubscribedQueue& queue, Loan* loan, const ClientRef& client, int64_t offset) {
  Subscription& place = queue.subscription;
  const std::optional<int64_t> end = loan == nullptr ? std::nullopt : std::exchange(loan->chooses, std::nullopt);
  if (!end && !place.start_choice.is_open()) return KeepPlace(queue);
  // A broadcast client may go back as far as its subscription's start, but skips nothing.
  if (end && place.instance != nullptr) {
    const int64_t own = std::max(offset, StartOf(context_, *place.group, queue.queue));
    if (own < queue.progress.cursor()) queue.ResetTo(context_, own);
    if (std::max(offset, queue.queue.counters.min) != queue.progress.cursor()) Moved(queue, ResetFence::Old());
    return changes_.Changed(queue);
  }
  const AskedStart asked = AskedBy(place.group_name(), client);
  if (place.start_choice.is_open()) {
    // A tool that saves an offset says nothing about the other queues.
    const bool is_consumer =
        loan != nullptr || members_.Find(place.group_name(), client.client_id) != nullptr || client.remembers_offset;
    const auto opened = asked == AskedStart::kTime ? std::nullopt : std::optional(place.start_choice.opened());
    const absl::Time start =
        is_consumer ? StartBehindOffset(context_, queue.queue, offset, opened) : absl::InfinitePast();
    consumers_.ChooseStart(place, BoundedStart(*place.group, asked, start));
  }
  if (const int64_t own = std::min(offset, queue.queue.counters.next); end && own > queue.progress.cursor()) {
    // The end of the queue is the client's default, so it must go back. It has no older offset that it could save.
    if (asked == AskedStart::kMayBeDefault && offset >= *end) return Moved(queue, ResetFence::Old());
    // The member has looked up its start in each queue, and may have found a later message than the stored time does.
    queue.progress.MoveTo(own, index::Outcome::kSkipped);
    changes_.Changed(queue);
  }
  KeepPlace(queue);
}

void MemberQueues::KeepPlace(SubscribedQueue& queue) {
  if (!queue.writes.is_worth_keeping()) changes_.Changed(queue);
}

absl::StatusOr<int64_t> MemberQueues::Peek(const std::string& group, const QueueName& name, const ClientRef& client) {
  FULMAR_ASSIGN_OR_RETURN(const Queue* const queue, FindQueue(context_, name.topic, name.queue));
  const Group* const known = context_.state.FindGroup(group);
  FULMAR_RETURN_IF_ERROR(CheckReadsByOffset(context_.state, group, *queue));
  const Group by_default{};
  const Group& its_group = known != nullptr ? *known : by_default;
  if (const SubscribedQueue* const own = Find(its_group, *queue, client); own != nullptr) {
    if (!own->subscription.start_choice.is_open()) return own->progress.cursor();
  } else if (EachGetsAll(its_group)) {
    return NotAnnounced(group);
  } else if (!ClientMayChooseStart(context_, its_group, *context_.state.FindTopic(name.topic))) {
    return StartOf(context_, its_group, *queue);
  }
  if (known != nullptr && group != kToolsGroup) {
    Given& given = given_without_place_[{known->number, queue->id}];
    given.until_ms = In(times::kMemberSilenceMs);
    given.chooses = queue->counters.next;
  }
  return NoOffset(group, name);
}

absl::StatusOr<int64_t> MemberQueues::Take(Group& group, const QueueName& name, const ClientRef& client) {
  FULMAR_ASSIGN_OR_RETURN(SubscribedQueue* const queue, Enter(group, name, client));
  Loan& loan = loans_[KeyOf(*queue)];
  loan.reader.clear();
  loan.given_to = std::max(loan.given_to, queue->progress.cursor());
  FULMAR_RETURN_IF_ERROR(Lend(*queue, loan, client, times::kLoanMs));
  const bool was_choosing = std::exchange(loan.chooses, std::nullopt).has_value();
  if (queue->subscription.start_choice.is_open() || (was_choosing && EachGetsAll(group))) {
    loan.chooses = queue->queue.counters.next;
    loan.given_to = INT64_MAX;
    return NoOffset(group.definition.name, name);
  }
  KeepPlace(*queue);
  consumers_.SetHadConsumer(queue->subscription, true);
  if (loan.fence) loan.fence->Inform(client.client_id, queue->progress.cursor(), ResetFence::Client::kTakesTheOffset);
  return loan.fetched_to = queue->progress.cursor();
}

absl::StatusOr<bool> MemberQueues::Save(Group& group, const QueueName& name, const ClientRef& client, int64_t offset) {
  FULMAR_ASSIGN_OR_RETURN(const Queue* const stored, FindQueue(context_, name.topic, name.queue));
  if (offset > stored->counters.next) {
    return errors::IllegalOffset(
        absl::StrCat("offset ", offset, " is above the end of the queue, ", stored->counters.next));
  }
  FULMAR_ASSIGN_OR_RETURN(SubscribedQueue* const queue, Enter(group, name, client));
  const int64_t cursor = queue->progress.cursor(), place = std::max(offset, stored->counters.min);
  const auto found = loans_.find(KeyOf(*queue));
  if (found != loans_.end()) FULMAR_RETURN_IF_ERROR(CheckFence(*queue, found->second, client, offset));
  if (IsFromElsewhere(*queue, client, offset)) return false;
  // Such a library means no seek: it is late, or another member has gone on meanwhile.
  if (client.remembers_offset && place < cursor && members_.MayHave(group)) return false;
  if (place < cursor && place <= queue->loan.pulled_to() && queue->loan.IsInLeap(place)) return false;
  // A pull consumer repeats the offset after its last message, although the cursor has passed what was skipped since.
  if (queue->skipped.WasPassedSince(place, cursor) && members_.MayHave(group)) return false;
  // Late words of a member whose queue has gone to receivers.
  if (!queue->loan.IsLent(context_) &&
      (queue->progress.flights() > 0 || (place < cursor && !clients_.MembersOf(group.definition.name).empty()))) {
    return false;
  }
  if (found != loans_.end()) {
    Loan& loan = found->second;
    if (loan.waits) return false;
    if (loan.client_id == client.client_id && queue->loan.IsLent(context_)) {
      loan.until_ms = std::max(loan.until_ms, In(times::kLoanMs));
      Publish(*queue, loan);
    }
    // Members repeat their offset, also when the cursor has gone on over what receivers had finished.
    if ((std::exchange(loan.saved, offset) == offset || offset == loan.stopped_at) && place < cursor) return false;
  }
  const bool is_first = !queue->writes.is_worth_keeping();
  Loan* const its_loan = found == loans_.end() ? nullptr : &found->second;
  const bool chooses = its_loan != nullptr && its_loan->chooses;
  BeginAt(*queue, its_loan, client, offset);
  if (chooses) FULMAR_RETURN_IF_ERROR(CheckFence(*queue, *its_loan, client, offset));
  if (place == queue->progress.cursor()) return is_first || place != cursor;
  if (place > queue->progress.cursor()) {
    const int64_t acknowledged = queue->progress.counts().ended[index::Outcome::kAcknowledged];
    queue->progress.Commit(place);  // what receivers were done with above it stays done
    queue->loan.leap_ = {place, queue->progress.cursor()};
    if (queue->progress.counts().ended[index::Outcome::kAcknowledged] > acknowledged)
      queue->subscription.failures.NoteFinished(client.client_id, /*attempt=*/1);
    queue->subscription.activity.NoteSettlement(context_.NowMs());
    if (its_loan != nullptr) PassSkipped(*queue, *its_loan);
  } else {
    SkippedMessages skipped = queue->skipped;  // The member may not read these messages again.
    queue->ResetTo(context_, place);
    queue->skipped = std::move(skipped);
    queue->loan.leap_ = {};
  }
  changes_.Changed(*queue);
  return true;
}

void MemberQueues::PassSkipped(SubscribedQueue& queue, const Loan& loan) {
  const index::OffsetRange run = queue.skipped.last_run();
  const int64_t cursor = queue.progress.cursor();
  if (!loan.is_pulled_by_app || (loan.fence && !loan.fence->is_followed()) || queue.progress.flights() > 0) return;
  if (cursor < run.begin || cursor >= run.end) return;
  queue.skipped.NotePassed(cursor);
  queue.progress.Commit(run.end);
  changes_.Changed(queue);
}

GroupPlace MemberQueues::PlaceOf(const Group& group, const Queue& queue) {
  const std::string& name = group.definition.name;
  const auto is_member = [this](uint64_t client) { return !clients_.IsGuest(client); };
  GroupPlace place{.cursor = std::nullopt,
                   .end = queue.counters.next,
                   .has_members = members_.Has(name) || std::ranges::any_of(clients_.NumbersOf(name), is_member)};
  const SubscribedQueue* const own = Find(group, queue, {});
  place.had_consumer = own != nullptr && own->subscription.activity.had_consumer();
  if (own == nullptr || !own->writes.is_worth_keeping()) return place;
  place.cursor = own->progress.cursor();
  place.done = place.end - own->progress.Lag(place.end);
  place.acknowledged = own->progress.counts().ended[index::Outcome::kAcknowledged];
  return place;
}

absl::StatusOr<GroupPlace> MemberQueues::EndConsumedElsewhere(Group& group, const ConsumedElsewhere& command) {
  FULMAR_ASSIGN_OR_RETURN(const Queue* const stored, FindQueue(context_, command.queue.topic, command.queue.queue));
  FULMAR_RETURN_IF_ERROR(CheckReadsByOffset(context_.state, group.definition.name, *stored));
  if (SubscribedQueue* const own = command.forgets_consumer ? Find(group, *stored, {}) : nullptr)
    consumers_.SetHadConsumer(own->subscription, false);
  const GroupPlace before = PlaceOf(group, *stored);
  if (before.has_members || before.done != command.done || (!command.cursor && command.ranges.empty())) return before;
  if (!command.ranges.empty() && command.ranges.back().second > before.end) {
    return errors::IllegalOffset(
        absl::StrCat("offset ", command.ranges.back().second, " is above the end of the queue, ", before.end));
  }
  if (command.cursor > before.cursor)
    FULMAR_RETURN_IF_ERROR(Save(group, command.queue, command.client, *command.cursor).status());
  FULMAR_ASSIGN_OR_RETURN(SubscribedQueue* const queue, Enter(group, command.queue, command.client));
  GroupQueue& progress = queue->progress;
  for (const auto& [begin, end] : command.ranges) {
    if (progress.Lag(begin) > ConsumedElsewhere::kMostLeftOpen) break;
    if (OrderedQueue* const ordered = progress.ordered()) {
      ordered->MarkHeadsDone({begin, end});
    } else {
      progress.MarkAllDone({begin, end});
    }
    changes_.Changed(*queue);
  }
  GroupPlace after = PlaceOf(group, *stored);
  after.was_moved = true;
  return after;
}

// ---- pulls

SubscribedQueue* MemberQueues::Of(const PullCommand& pull, const Group* group) {
  if (group == nullptr || !pull.has_queue) return nullptr;
  const absl::StatusOr<Queue*> queue = FindQueue(context_, pull.topic, pull.queue);
  return queue.ok() ? Find(*group, **queue, pull.client) : nullptr;
}

absl::StatusOr<std::optional<int64_t>> MemberQueues::Admit(const PullCommand& pull, const Queue& queue) {
  using Elsewhere = std::optional<int64_t>;
  const std::string& client = pull.client.client_id;
  const bool is_beyond = pull.refuse_outside && pull.offset > queue.counters.next;
  Group* const group = context_.state.FindGroup(pull.group);
  if (!pull.only_looks) FULMAR_RETURN_IF_ERROR(CheckReadsByOffset(context_.state, pull.group, queue));
  if (!pull.only_looks && group != nullptr &&
      index::IsFair(group->definition, context_.state.FindTopic(queue.id.topic_id)->definition)) {
    return errors::IllegalConsumerGroup(absl::StrCat(
        "group '", pull.group, "' takes turns between keys, which a consumer that reads by offset cannot do; ",
        "consume with POP or with a client of version 5, or run `fulmarctl group update ", pull.group,
        " --order concurrent`"));
  }
  SubscribedQueue* own = Of(pull, group);
  bool skips_by_default = false;
  if (pull.has_queue && group != nullptr && !group->deleting) {
    skips_by_default = !given_without_place_.empty() && SkipsByDefault(pull, *group, queue);
    const bool is_outdated =
        !outdated_.empty() && outdated_.contains(LentTo(*group, {pull.topic, pull.queue}, pull.client));
    // Until its heartbeat, a client of a broadcast group would pass its fence and the older shards of its topic.
    const bool awaits_heartbeat = EachGetsAll(*group) && members_.IsNewTo(*group);
    if (is_outdated || (own == nullptr && (pull.lacks_place || awaits_heartbeat || skips_by_default))) {
      FULMAR_ASSIGN_OR_RETURN(own, Enter(*group, {pull.topic, pull.queue}, pull.client));
    }
  }
  if (own == nullptr) {
    if (!is_beyond) return Elsewhere();
    // The offset of a member is then one of an earlier topic with this name.
    const bool consumes = pull.has_queue && members_.Find(pull.group, client) != nullptr;
    return Elsewhere(consumes ? queue.counters.min : queue.counters.next);
  }
  Loan& loan = loans_[KeyOf(*own)];
  if (skips_by_default) loan.chooses = pull.offset;
  if (pull.offset != own->loan.pulled_to()) own->loan.leap_ = {};
  if (own->loan.pulled_to() < 0 && !pull.client.remembers_offset && !loan.fence)
    SkipWhatWasPulledElsewhere(context_, *own, pull.offset);
  if (!pull.lacks_place && IsFromElsewhere(*own, pull.client, pull.offset)) Moved(*own);
  loan.given_to = std::max(loan.given_to, own->progress.cursor());
  FULMAR_RETURN_IF_ERROR(Lend(*own, loan, pull.client,
                              absl::ToInt64Milliseconds(pull.wait) + times::kLoanMs));  // the answer sets the time anew
  BeginAt(*own, &loan, pull.client, pull.offset);
  consumers_.SetHadConsumer(own->subscription, true);
  const int64_t cursor = own->progress.cursor();
  // Go also pulls without a place when it has forgotten its saved offsets. Its name may have changed since its last
  // pull.
  const bool is_renamed = !loan.reader.empty() && (IsUnnamed(loan.reader) || IsUnnamed(client));
  const bool goes_on = loan.reader == client || (is_renamed && pull.offset == own->loan.pulled_to());
  const bool has_guessed = pull.lacks_place && !goes_on && std::max(pull.offset, queue.counters.min) != cursor;
  if (is_beyond || has_guessed || (loan.fence && !loan.fence->AdmitPull(client, pull.offset, cursor)))
    return Elsewhere(cursor);
  loan.reader = client;
  return Elsewhere();
}

void MemberQueues::AnsweredWithoutPlace(const PullCommand& pull, const Group& group, const PullOutcome& outcome) {
  const absl::StatusOr<Queue*> queue = FindQueue(context_, pull.topic, pull.queue);
  if (!pull.has_queue || !queue.ok() || outcome.outside) return;
  Given& given = given_without_place_[{group.number, (*queue)->id}];
  given.until_ms = In(times::kMemberSilenceMs);
  if (!pull.client.remembers_offset || pull.offset <= given.to || pull.offset <= StartOf(context_, group, **queue))
    given.to = std::max(given.to, outcome.next_offset);
}

void MemberQueues::Answered(SubscribedQueue& queue, const PullCommand& pull, const PullOutcome& outcome) {
  const ClientRef& client = pull.client;
  Loan& loan = loans_[KeyOf(queue)];
  // The place may have been made while the pull waited.
  if (pull.lacks_place || !IsFromElsewhere(queue, client, pull.offset)) {
    loan.given_to = std::max(loan.given_to, queue.progress.cursor());
    absl::erase_if(loan.given_to_member, [&loan](const auto& given) { return given.second.next <= loan.given_to; });
    if (client.remembers_offset) {
      LastAnswer& last = loan.given_to_member[client.client_id];
      if (outcome.next_offset >= last.next) last = {.asked = pull.offset, .next = outcome.next_offset};
    } else {
      loan.given_to = std::max(loan.given_to, outcome.next_offset);
    }
  }
  if (loan.fence && outcome.outside) {
    using enum ResetFence::Client;
    loan.fence->Inform(client.client_id, outcome.next_offset,
                       client.remembers_offset ? kTakesTheOffset : kMayKeepItsOwn);
  } else if (loan.fence) {
    loan.fence->Served(client.client_id, outcome.next_offset, !outcome.messages.empty());
  }
  if (loan.client_id != client.client_id || loan.waits) return;
  queue.loan.NoteAnswer(outcome.next_offset);
  loan.is_pulled_by_app = !client.remembers_offset && pull.filter_is == PullCommand::FilterIs::kOfMember;
  PassSkipped(queue, loan);
  if (!outcome.messages.empty()) loan.fetched_to = outcome.messages.back().offset + 1;
  if (outcome.messages.empty() && outcome.next_offset == loan.stopped_at && !queue.loan.IsLent(context_)) return;
  // After an empty answer, a member that still has the queue asks again at once.
  loan.until_ms = In(outcome.messages.empty() && !outcome.outside ? times::kReturnsMs : times::kLoanMs);
  Publish(queue, loan);
}

void MemberQueues::Stopped(SubscribedQueue& queue, const ClientRef& client, int64_t offset) {
  Loan& loan = loans_[KeyOf(queue)];
  const bool has_finished = queue.progress.cursor() >= std::min(loan.fetched_to, offset);
  if (loan.client_id != client.client_id || !has_finished || !queue.subscription.activity.HasEverReceived()) return;
  loan.stopped_at = offset;
  loan.until_ms = context_.NowMs();
  Publish(queue, loan);
  delivery_.Wake(queue.subscription);
}

// ---- who has the queue

// A message that is invisible for a client that has gone could keep members from the queue for hours.
bool MemberQueues::ReceiversWork(const SubscribedQueue& queue) const {
  const GroupQueue& progress = queue.progress;
  if (progress.busy() == 0) return false;
  const std::string& group = queue.subscription.group_name();
  // They had finished when the queue was locked. What seems to be out lost its acknowledgement in a crash.
  if (locks_.UntilMs(group, queue.queue.id) > context_.NowMs()) return false;
  if (progress.HasHeld()) return true;
  const int64_t all_heard_ms = In(-absl::ToInt64Milliseconds(context_.options.client_silence));
  bool works = false, has_unknown_client = false;
  progress.ForEachOut([&](const Flight& flight) {
    has_unknown_client = has_unknown_client || (flight.client == 0 && !flight.excused);
    works = works || (flight.client == 0 ? flight.since_ms > all_heard_ms : clients_.IsIn(flight.client, group));
  });
  if (works || !has_unknown_client) return works;
  const std::vector<std::string> ids = clients_.MembersOf(group);
  return std::any_of(ids.begin(), ids.end(),
                     [&](const std::string& id) { return members_.Find(group, id) == nullptr; });
}

absl::Status MemberQueues::Lend(SubscribedQueue& queue, Loan& loan, const ClientRef& client, int64_t for_ms) {
  loan.is_read = true;
  Note(queue, loan);
  loan.client_id = client.client_id;
  loan.waits = ReceiversWork(queue);
  if (!loan.waits) loan.until_ms = std::max(loan.until_ms, In(for_ms));
  if (loan.waits && !queue.loan.IsLent(context_)) loan.until_ms = In(times::kLongestCallMs);
  Publish(queue, loan);
  if (!loan.waits) return absl::OkStatus();
  return NotYet(absl::StrCat("other members of group '", queue.subscription.group_name(),
                             "' still work on messages of ", PlaceText(queue)));
}

void MemberQueues::Publish(SubscribedQueue& queue, const Loan& loan) {
  const int64_t locked_until_ms = locks_.UntilMs(queue.subscription.group_name(), queue.queue.id);
  // A client that shuts down can take one more lock after it has left.
  const bool is_of_stranger =
      locked_until_ms > 0 && members_.Find(queue.subscription.group_name(), loan.client_id) == nullptr;
  const bool has_reader = !loan.waits && !loan.client_id.empty() && !is_of_stranger;
  queue.loan.LendUntil(std::max(loan.until_ms, locked_until_ms), has_reader);
}

std::optional<MemberQueues::Borrower> MemberQueues::BorrowerOf(const SubscribedQueue& queue) const {
  const auto found = loans_.find(KeyOf(queue));
  if (found == loans_.end() || found->second.waits) return std::nullopt;
  const Loan& loan = found->second;
  // A member that has fetched all it has room for pulls no more, and still works on that.
  const bool is_there = queue.loan.IsLent(context_) ||
                        (queue.loan.pulled_to() > queue.progress.cursor() && queue.progress.flights() == 0 &&
                         members_.Find(queue.subscription.group_name(), loan.client_id) != nullptr);
  if (loan.client_id.empty() || !is_there) return std::nullopt;
  const int64_t fetched_to = std::min(loan.fetched_to, std::max(queue.loan.pulled_to(), queue.progress.cursor()));
  return Borrower{.client_id = loan.client_id,
                  .fetched_to = std::max(fetched_to, queue.progress.cursor()),
                  .is_silent = loan.until_ms <= context_.NowMs()};
}

bool MemberQueues::MayNeedOrder(const SubscribedQueue& queue) const {
  return queue.subscription.instance != nullptr ||
         locks_.UntilMs(queue.subscription.group_name(), queue.queue.id) > context_.NowMs();
}

bool MemberQueues::HasOnlyBroadcasters(const std::string& group) const {
  bool has_only_those = members_.Has(group);
  members_.ForEachOf(group, [&](const GroupMember& member) { has_only_those &= member.is_broadcast; });
  return has_only_those;
}

void MemberQueues::DescribeBacklogInOrder(const Topic& topic, TopicState& state) {
  const auto is_in_order = [&](const Subscription& reader) {
    const std::string& group = reader.group_name();
    const auto is_locked = [&](const Queue* queue) { return locks_.UntilMs(group, queue->id) > context_.NowMs(); };
    // A listener that is stopped or has only just started holds no lock.
    const bool may_lock = topic.definition.has_ordered_listeners
                              ? members_.Has(group) || clients_.MembersOf(group).empty()
                              : members_.Has(group) && std::ranges::any_of(topic.queues, is_locked);
    const bool keeps_keys = reader.ordered() && !index::HasMessageGroups(topic.definition.type);
    return may_lock || keeps_keys || reader.group->definition.order == index::DeliveryOrder::kFifo;
  };
  consumers_.ForEachOfTopic(topic.definition.topic_id, is_in_order, [&](const Subscription& reader) {
    if (!CountsInBacklog(reader)) return;
    const int64_t backlog = UnconsumedOf(reader);
    if (backlog <= state.backlog_in_order) return;
    state.behind_in_order = reader.group_name();
    state.backlog_in_order = backlog;
  });
}

bool MemberQueues::Lock(Group& group, const QueueName& name, const ClientRef& client) {
  const std::string& group_name = group.definition.name;
  const GroupMember* const member = members_.Find(group_name, client.client_id);
  // A client that gets every message shares its queues with nobody.
  if (EachGetsAll(group) || (member != nullptr && member->is_broadcast))
    return FindQueue(context_, name.topic, name.queue).ok();
  const absl::StatusOr<SubscribedQueue*> entered = Enter(group, name, client);
  if (!entered.ok()) return false;
  SubscribedQueue& queue = **entered;
  const bool receivers_work = ReceiversWork(queue);
  if (!receivers_work && !locks_.Lock(group_name, queue.queue.id, client.client_id, context_.NowMs())) return false;
  return Lend(queue, loans_[KeyOf(queue)], client, times::kLoanMs).ok();
}

void MemberQueues::Unlock(const std::string& group, const QueueName& name, const ClientRef& client) {
  const absl::StatusOr<Queue*> queue = FindQueue(context_, name.topic, name.queue);
  const Group* const known = context_.state.FindGroup(group);
  if (!queue.ok() || known == nullptr) return;
  locks_.Unlock(group, (*queue)->id, client.client_id);
  const SubscribedQueue* const own = Find(*known, **queue, client);
  if (own == nullptr) return;
  if (const auto loan = loans_.find(KeyOf(*own)); loan != loans_.end()) Note(*own, loan->second);
}

void MemberQueues::AwaitMembers(const std::string& group) {
  if (!members_.Has(group) || !members_.Gathers(group)) return;
  consumers_.ForEachOfGroup(group, [this](Subscription& subscription) {
    if (subscription.instance != nullptr) return;
    for (const auto& queue : consumers_.AllQueuesOf(subscription)) {
      Loan& loan = loans_[KeyOf(*queue)];
      if (loan.client_id.empty()) loan.until_ms = std::max(loan.until_ms, In(times::kReturnsMs));
      Publish(*queue, loan);
    }
  });
}

void MemberQueues::Left(const GroupMember& member, bool said_so) {
  if (said_so) locks_.UnlockAll(member.group, member.client.client_id);
  consumers_.ForEachOfGroup(member.group, [&](Subscription& subscription) {
    for (auto it = loans_.lower_bound({subscription.id, 0}); it != loans_.end() && it->first.first == subscription.id;
         ++it) {
      Loan& loan = it->second;
      if (loan.client_id != member.client.client_id) continue;
      loan.client_id.clear();  // so that the offsets which still come do not keep the queue
      loan.waits = false;
      SubscribedQueue& queue = subscription.queues().At(it->first.second);
      loan.until_ms = std::min(queue.loan.until_ms(), In(times::kMomentMs));  // for its last offsets
      if (said_so) loan.is_read = false;
      Note(queue, loan);
      Publish(queue, loan);
    }
  });
}

void MemberQueues::Sweep() {
  const int64_t now_ms = context_.NowMs();
  locks_.Expire(now_ms);
  absl::erase_if(loans_, [this](const auto& each) {
    if (consumers_.Find(each.first.first) != nullptr) return false;
    // A client of a broadcast group is forgotten. Other notes have gone with their group.
    if (each.second.name.instance != 0) notes_.Set(each.second.name, std::nullopt);
    return true;
  });
  absl::erase_if(given_without_place_, [now_ms](const auto& each) { return each.second.until_ms <= now_ms; });
  SweepOutdated();
  notes_.Write();
  TellResets();
  absl::btree_set<std::string> may_take;
  for (auto it = loans_.begin(); it != loans_.end();) {
    Loan& loan = it->second;
    SubscribedQueue& queue = consumers_.Find(it->first.first)->queues().At(it->first.second);
    if (std::exchange(loan.may_retake, false) || (loan.waits && !ReceiversWork(queue))) {
      loan.waits = false;
      loan.until_ms = std::max(loan.until_ms, In(times::kLongestCallMs));  // for the member, which is told now
      may_take.insert(queue.subscription.group_name());
    }
    if (loan.fence && !loan.fence->is_followed() && members_.Has(queue.subscription.group_name()))
      loan.fence_until_ms = In(times::kMemberSilenceMs);
    if (loan.fence_until_ms <= now_ms) loan.fence.reset();
    Publish(queue, loan);
    if (!queue.loan.IsLent(context_)) {
      loan.waits = false;
      delivery_.Wake(queue.subscription);
    }
    const bool is_over = !loan.fence && queue.loan.until_ms() < In(-times::kMemberSilenceMs);
    if (is_over) loan.is_read = false;
    Note(queue, loan);
    it = is_over ? loans_.erase(it) : std::next(it);
  }
  for (const std::string& group : may_take) members_.Tell(group);
}

// ---- from one leader to the next

void MemberQueues::Note(const SubscribedQueue& queue, Loan& loan) {
  const Subscription& of = queue.subscription;
  const std::string_view owner = locks_.OwnerOf(of.group_name(), queue.queue.id);
  std::optional<LoanNote> note;
  // The next leader trusts the offsets in a queue without a fence. A member that has only locked it has none from here.
  if (loan.is_read || loan.fence || !owner.empty())
    note = LoanNote{queue.queue.id.topic_id, loan.fence || loan.given_to < 0, std::string(owner)};
  if (note == loan.note) return;
  loan.name = {of.group_name(), of.topic_name(), queue.queue.id.queue, of.instance_id()};
  loan.note = note;
  notes_.Set(loan.name, std::move(note));
}

void MemberQueues::Start() {
  locks_.Clear();
  loans_.clear();
  outdated_.clear();
  given_without_place_.clear();
  unrestored_ = notes_.Start();
}

void MemberQueues::RestoreGroup(const std::string& group) {
  for (auto it = unrestored_.lower_bound({.group = group}); it != unrestored_.end() && it->first.group == group;
       it = unrestored_.erase(it))
    Restore(it->first, it->second);
  AwaitMembers(group);
}

void MemberQueues::RestoreAll() {
  for (const auto& [name, note] : std::exchange(unrestored_, {})) Restore(name, note);
  members_.ForEachGroup([this](const std::string& group) { AwaitMembers(group); });
}

void MemberQueues::Restore(const LentQueue& name, const LoanNote& note) {
  // The last leader may have ended before it could note a deletion.
  const index::SubscriptionDefinition* const stored = context_.state.subscriptions().Find({name.group, note.topic_id});
  const bool is_deleted =
      context_.state.FindTopic(note.topic_id) == nullptr ||
      (stored != nullptr && stored->removed && consumers_.Find(name.group, note.topic_id, name.instance) == nullptr);
  if (is_deleted || note.is_outdated) {
    outdated_[name] = {.until_ms = In(times::kMemberSilenceMs), .topic_id = is_deleted ? 0 : note.topic_id};
    return;
  }
  // The note may have been written before the group's first progress.
  if (Group* const group = context_.state.FindGroup(name.group); group != nullptr && name.instance == 0)
    FindOrSubscribe(*group, {name.topic, name.queue}, {}).IgnoreError();
  Subscription* const subscription = consumers_.Find(name.group, note.topic_id, name.instance);
  if (subscription == nullptr || name.queue < 0 || name.queue >= std::ssize(subscription->topic->queues))
    return notes_.Set(name, std::nullopt);
  SubscribedQueue& queue = consumers_.QueueOf(*subscription, name.queue);
  Loan& loan = loans_[KeyOf(queue)] = {
      .name = name, .note = note, .is_read = true, .given_to = queue.queue.counters.next, .until_ms = context_.NowMs()};
  if (!note.lock_owner.empty()) locks_.Lock(name.group, queue.queue.id, note.lock_owner, context_.NowMs());
  if (note.is_fenced) Moved(queue);
  Publish(queue, loan);
}

// ---- resets

// An old offset lies between the last one that was saved and the end of what was given.
ResetFence::Old MemberQueues::OffsetsIn(const Loan& loan) {
  ResetFence::Old old{.lowest = loan.saved, .highest = loan.given_to < 0 ? INT64_MAX : loan.given_to};
  for (const auto& [client_id, given] : loan.given_to_member) old.highest = std::max(old.highest, given.next);
  return old;
}

void MemberQueues::Moved(SubscribedQueue& queue) {
  const auto loan = loans_.find(KeyOf(queue));
  Moved(queue, loan == loans_.end() ? kUnknownOffsets : OffsetsIn(loan->second));
}

void MemberQueues::Moved(SubscribedQueue& queue, ResetFence::Old old) {
  consumers_.KeepStart(queue.subscription);
  KeepPlace(queue);
  queue.loan.leap_ = {};
  if (!loans_.contains(KeyOf(queue)) && !members_.MayHave(*queue.subscription.group)) return;
  Loan& loan = loans_[KeyOf(queue)];
  const int64_t place = queue.progress.cursor();
  // If the last saved offset tells nothing, only the one after the first message can show that a member follows.
  if (old.lowest <= place) old.lowest = place + 2;
  old.highest = std::min(old.highest, queue.queue.counters.next);
  loan.fence.emplace(place, old);
  loan.saved = -1;
  loan.chooses.reset();
  loan.fence_until_ms = loan.may_pause_until_ms = In(times::kMemberSilenceMs);
  loan.tell_at_ms = In(times::kMomentMs);  // if it does not pull by then, it has no room for more
  Note(queue, loan);
}

ResetFence::Pause MemberQueues::PauseFor(const SubscribedQueue& queue, const PullCommand& pull) const {
  const auto found = loans_.find(KeyOf(queue));
  if (found == loans_.end() || !found->second.fence || found->second.may_pause_until_ms <= context_.NowMs()) return {};
  return found->second.fence->PauseFor(pull.client.client_id, pull.offset, queue.queue.counters.next,
                                       /*has_filter=*/!pull.filter.takes_all());
}

void MemberQueues::OnDeleted(const std::vector<uint64_t>& subscriptions, Deleted what) {
  for (const uint64_t id : subscriptions) {
    for (auto it = loans_.lower_bound(Key(id, 0)); it != loans_.end() && it->first.first == id; it = loans_.erase(it)) {
      const Loan& loan = it->second;
      if (!loan.note) continue;
      const bool are_true = what == Deleted::kGroup && (!loan.fence || loan.fence->is_followed());
      outdated_[loan.name] = {.until_ms = In(times::kMemberSilenceMs),
                              .topic_id = are_true ? loan.note->topic_id : 0,
                              .offsets = OffsetsIn(loan)};
    }
  }
}

void MemberQueues::OnUndeleted(const std::string& group) {
  for (auto& [name, outdated] : outdated_) {
    if (name.group == group) outdated.topic_id = 0;
  }
}

std::vector<uint64_t> MemberQueues::Subscriptions() const {
  std::vector<uint64_t> ids;
  for (const auto& [key, loan] : loans_) {
    if (ids.empty() || ids.back() != key.first) ids.push_back(key.first);
  }
  return ids;
}

void MemberQueues::OnGroupsChanged() {
  if (!outdated_.empty()) context_.Post([this] { SweepOutdated(); });
}

void MemberQueues::SweepOutdated() {
  for (auto it = outdated_.begin(); it != outdated_.end();) {
    auto& [name, outdated] = *it;
    if (members_.Subscribes(name.group, name.topic)) outdated.until_ms = In(times::kMemberSilenceMs);
    const bool is_over = outdated.until_ms <= context_.NowMs();
    const Group* const group = context_.state.FindGroup(name.group);  // notes are deleted with their group
    if (is_over) {
      notes_.Set(name, std::nullopt);
    } else if (group != nullptr && std::exchange(outdated.noted_in, group->number) != group->number) {
      notes_.Set(name, LoanNote{.topic_id = outdated.topic_id, .is_outdated = true});
    }
    it = is_over ? outdated_.erase(it) : std::next(it);
  }
}

absl::Status MemberQueues::CheckFence(const SubscribedQueue& queue, Loan& loan, const ClientRef& client,
                                      int64_t offset) {
  if (!loan.fence) return absl::OkStatus();
  const std::string& group = queue.subscription.group_name();
  if (loan.fence->AdmitSave(client.client_id, offset) || offset == queue.progress.cursor()) {
    loan.may_retake = !loan.fence->is_followed() && loan.client_id == client.client_id;
    return absl::OkStatus();
  }
  if (members_.Find(group, client.client_id) != nullptr) loan.fence_until_ms = In(times::kMemberSilenceMs);
  return errors::IllegalOffset(absl::StrCat("group '", group, "' was reset in ", PlaceText(queue), " and is at ",
                                            queue.progress.cursor(), " now; offset ", offset, " would undo that"));
}

// One request for all queues of a topic: a client pauses for ten seconds after each.
void MemberQueues::TellResets() {
  absl::btree_map<std::pair<uint64_t, std::string>, NewPlaces> news;  // by subscription and client
  for (auto& [key, loan] : loans_) {
    if (loan.tell_at_ms > context_.NowMs()) continue;
    loan.tell_at_ms = INT64_MAX;
    if (!loan.fence || loan.fence->Knows(loan.client_id)) continue;
    const Subscription& subscription = *consumers_.Find(key.first);
    NewPlaces& places = news[{key.first, loan.client_id}];
    places.group = subscription.group_name();
    places.topic = subscription.topic_name();
    places.offsets.emplace_back(key.second, subscription.queues().At(key.second).progress.cursor());
  }
  for (const auto& [to, places] : news) members_.Tell(to.second, places);
}

}  // namespace fulmar::broker
