#include "services/broker/lookups.h"

#include <algorithm>
#include <cstring>
#include <limits>
#include <optional>
#include <queue>
#include <ranges>
#include <tuple>
#include <utility>

#include "absl/container/btree_set.h"
#include "absl/strings/str_cat.h"
#include "services/broker/base/message_bodies.h"
#include "services/broker/state/cleaning_records.h"
#include "services/broker/state/held_messages.h"
#include "services/broker/state/held_records.h"
#include "services/broker/state/lookup_keys.h"
#include "services/common/base/errors.h"
#include "services/common/base/status.h"
#include "services/common/threads/long_work.h"
#include "services/index/rows/key_index.h"

namespace fulmar::broker {
namespace {

// What one slice looks at, so that it holds a reader thread for some milliseconds at most.
constexpr int64_t kSliceEntries = 8192;
constexpr size_t kSliceTimers = 1024, kSliceCandidates = 4096;
constexpr size_t kKeysAhead = 64;  // entries of one queue at a time
constexpr uint64_t kFindRunBytes = 1 << 20;
// Object storage is read in blocks of this size, so a run touches only some sixteen of them.
constexpr int64_t kFindBlockBytes = 1 << 20;
constexpr size_t kVisitsPerBlock = common::kVisitsPerSlice / 16;
// How far the clock of a client may be off, or its message late, for the short way.
constexpr absl::Duration kClockError = absl::Hours(1);

// The entries of one queue, from either end.
struct EntryStream {
  index::QueueId queue;
  int64_t next = 0, end = 0;  // what has not been read
  std::vector<index::QueueEntry> ahead;
  size_t at = 0;
  int64_t span = kKeysAhead;  // of offsets that ReadLast() looks at

  absl::Status ReadFirst(const index::QueueIndex& index) {
    FULMAR_ASSIGN_OR_RETURN(ahead, index.Read(queue, next, end, kKeysAhead));
    next = ahead.empty() ? end : ahead.back().offset + 1;
    return absl::OkStatus();
  }

  // May find nothing, and is then called again. The index reads only forward, so the span grows over the gaps of a compacted queue, and shrinks
  // when it holds too much.
  absl::Status ReadLast(const index::QueueIndex& index) {
    const int64_t from = std::max(next, end - span);
    FULMAR_ASSIGN_OR_RETURN(ahead, index.Read(queue, from, end, kKeysAhead + 1));
    if (ahead.size() > kKeysAhead) {
      ahead.clear();
      span /= 2;
      return absl::OkStatus();
    }
    if (ahead.empty()) span *= 2;
    end = from;
    std::reverse(ahead.begin(), ahead.end());
    return absl::OkStatus();
  }
};

absl::Status Annotated(const absl::Status& status) {
  return absl::IsDataLoss(status) ? errors::InternalServerError(absl::StrCat("the index is damaged: ", status.message())) : status;
}

MessageStage StageOf(const HeldState& state) {
  if (state.stage == HeldStage::kWaiting) return state.kind == HeldKind::kTimed ? MessageStage::kTimer : MessageStage::kHalf;
  if (state.stage == HeldStage::kReleased) return MessageStage::kInQueue;
  switch (state.reason) {
    case DropReason::kRecalled: return MessageStage::kRecalled;
    case DropReason::kRolledBack: return MessageStage::kRolledBack;
    case DropReason::kTopicDeleted: return MessageStage::kTopicDeleted;
  }
  return MessageStage::kRecalled;
}

}  // namespace

// ---- the index, on a reader thread

// A FindPlace in this shard.
struct PlaceInList {
  int64_t time_ms = 0;
  int32_t queue = 0;
  int64_t offset = 0;

  FindPlace In(const std::string& shard) const { return {time_ms, shard, queue, offset}; }
};

struct FindCandidate {
  PlaceInList place = {};        // of a hit by hash, the offset is its position in the log
  index::QueueEntry entry = {};  // of a list by time
  index::KeyIndex::Hit hit = {};  // of the others
};

struct FindSlice {
  std::vector<FindCandidate> candidates;
  bool finished = false;
  int64_t looked = 0;
  std::optional<PlaceInList> reached;  // everything up to here was looked at
};

// Gives the messages that a search may want, in the order of its answer. One thread at a time uses it.
class FindSource {
 public:
  virtual ~FindSource() = default;
  // A slice may have fewer candidates than `wanted`, or none, without being the last.
  virtual absl::StatusOr<FindSlice> Next(index::KvStore& kv, size_t wanted) = 0;
};

namespace {

class FindByHash final : public FindSource {
 public:
  explicit FindByHash(index::KeyIndex::Query query, PartOfLog part = {}) : query_(std::move(query)), from_(part.from) { query_.below = part.below; }

