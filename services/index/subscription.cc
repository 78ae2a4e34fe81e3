#include "services/index/subscription.h"

#include <algorithm>

#include "services/common/encoding/wire_reader.h"
#include "services/common/encoding/wire_writer.h"
#include "services/index/store/codec.h"

namespace fulmar::index {
namespace {

std::string EncodeFilter(const SubscribedFilter& filter) {
  std::string bytes;
  wire::Writer out(bytes);
  out.BytesIfSet(1, filter.wish.expression);
  out.NumberIfSet(2, filter.wish.sql ? 1 : 0);
  out.NumberIfSet(3, static_cast<int64_t>(filter.wish.max_bytes));
  for (const std::string& shard : filter.shards) out.Bytes(4, shard);
  out.NumberIfSet(5, filter.is_declared ? 1 : 0);
  return bytes;
}

bool DecodeFilter(std::string_view bytes, SubscribedFilter& filter) {
  wire::Reader in(bytes);
  while (in.Next()) {
    const bool is_text = in.Is(wire::WireType::kBytes), is_number = in.Is(wire::WireType::kVarint);
    if (in.field() == 1 && is_text) filter.wish.expression = in.bytes();
    if (in.field() == 2 && is_number) filter.wish.sql = in.varint() != 0;
    if (in.field() == 3 && is_number) filter.wish.max_bytes = in.varint();
    if (in.field() == 4 && is_text) filter.shards.emplace_back(in.bytes());
    if (in.field() == 5 && is_number) filter.is_declared = in.varint() != 0;
  }
  return in.ok();
}

std::string EncodeRemains(const SubscriptionRemains& remains) {
  std::string bytes;
  wire::Writer out(bytes);
  out.NumberIfSet(1, absl::ToUnixMicros(remains.deleted));
  out.NumberIfSet(2, absl::ToUnixMicros(remains.kept_until));
  for (const SubscribedFilter& filter : remains.filters) out.Bytes(3, EncodeFilter(filter));
  out.NumberIfSet(4, absl::ToUnixMicros(remains.filters_set));
  for (const SubscriptionRemains::Position& position : remains.positions) {
    out.Message(5, [&] {
      out.BytesIfSet(1, position.shard);
      out.NumberIfSet(2, position.queue);
      out.NumberIfSet(3, position.offset);
      out.BytesIfSet(4, position.skipped);
    });
  }
  out.NumberIfSet(6, static_cast<int64_t>(remains.first_generation));
  return bytes;
}

bool DecodeKeptPosition(std::string_view bytes, SubscriptionRemains::Position& position) {
  wire::Reader in(bytes);
  while (in.Next()) {
    const bool is_number = in.Is(wire::WireType::kVarint);
    if (in.field() == 1 && in.Is(wire::WireType::kBytes)) position.shard = in.bytes();
    if (in.field() == 4 && in.Is(wire::WireType::kBytes)) position.skipped = in.bytes();
    if (in.field() == 2 && is_number) position.queue = static_cast<int32_t>(in.varint());
    if (in.field() == 3 && is_number) position.offset = static_cast<int64_t>(in.varint());
  }
  return in.ok() && position.queue >= 0;
}

bool DecodeRemains(std::string_view bytes, SubscriptionRemains& remains) {
  wire::Reader in(bytes);
  while (in.Next()) {
    if (in.Is(wire::WireType::kBytes)) {
      if (in.field() == 3 && !DecodeFilter(in.bytes(), remains.filters.emplace_back())) in.Fail();
      if (in.field() == 5 && !DecodeKeptPosition(in.bytes(), remains.positions.emplace_back())) in.Fail();
    } else if (in.Is(wire::WireType::kVarint)) {
      const absl::Time time = TimeFromMicros(static_cast<int64_t>(in.varint()));
      if (in.field() == 1) remains.deleted = time;
      if (in.field() == 2) remains.kept_until = time;
      if (in.field() == 4) remains.filters_set = time;
      if (in.field() == 6) remains.first_generation = in.varint();
    }
  }
  return in.ok();
}

void ReadText(wire::Reader& in, SubscriptionDefinition& subscription) {
  if (in.field() == 20 && !DecodeRemains(in.bytes(), subscription.remains.emplace())) in.Fail();
  if (in.field() == 1) subscription.group = in.bytes();
  if (in.field() == 3) subscription.topic = in.bytes();
  if (in.field() == 9 && !DecodeFilter(in.bytes(), subscription.filters.emplace_back())) in.Fail();
}

void ReadNumber(wire::Reader& in, SubscriptionDefinition& subscription) {
  const uint64_t number = in.varint();
  const absl::Time time = TimeFromMicros(static_cast<int64_t>(number));
  if (in.field() == 2) subscription.group_created = time;
  if (in.field() == 4) subscription.topic_id = static_cast<uint32_t>(number);
  if (in.field() == 5) subscription.version = number;
  if (in.field() == 6) subscription.created = time;
  if (in.field() == 7) subscription.origin = static_cast<SubscriptionOrigin>(number);
  if (in.field() == 8) subscription.start = time;
  if (in.field() == 10) subscription.removed = number != 0;
  if (in.field() == 11) subscription.earlier_removed = number;
  if (in.field() == 12) subscription.filters_set = time;
  if (in.field() == 23) subscription.is_look = number != 0;
}

bool HasEndedWith(uint64_t deletion, const SubscriptionDefinition& subscription) {
  return subscription.removed ||
         (subscription.earlier_removed < deletion && subscription.created < TimeOfVersion(deletion));
}

// Such a one says only that a consumer has come to a shard that did not know of the other one.
bool StandsInFor(const SubscriptionDefinition& other, const GroupDefinition& group,
                 const SubscriptionDefinition& subscription) {
  return subscription.origin != SubscriptionOrigin::kOperator && subscription.created > other.created &&
         subscription.start == StartOfSubscription(group);
}

void KeepDeclaredFilters(const SubscriptionDefinition& known, SubscriptionDefinition& heard) {
  heard.filters_set = known.filters_set;
  for (const SubscribedFilter& filter : known.filters) {
    if (!filter.is_declared) continue;
    auto same = std::ranges::find(heard.filters, filter.wish, &SubscribedFilter::wish);
    if (same == heard.filters.end()) same = heard.filters.insert(same, {.wish = filter.wish, .shards = {}});
    same->is_declared = true;
  }
}

}  // namespace

SubscriptionDefinition Merge(const GroupDefinition& group, const SubscriptionDefinition& known,
                             SubscriptionDefinition heard) {
  if (heard.removed || known.group_created != group.created) return heard;
  const uint64_t deletion = std::max(heard.earlier_removed, known.removed ? known.version : known.earlier_removed);
  const bool heard_has_ended = HasEndedWith(deletion, heard), known_has_ended = HasEndedWith(deletion, known);
  heard.earlier_removed = deletion;
  if (known_has_ended && heard_has_ended) {  // but it has been used since, so it begins anew
    heard.created = TimeOfVersion(deletion);
    heard.start = std::min(heard.start, StartOfSubscription(group));
  }
  if (known_has_ended) return heard;
  heard.is_look = heard.is_look && known.is_look;
  if (known.filters_set > heard.filters_set) KeepDeclaredFilters(known, heard);
  if (heard_has_ended || StandsInFor(known, group, heard)) {
    heard.created = known.created;
    heard.origin = known.origin;
    heard.start = known.start;
  } else if (!StandsInFor(heard, group, known)) {
    heard.start = std::min(heard.start, known.start);
  }
  return heard;
}

std::string Encode(const SubscriptionDefinition& subscription) {
  std::string bytes;
  wire::Writer out(bytes);
  out.BytesIfSet(1, subscription.group);
  out.NumberIfSet(2, absl::ToUnixMicros(subscription.group_created));
  out.BytesIfSet(3, subscription.topic);
  out.NumberIfSet(4, subscription.topic_id);
  out.NumberIfSet(5, static_cast<int64_t>(subscription.version));
  out.NumberIfSet(6, absl::ToUnixMicros(subscription.created));
  out.Number(7, static_cast<int64_t>(subscription.origin));
  if (subscription.start != absl::InfinitePast()) out.Number(8, absl::ToUnixMicros(subscription.start));
  for (const SubscribedFilter& filter : subscription.filters) out.Bytes(9, EncodeFilter(filter));
  out.NumberIfSet(10, subscription.removed ? 1 : 0);
  out.NumberIfSet(11, static_cast<int64_t>(subscription.earlier_removed));
  out.NumberIfSet(12, absl::ToUnixMicros(subscription.filters_set));
  if (subscription.remains) out.Bytes(20, EncodeRemains(*subscription.remains));
  out.NumberIfSet(23, subscription.is_look ? 1 : 0);
  return bytes;
}

absl::StatusOr<SubscriptionDefinition> DecodeSubscription(std::string_view bytes) {
  SubscriptionDefinition subscription;
  wire::Reader in(bytes);
  while (in.Next()) {
    if (in.Is(wire::WireType::kBytes)) ReadText(in, subscription);
    if (in.Is(wire::WireType::kVarint)) ReadNumber(in, subscription);
  }
  if (!in.ok() || subscription.group.empty() || subscription.topic_id == 0)
    return absl::DataLossError("subscription: it is damaged, or names no group or no topic");
  return subscription;
}

}  // namespace fulmar::index
