#include "services/broker/delivery/retry_owners.h"

#include <functional>
#include <utility>
#include <vector>

#include "absl/container/btree_set.h"
#include "services/broker/base/attempts.h"
#include "services/broker/base/message_bodies.h"
#include "services/broker/base/patience.h"
#include "services/broker/base/retry_topics.h"
#include "services/broker/base/slices.h"
#include "services/broker/delivery/retry_finder.h"

namespace fulmar::broker {

// These figures change whenever a retry comes, goes out, fails or ends.
struct RetryTotals {
  int64_t not_due = 0, end = 0, lag = 0, flights = 0, out = 0;
  friend bool operator==(const RetryTotals&, const RetryTotals&) = default;
};

namespace {

constexpr absl::Duration kCountPatience = absl::Seconds(1);

RetryTotals TotalsOfRetries(ShardContext& context, const Subscription& retries) {
  RetryTotals totals{.not_due = RetriesNotDue(context, *retries.topic)};
  for (const auto& queue : retries.queues()) {
    totals.end += queue->queue.counters.next;
    totals.lag += queue->progress.Lag(queue->queue.counters.next);
    totals.flights += queue->progress.flights();
    totals.out += queue->progress.out();
  }
  return totals;
}

uint64_t ResetsOfRetries(const Subscription& retries) {
  uint64_t resets = 0;
  for (const auto& queue : retries.queues()) resets += queue->progress.resets();
  return resets;
}

}  // namespace

// A retry that is not due has a time and the id of its held message. Later, it has a queue and an offset.
struct RetryOwners::Where {
  static constexpr int32_t kDelayed = -1;
  int32_t queue = kDelayed;
  int64_t at = 0;
  int64_t id = 0;
  friend auto operator<=>(const Where&, const Where&) = default;
};

struct RetryOwners::Book {
  struct Retry {
    index::QueueId owner;
    int64_t entered_ms = 0;
  };
  enum class Stage : uint8_t { kIdle, kReading, kCounting };

  std::string group;
  uint64_t place = 0;   // the id of the group's place in the retry topic
  uint64_t resets = 0;  // of that place

  absl::btree_map<Where, Retry> known;
  absl::btree_map<uint32_t, uint64_t> generations;  // of their subscriptions when they were read, by topic id
  absl::btree_set<HeldDue> unread;                  // delayed retries
  absl::btree_map<int32_t, int64_t> read_to;        // by queue

  Stage stage = Stage::kIdle;
  int32_t open_reads = 0;
  bool waits_for_reads = false;
  Where count_from;
  absl::btree_map<std::pair<int32_t, index::QueueId>, RetryShare> sums;
  std::vector<std::function<void()>> waiting;

  RetryTotals totals;  // when the last count began
  std::vector<RetryShare> shares;