  absl::StatusOr<FindSlice> Next(index::KvStore& kv, size_t wanted) override {
    query_.max_hits = wanted;
    FULMAR_ASSIGN_OR_RETURN(const index::KeyIndex::Page page, index::KeyIndex::Find(kv, query_));
    query_.below = page.below;
    FindSlice slice{.finished = page.finished || page.below <= from_, .reached = PlaceInList{.offset = page.below.value}};
    for (const index::KeyIndex::Hit& hit : page.hits) {
      if (hit.position >= from_) slice.candidates.push_back({.place = {.offset = hit.position.value}, .hit = hit});
    }
    slice.looked = std::ssize(slice.candidates);
    return slice;
  }

 private:
  index::KeyIndex::Query query_;
  const LogPosition from_;
};

// Merges the queues of a topic by store time.
class FindByTime final : public FindSource {
 public:
  FindByTime(FindCommand command, const Topic& topic, std::string shard)
      : command_(std::move(command)),
        shard_(std::move(shard)),
        to_ms_(command_.to == absl::InfiniteFuture() ? std::numeric_limits<int64_t>::max() : absl::ToUnixMillis(command_.to)) {
    for (const Queue* queue : topic.queues) unopened_.emplace_back(queue->id, queue->counters);
  }

  absl::StatusOr<FindSlice> Next(index::KvStore& kv, size_t wanted) override {
    const index::QueueIndex index(kv);
    for (const auto& [queue, counters] : std::exchange(unopened_, {})) FULMAR_RETURN_IF_ERROR(Open(index, queue, counters));
    FindSlice slice;
    slice.candidates.reserve(wanted);
    while (!heads_.empty() && slice.candidates.size() < wanted && slice.looked < kSliceEntries) {
      const size_t number = std::get<2>(heads_.top());
      heads_.pop();
      EntryStream& stream = streams_[number];
      const index::QueueEntry& entry = stream.ahead[stream.at++];
      ++slice.looked;
      slice.reached = PlaceInList{entry.store_time_ms, stream.queue.queue, entry.offset};
      if (command_.filter.takes_all() || command_.filter.MayMatch(entry.tag_hash)) slice.candidates.push_back({.place = *slice.reached, .entry = entry});
      FULMAR_RETURN_IF_ERROR(PushHead(index, number));
    }
    slice.finished = heads_.empty();
    return slice;
  }

 private:
  using Head = std::tuple<int64_t, int32_t, size_t>;  // store time and queue (both negative for the newest first), stream

  absl::Status Open(const index::QueueIndex& index, index::QueueId queue, const index::QueueCounters& counters) {
    absl::Time from = command_.from, to = command_.to;
    if (command_.after && command_.newest_first) to = std::min(to, absl::FromUnixMillis(command_.after->store_time_ms) + absl::Milliseconds(1));
    if (command_.after && !command_.newest_first) from = std::max(from, absl::FromUnixMillis(command_.after->store_time_ms));
    FULMAR_ASSIGN_OR_RETURN(const int64_t first, index.FindByTime(queue, counters, from));
    EntryStream& stream = streams_.emplace_back(EntryStream{.queue = queue, .next = first, .end = counters.next, .ahead = {}});
    if (command_.newest_first && to != absl::InfiniteFuture()) {
      FULMAR_ASSIGN_OR_RETURN(stream.end, index.FindByTime(queue, counters, to));
    }
    return PushHead(index, streams_.size() - 1);
  }

  bool IsBeforePage(const index::QueueEntry& entry, int32_t queue) const {
    if (command_.newest_first && entry.store_time_ms >= to_ms_) return true;
    if (!command_.after) return false;
    const FindPlace place{entry.store_time_ms, shard_, queue, entry.offset};
    return command_.newest_first ? place >= *command_.after : place <= *command_.after;
  }

