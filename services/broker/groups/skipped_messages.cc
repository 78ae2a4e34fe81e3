#include "services/broker/groups/skipped_messages.h"

#include <algorithm>
#include <bit>
#include <iterator>
#include <utility>

#include "services/index/store/codec.h"

// count varint, per filter: kind u8 (0 a free place, 1 tags, 2 SQL), and unless it is free: expression string
//   | count varint, per span: begin - previous end varint, end - begin varint, filters varint (a bit for each place),
//                             time in seconds - previous time signed varint
//   | count varint, per ended filter: kind u8, expression string, time, first offset varint
//   | last run, and what the cursor has passed: begin varint, end varint each
//   | overdue below varint | the counts by tag (tag_counts.h)
//   | 1 if spans were removed, or else 0; after a 1: their filters varint, removed messages varint, their finding time
//   | missed messages varint, and unless it is 0: first offset varint, its store time, their finding time
// The times outside of spans are i64 µs.
namespace fulmar::broker {
namespace {

// A span grows for so long at most, so that a day of skipping takes 13 spans, and messages get old within 26 hours.
constexpr int64_t kSpanPeriodS = int64_t{2} * 3600;
constexpr int64_t kSpanIsRecentS = int64_t{24} * 3600;
static_assert(absl::Seconds(kSpanIsRecentS) == SkippedMessages::kComesBackWithin);
constexpr size_t kMostSpans = 32;
constexpr size_t kMostSpanFilters = 64;
// Offsets and times beyond this are damage, and could make sums overflow.
constexpr int64_t kLargestInSpan = int64_t{1} << 60;
enum class StoredFilter : uint8_t { kNone = 0, kTags = 1, kSql = 2 };

bool IsRecentSkip(int64_t skipped_s, int64_t now_s) { return now_s - skipped_s <= kSpanIsRecentS; }
bool AreInOnePeriod(int64_t one_s, int64_t other_s) { return one_s / kSpanPeriodS == other_s / kSpanPeriodS; }
uint64_t BitAt(size_t place) { return uint64_t{1} << place; }

void WriteSkippingFilter(const std::optional<Filter>& filter, index::ByteWriter& writer) {
  using enum StoredFilter;
  writer.U8(std::to_underlying(!filter ? kNone : filter->kind() == FilterKind::kSql ? kSql : kTags));
  if (filter) writer.String(filter->ToString());
}

// Returns nothing for a free place, and for an expression that is not valid.
std::optional<Filter> ReadSkippingFilter(index::ByteReader& reader) {
  const uint8_t kind = reader.U8();
  if (kind == std::to_underlying(StoredFilter::kNone)) return std::nullopt;
  const bool is_sql = kind == std::to_underlying(StoredFilter::kSql);
  absl::StatusOr<Filter> parsed = Filter::Parse(is_sql ? FilterKind::kSql : FilterKind::kClassicTag, reader.String());
  return parsed.ok() ? std::optional(*std::move(parsed)) : std::nullopt;
}

}  // namespace

// ---- filters

SkippedMessages::Bits SkippedMessages::BitOf(const Filter& filter) {
  auto place = std::ranges::find_if(filters_, [&filter](const std::optional<Filter>& one) { return one == filter; });
  if (place != filters_.end()) return BitAt(static_cast<size_t>(place - filters_.begin()));
  place = std::ranges::find_if_not(filters_, &std::optional<Filter>::has_value);
  if (place == filters_.end() && filters_.size() == kMostSpanFilters) return 0;
  if (place == filters_.end()) place = filters_.emplace(place);
  *place = filter;
  return BitAt(static_cast<size_t>(place - filters_.begin()));
}

SkippedMessages::Bits SkippedMessages::BitsOf(Takers& takers) {
  if (present_version_ == takers.version()) return present_;
  present_version_ = takers.version();
  Bits in_spans = filters_of_removed_.value_or(0), gone = 0;
  for (const Span& span : spans_) in_spans |= span.filters;
  for (size_t place = 0; place < filters_.size(); ++place) {
    const auto has_it = [&](const Takers::Taker& taker) {
      return taker.IsOfGroup() && filters_[place] == taker.filter;
    };
    if (std::ranges::none_of(takers.all(), has_it)) gone |= BitAt(place);
  }
  // Departed filters may take half of the places, so that the present ones always find room.
  const bool are_too_many = std::cmp_greater(std::popcount(gone & in_spans), kMostSpanFilters - Takers::kMaxTakers);
  const Bits freed = are_too_many ? gone : gone & ~in_spans;
  for (Span& span : spans_) span.filters &= ~freed;
  if (filters_of_removed_) *filters_of_removed_ &= ~freed;
  for (size_t place = 0; place < filters_.size(); ++place) {
    if ((freed & BitAt(place)) != 0) filters_[place].reset();
  }
  present_ = 0;
  for (const Takers::Taker& taker : takers.all()) {
    if (taker.IsOfGroup()) present_ |= BitOf(taker.filter);
  }
  return present_;
}

void SkippedMessages::ForgetLongEnded(absl::Time now) {
  std::erase_if(ended_, [now](const Ended& one) { return now - one.time > kComesBackWithin; });
}

void SkippedMessages::NoteEnded(const Filter& filter, absl::Time now) {
  ForgetLongEnded(now);
  auto known = std::ranges::find(ended_, filter, &Ended::filter);
  if (known == ended_.end() && ended_.size() < Takers::kMaxTakers) return ended_.push_back({filter, now});
  if (known == ended_.end()) (known = ended_.begin())->filter = Filter();  // It stands for both from now on.
  known->time = now;
}

bool SkippedMessages::ForgetReturned(const Takers& takers) {
  return std::erase_if(ended_, [&takers](const Ended& one) { return !takers.Beyond(one.filter); }) > 0;
}

int64_t SkippedMessages::FirstForEnded(absl::Time since) const {
  int64_t first = INT64_MAX;
  for (const Ended& one : ended_) first = std::min(first, one.time > since ? one.first_offset : INT64_MAX);
  return first;
}

// ---- spans

void SkippedMessages::Note(const Skip& skip, Takers& takers, const Filter* reader, absl::Time now) {
  const int64_t offset = skip.offset;
  unclaimed_.Add(skip.message.tag_hash);
  if (offset < last_run_.begin || offset > last_run_.end) last_run_ = {offset, offset};
  last_run_.end = std::max(last_run_.end, offset + 1);
  ForgetLongEnded(now);
  for (Ended& one : ended_) {
    if (offset < one.first_offset && skip.message.MayMatch(one.filter)) one.first_offset = offset;
  }
  if (skip.was_overdue) overdue_below_ = std::max(overdue_below_, offset + 1);
  Bits filters = BitsOf(takers);
  if (reader != nullptr) filters |= BitOf(*reader);
  const int64_t now_s = absl::ToUnixSeconds(now);
  const size_t at = FirstAfter(offset);
  const bool is_inside = at < spans_.size() && spans_[at].begin <= offset;
  if (is_inside) filters &= spans_[at].filters;
  if (is_inside || (at == spans_.size() && at > 0)) {
    Span& span = is_inside ? spans_[at] : spans_.back();
    if (span.filters == filters && AreInOnePeriod(span.skipped_s, now_s)) {
      span.end = std::max(span.end, offset + 1);
      span.skipped_s = std::max(span.skipped_s, now_s);
      return;
    }
  }
  Put({.begin = offset, .end = offset + 1, .filters = filters, .skipped_s = now_s});
  Join(kMostSpans, now_s);
}

size_t SkippedMessages::FirstAfter(int64_t offset) const {
  return static_cast<size_t>(std::ranges::upper_bound(spans_, offset, {}, &Span::end) - spans_.begin());
}

void SkippedMessages::Put(const Span& part) {
  auto at = spans_.begin() + static_cast<std::ptrdiff_t>(FirstAfter(part.begin));
  if (at != spans_.end() && at->begin <= part.begin) {
    Span before = *at, after = *at;
    before.end = part.begin;
    after.begin = part.end;
    at = spans_.erase(at);
    if (after.begin < after.end) at = spans_.insert(at, after);
    if (before.begin < before.end) at = std::next(spans_.insert(at, before));
  }
  spans_.insert(at, part);
}

void SkippedMessages::Join(size_t most, int64_t now_s) {
  // What it costs to join a span with the next one. The worst is to take a filter out of many messages.
  const auto cost_of = [&](size_t first) {
    const Span &one = spans_[first], &next = spans_[first + 1];
    const bool are_old = !IsRecentSkip(one.skipped_s, now_s) && !IsRecentSkip(next.skipped_s, now_s);
    const bool are_of_one_age = are_old || AreInOnePeriod(one.skipped_s, next.skipped_s);
    if (one.filters == next.filters && are_of_one_age) return std::pair(0, are_old ? 0 : next.begin - one.end);
    return std::pair(1, next.end - one.begin);
  };
  while (spans_.size() > 1) {
    size_t cheapest = 0;
    for (size_t first = 1; first + 1 < spans_.size(); ++first) {
      if (cost_of(first) < cost_of(cheapest)) cheapest = first;
    }
    if (spans_.size() <= most && cost_of(cheapest) != std::pair(0, int64_t{0})) return;
    Span& one = spans_[cheapest];
    const Span& next = spans_[cheapest + 1];
    one.end = next.end;
    one.filters &= next.filters;
    one.skipped_s = std::max(one.skipped_s, next.skipped_s);
    spans_.erase(spans_.begin() + static_cast<std::ptrdiff_t>(cheapest) + 1);
  }
}

void SkippedMessages::CutAt(int64_t offset) {
  std::vector<Ended> ended = std::move(ended_);
  if (offset == 0) *this = {};
  ended_ = std::move(ended);
  for (Ended& one : ended_) one.first_offset = one.first_offset < offset ? one.first_offset : INT64_MAX;
  overdue_below_ = std::min(overdue_below_, offset);
  last_run_ = {std::min(last_run_.begin, offset), std::min(last_run_.end, offset)};
  if (offset < passed_.end) passed_ = {};
  std::erase_if(spans_, [offset](const Span& span) { return span.begin >= offset; });
  if (!spans_.empty()) spans_.back().end = std::min(spans_.back().end, offset);
  if (offset <= missed_.first_offset) missed_ = {};
}

void SkippedMessages::ForgetBelow(int64_t offset) {
  for (const Span& span : spans_) {
    if (span.begin >= offset) break;
    filters_of_removed_ = filters_of_removed_.value_or(span.filters) & span.filters;
  }
  spans_.erase(spans_.begin(), spans_.begin() + static_cast<std::ptrdiff_t>(FirstAfter(offset)));
  if (!spans_.empty()) spans_.front().begin = std::max(spans_.front().begin, offset);
}

int64_t SkippedMessages::MayGoBackTo(absl::Time now) const {
  const int64_t now_s = absl::ToUnixSeconds(now);
  const auto first =
      std::ranges::find_if(spans_, [now_s](const Span& one) { return IsRecentSkip(one.skipped_s, now_s); });
  return first == spans_.end() ? INT64_MAX : first->begin;
}

// ---- reviews

std::optional<SkippedMessages::Review> SkippedMessages::NextReview(Takers& takers, absl::Time now) {
  if (spans_.empty()) return std::nullopt;
  const Bits present = BitsOf(takers);
  const auto is_recent = [now](const Span& span) { return IsRecentSkip(span.skipped_s, absl::ToUnixSeconds(now)); };
  const auto lacks_one = [present](const Span& span) { return (present & ~span.filters) != 0; };
  auto span = std::ranges::find_if(spans_, [&](const Span& one) { return lacks_one(one) && is_recent(one); });
  if (span == spans_.end()) span = std::ranges::find_if(spans_, lacks_one);
  if (span == spans_.end()) return std::nullopt;

  Review review{.begin = span->begin,
                .end = span->end,
                .is_recent = is_recent(*span),
                .known = {},
                .wanted = {},
                .known_bits = span->filters,
                .takers_version = takers.version()};
  AddFilters(span->filters, present, review);
  return review;
}

void SkippedMessages::AddFilters(Bits known, Bits present, Review& review) const {
  for (size_t place = 0; place < filters_.size(); ++place) {
    const std::optional<Filter>& filter = filters_[place];
    if (filter && (known & BitAt(place)) != 0) review.known.push_back(*filter);
  }
  for (size_t place = 0; place < filters_.size(); ++place) {
    if ((present & ~known & BitAt(place)) == 0) continue;
    std::optional<Filter> rest = filters_[place];
    for (const Filter& other : review.known) {
      if (rest) rest = rest->Beyond(other);
    }
    if (rest) review.wanted.push_back(*std::move(rest));
  }
}

int64_t SkippedMessages::ValidEndOf(const Review& review, const Takers& takers) const {
  const size_t at = FirstAfter(review.begin);
  if (takers.version() != review.takers_version || at == spans_.size()) return review.begin;
  const Span& span = spans_[at];
  return span.begin <= review.begin && span.filters == review.known_bits ? std::min(span.end, review.end)
                                                                         : review.begin;
}

void SkippedMessages::Reviewed(const Review& review, int64_t end, Takers& takers, absl::Time now) {
  last_run_ = {};
  if (end <= review.begin) return;
  Put({.begin = review.begin,
       .end = end,
       .filters = review.known_bits | BitsOf(takers),
       .skipped_s = spans_[FirstAfter(review.begin)].skipped_s});
  Join(SIZE_MAX, absl::ToUnixSeconds(now));  // a costly join could undo the review
}

bool SkippedMessages::Prolong(Takers& takers, absl::Time now) {
  const Bits present = BitsOf(takers);
  const int64_t now_s = absl::ToUnixSeconds(now);
  bool has_changed = false;
  for (Span& span : spans_) {
    const bool ends_soon =
        IsRecentSkip(span.skipped_s, now_s) && !IsRecentSkip(span.skipped_s, now_s + kSpanIsRecentS / 2);
    if (!ends_soon || (present & ~span.filters) == 0) continue;
    span.skipped_s = now_s;
    has_changed = true;
  }
  return has_changed;
}

void SkippedMessages::AddMissed(int64_t offset, absl::Time stored, absl::Time now) {
  if (!missed(now)) missed_ = {.messages = 0, .first_offset = offset, .first_stored = stored, .found = now};
  ++missed_.messages;
  missed_.first_offset = std::min(missed_.first_offset, offset);
  missed_.first_stored = std::min(missed_.first_stored, stored);
  missed_.found = now;
}

std::optional<SkippedMessages::Missed> SkippedMessages::missed(absl::Time now) const {
  if (missed_.messages == 0 || now - missed_.found > kComesBackWithin) return std::nullopt;
  return missed_;
}

bool SkippedMessages::ReviewRemoved(Takers& takers, absl::Time now) {
  const Bits present = BitsOf(takers);
  if (!filters_of_removed_ || (present & ~*filters_of_removed_) == 0) return false;
  Review review;
  AddFilters(*filters_of_removed_, present, review);
  *filters_of_removed_ |= present;
  if (const uint64_t messages = unclaimed_.TakeOut(review.wanted); messages > 0) {
    removed_ =
        std::min(removed(now) + static_cast<int64_t>(std::min<uint64_t>(messages, kLargestInSpan)), kLargestInSpan);
    removed_found_ = now;
  }
  return true;
}

// ---- keeping

std::string SkippedMessages::Encode() const {
  std::string bytes;
  if (empty() && missed_.messages == 0) return bytes;
  index::ByteWriter writer(bytes);
  writer.Varint(filters_.size());
  for (const std::optional<Filter>& filter : filters_) WriteSkippingFilter(filter, writer);
  writer.Varint(spans_.size());
  Span before;
  for (const Span& span : spans_) {
    writer.Varints(span.begin - before.end, span.end - span.begin, span.filters);
    writer.SignedVarint(span.skipped_s - before.skipped_s);
    before = span;
  }
  writer.Varint(ended_.size());
  for (const Ended& one : ended_) {
    WriteSkippingFilter(one.filter, writer);
    writer.Time(one.time);
    writer.Varints(one.first_offset);
  }
  writer.Varints(last_run_.begin, last_run_.end, passed_.begin, passed_.end, overdue_below_);
  unclaimed_.Write(writer);
  writer.U8(filters_of_removed_ ? 1 : 0);
  if (filters_of_removed_) {
    writer.Varints(*filters_of_removed_, removed_);
    writer.Time(removed_found_);
  }
  writer.Varints(missed_.messages);
  if (missed_.messages == 0) return bytes;
  writer.Varints(missed_.first_offset);
  writer.Time(missed_.first_stored);
  writer.Time(missed_.found);
  return bytes;
}

SkippedMessages SkippedMessages::Decode(std::string_view bytes) {
  SkippedMessages skipped;
  if (bytes.empty()) return skipped;
  index::ByteReader reader(bytes);
  const auto checked = [&reader](int64_t number, int64_t least = 0) {
    if (number >= least && number <= kLargestInSpan) return number;
    reader.Fail();
    return int64_t{0};
  };
  const auto next_number = [&] { return checked(static_cast<int64_t>(reader.Varint())); };

  const size_t places = reader.Count(1);
  if (places > kMostSpanFilters) return {};
  Bits usable = 0;
  for (size_t place = 0; place < places; ++place) {
    if (skipped.filters_.emplace_back(ReadSkippingFilter(reader))) usable |= BitAt(place);
  }
  Span span;
  for (size_t left = reader.Count(4); left > 0 && reader.ok(); --left) {
    span.begin = checked(span.end + next_number());
    span.end = checked(span.begin + next_number(), span.begin + 1);
    span.filters = reader.Varint() & usable;
    span.skipped_s = checked(span.skipped_s + checked(reader.SignedVarint(), -kLargestInSpan), -kLargestInSpan);
    skipped.spans_.push_back(span);
  }
  for (size_t left = reader.Count(11); left > 0 && reader.ok(); --left) {
    Ended& one = skipped.ended_.emplace_back(ReadSkippingFilter(reader).value_or(Filter()));
    one.time = reader.Time();
    one.first_offset = static_cast<int64_t>(reader.Varint() & INT64_MAX);
  }
  skipped.last_run_.begin = next_number();
  skipped.last_run_.end = next_number();
  skipped.passed_.begin = next_number();
  skipped.passed_.end = next_number();
  skipped.overdue_below_ = next_number();
  skipped.unclaimed_ = TagCounts::Read(reader);
  if (reader.U8() != 0) {
    skipped.filters_of_removed_ = reader.Varint() & usable;
    skipped.removed_ = next_number();
    skipped.removed_found_ = reader.Time();
  }
  skipped.missed_.messages = next_number();
  if (skipped.missed_.messages > 0) {
    skipped.missed_.first_offset = next_number();
    skipped.missed_.first_stored = reader.Time();
    skipped.missed_.found = reader.Time();
  }
  if (!reader.ok()) return {};
  return skipped;
}

}  // namespace fulmar::broker
