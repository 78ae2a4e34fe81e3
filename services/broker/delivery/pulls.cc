#include "services/broker/delivery/pulls.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "services/broker/api/denied_origins.h"
#include "services/broker/base/attempts.h"
#include "services/broker/base/message_bodies.h"
#include "services/broker/base/slices.h"
#include "services/broker/groups/starts/group_start.h"
#include "services/broker/state/message_ttl.h"
#include "services/common/base/errors.h"
#include "services/common/base/shortage.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"

namespace fulmar::broker {
namespace {

// Of index entries that one reading looks at: with a filter, and at least, since some may have expired.
constexpr size_t kScan = 256, kLeastScan = 32;
constexpr int64_t kScanOverMs = 2000;  // beyond the time that a pull may wait
constexpr int64_t kStopMs = 1000;      // clients pull again at once after an empty answer

// False in groups whose members all have the same filter.
bool MayHaveToStop(const PullCommand& pull, const SubscribedQueue* own) {
  return own != nullptr && own->subscription.instance == nullptr && own->subscription.takers.MayHaveToStop(KnownFilterOf(pull));
}

bool MustStop(const PullCommand& pull, const SubscribedQueue& own, int64_t offset, const Takers::Message& message) {
  return offset >= own.progress.cursor() && own.subscription.takers.MustStop(KnownFilterOf(pull), message);
}

// A reader at the end of its queue costs no seek in the index.
absl::StatusOr<std::vector<index::QueueEntry>> EntriesFor(const PullCommand& command, const QueueEntries& index, const Queue& queue, int64_t from) {
  const size_t most = command.filter.takes_all() ? std::clamp(static_cast<size_t>(command.max_messages), kLeastScan, kScan) : kScan;
  std::vector<index::QueueEntry> entries;
  if (from < queue.counters.next) entries.reserve(std::min(most, static_cast<size_t>(queue.counters.next - from)));
  for (int64_t offset = from; offset < queue.counters.next && entries.size() < most; ++offset) {
    const index::QueueEntry* const recent = queue.recent.Find(offset);
    if (recent == nullptr) return index.Read(queue.id, from, queue.counters.next, most);
    entries.push_back(*recent);
  }
  return entries;
}

}  // namespace

const index::GroupDefinition& Pulls::DefinitionOf(const Group* group, const std::string& name) {
  if (group != nullptr) return group->definition;
  unknown_group_.name = name;
  return unknown_group_;
}

void Pulls::Pull(ReceiveId id, PullCommand command, Done<PullOutcome> done) {
  clients_.Touch(command.client, context_.NowMs());
  const absl::StatusOr<Queue*> queue = FindQueue(context_, command.topic, command.queue);
  if (!queue.ok()) return std::move(done)(queue.status());
  if (command.offset < 0) return std::move(done)(errors::IllegalOffset(absl::StrCat("offset ", command.offset, " is negative")));
  if (parked() >= context_.options.max_parked_receives) {
    return std::move(done)(errors::TooManyRequests(absl::StrCat(parked(), " pulls already wait here, which is the limit")));
  }
  const index::GroupDefinition& group = DefinitionOf(context_.state.FindGroup(command.group), command.group);
  if (absl::Status over = context_.quotas.AdmitReceive(group, command.client, context_.NowMs()); !over.ok()) {
    context_.observer().OnThrottled(ShardObserver::Throttled::kReceive);
    if (const SubscribedQueue* const own = member_queues_.Of(command)) hold_backs_.NoteOverQuota(own->subscription);
    return std::move(done)(std::move(over));
  }
  command.wait = std::clamp(command.wait, absl::ZeroDuration(), context_.options.max_wait);
  const absl::StatusOr<std::optional<int64_t>> elsewhere = member_queues_.Admit(command, **queue);
  if (!elsewhere.ok()) return std::move(done)(elsewhere.status());
  moves_.OnPull(command, **queue);
  const SubscribedQueue* const own = member_queues_.Of(command);
  if (own != nullptr) {
    if (absl::Status refused = filters_.Ask(own->subscription, command); !refused.ok()) return std::move(done)(std::move(refused));
  } else if (command.filter_is == PullCommand::FilterIs::kUnknownInBroadcast) {
    return std::move(done)(AwaitFilterOfHeartbeat(command.group));
  }
  auto waiting = std::make_unique<Waiting>();
  waiting->queue = (*queue)->id;
  waiting->next = command.offset;
  // Receivers may have gone on while this member was silent. It must not repeat their messages.
  if (own != nullptr && command.offset == own->loan.pulled_to() && command.offset < own->progress.cursor() && !clients_.MembersOf(command.group).empty()) {
    waiting->next = own->progress.cursor();
  }
  command.max_messages = std::clamp(command.max_messages, 1, context_.options.max_batch);
  waiting->reads_at_once = static_cast<size_t>(command.max_messages);
  // The clock's millisecond is cut off: one more, so that no poll ends before its time.
  const int64_t wait_ms = absl::ToInt64Milliseconds(command.wait);
  waiting->deadline_ms = context_.NowMs() + wait_ms + (wait_ms > 0 ? 1 : 0);
  waiting->command = std::move(command);
  waiting->done = std::move(done);
  of_queue_.emplace(waiting->queue, id);
  pulls_[id] = std::move(waiting);
  if (elsewhere->has_value()) return Redirect(id, **elsewhere);
  Read(id);
}

void Pulls::Redirect(uint64_t id, int64_t offset) {
  PullOutcome& outcome = pulls_.find(id)->second->outcome;
  outcome = {};
  outcome.outside = true;
  outcome.next_offset = offset;
  Answer(id);
}

std::unique_ptr<Pulls::Waiting> Pulls::Remove(Pulling::iterator pull) {
  std::unique_ptr<Waiting> removed = std::move(pull->second);
  of_queue_.erase({removed->queue, pull->first});
  pulls_.erase(pull);  // reads under way find nothing and end
  if (removed->timer != 0) context_.env.shard.Cancel(removed->timer);
  return removed;
}

void Pulls::Fail(Pulling::iterator pull, const absl::Status& why) { std::move(Remove(pull)->done)(why); }

void Pulls::Read(uint64_t id) {
  auto it = pulls_.find(id);
  if (it == pulls_.end() || it->second->reading || it->second->stopped) return;
  Waiting& pull = *it->second;
  const absl::StatusOr<Queue*> found = FindQueue(context_, pull.command.topic, pull.command.queue);
  if (!found.ok()) return Fail(it, found.status());
  const Queue& queue = **found;
  pull.outcome = {};
  pull.reads.clear();
  pull.unwanted.clear();
  // A topic that was made anew under a waiting pull has other offsets.
  if (pull.command.refuse_outside && queue.id != pull.queue) return Redirect(id, queue.counters.min);
  const Group* const group = context_.state.FindGroup(pull.command.group);
  SubscribedQueue* const own = member_queues_.Of(pull.command, group);
  const HoldBacks::Order order = own != nullptr && member_queues_.MayNeedOrder(*own) ? HoldBacks::Order::kMayBeNeeded : HoldBacks::Order::kAny;
  const HoldBacks::Verdict verdict =
      hold_backs_.OfPull(DefinitionOf(group, pull.command.group), own == nullptr ? nullptr : &own->subscription, pull.command.client, order);
  if (!verdict.lets_pass()) {
    pull.outcome.next_offset = pull.next;
    if (verdict.look_again_ms > 0 && !std::exchange(pull.paused, true)) {
      context_.After(absl::Milliseconds(verdict.look_again_ms), [this, id] {
        const auto waited = pulls_.find(id);
        if (waited == pulls_.end()) return;
        waited->second->paused = false;
        Read(id);
      });
    }
    return Park(id);
  }
  const absl::StatusOr<std::vector<index::QueueEntry>> chosen = Choose(pull, queue, own);
  if (!chosen.ok()) return Fail(it, chosen.status());
  const std::vector<index::QueueEntry>& matching = *chosen;
  pull.reading = true;
  pull.pending_reads = static_cast<int32_t>(matching.size()) + 1;
  pull.outcome.messages.resize(matching.size());
  pull.reads.resize(matching.size());
  pull.visible_since_ms.resize(matching.size());
  for (size_t i = 0; i < matching.size(); ++i) {
    Delivered& delivered = pull.outcome.messages[i];
    delivered.queue = queue.id.queue;
    delivered.offset = matching[i].offset;
    delivered.position = matching[i].position;
    pull.visible_since_ms[i] = matching[i].store_time_ms;
    if (std::optional<common::SharedBytes> body = TryReadMessage(context_, queue.id, matching[i])) {
      delivered.record = *std::move(body);
      --pull.pending_reads;
      continue;
    }
    ReadMessage(context_, queue.id, matching[i], [this, id, i](absl::StatusOr<common::SharedBytes> body) {
      auto waiting = pulls_.find(id);
      if (waiting == pulls_.end()) return;
      if (body.ok()) {
        waiting->second->outcome.messages[i].record = *std::move(body);
      } else {
        waiting->second->reads[i] = body.status();
      }
      if (--waiting->second->pending_reads == 0) Finish(id);
    });
  }
  if (--pull.pending_reads == 0) Finish(id);
}

// A pull from below the oldest message begins at the oldest. A client that was sent there instead would come too late again and again.
absl::StatusOr<std::vector<index::QueueEntry>> Pulls::Choose(Waiting& pull, const Queue& queue, SubscribedQueue* own) {
  const PullCommand& command = pull.command;
  FULMAR_ASSIGN_OR_RETURN(const std::vector<index::QueueEntry> entries,
                          EntriesFor(command, context_.state.index(), queue, std::max(pull.next, queue.counters.min)));
  if (entries.empty() && pull.next < queue.counters.next) {  // the last ones were removed
    if (own != nullptr) own->progress.NoteGap(std::max(pull.next, queue.counters.min), queue.counters.next);
    pull.missing += queue.counters.next - std::exchange(pull.next, queue.counters.next);
  }
  const index::TopicDefinition& topic = context_.state.FindTopic(command.topic)->definition;
  const int64_t wall_ms = absl::ToUnixMillis(context_.env.clock.Now());
  const uint64_t own_limit = context_.options.max_batch_bytes;
  const uint64_t max_bytes = command.max_bytes == 0 ? own_limit : std::min(command.max_bytes, own_limit);
  std::vector<index::QueueEntry> chosen;
  chosen.reserve(std::min(entries.size(), pull.reads_at_once));
  uint64_t bytes = 0;
  pull.missing_before.clear();
  const bool may_stop = MayHaveToStop(command, own);
  int32_t budget = context_.options.scan_budget;
  const ResetFence::Pause pause = own == nullptr || command.client.remembers_offset ? ResetFence::Pause() : member_queues_.PauseFor(*own, command);
  pull.awaits_offset = false;
  for (const index::QueueEntry& entry : entries) {
    if (entry.offset >= pause.before && (pause.has_messages || !chosen.empty())) {
      pull.awaits_offset = chosen.empty();
      break;
    }
    if (chosen.size() >= pull.reads_at_once || budget <= 0) break;
    // The answer may end before this one, and the next pull would then count again what is passed over here.
    if (chosen.size() >= static_cast<size_t>(command.max_messages) &&
        (entry.offset != pull.next || !command.filter.MayMatch(entry.tag_hash) || ExpiredByTopic(topic, entry.store_time_ms, wall_ms))) {
      break;
    }
    if (!chosen.empty() && bytes + SizeOfMessage(context_, entry) > max_bytes) break;
    if (own != nullptr) own->progress.NoteGap(std::max(pull.next, queue.counters.min), entry.offset);
    pull.missing += entry.offset - std::exchange(pull.next, entry.offset + 1);
    // Receivers or the mirror have ended some messages after the first open one.
    if (own != nullptr && (entry.offset >= own->progress.cursor() ? own->progress.Done(entry.offset) : own->loan.IsInLeap(entry.offset))) continue;
    if (!command.archives && ExpiredByTopic(topic, entry.store_time_ms, wall_ms)) {
      PassOver(command, own, entry.offset, {.tag_hash = entry.tag_hash}, Why::kExpired);
    } else if (may_stop && !command.filter.takes_all() && MustStop(command, *own, entry.offset, {.tag_hash = entry.tag_hash})) {
      chosen.push_back(entry);  // only the whole message tells
      break;
    } else if (!command.filter.takes_all() && !command.filter.MayMatch(entry.tag_hash) && (!may_stop || chosen.empty())) {
      PassOver(command, own, entry.offset, {.tag_hash = entry.tag_hash}, Why::kFiltered);
    } else {
      chosen.push_back(entry);
      if (command.archives) pull.missing_before.push_back(pull.missing);
      const uint64_t size = SizeOfMessage(context_, entry);
      bytes += size;
      budget -= may_stop ? own->subscription.takers.CostOf(size) : command.filter.CostOf(size);
    }
  }
  common::CountVisits(common::kVisitsPerLookUp + entries.size() / 2 + static_cast<size_t>(context_.options.scan_budget - budget) / 2);
  return chosen;
}

void Pulls::PassOver(const PullCommand& pull, SubscribedQueue* own, int64_t offset, const Takers::Message& message, Why why) {
  if (own == nullptr || offset < own->progress.cursor()) return;
  const Subscription& subscription = own->subscription;
  const bool filtered = why == Why::kFiltered;
  if (!filtered && own->progress.Done(offset)) return;  // such as a retry that has ended with its subscription
  own->progress.NotePassedOver(offset, filtered ? index::Outcome::kFiltered : index::Outcome::kExpired);
  if (filtered && RemembersSkips(subscription)) {
    own->NoteSkipped(offset, message, KnownFilterOf(pull), context_.env.clock.Now());
    progress_.MarkInBackground(*own);  // the member may save its offset only at the next leader
  }
  context_.trace.Add(filtered ? TraceKind::kFiltered : TraceKind::kExpired, own->queue.id, offset, 0, subscription.group_name(), subscription.client_id());
  if (filtered) return context_.observer().OnFiltered(subscription.topic_name(), subscription.group_name(), 1);
  context_.observer().OnExpired(subscription.topic_name(), subscription.group_name(), 1);
}

void Pulls::Finish(uint64_t id) {
  auto it = pulls_.find(id);
  Waiting& pull = *it->second;
  pull.reading = false;
  std::vector<Delivered> good;
  good.reserve(pull.outcome.messages.size());
  int64_t removed = 0;
  SubscribedQueue* const own = member_queues_.Of(pull.command);
  const bool may_stop = MayHaveToStop(pull.command, own);
  for (size_t i = 0; i < pull.outcome.messages.size(); ++i) {
    Delivered& delivered = pull.outcome.messages[i];
    if (good.size() == static_cast<size_t>(pull.command.max_messages)) {
      pull.next = delivered.offset;
      break;
    }
    if (absl::IsNotFound(pull.reads[i])) {  // retention was faster
      ++removed;
      continue;
    }
    absl::StatusOr<MessageView> message = pull.reads[i].ok() ? ParseMessageRecord(delivered.record.view()) : pull.reads[i];
    if (message.ok() && (message->queue != delivered.queue || message->offset != delivered.offset)) {
      message = absl::DataLossError(absl::StrCat("found offset ", message->offset, " of queue ", message->queue));
    }
    const absl::Status allowed = message.ok() ? CheckOrigins(pull.command.client, *message, pull.command.topic) : absl::OkStatus();
    if (!message.ok() || !allowed.ok()) {
      // Here the client keeps the place, so nothing is lost by saying so; what lies before it is given first.
      if (!good.empty()) {
        pull.next = delivered.offset;
        if (pull.command.archives) pull.missing = pull.missing_before[i];
        break;
      }
      if (!allowed.ok()) return Fail(it, allowed);
      if (IsShortage(message.status())) return Fail(it, errors::TooManyRequests(message.status().message()));
      context_.observer().OnUnreadable();
      return Fail(it, errors::InternalServerError(absl::StrCat("message ", delivered.offset, " cannot be read: ", message.status().message())));
    }
    const std::optional<EarlyEnd> end = EarlyEndOf(context_, *message, pull.visible_since_ms[i]);
    if (end && !end->note.empty() && !pull.command.archives) {  // the client must not be led past it yet
      pull.next = delivered.offset;
      if (good.empty()) return ReadAfterNote(id, *end);
      break;
    }
    const Takers::Message seen{.tag_hash = message->tag_hash, .view = &*message};
    if (may_stop && MustStop(pull.command, *own, delivered.offset, seen) && !end) {
      pull.next = delivered.offset;
      pull.stopped = true;
      break;
    }
    if (!pull.command.filter.takes_all() && !pull.command.filter.Matches(*message)) {
      PassOver(pull.command, own, delivered.offset, seen, Why::kFiltered);
    } else if (!pull.command.archives && end && end->outcome == index::Outcome::kSkipped) {
      if (own != nullptr && !own->progress.Done(delivered.offset)) own->progress.NotePassedOver(delivered.offset, index::Outcome::kSkipped);
    } else if (!pull.command.archives && end) {
      PassOver(pull.command, own, delivered.offset, seen, Why::kExpired);
    } else if (KnownFilterOf(pull.command) == nullptr && own != nullptr && own->subscription.takers.AllRefuse(seen)) {
      // The client looks at the tags itself. It still gets the message, in case it has a filter that nobody has heard of yet.
      PassOver(pull.command, own, delivered.offset, seen, Why::kFiltered);
      pull.unwanted.push_back(delivered.offset);
      good.push_back(std::move(delivered));
    } else {
      const Flight* const tried = own == nullptr ? nullptr : own->progress.Find(delivered.offset);  // by receivers
      if (tried != nullptr) delivered.attempt = tried->attempt + 1;
      if (own != nullptr) own->progress.NotePulled(delivered.offset);
      good.push_back(std::move(delivered));
    }
  }
  pull.missing += removed;
  pull.outcome.messages = std::move(good);
  pull.outcome.next_offset = pull.next;
  if (!pull.outcome.messages.empty()) return Answer(id);
  if (pull.stopped) return Stop(id, *own);
  if (pull.awaits_offset) return Park(id);
  const absl::StatusOr<Queue*> queue = FindQueue(context_, pull.command.topic, pull.command.queue);
  if (queue.ok() && pull.next < (*queue)->counters.next) {  // all of this slice was filtered out
    // A client that times out would begin at the same offset again. These clients go on after an empty answer.
    const bool goes_on = pull.command.refuse_outside || (pull.command.archives && !pull.command.group.empty());
    if (goes_on && context_.NowMs() > pull.deadline_ms + kScanOverMs) return Answer(id);
    if (pull.command.filter.kind() == FilterKind::kSql) pull.reads_at_once = std::clamp(2 * pull.reads_at_once, kLeastScan, std::max(kScan, pull.reads_at_once));
    return ReadSoon(id);
  }
  Park(id);
}

void Pulls::ReadAfterNote(uint64_t id, const EarlyEnd& end) {
  pulls_.find(id)->second->reading = true;
  WriteNoteOf(context_, end, [this, id](const absl::Status& noted) {
    const auto pull = pulls_.find(id);
    if (pull == pulls_.end()) return;
    if (!noted.ok()) return Fail(pull, noted);
    pull->second->reading = false;
    Read(id);
  });
}

void Pulls::Stop(uint64_t id, SubscribedQueue& own) {
  Waiting& pull = *pulls_.find(id)->second;
  if (pull.next != pull.command.offset) return Answer(id);  // the client learns how far it has come
  FULMAR_LOG_EVERY(absl::Seconds(10), kWarn, "message_waits_for_other_member",
                   {{"topic", pull.command.topic},
                    {"group", pull.command.group},
                    {"queue", pull.command.queue},
                    {"offset", pull.next},
                    {"client", pull.command.client.client_id},
                    {"effect", "the queue waits until a member whose filter takes this message gets it, or until that filter has ended"}});
  if (own.subscription.takers.heard() <= 1) hold_backs_.Note(own.subscription, HoldBack::kMembersExpected, kStopMs);
  member_queues_.Stopped(own, pull.command.client, pull.next);
  if (pull.timer != 0) context_.env.shard.Cancel(std::exchange(pull.timer, 0));
  pull.deadline_ms = std::min(pull.deadline_ms, context_.NowMs() + kStopMs);
  Park(id);
}

void Pulls::Park(uint64_t id) {
  Waiting& pull = *pulls_.find(id)->second;
  const int64_t left_ms = pull.deadline_ms - context_.NowMs();
  if (left_ms <= 0) return Answer(id);
  if (pull.timer == 0) {
    pull.timer = context_.After(absl::Milliseconds(left_ms), [this, id] {
      auto waiting = pulls_.find(id);
      if (waiting == pulls_.end()) return;
      waiting->second->timer = 0;
      if (!waiting->second->reading) Answer(id);
    });
  }
}

void Pulls::Answer(uint64_t id) {
  const std::unique_ptr<Waiting> pull = Remove(pulls_.find(id));
  if (!context_.MayServe()) return std::move(pull->done)(errors::HaNotAvailable("another replica may lead the shard by now"));
  if (const absl::StatusOr<Queue*> queue = FindQueue(context_, pull->command.topic, pull->command.queue); queue.ok()) {
    // The topic was made anew while it waited.
    if (pull->command.refuse_outside && (*queue)->id != pull->queue) pull->outcome = {.next_offset = (*queue)->counters.min, .outside = true};
    pull->outcome.min_offset = (*queue)->counters.min;
    pull->outcome.end_offset = (*queue)->counters.next;
    // Also for other readers that are not redirected: by it, they notice a topic that was created again.
    if (pull->command.archives || !pull->command.refuse_outside) pull->outcome.for_archive = PullOutcome::ForArchive{context_.state.FindTopic(pull->command.topic)->definition, pull->missing};
  }
  const Group* const group = context_.state.FindGroup(pull->command.group);
  if (SubscribedQueue* const own = member_queues_.Of(pull->command, group); own != nullptr) {
    member_queues_.Answered(*own, pull->command, pull->outcome);
  } else if (group != nullptr) {
    member_queues_.AnsweredWithoutPlace(pull->command, *group, pull->outcome);
  }
  if (pull->outcome.messages.empty() || pull->command.only_looks) return std::move(pull->done)(std::move(pull->outcome));  // how far it looked still counts
  uint64_t bytes = 0;
  Trace::Batch traced(context_.trace, TraceKind::kPulled, pull->command.group, pull->command.client.client_id);
  for (const Delivered& delivered : pull->outcome.messages) {
    bytes += delivered.record.size();
    if (!std::ranges::binary_search(pull->unwanted, delivered.offset)) traced.Add({pull->queue.topic_id, delivered.queue}, delivered.offset);
  }
  // A pull can name any group, and metrics keep each name until its group is deleted.
  const std::string_view counted = group == nullptr ? std::string_view() : pull->command.group;
  context_.observer().OnDelivered(pull->command.topic, counted, pull->outcome.messages.size(), bytes, 0);
  context_.quotas.Delivered(DefinitionOf(group, pull->command.group), pull->command.client, pull->outcome.messages.size(), bytes, context_.NowMs());
  std::move(pull->done)(std::move(pull->outcome));
}

void Pulls::ReadSoon(uint64_t id) {
  if (std::exchange(pulls_.find(id)->second->woken, true)) return;
  if (woken_.empty()) context_.Post([this] { ReadWoken(); });
  woken_.push_back(id);
}

void Pulls::ReadWoken() {
  const common::SliceBudget budget;
  for (size_t left = woken_.size(); left > 0 && !budget.spent(); --left, woken_.pop_front()) {
    const auto pull = pulls_.find(woken_.front());
    if (pull == pulls_.end()) continue;
    pull->second->woken = false;
    Read(pull->first);
  }
  if (!woken_.empty()) context_.Post([this] { ReadWoken(); });
}

void Pulls::Wake(const std::vector<Queue*>& grown) {
  if (pulls_.empty()) return;
  for (const Queue* const queue : grown) {
    for (auto it = of_queue_.lower_bound({queue->id, 0}); it != of_queue_.end() && it->first == queue->id; ++it) {
      ReadSoon(it->second);  // which does nothing while it reads
    }
  }
}

void Pulls::OnOffsetSaved(const Queue& queue) {
  for (auto it = of_queue_.lower_bound({queue.id, 0}); it != of_queue_.end() && it->first == queue.id; ++it) {
    if (pulls_.find(it->second)->second->awaits_offset) ReadSoon(it->second);
  }
}

void Pulls::WakeGroup(const std::string& group) {
  for (const auto& [id, pull] : pulls_) {
    if (pull->command.group == group && !pull->reading) ReadSoon(id);
  }
}

void Pulls::EndAll(const absl::Status& why) {
  of_queue_.clear();
  for (auto& [id, pull] : std::exchange(pulls_, {})) {
    if (pull->timer != 0) context_.env.shard.Cancel(pull->timer);
    std::move(pull->done)(why);
  }
}

void Pulls::Cancel(ReceiveId id) {
  auto it = pulls_.find(id);
  if (it == pulls_.end()) return;
  Fail(it, absl::CancelledError("the call has ended"));
}

// ---- offsets

void Pulls::UpdateOffset(const ClientRef& client, const std::string& topic, const std::string& group, int32_t queue, int64_t offset,
                         DoneStatus done) {
  definitions_.WithGroup(group, client.may_create, [this, client, topic, queue, offset, done = std::move(done)](absl::StatusOr<Group*> found) mutable {
    if (!found.ok()) return std::move(done)(found.status());
    const absl::StatusOr<Queue*> its_queue = FindQueue(context_, topic, queue);
    if (!its_queue.ok()) return std::move(done)(its_queue.status());
    if (absl::Status possible = CheckReadsByOffset(context_.state, (*found)->definition.name, **its_queue); !possible.ok()) return std::move(done)(std::move(possible));
    const index::QueueCounters& counters = (*its_queue)->counters;
    if (offset < 0 || offset > counters.next) {
      return std::move(done)(errors::IllegalOffset(absl::StrCat("offset ", offset, " is not in 0 to ", counters.next)));
    }
    const absl::StatusOr<Subscription*> subscription = consumers_.Enter(**found, *context_.state.FindTopic(topic), client);
    if (!subscription.ok()) return std::move(done)(subscription.status());
    SubscribedQueue& its = consumers_.QueueOf(**subscription, queue);
    its.ResetTo(context_, std::max(offset, counters.min), index::Outcome::kAcknowledged);
    changes_.Changed(its);
    delivery_.Wake(**subscription);
    if (context_.options.progress_flush_interval <= absl::ZeroDuration()) return progress_.WhenKept(std::move(done));
    std::move(done)(absl::OkStatus());
  });
}

void Pulls::GetOffset(const ClientRef& client, const std::string& topic, const std::string& group, int32_t queue, Done<int64_t> done) {
  const absl::StatusOr<Queue*> its_queue = FindQueue(context_, topic, queue);
  if (!its_queue.ok()) return std::move(done)(its_queue.status());
  const Group* const its_group = context_.state.FindGroup(group);
  if (absl::Status possible = CheckReadsByOffset(context_.state, group, **its_queue); !possible.ok()) return std::move(done)(std::move(possible));
  const bool broadcast = its_group != nullptr && its_group->definition.mode == index::ConsumeMode::kBroadcast;
  Subscription* subscription = consumers_.Find(group, (*its_queue)->id.topic_id, broadcast ? BroadcastInstances::IdOf(client.client_id) : 0);
  if (subscription == nullptr || !consumers_.QueueOf(*subscription, queue).writes.is_worth_keeping()) {
    return std::move(done)(errors::OffsetNotFound(absl::StrCat("group '", group, "' has no offset in queue ", queue, " of topic '", topic, "'")));
  }
  std::move(done)(subscription->queues().At(queue).progress.cursor());
}

void Pulls::QueryOffset(const std::string& topic, int32_t queue, OffsetPolicy policy, absl::Time time, Done<int64_t> done) {
  const absl::StatusOr<Queue*> its_queue = FindQueue(context_, topic, queue);
  if (!its_queue.ok()) return std::move(done)(its_queue.status());
  std::move(done)(ResetTarget(context_, **its_queue, {.policy = policy, .time = time, .offset = std::nullopt}));
}

void Pulls::MoveTo(SubscribedQueue& queue, int64_t offset) {
  queue.ResetTo(context_, offset);
  changes_.ChangedInBackground(queue);
  SendMembersToCursor(queue);
}

void Pulls::WentBack(SubscribedQueue& queue) {
  SendMembersToCursor(queue);
  member_queues_.WhenKept([](const absl::Status&) {});  // or the next leader would trust their old offsets
  moves_.OnReset(queue.subscription);
  delivery_.Wake(queue.subscription);
}

void Pulls::SendMembersToCursor(SubscribedQueue& queue) {
  const int64_t offset = queue.progress.cursor();
  member_queues_.Moved(queue);
  std::vector<uint64_t> outdated;
  for (auto it = of_queue_.lower_bound({queue.queue.id, 0}); it != of_queue_.end() && it->first == queue.queue.id; ++it) {
    if (member_queues_.Of(pulls_.at(it->second)->command) == &queue) outdated.push_back(it->second);
  }
  for (const uint64_t id : outdated) Redirect(id, offset);
}

void Pulls::ResetGroupOffset(const std::string& group, const std::string& topic, const ResetOffset& reset, DoneStatus done) {
  Group* its_group = context_.state.FindGroup(group);
  if (its_group == nullptr) return std::move(done)(errors::ConsumerGroupNotFound(absl::StrCat("group '", group, "' does not exist")));
  Topic* its_topic = nullptr;
  if (!topic.empty()) {
    its_topic = context_.state.FindTopic(topic);
    if (its_topic == nullptr) return std::move(done)(errors::TopicNotFound(absl::StrCat("topic '", topic, "' does not exist")));
    if (reset.queue) {
      const absl::StatusOr<Queue*> queue = FindQueue(context_, topic, *reset.queue);
      if (!queue.ok()) return std::move(done)(queue.status());
      if (reset.offset > (*queue)->counters.next) {
        return std::move(done)(errors::IllegalOffset(absl::StrCat("offset ", *reset.offset, " is not in 0 to ", (*queue)->counters.next)));
      }
    }
    if (its_group->definition.mode != index::ConsumeMode::kBroadcast) {
      if (consumers_.Find(group, its_topic->definition.topic_id) == nullptr && member_queues_.HasOnlyBroadcasters(group)) {
        return std::move(done)(errors::BadRequest(absl::StrCat("the members of group '", group, "' are BROADCASTING consumers, which keep their own offsets, so ",
                                                               "no reset moves them. To prepare for other members, create a subscription")));
      }
      consumers_.Ensure(*its_group, *its_topic);
    }
  }
  std::vector<uint64_t> subscriptions = consumers_.IdsOfGroup(group);  // of a broadcast group: of every client that has progress there
  std::erase_if(subscriptions, [&](uint64_t id) {
    const Subscription& subscription = *consumers_.Find(id);
    return !subscription.in_use() || (its_topic != nullptr && subscription.topic != its_topic);
  });
  if (subscriptions.empty() && its_group->definition.mode == index::ConsumeMode::kBroadcast) {
    return std::move(done)(errors::BadRequest(absl::StrCat("the broadcast group '", group, "' has no client there; new ones start at the latest message")));
  }
  auto slice = [this, topic, reset, subscriptions = std::move(subscriptions), at = size_t{0}, number = int64_t{0}, life = consumers_.life(),
                done = std::move(done)]() mutable {
    absl::Status status = !life.is_over() ? absl::OkStatus() : errors::HaNotAvailable("the shard has stopped serving during the reset; repeat it");
    for (const common::SliceBudget budget; status.ok() && at < subscriptions.size();) {
      if (budget.spent()) return false;
      Subscription* const subscription = consumers_.Find(subscriptions[at]);
      if (subscription != nullptr && number < std::ssize(subscription->topic->queues)) {
        // A queue without progress has never had a message, so there is nowhere to go.
        SubscribedQueue* const queue = reset.queue == number ? &consumers_.QueueOf(*subscription, number) : subscription->queues().Find(number);
        if (queue != nullptr) status = ResetQueue(*queue, topic, reset);
        ++number;
        continue;
      }
      if (subscription != nullptr) delivery_.Wake(*subscription);
      ++at;
      number = 0;
    }
    if (!status.ok()) {
      std::move(done)(status);
      return true;
    }
    // An operator who reads "done" must not find it undone after a crash.
    progress_.WhenAllKept([this, done = std::move(done)](const absl::Status& kept) mutable {
      if (!kept.ok()) return std::move(done)(kept);
      member_queues_.WhenKept(std::move(done));
    });
    return true;
  };
  Slices::Run(context_, common::Work::kGroups, std::move(slice));
}

// Messages that are done may lie between those that a reset skips. If they reach very far, the rest is not traced.
static void TraceSkipped(ShardContext& context, SubscribedQueue& queue, int64_t target) {
  constexpr int64_t kMostLookedAt = 1024;
  const int64_t first = queue.progress.cursor(), end = queue.queue.counters.next;
  if (!context.trace.on() || target <= first) return;
  const Subscription& of = queue.subscription;
  Trace::Batch skipped(context.trace, TraceKind::kSkipped, of.group_name(), of.client_id());
  int64_t done = end - first - queue.progress.Lag(end), offset = first;
  for (; done > 0 && offset < std::min(target, first + kMostLookedAt); ++offset) {
    common::CountVisits(1);
    queue.progress.Done(offset) ? void(--done) : skipped.Add(queue.queue.id, offset);
  }
  if (done == 0 && offset < target) skipped.AddAll(queue.queue.id, offset, target);
}

// If a crash undid the reset after a listener has got the first messages again, the later ones would not follow.
void Pulls::PauseUntilKept(SubscribedQueue& queue) {
  if (queue.progress.ordered() == nullptr) return;
  queue.progress.ordered()->SetPaused(true);
  progress_.WhenAllKept([this, id = queue.subscription.id, number = queue.number, life = consumers_.life()](const absl::Status&) {
    SubscribedQueue* const paused = life.is_over() ? nullptr : QueueIn(consumers_.Find(id), number);
    if (paused == nullptr || paused->progress.ordered() == nullptr) return;
    paused->progress.ordered()->SetPaused(false);
    delivery_.Wake(paused->subscription);
  });
}

absl::Status Pulls::ResetQueue(SubscribedQueue& queue, const std::string& topic, const ResetOffset& reset) {
  if (reset.queue && *reset.queue != queue.queue.id.queue) return absl::OkStatus();
  common::CountVisits(reset.policy == OffsetPolicy::kTime ? 4 * common::kVisitsPerLookUp : 4);  // a search takes several look-ups
  absl::StatusOr<int64_t> target = ResetTarget(context_, queue.queue, reset);
  // Going back to messages that are about to be removed would count as their loss.
  if (target.ok()) target = std::max(*target, std::min(queue.queue.doomed_below, queue.progress.cursor()));
  if (target.ok() && !ResetLeavesAlone(topic, queue.subscription.topic_name(), queue.progress.cursor(), *target)) {
    TraceSkipped(context_, queue, *target);
    Dismissals dismissed = queue.dismissals;
    const int64_t skipped = queue.progress.counts().ended[index::Outcome::kSkipped];
    MoveTo(queue, *target);
    if (reset.on_skipped) reset.on_skipped(std::max<int64_t>(0, queue.progress.counts().ended[index::Outcome::kSkipped] - skipped));
    // Only a reset that names their topic brings dismissed letters back. The one that follows another shard's restore names none.
    if (topic.empty()) {
      dismissed.ApplyTo(queue.progress);
      queue.dismissals = std::move(dismissed);
    }
    PauseUntilKept(queue);
    moves_.OnReset(queue.subscription);
  }
  return target.status();
}

}  // namespace fulmar::broker