  // A stream at its end gets no head.
  absl::Status PushHead(const index::QueueIndex& index, size_t number) {
    EntryStream& stream = streams_[number];
    while (stream.at == stream.ahead.size() && stream.next < stream.end) {
      FULMAR_RETURN_IF_ERROR(command_.newest_first ? stream.ReadLast(index) : stream.ReadFirst(index));
      stream.at = 0;
      while (stream.at < stream.ahead.size() && IsBeforePage(stream.ahead[stream.at], stream.queue.queue)) ++stream.at;
    }
    if (stream.at == stream.ahead.size() || stream.ahead[stream.at].store_time_ms >= to_ms_) return absl::OkStatus();
    const int32_t sign = command_.newest_first ? -1 : 1;
    heads_.emplace(sign * stream.ahead[stream.at].store_time_ms, sign * stream.queue.queue, number);
    return absl::OkStatus();
  }

  const FindCommand command_;
  const std::string shard_;
  const int64_t to_ms_;
  std::vector<std::pair<index::QueueId, index::QueueCounters>> unopened_;
  std::vector<EntryStream> streams_;
  std::priority_queue<Head, std::vector<Head>, std::greater<>> heads_;
};

// The timers that were sent before format version 5 stand in one line, whatever their topic.
class FindByDue final : public FindSource {
 public:
  // `topic_id` 0: of all topics.
  FindByDue(uint32_t topic_id, const std::optional<FindPlace>& after, const std::string& shard) : topic_id_(topic_id) {
    if (!after || after->store_time_ms < 0) return;
    constexpr int64_t kLastId = std::numeric_limits<int64_t>::max() - 1;
    const int64_t id = shard == after->shard ? std::clamp<int64_t>(after->offset, 0, kLastId) : shard > after->shard ? 0 : kLastId;
    last_ = {after->store_time_ms, id};
  }

  absl::StatusOr<FindSlice> Next(index::KvStore& kv, size_t wanted) override {
    const HeldMessages held(kv);
    const std::vector<HeldDue> timers = held.Read(HeldLine::kTimers, last_, kSliceTimers, topic_id_);
    held.Prefetch(timers | std::views::take(wanted) | std::views::transform(&HeldDue::id) | std::ranges::to<std::vector>());
    FindSlice slice;
    for (const HeldDue& timer : timers) {
      if (slice.candidates.size() == wanted) break;
      last_ = timer;
      ++slice.looked;
      slice.reached = PlaceInList{.time_ms = timer.due_ms, .offset = timer.id};
      const std::optional<HeldState> state = held.Find(timer.id);
      if (!state || state->stage != HeldStage::kWaiting || (topic_id_ != 0 && state->topic_id != topic_id_)) continue;
      slice.candidates.push_back({.place = *slice.reached, .hit = {.position = state->body, .length = state->body_bytes, .tagged = true}});
    }
    FULMAR_RETURN_IF_ERROR(held.damage());
    slice.finished = timers.size() < kSliceTimers && slice.looked == std::ssize(timers);
    return slice;
  }

