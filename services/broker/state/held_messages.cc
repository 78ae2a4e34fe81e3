#include "services/broker/state/held_messages.h"

#include <algorithm>
#include <memory>
#include <string>
#include <string_view>

#include "absl/functional/function_ref.h"
#include "absl/strings/str_cat.h"
#include "services/broker/state/slice_bounds.h"
#include "services/broker/state/timer_buckets.h"
#include "services/common/base/status.h"
#include "services/common/monitoring/log.h"
#include "services/index/store/codec.h"

namespace fulmar::broker {
namespace {

using index::ByteReader;
using index::ByteWriter;

constexpr std::string_view kCountsKey = "wn";
constexpr size_t kDueBytes = 8 + 8;
constexpr HeldDue kEndOfLine{INT64_MAX, INT64_MAX};
constexpr size_t kPositionKeyBytes = 2 + 8;
constexpr size_t kLongestStateBytes = 59;
constexpr uint8_t kParkedState = 1, kByTopicState = 2, kLacksChoiceState = 4;
// So many ends share a row at most, because retention forgets them in one slice.
constexpr size_t kMostEndsOfRow = kLookUpsPerSlice;

std::string Key(char table, int64_t number) {
  std::string key = {'w', table};
  index::AppendBigEndian64(key, static_cast<uint64_t>(number));
  return key;
}
std::string StateKey(int64_t id) { return Key('i', id); }
std::string BucketKey(int64_t number) { return Key('s', number); }
std::string BodyKey(LogPosition position) { return Key('b', position.value); }
std::string EndKey(LogPosition position) { return Key('d', position.value); }

std::string CountsKey(uint32_t lane) {
  std::string key(kCountsKey);
  if (lane != kSharedLane) index::AppendBigEndian32(key, lane);
  return key;
}

std::string DueKey(HeldLine line, uint32_t lane, HeldDue due) {
  std::string key;
  key.reserve(3 + sizeof lane + kDueBytes);
  key += 'w';
  key += static_cast<char>(line);
  if (lane != kSharedLane) {
    key += '\xff';  // No time begins with this byte, so the shared lane ends before all others.
    index::AppendBigEndian32(key, lane);
  }
  index::AppendBigEndian64(key, static_cast<uint64_t>(due.due_ms));
  index::AppendBigEndian64(key, static_cast<uint64_t>(due.id));
  return key;
}

struct WantedRow {
  int64_t number = 0;  // in its key
  int64_t id = 0;      // of its message
};

// Visits the rows of a table whose numbers lie within `near` of another wanted one. The next row of a scan costs a twentieth of a look-up, but
// the scan also passes the deleted rows on its way, so it is no use for rows that are far apart.
absl::Status VisitNeighbouringRows(const index::KvStore& kv, char table, std::vector<WantedRow> wanted, int64_t near,
                                   absl::FunctionRef<void(int64_t id, std::string_view value)> visit) {
  constexpr size_t kFewestRows = 4;  // to open a scan costs as much as a few look-ups
  constexpr int kStepsOfSeek = 8;
  if (wanted.size() < kFewestRows) return absl::OkStatus();
  std::ranges::sort(wanted, {}, &WantedRow::number);
  const auto follows = [&](size_t i) { return i > 0 && i < wanted.size() && wanted[i].number - wanted[i - 1].number <= near; };
  std::unique_ptr<index::KvStore::Iterator> row;
  for (size_t i = 0; i < wanted.size(); ++i) {
    if (!follows(i) && !follows(i + 1)) continue;
    const std::string key = Key(table, wanted[i].number);
    if (row == nullptr) row = kv.Scan(key, Key(table, wanted.back().number + 1));
    for (int steps = follows(i) ? kStepsOfSeek : 0; row->Valid() && row->key() < key; --steps) steps > 0 ? row->Next() : row->Seek(key);
    if (!row->Valid()) break;
    if (row->key() == key) visit(wanted[i].id, row->value());
  }
  return row == nullptr ? absl::OkStatus() : row->status();
}

std::string EncodeId(int64_t id) {
  std::string bytes;
  ByteWriter(bytes).I64(id);
  return bytes;
}
int64_t DecodeId(std::string_view bytes) {
  ByteReader reader(bytes);
  return reader.I64();
}

bool HasChoice(const MessageView& message) { return message.queue != 0 || message.offset != 0; }

// The choice stands here because older versions read only the id of this row, and would refuse a longer state.
std::string EncodeBodyRow(int64_t id, const MessageView& message) {
  std::string bytes = EncodeId(id);
  if (!HasChoice(message)) return bytes;
  ByteWriter writer(bytes);
  writer.U32(static_cast<uint32_t>(message.queue));
  writer.I64(message.offset);
  return bytes;
}

HeldChoice ChoiceInBodyRow(std::string_view row) {
  ByteReader reader(row);
  reader.I64();
  const HeldChoice choice{.queue = static_cast<int32_t>(reader.U32() - 1), .producer_group = reader.U64()};
  return reader.ok() ? choice : HeldChoice();
}

std::string EncodeState(const HeldState& state) {
  std::string bytes;
  bytes.reserve(kLongestStateBytes);
  ByteWriter writer(bytes);
  writer.U8(static_cast<uint8_t>(state.stage));
  writer.U8(static_cast<uint8_t>(state.kind));
  const int flags = (state.parked ? kParkedState : 0) | (state.by_topic ? kByTopicState : 0) | (state.lacks_choice ? kLacksChoiceState : 0);
  writer.U8(state.stage == HeldStage::kDropped ? static_cast<uint8_t>(state.reason) : static_cast<uint8_t>(flags));
  writer.U32(state.topic_id);
  switch (state.stage) {
    case HeldStage::kWaiting:
      writer.U32(state.checks);
      writer.I64(state.due_ms);
      writer.I64(state.body.value);
      writer.U32(state.body_bytes);
      writer.U32(state.tag_hash);
      if (state.sender != 0 || state.user != 0 || state.key_hash != 0) writer.U64(state.sender);
      if (state.user != 0 || state.key_hash != 0) writer.U64(state.user);
      if (state.key_hash != 0) writer.U64(state.key_hash);
      break;
    case HeldStage::kReleased:
      writer.I64(state.end.value);
      writer.I64(state.body.value);
      writer.U32(state.body_bytes);
      break;
    case HeldStage::kDropped: writer.I64(state.end.value); break;
  }
  return bytes;
}

absl::StatusOr<HeldState> DecodeState(std::string_view bytes) {
  ByteReader reader(bytes);
  HeldState state;
  state.stage = static_cast<HeldStage>(reader.U8());
  state.kind = static_cast<HeldKind>(reader.U8());
  const uint8_t detail = reader.U8();
  state.topic_id = reader.U32();
  switch (state.stage) {
    case HeldStage::kWaiting:
      state.parked = (detail & kParkedState) != 0;
      state.by_topic = (detail & kByTopicState) != 0;
      state.lacks_choice = (detail & kLacksChoiceState) != 0;
      state.checks = reader.U32();
      state.due_ms = reader.I64();
      state.body.value = reader.I64();
      state.body_bytes = reader.U32();
      state.tag_hash = reader.U32();
      if (!reader.rest().empty()) state.sender = reader.U64();
      if (!reader.rest().empty()) state.user = reader.U64();
      if (!reader.rest().empty()) state.key_hash = reader.U64();
      break;
    case HeldStage::kReleased:
      state.end.value = reader.I64();
      state.body.value = reader.I64();
      state.body_bytes = reader.U32();
      break;
    case HeldStage::kDropped:
      state.reason = static_cast<DropReason>(detail);
      state.end.value = reader.I64();
      break;
    default: reader.Fail();
  }
  if (absl::Status status = reader.Finish("held message"); !status.ok()) return status;
  return state;
}

}  // namespace

HeldLine HeldMessages::LineOf(const HeldState& state) {
  if (state.kind == HeldKind::kTimed) return HeldLine::kTimers;
  return state.parked ? HeldLine::kParked : HeldLine::kHalves;
}

absl::Status HeldMessages::Load() {
  recent_ = {};
  recent_buckets_ = {};
  changed_buckets_.clear();
  counts_ = {};
  counted_to_ = {};
  timers_of_.clear();
  ends_from_ = {};
  bodies_from_.reset();
  changed_lanes_.clear();
  releases_.clear();
  FULMAR_ASSIGN_OR_RETURN(lanes_, ReadLanes());
  for (const auto& [lane, counts] : lanes_) {
    for (const auto count : {&HeldCounts::timers, &HeldCounts::halves, &HeldCounts::parked, &HeldCounts::bytes}) counts_.*count += counts.*count;
  }
  return absl::OkStatus();
}

absl::StatusOr<HeldMessages::Lanes> HeldMessages::ReadLanes() const {
  Lanes lanes;
  const auto it = kv_.Scan(kCountsKey, "wo");
  for (; it->Valid(); it->Next()) {
    const std::string_view lane = it->key().substr(kCountsKey.size());
    HeldCounts& counts = lanes[lane.size() == sizeof(uint32_t) ? index::ReadBigEndian32(lane) : kSharedLane];
    ByteReader reader(it->value());
    counts.timers = reader.I64();
    counts.halves = reader.I64();
    counts.bytes = reader.I64();
    if (!reader.rest().empty()) counts.parked = reader.I64();
    FULMAR_RETURN_IF_ERROR(reader.Finish("counts of held messages"));
  }
  FULMAR_RETURN_IF_ERROR(it->status());
  return lanes;
}

void HeldMessages::Finish(index::KvBatch& batch) {
  if (!releases_.empty()) FinishReleases(batch);
  if (!changed_buckets_.empty()) WriteBuckets(batch);
  if (changed_lanes_.empty()) return;
  for (const uint32_t lane : changed_lanes_) {
    const HeldCounts counts = CountsOf(lane);
    if (counts == HeldCounts()) {  // No row when nothing waits, as in an index that never saw one.
      lanes_.erase(lane);
      batch.Delete(CountsKey(lane));
      continue;
    }
    std::string bytes;
    ByteWriter writer(bytes);
    writer.I64(counts.timers);
    writer.I64(counts.halves);
    writer.I64(counts.bytes);
    if (counts.parked != 0) writer.I64(counts.parked);
    batch.Put(CountsKey(lane), bytes);
  }
  changed_lanes_.clear();
}

std::optional<HeldState> HeldMessages::StateInRow(int64_t id, std::string_view row) const {
  absl::StatusOr<HeldState> state = DecodeState(row);
  if (state.ok()) return *state;
  damage_.Update(Annotate(state.status(), absl::StrCat("held message ", id)));
  return std::nullopt;
}

// ---- buckets

const TimerBucket* HeldMessages::KnownBucket(int64_t number) const {
  const auto changed = changed_buckets_.find(number);
  return changed != changed_buckets_.end() ? &changed->second.timers : recent_buckets_.Find(number);
}

const TimerBucket& HeldMessages::KeepBucket(int64_t number, std::string_view row) const {
  absl::StatusOr<TimerBucket> read = DecodeTimerBucket(number, row);
  damage_.Update(read.status());
  const size_t timers = read.ok() ? read->size() : 0;
  return recent_buckets_.Put(number, std::move(read).value_or(TimerBucket()), std::max<size_t>(timers, 1));
}

const TimerBucket& HeldMessages::BucketAt(int64_t number) const {
  const TimerBucket* const known = KnownBucket(number);
  return known != nullptr ? *known : KeepBucket(number, kv_.Get(BucketKey(number)).value_or(""));
}

const BucketedTimer* HeldMessages::FindInBucket(int64_t id) const {
  const TimerBucket& bucket = BucketAt(BucketOfId(id));
  const auto timer = std::ranges::lower_bound(bucket, id, {}, &BucketedTimer::id);
  return timer != bucket.end() && timer->id == id ? &*timer : nullptr;
}

HeldMessages::ChangedBucket& HeldMessages::ChangeBucketOf(int64_t id) {
  const int64_t number = BucketOfId(id);
  if (const auto changed = changed_buckets_.find(number); changed != changed_buckets_.end()) return changed->second;
  TimerBucket timers = BucketAt(number);
  return changed_buckets_[number] = {.timers = std::move(timers), .dues = {}};
}

// The timers of a bucket that are due at one time share a row in their lane. Its key has the bucket's last id, and its value lists theirs.
void HeldMessages::WriteBuckets(index::KvBatch& batch) {
  for (auto& [number, changed] : changed_buckets_) {
    for (const auto& [lane, due_ms] : changed.dues) {
      std::string ids;
      for (const auto& [id, state, choice] : changed.timers) {
        if (state.stage == HeldStage::kWaiting && state.lane() == lane && state.due_ms == due_ms) ByteWriter(ids).Varint(static_cast<uint64_t>(id % kIdsOfBucket));
      }
      const std::string key = DueKey(HeldLine::kTimers, lane, {due_ms, LastIdOfBucket(number)});
      ids.empty() ? batch.Delete(key) : batch.Put(key, ids);
    }
    const size_t timers = changed.timers.size();
    timers == 0 ? batch.Delete(BucketKey(number)) : batch.Put(BucketKey(number), EncodeTimerBucket(changed.timers));
    if (TimerBucket* const known = recent_buckets_.Find(number); known != nullptr && known->size() >= timers) {
      *known = std::move(changed.timers);  // It takes no more room, so it must push no other one out.
    } else {
      recent_buckets_.Put(number, std::move(changed.timers), std::max<size_t>(timers, 1));
    }
  }
  changed_buckets_.clear();
}

// ---- states

std::optional<HeldState> HeldMessages::Peek(int64_t id) const {
  if (const Recent* const recent = recent_.Find(id); recent != nullptr) return recent->state;
  if (const BucketedTimer* const timer = FindInBucket(id); timer != nullptr) return timer->state;
  const std::optional<std::string> row = kv_.Get(StateKey(id));
  return row ? StateInRow(id, *row) : std::nullopt;
}

std::optional<HeldState> HeldMessages::Find(int64_t id) const {
  const std::optional<HeldState> state = Peek(id);
  if (state && !state->in_bucket && recent_.Find(id) == nullptr) recent_.Put(id, {*state, std::nullopt});
  return state;
}

void HeldMessages::Prefetch(std::span<const int64_t> ids) const {
  constexpr int64_t kNearIds = 16 << 20;  // 16 ms between the sends (IdOfHeld)
  std::vector<WantedRow> buckets, wanted;
  int64_t last = -1;
  for (const int64_t id : ids) {
    const int64_t number = BucketOfId(id);
    if (std::exchange(last, number) != number && recent_.Find(id) == nullptr && KnownBucket(number) == nullptr) buckets.push_back({number, number});
  }
  // A scan pays for timers that were sent one by one. Full buckets may have been rewritten for each of their timers, and it would step over all versions.
  constexpr size_t kMostOfScannedBucket = 2;
  if (!buckets.empty() && BucketAt(buckets.front().number).size() > kMostOfScannedBucket) {
    for (const WantedRow& bucket : std::exchange(buckets, {})) BucketAt(bucket.number);
  }
  damage_.Update(VisitNeighbouringRows(kv_, 's', std::move(buckets), kNearIds / kIdsOfBucket, [this](int64_t number, std::string_view row) {
    if (KnownBucket(number) == nullptr) KeepBucket(number, row);
  }));
  for (const int64_t id : ids) {
    const bool is_in_bucket = KnownBucket(BucketOfId(id)) != nullptr && FindInBucket(id) != nullptr;
    if (!is_in_bucket && recent_.Find(id) == nullptr) wanted.push_back({id, id});
  }
  damage_.Update(VisitNeighbouringRows(kv_, 'i', std::move(wanted), kNearIds, [this](int64_t id, std::string_view row) {
    if (const std::optional<HeldState> state = StateInRow(id, row)) recent_.Put(id, {*state, std::nullopt});
  }));
}

void HeldMessages::PrefetchWithChoices(std::span<const int64_t> ids) const {
  Prefetch(ids);
  std::vector<WantedRow> wanted;
  for (const int64_t id : ids) {
    const Recent* const recent = recent_.Find(id);
    if (recent == nullptr || recent->choice || recent->state.lacks_choice) continue;
    if (recent->state.stage == HeldStage::kWaiting) wanted.push_back({recent->state.body.value, id});
  }
  damage_.Update(VisitNeighbouringRows(kv_, 'b', std::move(wanted), kLogBytesPerSlice,
                                       [this](int64_t id, std::string_view row) { recent_.Find(id)->choice = ChoiceInBodyRow(row); }));
}

HeldChoice HeldMessages::ChoiceOf(int64_t id, const HeldState& waiting) const {
  if (waiting.lacks_choice) return {};
  if (const BucketedTimer* const timer = waiting.in_bucket ? FindInBucket(id) : nullptr) return timer->choice;
  const Recent* const recent = recent_.Find(id);
  if (recent != nullptr && recent->choice.has_value()) return *recent->choice;
  return ChoiceInBodyRow(kv_.Get(BodyKey(waiting.body)).value_or(""));
}

void HeldMessages::Disprove(int64_t id, std::string_view how) {
  damage_.Update(absl::DataLossError(absl::StrCat("held message ", id, " is ", how, " behind its end")));
}

void HeldMessages::Put(int64_t id, const HeldState& state, index::KvBatch& batch, std::optional<HeldChoice> choice) {
  if (state.in_bucket) {
    TimerBucket& timers = ChangeBucketOf(id).timers;
    auto timer = std::ranges::lower_bound(timers, id, {}, &BucketedTimer::id);
    if (timer == timers.end() || timer->id != id) timer = timers.insert(timer, {.id = id});
    timer->state = state;
    timer->choice = state.stage == HeldStage::kWaiting ? choice.value_or(timer->choice) : HeldChoice();
    return;
  }
  batch.Put(StateKey(id), EncodeState(state));
  recent_.Put(id, {state, choice});
}

void HeldMessages::Erase(int64_t id, const HeldState& state, index::KvBatch& batch) {
  if (state.in_bucket) {
    std::erase_if(ChangeBucketOf(id).timers, [id](const BucketedTimer& timer) { return timer.id == id; });
    return;
  }
  batch.Delete(StateKey(id));
  recent_.Erase(id);
}

void HeldMessages::List(int64_t id, const HeldState& state, index::KvBatch& batch) {
  if (!state.in_bucket) batch.Put(DueKey(LineOf(state), state.lane(), {state.due_ms, id}), "");
  Count(id, state, +1);
}

void HeldMessages::Unlist(int64_t id, const HeldState& state, index::KvBatch& batch) {
  if (!state.in_bucket) batch.Delete(DueKey(LineOf(state), state.lane(), {state.due_ms, id}));
  Count(id, state, -1);
}

bool HeldMessages::CountMoreTimers(size_t max) const {
  if (CountsOf(kSharedLane).timers == 0) counted_to_ = kEndOfLine;
  if (counted_to_ == kEndOfLine) return true;
  const std::vector<HeldDue> more = ReadLane(HeldLine::kTimers, kSharedLane, counted_to_, max);
  for (const HeldDue& due : more) {
    if (const std::optional<HeldState> state = Peek(due.id)) ++timers_of_[state->topic_id];
  }
  counted_to_ = more.size() < max ? kEndOfLine : more.back();
  return counted_to_ == kEndOfLine;
}

void HeldMessages::Count(int64_t id, const HeldState& state, int64_t change) {
  const bool is_counted = !state.by_topic && state.kind == HeldKind::kTimed && HeldDue{state.due_ms, id} <= counted_to_;
  if (is_counted && (timers_of_[state.topic_id] += change) == 0) timers_of_.erase(state.topic_id);
  for (HeldCounts* const counts : {&counts_, &lanes_[state.lane()]}) {
    counts->Of(LineOf(state)) += change;
    counts->bytes += change * state.body_bytes;
  }
  changed_lanes_.insert(state.lane());
  if (!state.in_bucket) return;
  auto& dues = ChangeBucketOf(id).dues;
  if (const std::pair due(state.lane(), state.due_ms); !std::ranges::contains(dues, due)) dues.push_back(due);
}

void HeldMessages::ApplyMessage(LogPosition position, uint32_t body_bytes, const HeldMessageRecord& record, const MessageView& message,
                                index::KvBatch& batch) {
  const int64_t id = IdOfHeld(record, position);
  std::optional<HeldState> known;
  if (record.id != 0) known = Peek(id);
  if (record.released) {
    // The record that released it is gone already, or will be before this copy: nobody can ask for the body any more.
    if (!known || known->stage != HeldStage::kReleased) return;
    if (known->body.value != 0) batch.Delete(BodyKey(known->body));
    known->body = position;
    known->body_bytes = body_bytes;
    batch.Put(BodyKey(position), EncodeBodyRow(id, message));
    return Put(id, *known, batch);
  }
  if (known && known->stage != HeldStage::kWaiting) return Disprove(id, "carried forward");
  if (known) {
    Unlist(id, *known, batch);
    batch.Delete(BodyKey(known->body));
  }
  HeldState state;
  state.kind = record.kind;
  state.parked = record.parked;
  state.by_topic = record.by_topic;
  state.in_bucket = record.by_topic && record.kind == HeldKind::kTimed;
  if (known && known->in_bucket != state.in_bucket) Erase(id, *known, batch);
  state.lacks_choice = record.by_topic && !HasChoice(message);
  state.checks = record.checks;
  state.due_ms = record.due_ms;
  state.body = position;
  state.body_bytes = body_bytes;
  state.topic_id = message.topic_id;
  state.tag_hash = message.tag_hash;
  state.sender = message.sender;
  state.user = message.sending_user;
  state.key_hash = message.key_hash;
  List(id, state, batch);
  const std::string body_row = EncodeBodyRow(id, message);
  batch.Put(BodyKey(position), body_row);
  Put(id, state, batch, ChoiceInBodyRow(body_row));
}

void HeldMessages::FinishReleases(index::KvBatch& batch) {
  std::vector<int64_t> ids;
  ids.reserve(releases_.size());
  for (const auto& [position, released] : releases_) ids.push_back(released.id);
  Prefetch(ids);
  // Retention removes whole entries of the log, so the ends of one entry may share the row of the last of them.
  std::string ends;
  for (size_t i = 0; i < releases_.size(); ++i) {
    const auto& [position, released] = releases_[i];
    const std::optional<HeldState> known = Peek(released.id);
    if (known && known->stage != HeldStage::kWaiting) {
      Disprove(released.id, "released");
      break;
    }
    HeldState state;
    state.stage = HeldStage::kReleased;
    state.kind = released.kind;
    state.topic_id = released.topic_id;
    state.end = position;
    state.in_bucket = released.packed && released.kind == HeldKind::kTimed;
    if (known) {  // else its body comes later, carried forward
      Unlist(released.id, *known, batch);
      if (known->in_bucket != state.in_bucket) Erase(released.id, *known, batch);
      state.body = known->body;
      state.body_bytes = known->body_bytes;
    }
    Put(released.id, state, batch);
    ByteWriter(ends).I64(released.id);
    const bool goes_on = released.packed && i + 1 < releases_.size() && ends.size() < kMostEndsOfRow * sizeof released.id;
    if (goes_on) continue;
    batch.Put(EndKey(position), ends);
    ends.clear();
  }
  releases_.clear();
}

void HeldMessages::ApplyDropped(LogPosition position, const HeldDropped& dropped, index::KvBatch& batch) {
  const std::optional<HeldState> known = Peek(dropped.id);
  if (known && known->stage != HeldStage::kWaiting) return Disprove(dropped.id, "dropped");
  if (known) {
    Unlist(dropped.id, *known, batch);
    if (known->in_bucket) Erase(dropped.id, *known, batch);
    batch.Delete(BodyKey(known->body));
  }
  HeldState state;
  state.stage = HeldStage::kDropped;
  state.kind = dropped.kind;
  state.topic_id = dropped.topic_id;
  state.reason = dropped.reason;
  state.end = position;
  batch.Put(EndKey(position), EncodeId(dropped.id));
  Put(dropped.id, state, batch);
}

void HeldMessages::ApplyUpdated(const HeldUpdated& updated, index::KvBatch& batch) {
  std::optional<HeldState> known = Peek(updated.id);
  if (!known) return;  // in a rebuild: its body is carried forward behind this, and says the same
  if (known->stage != HeldStage::kWaiting) return Disprove(updated.id, "checked");
  Unlist(updated.id, *known, batch);
  known->parked = updated.parked;
  known->checks = updated.checks;
  known->due_ms = updated.due_ms;
  List(updated.id, *known, batch);
  Put(updated.id, *known, batch);
}

bool HeldMessages::Trim(LogPosition begin, size_t max, index::KvBatch& batch) {
  const size_t ends = TrimEnds(begin, max, batch);
  if (ends < max) TrimBodies(begin, max - ends, batch);
  Finish(batch);
  return ends < max && *bodies_from_ >= begin;
}

size_t HeldMessages::TrimEnds(LogPosition begin, size_t max, index::KvBatch& batch) {
  if (ends_from_ >= begin) return 0;
  size_t ends = 0;
  const auto it = kv_.Scan(EndKey(ends_from_), EndKey(begin));
  for (; ends < max && it->Valid(); it->Next()) {
    std::vector<int64_t> ids;
    for (ByteReader reader(it->value()); reader.rest().size() >= sizeof(int64_t);) ids.push_back(reader.I64());
    Prefetch(ids);
    for (const int64_t id : ids) {
      const std::optional<HeldState> state = Peek(id);
      if (!state) continue;
      if (state->body >= begin) batch.Delete(BodyKey(state->body));  // TrimBodies() deletes the rows below `begin`.
      Erase(id, *state, batch);
    }
    ends += ids.size();
    batch.Delete(it->key());
    if (it->key().size() == kPositionKeyBytes) ends_from_ = {static_cast<int64_t>(index::ReadBigEndian64(it->key().substr(2))) + 1};
  }
  if (ends < max) ends_from_ = begin;
  damage_.Update(it->status());
  return ends;
}

// What retention did not carry, because nobody can ask for it.
void HeldMessages::TrimBodies(LogPosition begin, size_t max, index::KvBatch& batch) {
  if (!bodies_from_) {
    const std::vector<BodyAt> first = Bodies({0}, begin, 1);
    bodies_from_ = first.empty() ? begin : first.front().position;
  }
  for (const auto& [position, id] : NextBodies(*bodies_from_, begin, max)) {
    std::optional<HeldState> state = Peek(id);
    batch.Delete(BodyKey(position));
    if (!state || (state->stage != HeldStage::kWaiting && state->end < begin)) continue;
    if (state->stage == HeldStage::kWaiting) {
      // After a crash, and on a follower, the copy that retention has carried forward may not be applied yet. It brings the state back.
      Unlist(id, *state, batch);
      Erase(id, *state, batch);
      continue;
    }
    state->body = {};
    state->body_bytes = 0;
    Put(id, *state, batch);
  }
}

void HeldMessages::ScanLane(HeldLine line, uint32_t lane, HeldDue after, HeldDue last, size_t max, std::vector<HeldDue>& due) const {
  if (after >= last) return;
  const std::string from = DueKey(line, lane, after), to = DueKey(line, lane, {last.due_ms, LastIdOfBucket(BucketOfId(last.id))});
  const auto add = [&](HeldDue one) {
    if (max == 0 || one <= after || one > last) return;
    due.push_back(one);
    --max;
  };
  const auto it = kv_.Scan(from + '\0', to + '\0');
  for (; max > 0 && it->Valid(); it->Next()) {
    if (it->key().size() != from.size()) continue;
    const std::string_view key = it->key().substr(from.size() - kDueBytes);
    const HeldDue row{static_cast<int64_t>(index::ReadBigEndian64(key)), static_cast<int64_t>(index::ReadBigEndian64(key.substr(8)))};
    if (it->value().empty()) add(row);
    for (ByteReader ids(it->value()); !ids.rest().empty();)
      add({row.due_ms, BucketOfId(row.id) * kIdsOfBucket + static_cast<int64_t>(ids.Varint() % kIdsOfBucket)});
    if (max == 0) break;  // Many deleted rows may follow.
  }
  damage_.Update(it->status());
}

std::vector<HeldDue> HeldMessages::ReadLane(HeldLine line, uint32_t lane, HeldDue after, size_t max) const {
  std::vector<HeldDue> due;
  ScanLane(line, lane, after, kEndOfLine, max, due);
  return due;
}

std::vector<HeldDue> HeldMessages::Read(HeldLine line, HeldDue after, size_t max, uint32_t topic_id) const {
  const absl::StatusOr<Lanes> lanes = ReadLanes();
  damage_.Update(lanes.status());
  std::vector<HeldDue> due;
  if (!lanes.ok() || max == 0) return due;
  for (const auto& [lane, counts] : *lanes) {
    if (counts.Of(line) == 0 || (topic_id != 0 && lane != topic_id && lane != kSharedLane)) continue;
    const auto before = std::ssize(due);
    ScanLane(line, lane, after, due.size() == max ? due.back() : kEndOfLine, max, due);
    std::ranges::inplace_merge(due, due.begin() + before);
    due.resize(std::min(due.size(), max));
  }
  return due;
}

std::vector<HeldMessages::BodyAt> HeldMessages::Bodies(LogPosition from, LogPosition to, size_t max) const {
  std::vector<BodyAt> bodies;
  const auto it = kv_.Scan(BodyKey(from), BodyKey(to));
  for (; bodies.size() < max && it->Valid(); it->Next()) {
    if (it->key().size() != kPositionKeyBytes) continue;
    bodies.push_back({{static_cast<int64_t>(index::ReadBigEndian64(it->key().substr(2)))}, DecodeId(it->value())});
  }
  damage_.Update(it->status());
  return bodies;
}

std::vector<HeldMessages::BodyAt> HeldMessages::NextBodies(LogPosition& from, LogPosition to, size_t max) const {
  if (from >= to) return {};
  const LogPosition end = EndOfSlice(from, to);
  std::vector<BodyAt> bodies = Bodies(from, end, max);
  from = bodies.size() < max ? end : LogPosition{bodies.back().position.value + 1};
  return bodies;
}

}  // namespace fulmar::broker
