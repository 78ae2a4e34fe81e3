#ifndef FULMAR_BROKER_GROUPS_SKIPPED_MESSAGES_H_
#define FULMAR_BROKER_GROUPS_SKIPPED_MESSAGES_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/time/time.h"
#include "services/broker/filter/filter.h"
#include "services/broker/groups/tag_counts.h"
#include "services/broker/groups/takers.h"

namespace fulmar::broker {

// Where a group has skipped messages of one queue because no filter took them, so that a filter that comes later can
// still get them (FilterCatchUp).
//
// It keeps a few *spans* of offsets instead of single messages. Each span names the filters that have missed nothing in
// it. Every skipped message lies in a span, and none of that span's filters takes it. So to widen a span or to take a
// filter out of it repeats messages at worst, and that is how the number of spans stays bounded.
//
//   offsets   100 ........ 900     950 ........ 2000
//   filters   paid, refund         paid                  when "refund" returns, only the second span needs a review
//
// Nobody waits for most skipped messages. But the member of a filter that has ended may only be down, so for a day,
// the first message that such a filter takes is remembered, and the retention treats it as a backlog.
//
// The retention removes old spans. So that a filter that comes even later does not lose their messages in silence, the
// skipped messages are also counted by tag. What the reviews do not find of that count has been removed.
//
// Pure data, which is stored with the queue's progress. Times are those of the wall clock.
class SkippedMessages {
 public:
  // A filter that comes gets what was skipped within this time. Older messages are only counted.
  static constexpr absl::Duration kComesBackWithin = absl::Hours(24);

  struct Skip {
    int64_t offset = 0;
    Takers::Message message = {};
    bool was_overdue = false;  // It had stayed beyond the server's limits, because somebody waited for it.
  };
  // A span that lacks some of the subscription's present filters.
  struct Review {
    int64_t begin = 0, end = 0;
    bool is_recent = false;
    std::vector<Filter> known;   // the span's filters, whose messages were not skipped
    std::vector<Filter> wanted;  // what the present filters may take beyond these
    uint64_t known_bits = 0, takers_version = 0;
  };
  // Messages that a filter takes, but which the group has not gone back to.
  struct Missed {
    int64_t messages = 0;
    int64_t first_offset = 0;
    absl::Time first_stored, found;
  };

  // The group skips this message. `reader` is the filter of a reader that is not among the takers, or null.
  void Note(const Skip& skip, Takers& takers, const Filter* reader, absl::Time now);
  // This filter has ended because its members have stayed away.
  void NoteEnded(const Filter& filter, absl::Time now);
  // Forgets the ended filters that have returned. No span may need a review any more. Returns whether there were any.
  bool ForgetReturned(const Takers& takers);
  // The messages from `offset` on are offered again.
  void CutAt(int64_t offset);
  // The queue has no messages below `offset` any more.
  void ForgetBelow(int64_t offset);

  bool empty() const { return spans_.empty() && !filters_of_removed_ && ended_.empty(); }
  bool has_skipped() const { return !spans_.empty(); }
  // The lowest offset to which the group may still go back for a filter, or INT64_MAX. It looks at a few dozen spans at
  // most.
  int64_t MayGoBackTo(absl::Time now) const;
  // The lowest skipped offset that a filter takes which has ended after `since`, or INT64_MAX.
  int64_t FirstForEnded(absl::Time since) const;
  // The offsets that were skipped last, one after the other. It is empty after a review.
  index::OffsetRange last_run() const { return last_run_; }
  // The cursor moves from this offset to the end of that run, although no member has saved an offset there.
  void NotePassed(int64_t cursor) { passed_ = {passed_.end == cursor ? passed_.begin : cursor, last_run_.end}; }
  // Whether the cursor has come from `offset` only in that way.
  bool WasPassedSince(int64_t offset, int64_t cursor) const {
    return passed_.begin <= offset && offset < cursor && cursor == passed_.end;
  }
  // The end of the messages that were overdue when they were skipped.
  int64_t overdue_below() const { return overdue_below_; }

  // Returns the lowest recent span that needs a review, or else the lowest old one.
  std::optional<Review> NextReview(Takers& takers, absl::Time now);
  // Returns up to where the review still holds, after messages were skipped or filters have changed meanwhile.
  int64_t ValidEndOf(const Review& review, const Takers& takers) const;
  // The present filters have missed nothing from the review's begin up to `end`, which must not exceed ValidEndOf().
  void Reviewed(const Review& review, int64_t end, Takers& takers, absl::Time now);
  // Keeps recent spans from getting old while they wait for their review. Returns whether that has changed any.
  bool Prolong(Takers& takers, absl::Time now);

  // A review has found a message with this tag for one of the present filters.
  void NoteFound(uint32_t tag_hash) { unclaimed_.Remove(tag_hash); }
  void AddMissed(int64_t offset, absl::Time stored, absl::Time now);
  // Returns what was found within the last day, unless a reset has brought it back.
  std::optional<Missed> missed(absl::Time now) const;

  // Counts the removed messages that new filters would have taken. No span may need a review any more.
  // Returns whether there were such filters.
  bool ReviewRemoved(Takers& takers, absl::Time now);
  // Returns what that has found within the last day. The number can be too high, as for an SQL filter.
  int64_t removed(absl::Time now) const { return now - removed_found_ > kComesBackWithin ? 0 : removed_; }

  // The result is empty if there is nothing to keep.
  std::string Encode() const;
  // Damaged bytes give no spans.
  static SkippedMessages Decode(std::string_view bytes);

 private:
  using Bits = uint64_t;  // one for each place in `filters_`
  struct Span {
    int64_t begin = 0, end = 0;
    Bits filters = 0;
    int64_t skipped_s = 0;  // the time of its latest skip, in seconds since 1970
  };
  struct Ended {
    Filter filter;
    absl::Time time = {};
    int64_t first_offset = INT64_MAX;  // of the messages that it takes and that were skipped since
  };

  // Returns 0 if there is no room for another filter.
  Bits BitOf(const Filter& filter);
  Bits BitsOf(Takers& takers);
  void ForgetLongEnded(absl::Time now);
  // Fills in the filters of a review.
  void AddFilters(Bits known, Bits present, Review& review) const;
  // Returns the index of the first span that ends after `offset`.
  size_t FirstAfter(int64_t offset) const;
  // Makes `part` a span of its own. It lies within one span or outside of all.
  void Put(const Span& part);
  // Joins the neighbours that lose nothing by it, and others until at most `most` spans are left.
  void Join(size_t most, int64_t now_s);

  std::vector<Span> spans_;                     // ascending and disjoint
  std::vector<std::optional<Filter>> filters_;  // with free places
  std::vector<Ended> ended_;
  index::OffsetRange last_run_, passed_;
  Missed missed_;
  TagCounts unclaimed_;                     // the skipped messages that no review has found
  std::optional<Bits> filters_of_removed_;  // Once spans were removed, these have missed nothing in any of them.
  int64_t removed_ = 0;
  absl::Time removed_found_;
  int64_t overdue_below_ = 0;
  Bits present_ = 0;  // the subscription's filters, as of `present_version_`
  std::optional<uint64_t> present_version_;
};

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_GROUPS_SKIPPED_MESSAGES_H_