 private:
  const uint32_t topic_id_;
  HeldDue last_;
};

// ---- records, on the shard

// NotFound: the candidate stands for no message any more.
using MaybeFound = absl::StatusOr<FoundMessage>;
using FoundDone = absl::AnyInvocable<void(MaybeFound) &&>;

MaybeFound FoundInQueue(const FindCandidate& candidate, absl::StatusOr<common::SharedBytes> record) {
  if (!record.ok()) return record.status();
  return FoundMessage{.record = *std::move(record),
                      .queue = candidate.place.queue,
                      .offset = candidate.entry.offset,
                      .store_time_ms = candidate.entry.store_time_ms,
                      .due_ms = std::nullopt,
                      .held = candidate.entry.held};
}

MaybeFound FoundInRecord(common::SharedBytes record, int64_t held) {
  const absl::StatusOr<MessageView> message = ParseMessageRecord(record.view());
  if (!message.ok()) return absl::NotFoundError("");
  return FoundMessage{.record = std::move(record),
                      .queue = message->queue,
                      .offset = message->offset,
                      .store_time_ms = message->store_time_ms,
                      .due_ms = std::nullopt,
                      .held = held};
}

// Adds what has become of a message that was held.
void FollowHeld(ShardContext& context, FoundMessage found, FoundDone done) {
  const std::optional<HeldState> state = context.state.held().Find(found.held);
  if (!state) return std::move(done)(absl::NotFoundError(""));
  found.stage = StageOf(*state);
  found.queue = 0;
  found.offset = 0;
  if (state->stage == HeldStage::kWaiting) found.due_ms = state->due_ms;
  if (state->stage != HeldStage::kReleased) return std::move(done)(std::move(found));
  static const auto kReleasedBytes = static_cast<uint32_t>(EncodeHeldReleased({}).size());
  context.log->Read(state->end, kReleasedBytes, [found = std::move(found), done = std::move(done)](absl::StatusOr<common::SharedBytes> body) mutable {
    if (!body.ok()) return std::move(done)(body.status());
    const absl::StatusOr<HeldReleased> released = DecodeHeldReleased(body->view());
    if (!released.ok()) return std::move(done)(absl::NotFoundError(""));
    found.queue = released->queue;
    found.offset = released->offset;
    found.store_time_ms = released->store_time_ms;
    std::move(done)(std::move(found));
  });
}

void FollowHit(ShardContext& context, const index::KeyIndex::Hit& hit, const common::SharedBytes& body, FoundDone done) {
  if (!hit.tagged) return std::move(done)(FoundInRecord(body, /*held=*/0));
  if (const absl::StatusOr<CarriedMessage> carried = DecodeCarriedMessage(body.view()); carried.ok())
    return std::move(done)(FoundInRecord(body.Sub(kCarriedHeaderBytes, carried->message.size()), carried->held));
  const absl::StatusOr<HeldMessageRecord> held = DecodeHeldMessage(body.view());
  if (!held.ok()) return std::move(done)(absl::NotFoundError(""));
  const auto offset = static_cast<size_t>(held->message.data() - body.view().data());
  MaybeFound found = FoundInRecord(body.Sub(offset, held->message.size()), IdOfHeld(*held, hit.position));
  if (!found.ok()) return std::move(done)(std::move(found));
  FollowHeld(context, *std::move(found), std::move(done));
}

bool HasText(std::string_view body, std::string_view text) {
  // Unlike find(), memmem() takes linear time whatever the text is.
  return text.empty() || memmem(body.data(), body.size(), text.data(), text.size()) != nullptr;
}

// Whether the message is what the command asks for, apart from its topic. A hash may have lied.
bool IsAskedFor(const FindCommand& command, const FoundMessage& found, const MessageView& message) {
  if (!command.filter.takes_all() && !command.filter.Matches(message)) return false;
  if (command.delayed && found.stage != MessageStage::kTimer) return false;
  if (!HasText(message.body, command.body_contains) || (!command.key.empty() && !HasKey(message, command.key))) return false;
  if (!command.message_id.empty()) return message.message_id == command.message_id;
  const absl::Time stored = absl::FromUnixMillis(found.store_time_ms);
  return stored >= command.from && stored < command.to;
}

index::KeyIndex::Query QueryOfHashes(const ShardState& state, const FindCommand& command, const Topic* topic) {
  const bool by_id = !command.message_id.empty();
  index::KeyIndex::Query query;
  const auto add = [&](const Topic& one) {
    query.hashes.push_back(LookupHash(by_id ? LookupKind::kMessageId : LookupKind::kKey, one.definition.topic_id, by_id ? command.message_id : command.key));
  };
  if (topic != nullptr) {
    add(*topic);
  } else {
    for (const auto& [name, one] : state.topics()) add(*one);
    std::ranges::sort(query.hashes);
  }
  return query;
}

}  // namespace

struct Lookups::Search {
  uint64_t id = 0;
  FindCommand command;
  Done<FindOutcome> done;
  uint32_t topic_id = 0;  // 0: all topics
  bool by_time = false;
  bool has_pages = false;  // by FindCommand::after
  absl::Duration began;                // on the steady clock
  std::shared_ptr<FindSource> source;  // a reader thread shares it while it takes a slice
  // An id is first looked for in the blocks of about its time. This is for an id that lies about that, or a clock that did.
  std::shared_ptr<FindSource> if_none_is_found;
  size_t wanted = 0;  // candidates of the next slice
  FindSlice slice;
  size_t next = 0;              // of the slice's candidates: the first of the run
  std::vector<MaybeFound> run;  // in the order of its candidates
  size_t unread = 0;            // of a run of hits
  std::optional<PlaceInList> reached;
  int64_t records = 0;
  uint64_t read_bytes = 0, found_bytes = 0;
  FindOutcome outcome;
  // The record of a message that was held or carried may lie in the log more than once.
  absl::btree_set<std::tuple<uint32_t, int32_t, int64_t>> found_places;  // topic, queue (-1: none), offset or held id