  int64_t FirstUnread(const SubscribedQueue& queue) const {
    const auto read = read_to.find(queue.number);
    return std::max(read == read_to.end() ? 0 : read->second, queue.progress.cursor());
  }
};

const RetryOwners::BookPtr& RetryOwners::BookOf(const Topic& retry_topic) {
  const std::string_view group = std::string_view(retry_topic.definition.name).substr(index::kRetryPrefix.size());
  BookPtr& book = books_[group];
  if (book != nullptr) return book;
  book = std::make_shared<Book>();
  book->group = group;
  return book;
}

std::span<const RetryShare> RetryOwners::SharesOf(std::string_view group) const {
  const auto book = books_.find(group);
  return book == books_.end() ? std::span<const RetryShare>() : book->second->shares;
}

void RetryOwners::OnChanges(const Changes& changes) {
  for (const auto& [name, topic_id] : changes.deleted_topics) {
    if (name.starts_with(index::kRetryPrefix)) books_.erase(name.substr(index::kRetryPrefix.size()));
  }
  for (const uint32_t topic_id : changes.renamed_topics) {
    const Topic* const topic = context_.state.FindTopic(topic_id);
    if (topic != nullptr && topic->definition.name.starts_with(index::kRetryPrefix))
      follows_timers_ = false;  // Its timers must be found again.
  }
  if (!follows_timers_) return;
  for (const auto& [line, due] : changes.held) {
    if (line == HeldLine::kTimers) NoteTimer(due);
  }
}

void RetryOwners::FindDelayed() {
  if (std::exchange(follows_timers_, true)) return;
  Slices::Run(context_, life_.watch(), common::Work::kReports, [this, lane = kSharedLane, after = HeldDue()]() mutable {
    const HeldMessages& held = context_.state.held();
    const auto may_have_retries = [this](const auto& one) {
      const Topic* const topic = context_.state.FindTopic(one.first);
      return one.first == kSharedLane || (topic != nullptr && topic->definition.name.starts_with(index::kRetryPrefix));
    };
    const auto next = std::find_if(held.lanes().lower_bound(lane), held.lanes().end(), may_have_retries);
    if (next == held.lanes().end()) return true;
    if (std::exchange(lane, next->first) != next->first) after = {};
    const std::vector<HeldDue> timers = held.ReadLane(HeldLine::kTimers, lane, after, kLookUpsPerSlice);
    for (const HeldDue due : timers) NoteTimer(after = due);
    if (timers.size() == kLookUpsPerSlice) return false;
    after = {};
    return std::none_of(held.lanes().upper_bound(lane++), held.lanes().end(), may_have_retries);
  });
}

void RetryOwners::NoteTimer(HeldDue due) {
  const std::optional<HeldState> held = context_.state.held().Find(due.id);
  const Topic* const topic = held ? context_.state.FindTopic(held->topic_id) : nullptr;
  if (topic == nullptr || !topic->definition.name.starts_with(index::kRetryPrefix)) return;
  Book& book = *BookOf(*topic);
  if (book.known.size() + book.unread.size() < kMaxKnown) book.unread.insert(due);
}

void RetryOwners::Update(Group& group) {
  const Subscription* const retries = RetriesOfGroup(context_, consumers_, group);
  if (retries == nullptr) return;
  const RetryTotals totals = TotalsOfRetries(context_, *retries);
  if (totals.not_due + totals.lag == 0 && !books_.contains(group.definition.name)) return;
  if (totals.not_due > 0) FindDelayed();
  const BookPtr book = BookOf(*retries->topic);
  if (book->stage != Book::Stage::kIdle) return;
  if (totals == book->totals && !IsOutdated(*book, *retries) && !HasUnread(*book, *retries)) return;
  book->stage = Book::Stage::kReading;
  book->totals = totals;
  Run(book);
}

void RetryOwners::WhenCounted(Group& group, absl::AnyInvocable<void() &&> done) {
  Update(group);
  const auto book = books_.find(group.definition.name);
  if (book == books_.end() || book->second->stage == Book::Stage::kIdle) return std::move(done)();
  book->second->waiting.push_back(AtTheLatestAfter(context_, kCountPatience, std::move(done)));
}

bool RetryOwners::IsOutdated(const Book& book, const Subscription& retries) {
  if (book.place != retries.id || book.resets != ResetsOfRetries(retries)) return true;
  common::CountVisits(book.generations.size());
  return std::ranges::any_of(book.generations, [&](const auto& read) {
    return context_.state.FindTopic(read.first) == nullptr ||
           context_.state.subscriptions().GenerationOf(retries.group->definition, read.first) != read.second;
  });
}

bool RetryOwners::HasUnread(const Book& book, const Subscription& retries) const {
  if (book.known.size() >= kMaxKnown) return false;
  const auto has_more = [&](const auto& queue) { return book.FirstUnread(*queue) < queue->queue.counters.next; };
  return !book.unread.empty() || std::ranges::any_of(retries.queues(), has_more);
}

void RetryOwners::Run(const BookPtr& book) {
  Slices::Run(context_, life_.watch(), common::Work::kReports, [this, book] { return Step(book); });
}

bool RetryOwners::Step(const BookPtr& book) {
  Group* const group = context_.state.FindGroup(book->group);
  const Subscription* const retries = group == nullptr ? nullptr : RetriesOfGroup(context_, consumers_, *group);
  const auto current = books_.find(book->group);
  if (retries == nullptr || current == books_.end() || current->second != book) {
    book->sums.clear();
    book->totals = {};
    Finish(book);
    return true;
  }
  if (IsOutdated(*book, *retries)) {
    // All retries are read again. The delayed ones come first in `known`.
    for (const common::SliceBudget budget; !book->known.empty() && book->known.begin()->first.queue < 0;) {
      if (budget.spent()) return false;
      common::CountVisits(1);
      const Where where = book->known.extract(book->known.begin()).key();
      book->unread.insert({where.at, where.id});
    }
    common::Discard(book->known, context_.env.reader);
    book->generations.clear();
    book->read_to.clear();
    book->place = retries->id;
    book->resets = ResetsOfRetries(*retries);
    book->stage = Book::Stage::kReading;
  }
  if (book->stage == Book::Stage::kReading) {
    const bool has_all = ReadSome(book, *retries);
    if (has_all) {
      book->stage = Book::Stage::kCounting;
      book->count_from = {.at = INT64_MIN};
      book->sums.clear();
    }
    book->waits_for_reads = book->open_reads > 0;
    if (book->waits_for_reads || !has_all) return book->waits_for_reads;
  }
  if (!CountSome(*book, *retries)) return false;
  Finish(book);
  return true;
}

// What cannot be read stays with the retry topic, and its delivery deals with it.
bool RetryOwners::ReadSome(const BookPtr& book, const Subscription& retries) {
  using Bytes = absl::StatusOr<common::SharedBytes>;
  if (book->known.size() >= kMaxKnown) return true;
  size_t looked = 0;
  uint64_t bytes = 0;
  const auto has_room = [&] { return looked < kLookUpsPerSlice && bytes < context_.options.max_batch_bytes; };
  for (; !book->unread.empty() && has_room(); ++looked) {
    const HeldDue due = book->unread.extract(book->unread.begin()).value();
    const std::optional<HeldState> held = context_.state.held().Find(due.id);
    if (!held || held->stage != HeldStage::kWaiting) continue;
    bytes += held->body_bytes;
    ++book->open_reads;
    context_.log->Read(held->body, held->body_bytes, life_.Bind([this, book, due](const Bytes& body) {
      const absl::StatusOr<HeldMessageRecord> record = body.ok() ? DecodeHeldMessage(body->view()) : body.status();
      if (record.ok()) Note(book, {.at = due.due_ms, .id = due.id}, due.due_ms, record->message);
      EndRead(book);
    }));
  }
  for (const auto& queue : retries.queues()) {
    const int64_t from = book->FirstUnread(*queue), end = queue->queue.counters.next;
    if (from >= end || !has_room()) continue;
    const auto entries = context_.state.index().Read(queue->queue.id, from, end, kLookUpsPerSlice);
    if (!entries.ok() || entries->empty()) {
      book->read_to[queue->number] = end;
      continue;
    }
    for (auto entry = entries->begin(); entry != entries->end() && has_room(); ++entry, ++looked) {
      book->read_to[queue->number] = entry->offset + 1;
      if (queue->progress.Done(entry->offset)) continue;
      bytes += SizeOfMessage(context_, *entry);
      ++book->open_reads;
      const Where where{.queue = queue->number, .at = entry->offset};
      ReadMessage(context_, queue->queue.id, *entry,
                  life_.Bind([this, book, where, entered_ms = entry->store_time_ms](const Bytes& record) {
                    if (record.ok()) Note(book, where, entered_ms, record->view());
                    EndRead(book);
                  }));
    }
  }
  common::CountVisits(looked * common::kVisitsPerLookUp);
  return has_room();
}

void RetryOwners::EndRead(const BookPtr& book) {
  if (--book->open_reads == 0 && std::exchange(book->waits_for_reads, false)) Run(book);
}

void RetryOwners::Note(const BookPtr& book, Where where, int64_t entered_ms, std::string_view record) {
  const absl::StatusOr<MessageView> message = ParseMessageRecord(record);
  const Subscription* const retries = consumers_.Find(book->place);
  if (!message.ok() || retries == nullptr) return;
  const MessageSource source = WithPresentName(context_, SourceOf(*message, retries->topic_name(), entered_ms));
  if (where.queue == Where::kDelayed && HasLostSubscription(context_, source))
    return EndDelayed(book, where.id, source.topic_id);
  if (const auto end = EarlyEndOf(context_, *message, source); end && end->outcome == index::Outcome::kSkipped) {
    const auto skip = [this, book, where](const absl::Status& noted) {
      SubscribedQueue* const queue = noted.ok() ? QueueIn(consumers_.Find(book->place), where.queue) : nullptr;
      if (queue != nullptr && queue->progress.MarkDone(where.at, index::Outcome::kSkipped)) changes_.Changed(*queue);
      EndRead(book);
    };
    ++book->open_reads;
    return WriteNoteOf(context_, *end, life_.Bind(skip));
  }
  const Topic* const topic = context_.state.FindTopic(source.topic);
  if (topic == nullptr || topic == retries->topic) return;
  const uint32_t topic_id = topic->definition.topic_id;
  book->generations.try_emplace(topic_id,
                                context_.state.subscriptions().GenerationOf(retries->group->definition, topic_id));
  book->known[where] = {.owner = {topic_id, source.queue < std::ssize(topic->queues) ? source.queue : 0},
                        .entered_ms = entered_ms};
}

// If the log refuses this, the retry ends when it is due.
void RetryOwners::EndDelayed(const BookPtr& book, int64_t id, uint32_t topic_id) {
  ++book->open_reads;
  held_ends_.With(id, life_.Bind([this, book, id, topic_id](absl::StatusOr<HeldEnds::Turn> turn) {
    const std::optional<HeldState> held = context_.state.held().Find(id);
    if (!turn.ok() || !held || held->stage != HeldStage::kWaiting) return EndRead(book);
    const auto ended = life_.Bind([this, book](const absl::Status&) {
      if (book->stage == Book::Stage::kCounting) book->stage = Book::Stage::kReading;  // It may be in a queue now.
      EndRead(book);
    });
    // It is skipped in its queue, where ReturningRetries finds it if the topic or subscription comes back.
    if (RetriesMayReturn(context_, book->group, topic_id)) return held_ends_.Release(*std::move(turn), *held, ended);
    held_ends_.Drop(*std::move(turn), *held, DropReason::kTopicDeleted, ended);
  }));
}

bool RetryOwners::CountSome(Book& book, const Subscription& retries) {
  const int64_t now_ms = absl::ToUnixMillis(context_.env.clock.Now());
  const auto is_open = [&](Where where) {
    if (where.queue != Where::kDelayed) return !retries.queues().At(where.queue).progress.Done(where.at);
    if (where.at > now_ms) return true;
    common::CountVisits(common::kVisitsPerLookUp);
    const std::optional<HeldState> held = context_.state.held().Find(where.id);
    return held && held->stage == HeldStage::kWaiting;
  };
  const common::SliceBudget budget;
  for (auto it = book.known.lower_bound(book.count_from); it != book.known.end();) {
    const Where where = book.count_from = it->first;
    if (budget.spent()) return false;
    common::CountVisits(1);
    if (!is_open(where)) {
      it = book.known.erase(it);
      continue;
    }
    const Book::Retry& retry = (it++)->second;
    const int32_t queue = std::max(where.queue, 0);  // reports show the delayed ones in the first queue
    RetryShare& share =
        book.sums.try_emplace({queue, retry.owner}, RetryShare{.retry_queue = queue, .owner = retry.owner})
            .first->second;
    ++share.lag;
    if (where.queue == Where::kDelayed) {
      ++share.waiting_retry;
      continue;
    }
    if (!share.oldest) share.oldest = absl::FromUnixMillis(retry.entered_ms);
    if (const Flight* const flight = retries.queues().At(queue).progress.Find(where.at))
      ++(GroupQueue::CountsAsOut(*flight) ? share.in_flight : share.waiting_retry);
  }
  return true;
}

void RetryOwners::Finish(const BookPtr& book) {
  book->stage = Book::Stage::kIdle;
  book->shares.clear();
  for (const auto& [key, share] : std::exchange(book->sums, {})) book->shares.push_back(share);
  const bool is_empty = book->known.empty() && book->unread.empty() && book->totals.not_due + book->totals.lag == 0;
  if (const auto current = books_.find(book->group); is_empty && current != books_.end() && current->second == book)
    books_.erase(current);
  for (std::function<void()>& done : std::exchange(book->waiting, {})) context_.Post(std::move(done));
}

}  // namespace fulmar::broker