  bool is_full() const { return std::ssize(outcome.messages) >= command.max_messages || found_bytes >= command.max_bytes; }
  bool is_drained() const { return next == slice.candidates.size(); }
  bool HasDoneItsWork(absl::Duration now) const {
    if (!reached) return false;
    return (is_drained() && outcome.looked_at >= (command.delayed ? kTimersPerPage : kEntriesPerPage)) || records >= kRecordsPerPage ||
           read_bytes >= kBytesPerPage || now - began >= kLongestPage;
  }
};

Lookups::Search* Lookups::Get(uint64_t id) {
  const auto it = running_.find(id);
  return it == running_.end() ? nullptr : it->second.get();
}

void Lookups::Find(FindCommand command, Done<FindOutcome> done) {
  const bool by_time = command.message_id.empty() && command.key.empty() && !command.delayed;
  const Topic* topic = context_.state.FindTopic(command.topic);
  if (command.topic.empty()) {
    if (by_time) return std::move(done)(errors::BadRequest("name a topic, a message id or a key to search for"));
  } else if (topic == nullptr || topic->deleting) {
    return std::move(done)(errors::TopicNotFound(absl::StrCat("topic '", command.topic, "' does not exist")));
  }
  if (running_.size() >= kMaxRunning) {
    return std::move(done)(errors::TooManyRequests(absl::StrCat(running_.size(), " look-ups run on shard '", context_.options.name, "', which is the limit")));
  }
  Search& search = *(running_[++last_] = std::make_shared<Search>());
  command.max_messages = std::clamp(command.max_messages, 1, kMaxMessages);
  search.id = last_;
  search.topic_id = topic == nullptr ? 0 : topic->definition.topic_id;
  search.by_time = by_time;
  search.has_pages = by_time || (command.delayed && command.message_id.empty());
  search.began = context_.env.clock.Steady();
  search.wanted = static_cast<size_t>(command.max_messages);
  if (by_time) {
    search.source = std::make_shared<FindByTime>(command, *topic, context_.options.name);
  } else if (command.delayed) {
    search.source = std::make_shared<FindByDue>(search.topic_id, command.after, context_.options.name);
  } else {
    index::KeyIndex::Query query = QueryOfHashes(context_.state, command, topic);
    if (const std::optional<absl::Time> made = TimeOfMessageId(command.message_id)) {
      search.if_none_is_found = std::make_shared<FindByHash>(query);
      query.from_ms = absl::ToUnixMillis(*made - kClockError);
      query.to_ms = absl::ToUnixMillis(*made + kClockError);
    }
    search.source = std::make_shared<FindByHash>(std::move(query), command.part.value_or(PartOfLog()));
  }
  search.command = std::move(command);
  search.done = std::move(done);
  Next(search);
}

void Lookups::Next(Search& search) {
  if (search.command.caller_gone.stop_requested()) return Finish(search, absl::CancelledError("the call has ended"));
  if (search.is_drained() && search.slice.reached) search.reached = search.slice.reached;
  const std::optional<PartOfLog>& part = search.command.part;
  const bool part_has_end = part && part->from.value > 0;
  if (search.is_drained() && search.slice.finished) {
    if (part_has_end) search.outcome.rest_below = part->from;
    if (search.if_none_is_found == nullptr || !search.outcome.messages.empty()) return Finish(search, absl::OkStatus());
    search.source = std::exchange(search.if_none_is_found, nullptr);
  }
  const bool has_done_its_work = search.HasDoneItsWork(context_.env.clock.Steady());
  search.outcome.more = search.is_full() || (search.has_pages && has_done_its_work);
  if (!search.outcome.more && part && !part_has_end && has_done_its_work) search.outcome.rest_below = LogPosition{search.reached->offset};
  if (search.outcome.more || search.outcome.rest_below) return Finish(search, absl::OkStatus());
  if (search.is_drained()) return ReadSlice(search);
  search.run.assign(SizeOfRun(search), absl::NotFoundError(""));
  search.by_time ? ReadEntries(search) : ReadHits(search);
}

// The first slice is as long as the answer, which is enough if nothing is filtered out. The following ones grow.
void Lookups::ReadSlice(Search& search) {
  using Slice = absl::StatusOr<FindSlice>;
  auto back = context_.OnShard<Slice>([this, id = search.id](Slice slice) {
    Search* const still = Get(id);
    if (still == nullptr) return;
    if (still->command.delayed) context_.state.ReportDamage(slice.status());
    if (!slice.ok()) return Finish(*still, Annotated(slice.status()));
    still->slice = *std::move(slice);
    still->next = 0;
    still->outcome.looked_at += still->slice.looked;
    Next(*still);
  });
  const size_t wanted = std::exchange(search.wanted, std::min(4 * search.wanted, kSliceCandidates));
  context_.env.reader.Post([&kv = context_.env.kv, source = search.source, wanted, back = std::move(back)]() mutable { std::move(back)(source->Next(kv, wanted)); });
}

size_t Lookups::SizeOfRun(Search& search) {
  const std::vector<FindCandidate>& candidates = search.slice.candidates;
  size_t end = search.next;
  uint64_t bytes = 0;
  int64_t last_block = -1;
  for (const common::SliceBudget budget; end < candidates.size() && bytes < kFindRunBytes && !budget.spent(); ++end) {
    const FindCandidate& candidate = candidates[end];
    const uint64_t size = search.by_time ? SizeOfMessage(context_, candidate.entry) : candidate.hit.length;
    const int64_t block = (search.by_time ? candidate.entry.record() : candidate.hit.position).value / kFindBlockBytes;
    // The index says where a held message lies, and whether a hit is still in its queue.
    const size_t look_ups = search.by_time ? (candidate.entry.held != 0 ? 3 : 0) : (candidate.hit.tagged ? 2 : 1);
    common::CountVisits(1 + static_cast<size_t>(search.command.filter.CostOf(size)) / 2 + look_ups * common::kVisitsPerLookUp +
                        (std::exchange(last_block, block) != block ? kVisitsPerBlock : 0));
    bytes += size;
  }
  search.read_bytes += bytes;
  search.records += static_cast<int64_t>(end - search.next);
  return end - search.next;
}

void Lookups::ReadEntries(Search& search) {
  const FindCandidate* const candidates = &search.slice.candidates[search.next];
  std::vector<std::pair<LogPosition, size_t>> cold;  // with their numbers in the run
  for (size_t i = 0; i < search.run.size(); ++i) {
    std::optional<common::SharedBytes> record = TryReadMessage(context_, {search.topic_id, candidates[i].place.queue}, candidates[i].entry);
    if (record) search.run[i] = FoundInQueue(candidates[i], *std::move(record));
    else cold.emplace_back(candidates[i].entry.record(), i);
  }
  auto test = [this, id = search.id](std::vector<MessageToRead> messages = {}) {
    Search* const still = Get(id);
    if (still == nullptr) return;
    for (MessageToRead& message : messages) still->run[message.number] = FoundInQueue(still->slice.candidates[still->next + message.number], std::move(message.body));
    TestRun(*still);
  };
  if (cold.empty()) return context_.Post(test);
  std::ranges::sort(cold);  // The log reads records with one call if they are asked for in its own order.
  std::vector<MessageToRead> unread;
  unread.reserve(cold.size());
  for (const auto& [position, i] : cold) unread.push_back({.queue = {search.topic_id, candidates[i].place.queue}, .entry = candidates[i].entry, .number = i});
  ReadMessages(context_, std::move(unread), test);
}

void Lookups::ReadHits(Search& search) {
  const size_t count = search.unread = search.run.size();
  for (size_t turn = 0; turn < count; ++turn) {
    const size_t i = search.command.delayed ? turn : count - 1 - turn;  // Hits of a hash come against the order of the log.
    const index::KeyIndex::Hit hit = search.slice.candidates[search.next + i].hit;
    context_.log->Read(hit.position, hit.length, [this, id = search.id, i, hit](absl::StatusOr<common::SharedBytes> body) {
      if (Get(id) == nullptr) return;
      const auto put = [this, id, i](MaybeFound found) {
        Search* const still = Get(id);
        if (still == nullptr) return;
        still->run[i] = std::move(found);
        if (--still->unread == 0) context_.Post([this, id] {
          if (Search* const complete = Get(id); complete != nullptr) TestRun(*complete);
        });
      };
      body.ok() ? FollowHit(context_, hit, *body, put) : put(body.status());
    });
  }
}

void Lookups::TestRun(Search& search) {
  for (MaybeFound& found : search.run) {
    if (search.is_full()) break;
    // Without a message that was removed or is damaged, the others are of use all the same.
    if (!found.ok() && !absl::IsNotFound(found.status()) && !absl::IsDataLoss(found.status()))
      return Finish(search, errors::InternalServerError(absl::StrCat("the search has stopped at a message that cannot be read now: ", found.status().message())));
    search.reached = search.slice.candidates[search.next++].place;
    if (found.ok()) Take(search, *std::move(found));
  }
  search.run.clear();
  Next(search);
}

void Lookups::Take(Search& search, FoundMessage found) {
  const absl::StatusOr<MessageView> message = ParseMessageRecord(found.record.view());
  if (!message.ok() || !IsAskedFor(search.command, found, *message)) return;
  // A hash also leads to the messages of a deleted topic of the same name.
  const Topic* const topic = context_.state.FindTopic(message->topic_id);
  if (topic == nullptr || (search.topic_id != 0 && message->topic_id != search.topic_id)) return;
  const bool is_in_queue = found.stage == MessageStage::kInQueue;
  // The limits of its topic may have removed it, though its segment is still there.
  if (is_in_queue && static_cast<size_t>(found.queue) < topic->queues.size()) {
    const Queue& queue = *topic->queues[static_cast<size_t>(found.queue)];
    if (found.offset < queue.counters.min) return;
    if (!search.by_time) {
      const auto entry = context_.state.index().Read(queue.id, found.offset, found.offset + 1, 1);
      if (entry.ok() && entry->empty()) return;
    }
  }
  if (!search.by_time && !search.found_places.emplace(message->topic_id, is_in_queue ? found.queue : -1, is_in_queue ? found.offset : found.held).second) return;
  found.topic = topic->definition.name;
  found.record = common::SharedBytes(std::string(found.record.view()));  // or it would keep the bytes of its whole run
  search.found_bytes += found.record.size();
  search.outcome.messages.push_back(std::move(found));
}

void Lookups::Finish(Search& search, const absl::Status& status) {
  const auto kept = running_.extract(search.id);
  if (!status.ok()) return std::move(search.done)(status);
  if (search.has_pages && search.reached) search.outcome.reached = search.reached->In(context_.options.name);
  search.outcome.looked_at -= static_cast<int64_t>(search.slice.candidates.size() - search.next);  // the next page has these
  if (!search.command.message_id.empty()) search.outcome.looked_at = 0;  // It would tell of copies that the caller may not see.
  std::move(search.done)(std::move(search.outcome));
}

void Lookups::TraceOf(const FoundMessage& message, Done<std::vector<TraceEvent>> done) {
  const Topic* topic = context_.state.FindTopic(message.topic);
  if (topic == nullptr) return std::move(done)(errors::TopicNotFound(absl::StrCat("topic '", message.topic, "' does not exist")));
  if (!context_.trace.on()) return std::move(done)(errors::PreconditionFailed("this server keeps no traces, because broker.trace.bytes is 0"));
  if (tracing_ >= kMaxRunning) return std::move(done)(errors::TooManyRequests(absl::StrCat(tracing_, " traces are being read here, which is the limit")));
  const uint32_t topic_id = topic->definition.topic_id;
  std::vector<Trace::Id> ids;
  if (message.stage == MessageStage::kInQueue) ids.push_back({{topic_id, message.queue}, message.offset});
  if (message.held != 0) ids.push_back({{topic_id, -1}, message.held});
  const absl::StatusOr<MessageView> sent = ParseMessageRecord(message.record.view());
  int64_t since_ms = message.store_time_ms;
  if (sent.ok() && message.held != 0) since_ms = std::min(since_ms, sent->store_time_ms);
  ++tracing_;
  context_.trace.Find(std::move(ids), absl::FromUnixMillis(since_ms), [this, done = std::move(done)](std::vector<TraceEvent> events) mutable {
    --tracing_;
    std::move(done)(std::move(events));
  });
}

void Lookups::EndAll(const absl::Status& why) {
  for (auto& [id, search] : std::exchange(running_, {})) std::move(search->done)(why);
}

}  // namespace fulmar::broker
